"""The off-site storage. rclone uploads to it and reads SFTP servers, and `bucket` reads S3.

rclone gets its configuration as environment variables, whose values it takes literally. So a secret never appears in a
command line, and no text can add an option. It inherits no other configuration, and looks for no other credentials.
"""

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from datetime import UTC, datetime
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Final, Self
from urllib.parse import urlsplit

from agent.machine.accounts import as_account
from agent.offsite.access import REFUSED, TRANSFERS, Access, Stored, StoreFailed
from agent.offsite.names import parse_stored_name
from agent.offsite.patience import Patience
from connectors.outgoing import NO_PROXY
from frontends.site.offsite import OffsiteOptions
from watchword.errors import FailedPrecondition, InvalidArgument

if TYPE_CHECKING:
    from agent.offsite.bucket import Bucket

SECRET_BYTES_MAX: Final = 16 * 1024
SHORT_S: Final = 60.0  # for a command that moves little data
LONG_S: Final = 6 * 3600.0
_PATH: Final = "/usr/local/bin:/usr/bin"
_INHERITED: Final = ("https_proxy", "no_proxy", "ssl_cert_file", "ssl_cert_dir")
_FLAGS: Final = (
    *("--config=/dev/null", "--retries=1", "--low-level-retries=2", "--contimeout=10s", "--timeout=20s"),
    *("--use-server-modtime", "--log-level=ERROR", "--stats=0"),
)


def secret_in(data: bytes, options: OffsiteOptions) -> str:
    """The secret as rclone needs it. Raises InvalidArgument."""
    text = data.decode(errors="replace").lstrip("\ufeff").replace("\r\n", "\n").strip()
    if options.is_sftp and ("PRIVATE KEY-----" not in text or len(data) > SECRET_BYTES_MAX):
        raise InvalidArgument("the off-site secret is not an SSH private key", advice="use the file from ssh-keygen")
    if not options.is_sftp and not re.fullmatch(r"[ -~]{1,256}", text):
        raise InvalidArgument("the off-site secret is not a secret access key", advice="give only the key, in one line")
    return text


def rclone_path() -> str:
    """Raises FailedPrecondition."""
    if (found := shutil.which("rclone", path=_PATH)) is None:
        raise FailedPrecondition(
            "off-site copies need rclone, which is not installed", advice="run: apt install rclone"
        )
    return found


