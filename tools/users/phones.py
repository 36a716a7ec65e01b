"""`watchword phones …`, `watchword user block`, `watchword user unblock`, `watchword connector texts` and `push`."""

import time
from collections import Counter
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.connectors import ConfigOption, connectors, run_until_stopped
from tools.output import ExitCode
from tools.prompt import ask_to_confirm, is_interactive
from tools.session import Session, command, group
from tools.times import moment, seconds_option
from tools.users.detail_options import ALWAYS_ALLOWED, method_option
from tools.users.users import UserArgument, users
from watchword.errors import InvalidArgument

if TYPE_CHECKING:
    from watchword.challenge import Challenge
    from watchword.client import Client
    from watchword.v1.phones_pb2 import GetPhonesResponse

TEXT_ENDS = {"PRESSED": "code typed", "NO_ACTION": "code not typed"}
TEXT_DECISIONS = {
    "CHALLENGE": "the provider accepted the text message",
    "PENDING": "the connector did not confirm the text message: see its log, and check that it and the nodes are up"
    " to date",
}
CONNECTORS = {"voice": "calls", "texts": "text messages", "push": "push notifications"}
HOUR_MS = 3600 * 1000
BLOCK_S_MAX = 3650 * 24 * 3600
TEST_S = 30.0
RECEIPT_S = 5.0  # networks usually report an undeliverable test message within this time
CONFIRMATION_S = 75.0  # longer than the highest timeout_s of the text connector
WORLD = "001"
PAGE = 1_000

phones = group("phones", "Allow, test and monitor phone calls and text messages.")


def register(app: typer.Typer) -> None:
    app.add_typer(phones)


@command(connectors, "texts")
async def texts(_session: Session, config: ConfigOption) -> ExitCode:
    """Send codes by text message (SMS).

    Runs until SIGTERM. You can run it on several machines: one instance is active, and another takes over if it fails.
    The profile needs the caller role: watchword client add texts --role caller. docs/examples describes the
    configuration.
    """
    from connectors.sms.configuration import load_configuration
    from connectors.sms.running import run

    configuration = load_configuration(config)
    return await run_until_stopped(configuration.options.log_level, lambda log: run(configuration, log))


@command(connectors, "push")
async def push(_session: Session, config: ConfigOption) -> ExitCode:
    """Send push notifications to the Watchword app.

    Runs until SIGTERM. You can run it on several machines: one instance is active, and another takes over if it fails.
    The profile needs the caller role: watchword client add push --role caller. docs/site-reference.md has the
    configuration.
    """
    from connectors.push.configuration import load_configuration
    from connectors.push.running import run

    configuration = load_configuration(config)
    return await run_until_stopped(configuration.options.log_level, lambda log: run(configuration, log))


@command(phones, "status", has_table=True)
async def status(session: Session) -> ExitCode:
    """Show the connectors, allowed countries and recent calls.

    MISSED counts calls and text messages that the user denied, ignored or did not receive.

    Exit codes: 1 if a connector that has run before is not running now.

    With --json: {"connectors": [{"name", "held", "holder"}], "routes": [{"connector", "name", "lines", "error",
    "untested"}], "open", "calls", "countries": [{"country", "calls", "texts", "home", "closed_ms"}], "groups":
    [{"group", "methods"}], "reached": [{"hour_ms", "country", "begun", "accepted", "missed"}], "ended": [{"hour_ms",
    "method", "outcome", "number", "seconds"}]}; "open" is the number of calls and text messages awaiting the user's
    response, and "calls" counts only the calls; "seconds" is the average time from the start of the sign-in
    """
    async with session.client() as client:
        found = await client.get_phones()
    document = status_document(found)
    if session.output.as_json:
        session.output.answer(document)
    else:
        _print_status(session, document)
    is_well = all(each["held"] for each in document["connectors"])
    return ExitCode.OK if is_well else ExitCode.REJECTED


