"""The figures as text."""

from collections.abc import Iterator
from typing import Any

from bench.endurance import HIGH_SHARE, described

LOADS = (
    ("privacyIDEA, one server", "peers", "privacyidea"),
    ("our /validate/check", "peers", "plugin"),
    ("our RADIUS", "peers", "radius"),
)


def lines(results: dict[str, Any]) -> Iterator[str]:
    machine = results["machine"]
    yield f"{machine['cpus']} cores ({machine['processor']}), Python {machine['python']}, grpcio {machine['grpcio']};"
    yield f"everything on this one machine; load average before: {machine['load_average_before']}"
    if stolen := machine.get("stolen_share"):
        yield f"the host withheld {stolen:.1%} of the processor time"
    yield from _headline(results.get("headline", {}))
    yield from _loads(results)
    if pins := results.get("pin"):
        yield (
            f"\nPIN and code: {pins['first_a_second']:.1f} a second at first and {pins['later_a_second']:.0f} later,"
            f" beside {pins['bare_hashes_a_second']:.1f} bare hashes; p50 {pins['p50_ms']:.0f} ms"
        )
    if rules := results.get("rules"):
        yield f"\naccess rules: {rules['with_us']:.0f} µs for a sign-in, and {rules['without_us']:.0f} µs without rules"
    if follower := results.get("follower_killed"):
        yield (
            f"follower killed {follower['times']} times: {follower['failed']} failed calls, slowest call slower by"
            f" {follower['median_ms']:.0f} ms (median), {follower['worst_ms']:.0f} ms (worst)"
        )
    yield from _added(results.get("people", {}), "a directory's people")
    yield from _added(results.get("tokens", {}), "a file's tokens")
    yield from _added(results.get("users", {}), "a file's users")
    yield from _phones(results.get("phones", {}))
    yield from _pages(results.get("pages", {}))
    if ldap := results.get("ldap"):
        yield f"\nLDAP search, p50: {ldap['direct_ms']:.2f} ms directly, {ldap['proxied_ms']:.2f} ms through the proxy"
    yield from _overload(results.get("overload", {}))
    yield from _endurance(results.get("endurance", {}))
    if results["expectations"]:
        yield "\nexpected                                                                     measured  expected"
    for each in results["expectations"]:
        verdict = "" if each["holds"] else "FALLS SHORT"
        yield f"{each['what']:75} {each['measured']:9.2f}  {each['expected']:9} {verdict}".rstrip()


def _loads(results: dict[str, Any]) -> Iterator[str]:
    tables = [(title, results.get(part, {}).get(key)) for title, part, key in LOADS]
    if any(table for _, table in tables):
        yield f"\n{'':26} in flight   a second    p50 ms    p99 ms   servers' cores   load generator's"
    for title, table in tables:
        for level, figures in (table or {}).items():
            yield (
                f"{title:26} {level:>9} {figures['calls_per_second']:10.0f} {figures['p50_ms']:9.2f}"
                f" {figures['p99_ms']:9.2f} {figures['server_cores']:16.2f} {figures['load_generator_cores']:18.2f}"
            )


def _headline(minute: dict[str, Any]) -> Iterator[str]:
    if not minute:
        return
    yield (
        f"\nbehind HAProxy, open loop, {minute['a_second']:.0f} sign-ins a second; {minute['data_files_written']} data"
        f" files written, the leader killed; fdatasync p50 {minute['fdatasync_p50_ms']:.2f} ms"
    )
    yield (
        f"  {minute['calls']} calls, {minute['failed']} failed; p50 {minute['p50_ms']:.1f} ms,"
        f" p99 {minute['p99_ms']:.0f} ms, slowest {minute['max_ms']:.0f} ms,"
        f" worst stall {minute['worst_stall_ms']:.0f} ms"
    )
    yield (
        f"  without the 5 s after the kill: p50 {minute['undisturbed_p50_ms']:.1f} ms,"
        f" p99 {minute['undisturbed_p99_ms']:.0f} ms"
    )
    yield (
        f"  processor time a sign-in: nodes {minute['nodes_cpu_ms_a_sign_in']:.2f} ms, HAProxy"
        f" {minute['haproxy_cpu_ms_a_sign_in']:.2f} ms, load generator"
        f" {minute['load_generator_cpu_ms_a_sign_in']:.2f} ms"
    )


def _pages(pages: dict[str, Any]) -> Iterator[str]:
    if not pages:
        return
    yield f"\n{pages['pages']} pages with {pages['people']} people; p95 of each, ms:"
    for name, took_ms in pages["p95_ms"].items():
        yield f"  {name:40} {took_ms:8.0f}"
    for kind in ("console", "all"):
        yield f"  sign-ins beside {pages['a_second'][kind]:.1f} a second ({kind}): p99 {pages['p99_ms'][kind]:.0f} ms"
    yield f"  sign-ins without pages: p99 {pages['p99_ms']['without']:.0f} ms"


