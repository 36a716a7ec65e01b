"""Lists and reads an S3 bucket with botocore, page by page. rclone would keep the whole listing in memory.

Only the given endpoint and credentials are used. The variables and files that configure AWS's own tools are ignored.
"""

import os
import ssl
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from datetime import datetime
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Any, BinaryIO, Final
from urllib.parse import urlsplit

from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from botocore.httpsession import URLLib3Session
from botocore.parsers import ResponseParserError
from botocore.retries.standard import RetryContext, ThrottledRetryableChecker, TransientRetryableChecker
from botocore.session import Session
from botocore.utils import get_environ_proxies, parse_timestamp
from urllib3.exceptions import HTTPError

from agent.offsite.access import TRANSFERS, Access, Stored, StoreFailed
from agent.offsite.patience import Patience
from connectors.configuration import client_context
from connectors.outgoing import NO_PROXY
from watchword.pem_files import pem_of

PAGES_MAX: Final = 50_000  # of 1,000 files; three busy machines fill about 520 in a month
_ATTEMPTS_MIN: Final = 3  # one timeout alone can use up the patience
_CHUNK_BYTES: Final = 1 << 16  # an interruption loses the incomplete chunk


class _NotOffered(StoreFailed):
    """The provider lacks this part of S3, as Cloudflare R2 lacks versions."""


class Bucket:
    """Its methods block, raise StoreFailed or OSError, and may be used by several threads.

    `lacks_versions` becomes true when a listing has had to leave out the files that were overwritten or hidden.
    """

    def __init__(self, access: Access, ca_file: str | None, patience: Patience) -> None:
        _, self._name, *folders = access.options.path.parts
        self._folder = "".join(f"{each}/" for each in folders)
        self.lacks_versions = False
        self._patience = patience
        with _failures():
            self._client = _client_for(access)
            self._connections = _Connections(access, ca_file)
        self._client.meta.events.register("before-send.s3", lambda request, **_: self._connections.send(request))

    def close(self) -> None:
        self._client.close()
        self._connections.close()

    def versions(self) -> Iterator[Stored]:
        """Every version of every file in the folder, also behind a delete marker."""
        with _failures():
            try:
                yield from self._all_versions()
            except _NotOffered:
                self.lacks_versions = True
                yield from self._current()

    def _all_versions(self) -> Iterator[Stored]:
        place: dict[str, str] = {}
        for page in self._pages(self._client.list_object_versions, place):
            files = page.get("Versions", ())
            has_ids = all(each.get("IsLatest", True) or "VersionId" in each for each in files)
            if not has_ids or (page["IsTruncated"] and not page.get("NextKeyMarker")):  # as at Google Cloud Storage
                raise _NotOffered("its versions have no IDs or markers")
            yield from map(self._parse_listed_object, files)
            place |= {each: page.get(f"Next{each}", "") for each in ("KeyMarker", "VersionIdMarker")}

    def _current(self) -> Iterator[Stored]:
        place: dict[str, str] = {}
        for page in self._pages(self._client.list_objects, place):
            files = page.get("Contents", ())
            yield from map(self._parse_listed_object, files)
            place["Marker"] = page.get("NextMarker") or (files[-1]["Key"] if files else "")

    def _pages(self, call: Any, place: dict[str, str]) -> Iterator[dict[str, Any]]:
        """Ask for the page at `place`, which the caller advances, until the last page."""
        seen: set[int] = set()
        while len(seen) < PAGES_MAX:
            markers = {name: each for name, each in place.items() if each}
            if (mark := hash(tuple(markers.values()))) in seen:
                raise StoreFailed("the server repeats a page of its listing")
            seen.add(mark)
            yield (
                page := self._request(partial(call, Bucket=self._name, Prefix=self._folder, Delimiter="/", **markers))
            )
            if not page["IsTruncated"]:
                return
        raise StoreFailed(f"the listing has more than {PAGES_MAX:,} pages; let old files expire")

    def _parse_listed_object(self, listed: dict[str, Any]) -> Stored:
        version = "" if listed.get("IsLatest", True) else listed["VersionId"]
        name = listed["Key"].removeprefix(self._folder)
        return Stored(name, listed["Size"], int(listed["LastModified"].timestamp()), version)

    def download(self, stored: Stored, path: Path) -> None:
        """Download a file, resuming after interruptions, and set its modification time to when it was stored."""
        version = {"VersionId": stored.version} if stored.version else {}
        path.unlink(missing_ok=True)
        with path.open("xb") as file:
            self._request(partial(self._download_rest, stored, version, file), file.tell)

    def _request[T](self, call: Callable[[], T], progress: Callable[[], int] = lambda: 0) -> T:
        return self._patience.repeat(_failures()(call), _ATTEMPTS_MIN, progress)

    def _download_rest(self, stored: Stored, version: dict[str, str], file: BinaryIO) -> None:
        """Adds the file's ETag to `version`, so that the next attempt can't continue with other contents."""
        rest = {"Range": f"bytes={file.tell()}-"} if 0 < file.tell() < stored.size else {}
        answer = self._client.get_object(Bucket=self._name, Key=self._folder + stored.name, **version, **rest)
        if answer.get("ETag", "").startswith('"'):  # a proxy's weak ETag never matches
            version["IfMatch"] = answer["ETag"]
        if not (rest and answer.get("ContentRange")):  # a server may ignore the range
            file.seek(0)
            file.truncate()
        with closing(answer["Body"]) as body:
            for chunk in body.iter_chunks(_CHUNK_BYTES):
                file.write(chunk)
                if file.tell() > stored.size:
                    break  # the caller notices that it is not the listed file
            file.flush()
            os.utime(file.fileno(), (answer["LastModified"].timestamp(),) * 2)