def status_document(found: GetPhonesResponse) -> dict[str, Any]:
    from watchword.client import name_of
    from watchword.v1.challenges_pb2 import Outcome
    from watchword.v1.people_pb2 import Method as Methods

    return {
        "connectors": [{"name": lease.name, "held": lease.held, "holder": lease.holder} for lease in found.leases],
        "routes": [
            {
                "connector": each.connector,
                "name": each.name,
                "lines": each.lines or None,
                "error": each.error or None,
                "untested": each.untested,
            }
            for each in found.routes
        ],
        "open": found.open,
        "calls": found.calls,
        "countries": [
            {
                "country": each.country,
                "calls": each.calls,
                "texts": each.texts,
                "home": each.home,
                "closed_ms": each.closed_ms or None,
            }
            for each in found.countries
        ],
        "groups": [
            {
                "group": each.group,
                "methods": [name_of(Methods, method, "METHOD_").lower().replace("_", "-") for method in each.methods],
            }
            for each in found.groups
        ],
        "reached": [
            {
                "hour_ms": each.hour_ms,
                "country": each.country,
                "begun": each.begun,
                "accepted": each.accepted,
                "missed": each.denied,
            }
            for each in found.reached
        ],
        "ended": [
            {
                "hour_ms": each.hour_ms,
                "method": name_of(Methods, each.method, "METHOD_").lower().replace("_", "-"),
                "outcome": name_of(Outcome, each.outcome, "OUTCOME_"),
                "number": each.number,
                "seconds": round(each.ms / 1000 / max(1, each.number), 1),
            }
            for each in found.ended
        ],
    }


def _print_status(session: Session, document: dict[str, Any]) -> None:
    lines = []
    for connector in document["connectors"]:
        at_work = f"running ({connector['holder'].split('/', 3)[-1]})" if connector["held"] else "not running"
        lines.append(f"{CONNECTORS.get(connector['name'], connector['name'])}: {at_work}")
        if connector["held"] and connector["name"] == "voice":
            all_lines = sum(route["lines"] or 0 for route in document["routes"])
            lines[-1] += f", {max(0, all_lines - document['calls'])} of {all_lines} lines free"
        routes = (route for route in document["routes"] if route["connector"] == connector["name"])
        lines.extend(route_line(route, is_running=connector["held"]) for route in routes)
    if not lines:
        lines.append("no connector has run yet: see docs/phones.md")
    session.output.answer({}, *lines, "")
    rows = [
        (
            each["country"],
            *("yes" if each[name] else "no" for name in ("calls", "texts", "home")),
            moment(each["closed_ms"] or 0),
        )
        for each in document["countries"]
    ]
    columns = ("COUNTRY", "CALLS", "TEXTS", "HOME", "CLOSED ITSELF")
    session.output.table(columns, rows, empty="all countries are closed; to open some: watchword phones allow")
    session.output.answer({}, "")
    if document["groups"]:
        groups = [(each["group"], ", ".join(each["methods"])) for each in document["groups"]]
        session.output.table(("GROUP", "MAY USE"), groups)
        session.output.answer({}, "")
    since = [
        (moment(each["hour_ms"]), each["country"], *(str(each[name]) for name in ("begun", "accepted", "missed")))
        for each in document["reached"]
    ]
    session.output.table(("HOUR", "COUNTRY", "BEGUN", "ACCEPTED", "MISSED"), since, empty="no calls or texts lately")
    if document["ended"]:
        session.output.answer({}, "")
        ended = [ended_row(each) for each in document["ended"]]
        session.output.table(("HOUR", "METHOD", "ENDED", "TIMES", "AFTER"), ended)


def ended_row(each: dict[str, Any]) -> tuple[str, ...]:
    """Format one outcome of a method in one hour, with its count and average duration."""
    is_text = each["method"] == "text-message"
    words = TEXT_ENDS.get(each["outcome"], "") if is_text else ""
    words = words or each["outcome"].lower().replace("_", " ")
    return moment(each["hour_ms"]), each["method"], words, str(each["number"]), f"{each['seconds']:.0f} s"


def route_line(route: dict[str, Any], *, is_running: bool) -> str:
    state = "unknown" if not is_running else "not tested yet" if route["untested"] else "works"
    return f"  {route['name']}: {route['error'] or state}"