def _overload(overload: dict[str, Any]) -> Iterator[str]:
    if not overload:
        return
    memory = overload["resident_mib"]
    yield f"\nat most {overload['rate']:.0f} sign-ins a second; then twice that rate for {overload['seconds']:.0f} s"
    for title, part in (
        ("half the rate", "normal"),
        ("twice the rate", "flood"),
        ("5 s after: all", "full"),
        ("then half", "after"),
    ):
        figures = overload[part]
        codes = ", ".join(f"{code} {number}" for code, number in sorted(figures["codes"].items()))
        yield (
            f"  {title:15} {figures['accepted_a_second']:.0f} a second accepted of {figures['a_second']:.0f};"
            f" p50 {figures['p50_ms']:.0f} ms, p99 {figures['p99_ms']:.0f} ms; {codes};"
            f" load generator {figures['load_generator_cores']:.2f} cores,"
            f" sent late by {figures['sent_late_p99_ms']:.0f} ms (p99)"
        )
    yield (
        f"  memory of the largest node: {memory['before']:.0f} MiB before, {memory['first_half_most']:.0f} and"
        f" {memory['second_half_most']:.0f} at most in the halves, {memory['after']:.0f} after"
    )
    yield _pace(overload["pace_ms"])


def _pace(pace: dict[str, Any]) -> str:
    return f"  speed of the machine: a fixed piece of work took {pace['p50']:.2f} ms (p50), {pace['p90']:.2f} ms (p90)"


def _endurance(endurance: dict[str, Any]) -> Iterator[str]:
    if not endurance:
        return
    yield "\ncapacity with the jobs: {mix:.0f} a second for the mix, {vpn:.0f} for the VPN".format(
        **endurance["capacity"]
    )
    yield f"  the directory was asked {'without' if endurance['plain_ldap'] else 'with'} TLS"
    yield from _steady_load(endurance)
    if endurance["memory_ratio"] is None:
        yield "  memory is NOT JUDGED: the journals' tails were not full by half time"
    yield f"\nat {HIGH_SHARE:.0%} of the capacity, which has no target:"
    yield from _steady_load(endurance["high"])


def _steady_load(endurance: dict[str, Any]) -> Iterator[str]:
    yield f"\n{endurance['seconds']:.0f} s at {endurance['a_second']:.0f} a second: {described(endurance['all'])}"
    for kind, calls in endurance["kinds"].items():
        yield f"  {kind}: {described(calls)}"
    for job, calls in endurance["during"].items():
        yield f"  during {len(calls['periods_s'])} {job}: {described(calls)}"
    yield f"  {endurance['slower_than_resend']} took longer than a gateway waits before it repeats a request"
    yield f"  the nodes made {endurance['scrubs']} scrubs and wrote {endurance['data_files']} data files"
    for title in ("failures", "warnings", "problems"):
        yield f"  {title}: {sum(map(len, endurance[title].values()))}"
        for what, times_s in list(endurance[title].items())[:20]:  # the JSON has all of them, with all times
            yield f"    {len(times_s)} from {min(times_s):.0f} to {max(times_s):.0f} s: {what}"
    for name, process in endurance["processes"].items():
        memory = ", ".join(f"{each:.1f}" for each in process["resident_mib"])
        files = ", ".join(f"{each:.0f}" for each in process["open_files"])
        yield f"  {name}, by quarters: {memory} MiB; {files} open files; {process['cores']:.2f} cores"
        waited_s = process["waited_s"]
        yield f"    it waited {waited_s:.0f} s for a core, {waited_s / endurance['seconds']:.0%} of the time"
    yield _pace(endurance["pace_ms"])


def _added(meanwhile: dict[str, Any], what: str) -> Iterator[str]:
    if meanwhile:
        yield (
            f"\nsign-ins while {what} are added ({meanwhile['added_a_second']:.0f} a second):"
            f" p50 {meanwhile['p50_during_ms']:.1f} ms (without {meanwhile['p50_without_ms']:.1f}),"
            f" p99 {meanwhile['p99_during_ms']:.0f} ms (without {meanwhile['p99_without_ms']:.0f})"
        )


def _phones(calls: dict[str, Any]) -> Iterator[str]:
    if calls:
        yield (
            f"\n{calls['calls']} calls, {calls['calls_at_once']} at once: {calls['wrong']} wrong,"
            f" refused before a phone rang: {sum(calls['refused'].values())};"
            f" from # to the answer p50 {calls['told_p50_ms']:.0f} ms, p95 {calls['told_p95_ms']:.0f} ms;"
            f" the connector takes {calls['connector_cores']:.2f} cores"
        )
