"""Measures a cluster, prints the figures and writes them as JSON.

    python -m bench                            all parts: about half an hour
    python -m bench --only pin --rounds 1      one part
    python -m bench --targets                  storms, the last release and etcd, and then a table of the targets
    python -m bench --targets --hour           the same with the endurance run
    python -m bench --targets --only flood     some of them: flood, slow-directory, last-release, log-entries,
                                               status, cost, library, single-calls or lost-leader
    python -m bench.size --help                memory, disk and jobs of a large site
    python -m bench.recovery --help            backups, new nodes, drills and restores of a large site

headline         a busy minute behind HAProxy, with data files written and the leader killed
pin              sign-ins with PIN and code, compared with the PIN's hash alone
rules            the nodes' processor time for a sign-in with 200 access rules, compared with none
follower-killed  the delay of calls
people           sign-ins while a directory's connector adds people
tokens           sign-ins while an import adds tokens
users            sign-ins while an import adds users
phones           50 calls at once, and sign-ins by code meanwhile
peers            privacyIDEA beside our sign-ins by RADIUS and /validate/check
pages            portal, console and Entra pages with 100,000 people, and sign-ins by code meanwhile
ldap             a search through the LDAP proxy, and directly
overload         twice the rate that the cluster can take
endurance        an hour at half the capacity, with backups, scrubs and synchronization; runs only if it is named
"""

import argparse
import asyncio
import json
import os
import platform
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import grpc

from bench import (
    commands,
    endurance,
    follower_killed,
    headline,
    ldap_proxy,
    lost_leader,
    overload,
    pages,
    peers,
    phones,
    pin,
    report,
    rules,
    sign_ins,
    storm,
    targets,
    user_changes,
)
from bench.cluster_under_test import ClusterUnderTest, running
from bench.expectations import expectations
from bench.figures import StolenTime, medians
from bench.rounds import Figure

PARTS = (
    "headline",
    "pin",
    "rules",
    "follower-killed",
    "people",
    "tokens",
    "users",
    "phones",
    "pages",
    "ldap",
    "peers",
    "overload",
)
ONLY_IF_NAMED = ("endurance",)
TARGET_PARTS = {
    "flood": storm.flood,
    "slow-directory": storm.slow_directory,
    "last-release": targets.last_release,
    "log-entries": targets.log_entries,
    "status": commands.status,
    "cost": targets.cost,
    "library": targets.client_library,
    "single-calls": targets.single_calls,
    "lost-leader": lost_leader.measure,
}
ROUNDS = 3
TARGET_ROUNDS = 9
RESULTS = Path(__file__).resolve().parent / "results"


def machine() -> dict[str, Any]:
    return {
        "cpus": os.cpu_count(),
        "processor": processor(),
        "python": platform.python_version(),
        "grpcio": grpc.__version__,
        "system": platform.platform(),
        "load_average_before": [round(each, 2) for each in os.getloadavg()],
    }


def processor() -> str:
    for line in Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines():
        if line.startswith("model name"):
            return line.partition(":")[2].strip()
    return platform.machine()


async def measure_headline(directory: Path, seconds: float) -> dict[str, Any]:
    print(f"  the headline: {seconds:.0f} s at {headline.A_SECOND:.0f} sign-ins a second", flush=True)
    return {"headline": await headline.measure_new(directory / "headline", seconds)}


async def measure_pin(directory: Path, rounds: int) -> dict[str, Any]:
    found = []
    for number in range(rounds):
        print(f"  PIN and code, round {number + 1} of {rounds}", flush=True)
        found.append(await pin.measure_new(directory / f"pin-{number}"))
    return {"pin": medians(found)}


async def measure_rules(directory: Path) -> dict[str, Any]:
    print(f"  {rules.RULES} access rules, {rules.PAIRS} periods with and without", flush=True)
    cluster = await asyncio.to_thread(ClusterUnderTest.make, directory / "rules", sign_ins.USERS)
    async with running(cluster):
        return {"rules": await rules.measure(cluster)}


async def measure_follower_killed(directory: Path) -> dict[str, Any]:
    print(f"  a follower is killed {follower_killed.TIMES} times", flush=True)
    return {"follower_killed": await follower_killed.measure_new(directory / "follower-killed")}


async def measure_user_changes(directory: Path) -> dict[str, Any]:
    print(f"  {user_changes.SYNCED_USERS} people are added, {user_changes.PAIRS} periods with and without", flush=True)
    return {"people": await user_changes.measure_new(directory / "people")}


async def measure_import(directory: Path, what: str) -> dict[str, float]:
    count, command = user_changes.IMPORTS[what]
    print(f"  {count} {what} are imported, {user_changes.PAIRS} periods with and without", flush=True)
    return await user_changes.measure_new(directory / what, count, command)


async def measure_phones(directory: Path) -> dict[str, Any]:
    print(f"  {phones.CALLS} calls at once, {phones.PAIRS} periods with and without", flush=True)
    return {"phones": await phones.measure_new(directory / "phones")}


async def measure_pages(directory: Path) -> dict[str, Any]:
    print(f"  pages with {pages.USERS} people, {pages.PAIRS} periods with and without", flush=True)
    return {"pages": await pages.measure_new(directory / "pages")}


async def measure_ldap(directory: Path) -> dict[str, Any]:
    print(f"  {ldap_proxy.SEARCHES} searches through the LDAP proxy, and directly", flush=True)
    return {"ldap": await asyncio.to_thread(ldap_proxy.measure, directory / "ldap")}