@command(phones, "allow")
async def allow(
    session: Session,
    countries: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[COUNTRY]…",
            help=(
                "Two-letter country codes: DE AT CH. If omitted, the countries of your users' numbers are shown and,"
                " after you confirm, allowed as home countries."
            ),
            show_default=False,
        ),
    ] = None,
    calls: Annotated[bool, typer.Option("--calls/--no-calls", help="Allow phone calls.")] = True,
    texts_: Annotated[bool, typer.Option("--texts/--no-texts", help="Allow text messages.")] = True,
    home: Annotated[
        bool,
        typer.Option(
            "--home", help="Mark as a home country, which has no rate limit and is never blocked automatically."
        ),
    ] = False,
) -> ExitCode:
    """Allow calls and text messages to countries.

    All countries are blocked by default, since international calls cost money. To block a country again, add --no-calls
    --no-texts. 001 stands for non-geographic numbers, such as satellite phones.

    With --json: {"countries": [COUNTRY], "calls", "texts", "home"}

    For example: watchword phones allow DE --home
    """
    if not countries:
        countries = await known_countries(session)
        home = True
        if not ask_to_confirm(f"Open {' '.join(countries)} as home countries?", yes=False):
            return ExitCode.REJECTED

    from watchword.v1.phones_pb2 import Country

    codes = sorted({known_country(country) for country in countries})
    async with session.client() as client:
        await client.set_countries([Country(country=code, calls=calls, texts=texts_, home=home) for code in codes])
    ways = " and ".join(name for name, is_open in (("calls", calls), ("texts", texts_)) if is_open)
    line = f"open for {ways}: {', '.join(codes)}" if ways else f"closed: {', '.join(codes)}"
    session.output.answer({"countries": codes, "calls": calls, "texts": texts_, "home": home}, line)
    return ExitCode.OK


def known_country(code: str) -> str:
    """Convert a country's code or name to its two-letter code. Raises InvalidArgument if it is unknown."""
    from connectors.countries import country_code

    if code == WORLD:
        return code
    if not (found := country_code(code)):
        raise InvalidArgument(f"there is no country {code}", advice="write its two letters, such as DE or GB")
    return found


async def known_countries(session: Session) -> list[str]:
    """List the countries of users' numbers. Raises InvalidArgument if there are none, or if there is no terminal."""
    from phonenumbers import parse, region_code_for_number

    found: Counter[str] = Counter()
    page = ""
    async with session.client() as client:
        while True:
            answer = await client.list_users(page_size=PAGE, page_token=page)
            numbers = [
                phone for user in answer.users for phone in (user.person.phone, user.person.backup_phone) if phone
            ]
            found.update(region_code_for_number(parse(number.partition("x")[0])) or "" for number in numbers)
            if not (page := answer.next_page_token):
                break
    found.pop("", None)
    if not found:
        raise InvalidArgument("no user has a phone number yet", advice="name countries, such as DE or GB")
    for country, number in found.most_common():
        session.output.note(f"numbers in {country}: {number:,}")
    codes = sorted(found)
    if not is_interactive():
        advice = f"open them with: {session.command_line('phones', 'allow', *codes, '--home')}"
        raise InvalidArgument("no country was named", advice=advice)
    return codes


@command(phones, "group")
async def group_(
    session: Session,
    name: Annotated[
        str, typer.Argument(metavar="GROUP", help="The group's name, as shown by `user show`.", show_default=False)
    ],
    allow_: Annotated[
        list[str],
        method_option(
            "--allow",
            "A method that all members of the group may use. Repeat it for each method. --allow code alone removes"
            " all others.",
        ),
    ],
) -> ExitCode:
    """Allow calls or text messages for a group.

    With --json: {"group", "methods"}

    For example: watchword phones group Sales --allow call --allow text
    """
    allowed = sorted(set(allow_) - ALWAYS_ALLOWED)
    methods = [method.lower().replace("_", "-") for method in allowed]
    async with session.client() as client:
        await client.set_group_methods(name, allowed)
    told = ", ".join(methods) or ("token codes only, plus the methods allowed for each user")
    session.output.answer({"group": name, "methods": methods}, f"{name}: {told}")
    return ExitCode.OK


