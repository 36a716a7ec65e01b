from tests.setup.conftest import new_host

__all__ = ["new_host"]
