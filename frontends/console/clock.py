"""Formats times in the reader's time zone.

A script of the first page stores the browser's time zone in a cookie. Without scripts, times are in UTC.
"""

import re
from dataclasses import dataclass
from datetime import UTC, date, datetime, tzinfo
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from markupsafe import Markup
from starlette.requests import Request

from frontends.web.languages import said, translated

COOKIE: Final = "__Host-zone"
NAME: Final = re.compile(r"[A-Za-z0-9_+-]{1,32}(/[A-Za-z0-9_+-]{1,32}){0,2}")

TODAY: Final = said("today, %(time)s")
YESTERDAY: Final = said("yesterday, %(time)s")
TOMORROW: Final = said("tomorrow, %(time)s")
# The date format of this language. Year, month and day are numbers.
DATE: Final = said("%(year)s-%(month)s-%(day)s")
DATE_AND_TIME: Final = said("%(date)s, %(time)s")
AGES: Final = {
    1000: said("%(number)s s ago"),
    60_000: said("%(number)s min ago"),
    3_600_000: said("%(number)s hours ago"),
    86_400_000: said("%(number)s days ago"),
}


@dataclass(frozen=True, slots=True)
class Clock:
    """Formats times for one request. `zone` is the reader's time zone, and `now` the time of the request."""

    zone: tzinfo
    now: datetime

    @classmethod
    def from_request(cls, request: Request, now_s: float) -> Clock:
        zone = zone_of(request.cookies.get(COOKIE, ""))
        return cls(zone, datetime.fromtimestamp(now_s, zone))

    @property
    def name(self) -> str:
        return str(self.zone)

    @property
    def now_ms(self) -> int:
        return int(self.now.timestamp() * 1000)

    def at(self, at_ms: int) -> datetime:
        return datetime.fromtimestamp(at_ms / 1000, self.zone)

    def start_ms(self, day: date) -> int:
        """Return the time at which a day begins for the reader."""
        return int(datetime(day.year, day.month, day.day, tzinfo=self.zone).timestamp() * 1000)

    def day(self, at: datetime) -> str:
        return translated(DATE) % {"year": f"{at:%Y}", "month": f"{at:%m}", "day": f"{at:%d}"}

    def text(self, at: datetime, *, seconds: bool = False) -> str:
        """Format a time, omitting the date if it is today."""
        time = f"{at:%H:%M:%S}" if seconds else f"{at:%H:%M}"
        match (at.date() - self.now.date()).days:
            case 0:
                return time
            case -1:
                return translated(YESTERDAY) % {"time": time}
            case 1:
                return translated(TOMORROW) % {"time": time}
        return translated(DATE_AND_TIME) % {"date": self.day(at), "time": time}

    def ago(self, age_ms: int) -> str:
        """Format an age in the largest unit of which it has at least two."""
        unit_ms = max((each for each in AGES if age_ms >= 2 * each), default=1000)
        return translated(AGES[unit_ms]) % {"number": max(0, age_ms) // unit_ms}

    def exactly(self, at_ms: int) -> str:
        """Format an end of a period. It always names its day, which could otherwise be taken for the other end's."""
        text = self.text(at := self.at(at_ms), seconds=True)
        return translated(TODAY) % {"time": text} if at.date() == self.now.date() else text

    def moment(self, at_ms: int, *, seconds: bool = False) -> Markup:
        """Format a time as an HTML element. Returns an empty value for 0, which means never."""
        if not at_ms:
            return Markup("")
        at = self.at(at_ms)
        text = self.text(at, seconds=seconds)
        return Markup('<time datetime="{}" data-local>{}</time>').format(at.isoformat(timespec="seconds"), text)


def zone_of(name: str) -> tzinfo:
    """The time zone with this name; UTC if there is none."""
    if NAME.fullmatch(name):
        try:
            return ZoneInfo(name)
        except ZoneInfoNotFoundError, OSError, ValueError:
            pass
    return UTC