class _Connections(URLLib3Session):  # type: ignore[misc]  # botocore has no types
    """Connects as the uploads do. botocore's own TLS context would refuse an issuing CA without its root."""

    def __init__(self, access: Access, ca_file: str | None) -> None:
        self._tls = client_context(pem_of(access.ca).decode() or None)
        options = access.options
        # Only HTTPS goes through a proxy, and by default through that of the environment.
        proxies = {"https": options.proxy} if options.proxy else get_environ_proxies(options.url)
        super().__init__(
            verify=ca_file or ssl.get_default_verify_paths().cafile or True,
            proxies={} if options.proxy == NO_PROXY or options.url.startswith("http:") else proxies,
            timeout=(10, 20),  # to connect, and to read
            max_pool_connections=TRANSFERS,
        )

    def _get_ssl_context(self) -> ssl.SSLContext:
        return self._tls


def _client_for(access: Access) -> Any:
    options = access.options
    url = urlsplit(access.options.url)
    defaults = {name: (None, None, *rest) for name, (_, _, *rest) in Session.SESSION_VARIABLES.items()}
    session = Session(defaults | dict.fromkeys(("config_file", "credentials_file"), (None, None, os.devnull, None)))
    session.get_component("response_parser_factory").set_parser_defaults(timestamp_parser=_time_in)
    return session.create_client(
        "s3",
        region_name=options.region or "us-east-1",
        endpoint_url=f"{url.scheme}://{url.netloc}",
        aws_access_key_id=options.account,
        aws_secret_access_key=access.secret,
        config=Config(
            signature_version="s3v4",
            s3={"addressing_style": "path"},
            retries={"mode": "standard", "total_max_attempts": 1},
            response_checksum_validation="when_required",  # a restore authenticates the contents
        ),
    )


def _time_in(text: str) -> datetime:
    """botocore's own parser would take most of a listing's time."""
    return datetime.fromisoformat(text) if text.endswith("Z") else parse_timestamp(text)


@contextmanager
def _failures() -> Iterator[None]:
    try:
        yield
    except ClientError as error:
        status = error.response["ResponseMetadata"]["HTTPStatusCode"]
        if status == HTTPStatus.NOT_IMPLEMENTED:
            raise _NotOffered(str(error), is_lasting=True) from error
        is_refusal = status < 500 and status not in {HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS}
        answer = RetryContext(1, parsed_response=error.response)  # S3 sends RequestTimeout with the status 400
        is_brief = TransientRetryableChecker().is_retryable(answer) or ThrottledRetryableChecker().is_retryable(answer)
        is_brief |= error.response.get("Error", {}).get("Code") == "404"  # from a proxy whose backend is restarting
        raise StoreFailed(str(error), is_lasting=is_refusal and not is_brief) from error
    except (BotoCoreError, HTTPError) as error:
        raise StoreFailed(str(error)) from error
    except (ResponseParserError, KeyError, ValueError) as error:
        raise StoreFailed("its answer is not that of an S3 server; check url", is_lasting=True) from error
