"""Lists and reads an S3 bucket with botocore, page by page. rclone would keep the whole listing in memory.

Only the given endpoint and credentials are used. The variables and files that configure AWS's own tools are ignored.
"""

import os
import ssl
from collections.abc import Iterator
from contextlib import closing, contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from botocore.config import Config
from botocore.exceptions import (
    BotoCoreError,
    ClientError,
    IncompleteReadError,
    ReadTimeoutError,
    ResponseStreamingError,
)
from botocore.parsers import ResponseParserError
from botocore.session import Session
from botocore.utils import parse_timestamp
from urllib3.exceptions import HTTPError

from agent.offsite.access import TRANSFERS, Access, Stored, StoreFailed
from connectors.outgoing import NO_PROXY

PAGES_MAX: Final = 50_000  # of 1,000 files; three busy machines fill about 520 in a month
_ATTEMPTS: Final = 3
_CHUNK_BYTES: Final = 1 << 20


class Bucket:
    """Its methods block, raise StoreFailed or OSError, and may be used by several threads.

    `lacks_versions` becomes true when a listing has had to leave out the files that were overwritten or hidden.
    """

    def __init__(self, access: Access, ca_file: str | None) -> None:
        _, self._name, *folders = access.options.path.parts
        self._folder = "".join(f"{each}/" for each in folders)
        self.lacks_versions = False
        with _failures():
            self._client = _client_for(access, ca_file)

    def close(self) -> None:
        self._client.close()

    def versions(self) -> Iterator[Stored]:
        """Every version of every file in the folder, also behind a delete marker."""
        with _failures():
            place: dict[str, str] = {}
            for page in self._pages(self._client.list_object_versions, place):
                if page["IsTruncated"] and not page.get("NextKeyMarker"):  # as at Google Cloud Storage
                    self.lacks_versions = True
                    yield from self._current()
                    return
                yield from map(self._stored, page.get("Versions", ()))
                place |= {each: page.get(f"Next{each}", "") for each in ("KeyMarker", "VersionIdMarker")}

    def _current(self) -> Iterator[Stored]:
        place: dict[str, str] = {}
        for page in self._pages(self._client.list_objects, place):
            files = page.get("Contents", ())
            yield from map(self._stored, files)
            place["Marker"] = page.get("NextMarker") or (files[-1]["Key"] if files else "")

    def _pages(self, call: Any, place: dict[str, str]) -> Iterator[dict[str, Any]]:
        """Ask for the page at `place`, which the caller advances, until the last page."""
        seen: set[int] = set()
        while len(seen) < PAGES_MAX:
            markers = {name: each for name, each in place.items() if each}
            if (mark := hash(tuple(markers.values()))) in seen:
                raise StoreFailed("the server repeats a page of its listing")
            seen.add(mark)
            yield (page := call(Bucket=self._name, Prefix=self._folder, Delimiter="/", **markers))
            if not page["IsTruncated"]:
                return
        raise StoreFailed(f"the listing has more than {PAGES_MAX:,} pages; let old files expire")

    def _stored(self, listed: dict[str, Any]) -> Stored:
        version = "" if listed.get("IsLatest", True) else listed["VersionId"]
        name = listed["Key"].removeprefix(self._folder)
        return Stored(name, listed["Size"], int(listed["LastModified"].timestamp()), version)

    def download(self, stored: Stored, path: Path) -> None:
        """The file gets the time at which it was stored. botocore repeats a request, but not a broken transfer."""
        with _failures():
            for attempts_left in reversed(range(_ATTEMPTS)):
                try:
                    return self._download(stored, path)
                except (IncompleteReadError, ReadTimeoutError, ResponseStreamingError):
                    if not attempts_left:
                        raise
        return None

    def _download(self, stored: Stored, path: Path) -> None:
        version = {"VersionId": stored.version} if stored.version else {}
        answer = self._client.get_object(Bucket=self._name, Key=self._folder + stored.name, **version)
        path.unlink(missing_ok=True)
        with closing(answer["Body"]) as body, path.open("xb") as file:
            for chunk in body.iter_chunks(_CHUNK_BYTES):
                file.write(chunk)
                if file.tell() > stored.size:
                    break  # the caller notices that it is not the listed file
            file.flush()
            os.utime(file.fileno(), (answer["LastModified"].timestamp(),) * 2)


def _client_for(access: Access, ca_file: str | None) -> Any:
    options, url = access.options, urlsplit(access.options.url)
    defaults = {name: (None, None, *rest) for name, (_, _, *rest) in Session.SESSION_VARIABLES.items()}
    session = Session(defaults | dict.fromkeys(("config_file", "credentials_file"), (None, None, os.devnull, None)))
    session.get_component("response_parser_factory").set_parser_defaults(timestamp_parser=_time_in)
    # As with uploads, only HTTPS goes through a proxy, and by default through that of the environment.
    proxies = {"https": options.proxy} if options.proxy else None
    system = ssl.get_default_verify_paths()
    return session.create_client(
        "s3",
        region_name=options.region or "us-east-1",
        endpoint_url=f"{url.scheme}://{url.netloc}",
        aws_access_key_id=options.account,
        aws_secret_access_key=access.secret,
        verify=ca_file or system.cafile or True,
        config=Config(
            signature_version="s3v4",
            s3={"addressing_style": "path"},
            proxies={} if options.proxy == NO_PROXY or url.scheme == "http" else proxies,
            connect_timeout=10,
            read_timeout=20,
            retries={"mode": "standard", "total_max_attempts": _ATTEMPTS},
            max_pool_connections=TRANSFERS,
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
    except (BotoCoreError, ClientError, HTTPError) as error:
        raise StoreFailed(str(error)) from error
    except (ResponseParserError, KeyError, ValueError) as error:
        raise StoreFailed("its answer is not that of an S3 server; check url") from error