@command(phones, "test")
async def try_number(
    session: Session,
    number: Annotated[
        str, typer.Argument(metavar="NUMBER", help="With the country code: +493012345678.", show_default=False)
    ],
    text: Annotated[bool, typer.Option("--text", help="Send a text message instead of calling.")] = False,
    language: Annotated[str, typer.Option("--language", help="Such as de or pt-BR.", metavar="TAG")] = "",
) -> ExitCode:
    """Make a test call or send a test text message.

    The result is reported, and no user is signed in.

    Exit codes: 1 if the number was not reached, or the provider did not confirm the message.

    With --json: {"decision", "reason", "tried": [{"where", "outcome", "detail"}]}; the decision is CHALLENGE for a text
    message that the provider accepted, and PENDING for one that the connector did not report on
    """
    from watchword.client import name_of
    from watchword.v1.challenges_pb2 import Outcome

    method = "TEXT_MESSAGE" if text else "PHONE_CALL"
    async with session.client() as client:
        challenge = await client.test_phone(number, method=method, language=language)
        if challenge.is_open:
            session.output.note(f"{'a text goes to' if text else 'calling'} {challenge.where}")
            challenge = await client.await_(challenge.challenge_id, timeout_s=RECEIPT_S if text else TEST_S * 4)
        if text and challenge.is_open:
            challenge = await _wait_for_confirmation(client, challenge)
    tried = [
        {"where": each.where, "outcome": name_of(Outcome, each.outcome, "OUTCOME_"), "detail": each.detail or None}
        for each in challenge.tried
    ]
    document = {"decision": challenge.decision, "reason": challenge.reason or None, "tried": tried}
    why = challenge.reason.lower().replace("_", " ")
    told = (TEXT_DECISIONS if text else {}).get(challenge.decision, challenge.decision)
    lines = [f"{told} ({why})" if why and not challenge.accepted else told]
    lines += [f"  {each['where']}: {str(each['outcome']).lower()} {each['detail'] or ''}".rstrip() for each in tried]
    session.output.answer(document, *lines)
    return ExitCode.OK if challenge.accepted or challenge.decision == "CHALLENGE" else ExitCode.REJECTED


async def _wait_for_confirmation(client: Client, challenge: Challenge) -> Challenge:
    """Wait until the connector confirms a test text, or reports its failure. Otherwise the decision is PENDING."""
    deadline = time.monotonic() + CONFIRMATION_S
    while challenge.is_open:
        found = await client.get_phones()
        if any(challenge.challenge_id in route.tests_sent for route in found.routes):
            break
        if time.monotonic() > deadline or not any(lease.name == "texts" and lease.held for lease in found.leases):
            return replace(challenge, decision="PENDING")
        challenge = await client.await_(challenge.challenge_id, timeout_s=1.0)
    return challenge


@command(users, "block")
async def block(
    session: Session,
    user: UserArgument,
    reason: Annotated[
        str,
        typer.Option(
            "--reason",
            help="The reason, for the audit trail. Do not include personal data.",
            metavar="TEXT",
            show_default=False,
        ),
    ],
    duration: Annotated[
        float | None,
        typer.Option(
            "--for",
            help="How long to block the user. Default: the fraud_block_days setting.",
            metavar="DURATION",
            parser=seconds_option("--for", 60, BLOCK_S_MAX),
            show_default=False,
        ),
    ] = None,
) -> ExitCode:
    """Temporarily block a user from signing in.

    With --json: {"user_id", "blocked_until_ms"}
    """
    async with session.client() as client:
        await client.block_user(user, reason, seconds=int(duration or 0))
        found = (await client.get_user(user)).user
    until_ms = found.block.until_ms or time.time_ns() // 1_000_000
    document = {"user_id": found.user_id, "blocked_until_ms": until_ms}
    session.output.answer(document, f"blocked {found.user_id} until {moment(until_ms)}")
    return ExitCode.OK


@command(users, "unblock")
async def unblock(session: Session, user: UserArgument) -> ExitCode:
    """Let a blocked user sign in again.

    It is not an error if the user is not blocked. For a user who is locked out, use `watchword user unlock`.

    With --json: {"user_id", "blocked_until_ms"}, which is null
    """
    async with session.client() as client:
        before = (await client.get_user(user)).user
        await client.unblock_user(user)
    line = f"unblocked {user}" if before.HasField("block") else f"{user} is not blocked"
    if before.lockout.locked or before.locked_without_password_until_ms:
        line += f", but is locked after failed sign-ins; run: {session.command_line('user', 'unlock', user)}"
    session.output.answer({"user_id": user, "blocked_until_ms": None}, line)
    return ExitCode.OK
