import pytest

from tests.support.offsite.servers import s3_server, sftp_server
from tests.support.setup.fixtures import new_host

__all__ = ["new_host"]


@pytest.fixture(scope="module")
def sftp():
    with sftp_server() as server:
        yield server


@pytest.fixture(scope="module")
def s3():
    with s3_server() as server:
        yield server
