"""The tables of the metrics in docs/metrics.md."""

from cluster.node.metrics.declarations import COUNTER, PREFIX, SECTIONS, Declaration


def metric_tables() -> dict[str, str]:
    """The generated parts of the page, by their names."""
    tables = {}
    for section, metrics in SECTIONS.items():
        rows = "".join(_format_row(name, declared) for name, declared in metrics.items())
        tables[section] = f"| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n{rows}"
    return tables


def _format_row(name: str, declared: Declaration) -> str:
    suffix = "_total" if declared.type is COUNTER else ""
    labels = ", ".join(f"`{label}`" for label in declared.labels)
    meaning = f"{declared.about} {declared.details}".strip()
    return f"| `{PREFIX}{name}{suffix}` | {declared.type} | {labels} | {meaning} |\n"
