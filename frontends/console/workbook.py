"""Writes Excel workbooks in which text stays text, and is never interpreted as a formula, number or date."""

import io
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Final

import xlsxwriter
from starlette.responses import Response

MEDIA_TYPE: Final = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"
WIDTH_MIN = 12
WIDTH_MAX = 50
ROWS_MAX: Final = 50_000

Cell = str | int | datetime | None


def workbook(columns: Sequence[str], rows: Iterable[Sequence[Cell]]) -> bytes:
    """Write one sheet with a frozen header row and filters. Pass local times, since Excel has no time zones."""
    file = io.BytesIO()
    with xlsxwriter.Workbook(file, {"in_memory": True}) as book:
        heading = book.add_format({"bold": True, "bottom": 1})
        time = book.add_format({"num_format": "yyyy-mm-dd hh:mm:ss", "align": "left"})
        sheet = book.add_worksheet()
        widths = [len(name) for name in columns]
        for place, name in enumerate(columns):
            sheet.write_string(0, place, name, heading)
        last = 0
        for last, row in enumerate(rows, 1):
            for place, cell in enumerate(row):
                match cell:
                    case str():
                        sheet.write_string(last, place, cell)
                        widths[place] = max(widths[place], len(cell))
                    case int():
                        sheet.write_number(last, place, cell)
                    case datetime():
                        sheet.write_datetime(last, place, cell.replace(tzinfo=None, microsecond=0), time)
                        widths[place] = max(widths[place], 19)
        for place, width in enumerate(widths):
            sheet.set_column(place, place, min(max(width + 2, WIDTH_MIN), WIDTH_MAX))
        sheet.freeze_panes(1, 0)
        sheet.autofilter(0, 0, last, len(columns) - 1)
    return file.getvalue()


def download(table: bytes, name: str) -> Response:
    headers = {"content-disposition": f'attachment; filename="{name}.xlsx"'}
    return Response(table, media_type=MEDIA_TYPE, headers=headers)