async def measure_peers(directory: Path) -> dict[str, Any]:
    print("  privacyIDEA and our sign-ins", flush=True)
    return {"peers": await peers.measure_new(directory / "peers")}


async def measure_overload(directory: Path, seconds: float) -> dict[str, Any]:
    print(f"  twice the rate that the cluster can take, for {seconds:.0f} s", flush=True)
    return {"overload": await overload.measure_new(directory / "overload", seconds)}


async def measure_endurance(
    directory: Path, seconds: float, a_second: float | None, plain_ldap: bool
) -> dict[str, Any]:
    return {"endurance": await endurance.measure_new(directory / "endurance", seconds, a_second, plain_ldap)}


async def measure(options: argparse.Namespace, directory: Path) -> dict[str, Any]:
    results: dict[str, Any] = {"machine": machine(), "at": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())}
    parts, stolen = options.only or PARTS, StolenTime()
    if "headline" in parts:
        results |= await measure_headline(directory, options.seconds)
    if "pin" in parts:
        results |= await measure_pin(directory, options.rounds)
    if "rules" in parts:
        results |= await measure_rules(directory)
    if "follower-killed" in parts:
        results |= await measure_follower_killed(directory)
    if "people" in parts:
        results |= await measure_user_changes(directory)
    results |= {what: await measure_import(directory, what) for what in user_changes.IMPORTS if what in parts}
    others = {"phones": measure_phones, "pages": measure_pages, "ldap": measure_ldap, "peers": measure_peers}
    for part in filter(parts.__contains__, others):
        results |= await others[part](directory)
    if "overload" in parts:
        results |= await measure_overload(directory, options.overload_seconds)
    if "endurance" in parts:
        results |= await measure_endurance(
            directory, options.endurance_seconds, options.endurance_rate, options.plain_ldap
        )
    results["machine"]["stolen_share"] = stolen.share()
    results["expectations"] = [each.as_figures() for each in expectations(results)]
    return results


async def print_ratios(directory: Path, rounds: int, parts: Sequence[str], figures: list[Figure]) -> None:
    """Print the figures, and add them to `figures`. A part that fails does not keep the others from running."""
    errors = []
    for part in parts:
        try:
            measure_part = TARGET_PARTS.get(part, targets.hour)
            async for measured in measure_part(directory / part, rounds):
                for figure in map(targets.add_target, measured):
                    print(json.dumps(figure), flush=True)
                    figures.append(figure)
        except Exception as error:  # noqa: BLE001 - it is raised at the end
            errors.append(error)
    if errors:
        raise ExceptionGroup("some parts have failed; is the machine idle?", errors)


def measure_ratios(directory: Path, options: argparse.Namespace, parts: Sequence[str]) -> None:
    """Exit with 1 if a required target was measured and missed."""
    figures: list[Figure] = []
    try:
        asyncio.run(print_ratios(directory, options.rounds, parts, figures))
    finally:
        print("", *targets.table(figures), sep="\n")
    if targets.misses_required(figures):
        raise SystemExit(1)


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--only", action="append", metavar="PART", help="run this part; may be repeated")
    parser.add_argument("--targets", action="store_true", help="print the ratios that have targets, as JSON lines")
    parser.add_argument("--hour", action="store_true", help="add the endurance run to --targets")
    parser.add_argument(
        "--rounds", type=int, help=f"the number of rounds (default {ROUNDS}; {TARGET_ROUNDS} with --targets)"
    )
    parser.add_argument(
        "--seconds",
        type=float,
        default=headline.SECONDS,
        help=f"length of the headline (default {headline.SECONDS:.0f})",
    )
    parser.add_argument(
        "--overload-seconds",
        type=float,
        default=overload.SECONDS,
        help=f"length of the overload (default {overload.SECONDS:.0f})",
    )
    parser.add_argument(
        "--endurance-seconds",
        type=float,
        default=endurance.SECONDS,
        help=f"length of the endurance (default {endurance.SECONDS:.0f})",
    )
    parser.add_argument(
        "--endurance-rate",
        type=float,
        help=f"its sign-ins a second (default: {endurance.CAPACITY_SHARE} of the capacity)",
    )
    parser.add_argument("--plain-ldap", action="store_true", help="the endurance run asks its directory without TLS")
    parser.add_argument("--dir", type=Path, help="directory for the clusters' files (default: the temporary directory)")
    parser.add_argument("--json", type=Path, help="file for the figures (default: bench/results/TIME.json)")
    options = parser.parse_args()
    ratios = tuple(TARGET_PARTS) if options.targets else ()
    known = ratios or PARTS + ONLY_IF_NAMED
    if unknown := [part for part in options.only or () if part not in known]:
        parser.error(f"there is no part {unknown[0]}; choose from {', '.join(known)}")
    options.rounds = options.rounds or (TARGET_ROUNDS if ratios else ROUNDS)
    with tempfile.TemporaryDirectory(prefix="watchword-bench-", dir=options.dir) as directory:
        if ratios:
            measure_ratios(
                Path(directory).resolve(), options, [*(options.only or ratios), *(["hour"] if options.hour else [])]
            )
            return
        results = asyncio.run(measure(options, Path(directory).resolve()))
    print(*report.lines(results), sep="\n")
    file = options.json or RESULTS / f"{results['at'].replace(':', '')}.json"
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps(results, indent=2) + "\n", encoding="utf-8")
    print(f"\nwritten to {file}")
    if "endurance" in results and results["endurance"]["all"]["failed"]:
        raise SystemExit(1)


if __name__ == "__main__":
    main()