class Store:
    """A context manager. Its methods block, raise StoreFailed or OSError, and may be used by several threads.

    Those that need rclone raise FailedPrecondition without it. Reading a bucket doesn't need it.
    `memory` is a folder for the private key. With an `owner`, rclone runs as that user and group instead of root.
    """

    def __init__(self, access: Access, memory: Path, owner: tuple[int, int] | None = None) -> None:
        self._access = access
        self._options = access.options
        self._owner = owner
        self._home = self.new_folder(memory)
        self._running: set[subprocess.Popen[bytes]] = set()
        path = self._options.path
        self._remote = f"offsite:{path if self._options.is_sftp else path.relative_to('/')}"
        self._closing = ExitStack()
        self.patience = Patience()  # for listings and downloads
        self._environment = self._configuration()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for process in [*self._running]:
            process.kill()
        self._closing.close()
        shutil.rmtree(self._home, ignore_errors=True)

    @cached_property
    def _bucket(self) -> Bucket:
        from agent.offsite.bucket import Bucket  # the service that only uploads saves botocore's memory

        bucket = Bucket(self._access, self._environment.get("RCLONE_CA_CERT"), self.patience)
        self._closing.callback(bucket.close)
        return bucket

    @property
    def lacks_versions(self) -> bool:
        """Whether `versions` has had to leave out a bucket's overwritten and hidden files."""
        return not self._options.is_sftp and self._bucket.lacks_versions

    def new_folder(self, parent: Path | None = None) -> Path:
        """A new private folder that rclone may use. The caller removes it."""
        folder = Path(tempfile.mkdtemp(prefix="watchword-offsite-", dir=parent))
        if self._owner:
            os.chown(folder, *self._owner)
        return folder

    def put(self, file: Path, name: str, timeout_s: float = LONG_S) -> None:
        """Upload a file. Nothing is listed or read, so the cost doesn't depend on what the storage holds.

        rclone must not take the ETag for the file's MD5, which it isn't in a bucket that encrypts by KMS. It still
        sends Content-MD5, with which the server checks the contents before it stores them.

        From 256 MiB on, rclone 1.64 and later would copy in several threads, and then read the stored file's headers,
        which the writer may not do. The upload would count as failed, and be repeated.
        """
        flags = ("--no-check-dest", "--ignore-checksum", "--multi-thread-streams=0")
        self._run("copyto", *flags, str(file), f"{self._remote}/{name}", timeout_s=timeout_s)

    def is_down(self) -> bool:
        """Whether a bucket's server fails a request that stores nothing. A refusal shows that it works.

        An SFTP server isn't asked, because an upload's own error says if the login has failed.
        """
        if self._options.is_sftp:
            return False
        try:
            self._keeps_versions()
        except StoreFailed as error:
            return not error.is_answered
        except OSError:  # rclone can't be started, which the next upload reports
            return False
        return False

    def versions(self) -> Iterator[Stored]:
        """All files. With S3 that includes every version that was overwritten, or hidden by a delete marker."""
        if not self._options.is_sftp:
            yield from self._bucket.versions()
            return
        listing = partial(self._output, "lsf", "--files-only", "--format=tsp", self._remote)
        with ExitStack() as opened:
            for line in self.patience.repeat(lambda: opened.enter_context(listing())):
                with suppress(ValueError):  # a name with a line break
                    time, size, name = line.decode().rstrip("\n").split(";", 2)
                    yield Stored(name, int(size), int(datetime.fromisoformat(time).replace(tzinfo=UTC).timestamp()))

    def get(self, files: Sequence[Stored], folder: Path) -> None:
        """Download files with our names to their `local_name`. Each gets the time at which it was stored."""
        if self._options.is_sftp:
            flags = ("--files-from-raw=-", "--no-traverse", "--multi-thread-streams=0", "--low-level-retries=5")
            given = "\n".join(each.name for each in files)
            words = ("copy", *flags, f"--transfers={TRANSFERS}", self._remote, str(folder))
            self.patience.repeat(partial(self._run, *words, given=given))
        else:
            with ThreadPoolExecutor(TRANSFERS) as pool:
                try:
                    list(pool.map(self._bucket.download, files, (folder / each.local_name for each in files)))
                except BaseException:
                    self.patience.ended.set()  # the pool waits for the other downloads
                    raise

    def try_reading(self, cluster_id: str) -> bool:
        """Find and download one of the cluster's backups, as a restore would. Returns False if there is none."""
        for version in self.versions():
            if (said := parse_stored_name(version.name)) and said.is_backup and cluster_id.startswith(said.cluster):
                folder = self.new_folder()
                self._closing.callback(shutil.rmtree, folder, ignore_errors=True)
                self.get([version], folder)
                return True
        return False

    def try_writing(self) -> str:
        """Store a small file, and return its name."""
        name = f"watchword-check-{os.urandom(8).hex()}.txt"
        self._put_note(name)
        return name

    def weakness(self) -> str:
        """Store a small file, and try to destroy it. Returns how this account could destroy the copies, or ""."""
        name = self.try_writing()
        with _suppress_refusal():
            if self._options.is_sftp:
                self._put_note(name)
                return "the account can overwrite files"
        with _suppress_refusal():
            only = ("--files-from-raw=-", "--no-traverse", "--s3-no-head-object")
            self._run("delete", *only, self._remote, given=name, timeout_s=SHORT_S)
            return "the account can delete files"
        if self._options.is_sftp:
            return ""
        with suppress(StoreFailed):
            return "" if self._keeps_versions() else "the bucket keeps no versions, so the account can overwrite files"
        return "the server does not tell the account whether the bucket keeps versions"

    def _keeps_versions(self) -> bool:
        bucket = f"offsite:{self._options.path.parts[1]}"
        return b"Enabled" in self._run("backend", "versioning", bucket, timeout_s=SHORT_S)

    def _put_note(self, name: str) -> None:
        self.put(Path(self._file(name, b"Watchword has checked its access with this file.\n")), name, SHORT_S)
        (self._home / name).unlink()

    def _file(self, name: str, contents: bytes) -> str:
        path = self._home / name
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW, 0o600), "wb") as file:
            file.write(contents)
            if self._owner:
                os.fchown(file.fileno(), *self._owner)
        return str(path)

    def _configuration(self) -> dict[str, str]:
        options = self._options
        url = urlsplit(self._options.url)
        if options.is_sftp:
            keys = "".join(
                f"*{'' if url.port in {None, 22} else f':{url.port}'} {each}\n" for each in options.host_keys
            )
            host = url.hostname or ""
            remote = {"type": "sftp", "host": f"[{host}]" if ":" in host else host, "port": str(url.port or 22)}
            remote |= {"user": options.account, "key_file": self._file("key", f"{self._access.secret}\n".encode())}
            remote |= {"known_hosts_file": self._file("known_hosts", keys.encode())}
            remote |= {"shell_type": "none", "disable_hashcheck": "true", "set_modtime": "false"}
        else:
            remote = {"type": "s3", "provider": "Other", "endpoint": f"{url.scheme}://{url.netloc}"}
            remote |= {"access_key_id": options.account, "secret_access_key": self._access.secret, "acl": options.acl}
            remote |= {"region": options.region, "env_auth": "false", "no_check_bucket": "true", "no_head": "true"}
        inherited = {name: value for name, value in os.environ.items() if name.lower() in _INHERITED}
        if options.proxy:
            inherited = {name: value for name, value in inherited.items() if not name.lower().endswith("_proxy")}
            inherited |= {} if options.proxy == NO_PROXY else {"HTTPS_PROXY": options.proxy}
        if self._access.ca:
            inherited["RCLONE_CA_CERT"] = self._file("ca.pem", self._access.ca)
        # Newer releases would upload under a temporary name, which an account that can't rename must not need.
        fixed = {"HOME": str(self._home), "TZ": "UTC", "AWS_EC2_METADATA_DISABLED": "true", "RCLONE_INPLACE": "true"}
        return inherited | fixed | {f"RCLONE_CONFIG_OFFSITE_{name.upper()}": value for name, value in remote.items()}

    def _run(self, *words: str, given: str = "", timeout_s: float = LONG_S) -> bytes:
        with self._output(*words, given=given, timeout_s=timeout_s) as lines:
            return next(lines, b"")

    @contextmanager
    def _output(self, verb: str, *words: str, given: str = "", timeout_s: float = LONG_S) -> Iterator[Iterator[bytes]]:
        """Run rclone to its end, and yield the lines that it wrote."""
        account = as_account(self._owner) if self._owner and self._owner[0] != os.geteuid() else []
        with tempfile.TemporaryFile() as output:
            process = subprocess.Popen(  # noqa: S603 - the arguments are fixed words and checked paths
                [*account, rclone_path(), verb, *_FLAGS, *words],
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=subprocess.PIPE,
                cwd=self._home,
                env=self._environment,
            )
            self._running.add(process)
            with process:
                try:
                    _, said = process.communicate(given.encode(), timeout_s)
                except subprocess.TimeoutExpired:
                    raise StoreFailed("timeout") from None
                finally:
                    process.kill()
                    self._running.discard(process)
            if process.returncode:
                raise StoreFailed(said.decode(errors="replace").replace(self._access.secret, "(secret)"))
            output.seek(0)
            yield iter(output)


@contextmanager
def _suppress_refusal() -> Iterator[None]:
    """Leave the block if the server refuses. Any other failure says nothing about permissions, and is passed on."""
    try:
        yield
    except StoreFailed as error:
        if str(error) != REFUSED:
            raise
