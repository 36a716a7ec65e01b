from tests.support.setup.fixtures import new_host

__all__ = ["new_host"]  # fixtures
