"""A real MinIO with object lock, and with the two accounts and policies of docs/offsite.md."""

import json
import re
import subprocess
from base64 import b64encode
from contextlib import contextmanager
from dataclasses import dataclass

import botocore.session

from tests.support.conda_packages import conda_program
from tests.support.debian_packages import program
from tests.support.end_to_end.running import free_ports
from tests.support.offsite.servers import MANUAL, listening

BUCKET, SECRET = "example-mfa", "the-secret-access-key"


@dataclass(frozen=True)
class Minio:
    """The accounts are `writer` and `reader`. `owner` is a client with all permissions."""

    url: str
    owner: object

    def names(self):
        return [each["Key"] for each in self.owner.list_objects(Bucket=BUCKET)["Contents"]]


@contextmanager
def minio_server(folder, *, encrypts_by_kms=False):
    program("rclone", "rclone")
    server, client = conda_program("minio-server", "2025", "minio"), conda_program("minio-client", "2025", "mc")
    address = f"127.0.0.1:{(port := free_ports())}"
    environment = {"HOME": str(folder), "MINIO_ROOT_USER": "owner", "MINIO_ROOT_PASSWORD": SECRET}
    environment |= {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off", "MC_HOST_it": f"http://owner:{SECRET}@{address}"}
    if encrypts_by_kms:
        environment["MINIO_KMS_SECRET_KEY"] = f"copies:{b64encode(bytes(range(32))).decode()}"

    def mc(words):
        subprocess.run([client, *words.split()], env=environment, cwd=folder, check=True, timeout=100)

    (folder / "data").mkdir(parents=True)
    with listening([server, "server", "--quiet", "--address", address, folder / "data"], port, environment):
        mc("ready it")
        mc(f"mb --with-lock it/{BUCKET}")
        mc(f"retention set --default compliance 30d it/{BUCKET}")
        if encrypts_by_kms:
            mc(f"encrypt set sse-kms copies it/{BUCKET}")
        policy = json.loads(re.search(r'(?s)(\{"Version".*?)```', MANUAL)[1])
        for statement in policy["Statement"]:
            name = statement.pop("Principal")["AWS"].rpartition("-")[2]
            (folder / name).write_text(json.dumps(policy | {"Statement": [statement]}))
            mc(f"admin user add it {name} {SECRET}")
            mc(f"admin policy create it {name} {name}")
            mc(f"admin policy attach it {name} --user {name}")
        keys = {"aws_access_key_id": "owner", "aws_secret_access_key": SECRET}
        owner = botocore.session.Session().create_client("s3", "us-east-1", endpoint_url=f"http://{address}", **keys)
        try:
            yield Minio(f"http://{address}/{BUCKET}", owner)
        finally:
            owner.close()
