"""The record of a rehearsal for an auditor, and what the operator does next. It is pure."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

from cluster.state.apply import State
from cluster.state.members.records import Trial
from cluster.state.site.declarations import IN_TRIAL
from cluster.state.site.records import NEEDS
from frontends.site.running import services_of
from tools.output import indent_sentence
from tools.restore.report_form import Task
from tools.restore.result_document import LISTED_MAX, format_counts
from tools.restore.statements import describe_skipped_codes
from tools.times import duration, moment
from watchword.machines import web_certificates
from watchword.v1.site_pb2 import ListMachinesResponse
from watchword.version import __version__

# The states of `watchword site check`.
OK = "ok"
FAILED = "failed"
NOT_CHECKED = "not checked"
_STATES: Final = (OK, FAILED, NOT_CHECKED)


@dataclass(frozen=True, slots=True)
class Observations:
    """What the running rehearsal has shown.

    The services took `seconds` to start. `connections` has the rows of `watchword site check`.
    """

    seconds: float
    machines: ListMachinesResponse
    connections: list[dict[str, str]]

    @property
    def running(self) -> list[str]:
        return [each["service"] for each in services_of(self.machines) if each["state"] == "running"]


def record_of(
    trial: Trial, document: dict[str, Any], state: State, observed: Observations, failures: Sequence[str]
) -> dict[str, Any]:
    """Build the record for --json. `document` is the restore's report, and `failures` are its preparation's."""
    checks = [
        {"name": name, "state": outcome, "detail": detail}
        for name, outcome, detail in _list_checks(document, state, observed, failures)
    ]
    return {
        "ok": all(check["state"] != FAILED for check in checks),
        "began": trial.began_ms,
        "machine": document["name"],
        "release": __version__,
        "cluster_id": document["cluster_id"],
        "source": document["source"]["file"],
        "recovery_point": document["recovery_point"],
        "recovery_point_seconds": max(0, trial.began_ms - document["recovery_point"]) // 1000,
        "recovery_time_seconds": round(observed.seconds, 1),
        "counts": document["counts"],
        "checks": checks,
        "networks": [*trial.networks],
    }


def _list_checks(
    document: dict[str, Any], state: State, observed: Observations, failures: Sequence[str]
) -> Iterator[tuple[str, str, str]]:
    """List each check's name, state and detail. The first three have passed, or the command would have ended."""
    yield "recovery kit", OK, "its passphrase opens it, and it belongs to this cluster"
    yield "backup", OK, f"it is decrypted and verified up to entry {document['index']}"
    yield "node", OK, "it serves the restored data"
    yield from (("recovery point", FAILED, failure) for failure in failures)
    yield from (("skipped file", NOT_CHECKED, problem) for problem in document["source"]["passed_over"])
    yield from (("unrecognized file", NOT_CHECKED, name) for name in document["source"]["unrecognized"][:LISTED_MAX])
    if more := len(document["source"]["unrecognized"][LISTED_MAX:]):
        yield "unrecognized file", NOT_CHECKED, f"and {more:,} more"
    for service in services_of(observed.machines):
        if service["state"] == "running":
            yield f"service {service['service']}", OK, "it is running"
        else:
            problem = service["problem"] or "it does not run; see `watchword status`"
            yield f"service {service['service']}", FAILED, problem
    connections = [(row["kind"], row["server"], row["state"], row["detail"]) for row in observed.connections]
    for kind, server, outcome, detail in dict.fromkeys(connections):
        yield f"{kind} {server}".strip(), outcome, detail or "it accepts Watchword's account"
    needed_services = [key.decode() for key in state.keys(NEEDS)]
    if left_out := [name for name in needed_services if name not in IN_TRIAL]:
        yield "other services", NOT_CHECKED, f"a rehearsal does not run {', '.join(left_out)}"
    yield "user sign-in", NOT_CHECKED, "this needs a user's password and code"


def describe_result(record: dict[str, Any]) -> str:
    if record["ok"]:
        return f"Rehearsal passed: a copy of the site is running on {record['machine']}."
    return f"Rehearsal FAILED: a copy of the site is running on {record['machine']}, but a check has failed."


def lines_of(record: dict[str, Any], loss: str) -> Iterator[str]:
    """Format the record for people. `loss` says what was not recovered."""
    counts = record["counts"]
    age = duration(1000 * record["recovery_point_seconds"])
    yield "Record of the rehearsal:"
    for name, value in (
        ("Date", moment(record["began"])),
        ("Machine", f"{record['machine']}, with Watchword {record['release']}"),
        ("Cluster", record["cluster_id"]),
        ("Source", record["source"]),
        ("Recovery point", f"{moment(record['recovery_point'])}, {age} before the rehearsal"),
        ("Time taken", f"{record['recovery_time_seconds']:.0f} s, until the services had started"),
        ("Restored", format_counts(counts)),
        ("Answers only", ", ".join(("loopback", *record["networks"]))),
    ):
        yield f"  {name + ':':<16}{value}"
    yield f"Not recovered: {loss}"
    for state, heading in zip(_STATES, ("Checked:", "Failed:", "Not checked:"), strict=True):
        if rows := [f"{check['name']}: {check['detail']}" for check in record["checks"] if check["state"] == state]:
            yield heading
            for row in rows:
                yield from indent_sentence(row)


def list_tasks(
    observed: Observations, document: dict[str, Any], address: str | None, *, in_container: bool = False
) -> Iterator[Task]:
    """List what the operator does next. Permitted computers, if there are any, reach this machine at `address`."""
    signing_in = ["Sign in as a real user. Wrong passwords count in the real directory."]
    if document["totp_from"]:
        signing_in.append(f"Time-based tokens work at the rehearsal from {moment(document['totp_from'])} on.")
    if document["hotp_tokens"]:
        signing_in.append(f"Counter-based tokens have skipped {describe_skipped_codes(document)} at the rehearsal.")
    if in_container:
        signing_in.append("It answers only inside this container. Reach it with `kubectl port-forward`.")
    elif address is None:
        signing_in.append("It answers only on this machine. For another computer, end it and repeat with --allow.")
    yield Task(" ".join(signing_in))
    if in_container:
        yield Task("Test a program with a throwaway copy of its profile, because that copy will refuse the live site.")
    if names := sorted({certificate.host for certificate in web_certificates(observed.machines)}):
        yield Task(
            "To test in a browser, add this line to the hosts file of the test computer, and remove it afterward:",
            commands=[f"{address or '127.0.0.1'} {' '.join(names)}"],
        )
    if "radius" in observed.running and not in_container:
        yield Task(
            "To test RADIUS from a computer that is not a gateway, add it to the rehearsal, which prints its secret:",
            commands=[f"watchword application add trial-test --radius {'ADDRESS' if address else '127.0.0.1'}"],
        )
    if in_container:  # a command could reach the live site's container by mistake
        yield Task("End the rehearsal by deleting its container, its volume and the secret with its key.")
    else:
        yield Task("End the rehearsal, which erases its keys:", commands=["watchword leave"])
