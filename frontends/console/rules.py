"""The pages for access rules. Each change is reviewed before it is saved."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from msgspec.structs import replace
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console import reviews, rule_texts
from frontends.console.application_names import id_of, labels_of
from frontends.console.group_checks import unusable
from frontends.console.merging import fingerprint, merge
from frontends.console.pages import Console, Staff, number_in, requires_session, with_passkey
from frontends.console.rule_texts import Edit, Rule
from frontends.web.forms import form_of
from frontends.web.languages import said
from frontends.web.method_labels import LABELS, PROOFS
from watchword import errors
from watchword.methods import BYPASS, NAMES
from watchword.rule_calls import ProposedChange
from watchword.user_search import user_meant
from watchword.v1 import challenges_pb2 as challenges
from watchword.v1.rules_pb2 import GetRulesResponse

RULES: Final = "/console/rules"
SEALED: Final = "console rules"
VALID_S: Final = 3600
CONDITIONS: Final = {
    "applications": said("Applications"),
    "groups": said("Groups"),
    "users": said("Users"),
    "networks": said("Networks"),
    "weekdays": said("Days of the week"),
    "hours": said("Time periods"),
    "time_zone": said("Time zone"),
    "until": said("Last day"),
}
# The labels of the form's fields.
FIELDS: Final = CONDITIONS | {
    "name": said("Name"),
    "position": said("Position in the list"),
    "action": said("Access"),
    "continue": said("Also apply later rules"),
    "methods": said("Allowed methods"),
    "remember": said("Remember browsers"),
    "unenrolled": said("Users who have not enrolled"),
    "report_only": said("report only"),
}
ACTIONS: Final = {
    "require": said("Require a second factor"),
    "deny": said("Deny access"),
    "skip": said("Allow without a second factor"),
}
METHODS: Final = {name: LABELS[method] for method, name in NAMES.items()} | {NAMES[BYPASS]: said("Bypass code")}
_AS_LATER: Final = {rule_texts.LATER: said("As later rules say")}
REMEMBERING: Final = _AS_LATER | {rule_texts.NEVER: said("Never"), rule_texts.PERIOD: said("For a period")}
UNENROLLED: Final = _AS_LATER | {
    "email-link": said("Offer a setup link by email"),
    "enroll": said("Let them enroll while they sign in"),
    "allow": said("Allow without a second factor"),
    "deny": said("Deny access"),
    "forward": said("Forward to the other RADIUS server"),
}
OUTCOMES: Final[Mapping[int, str]] = {
    challenges.REQUIREMENT_KIND_SECOND_FACTOR: said("A second factor is required."),
    challenges.REQUIREMENT_KIND_ACCEPT: said("Access is allowed without a second factor."),
    challenges.REQUIREMENT_KIND_DENY: said("Access is denied."),
    challenges.REQUIREMENT_KIND_LOCKED: said("The user is locked out."),
    challenges.REQUIREMENT_KIND_NO_FACTOR: said("The user has no method that is allowed here."),
    challenges.REQUIREMENT_KIND_EMAIL_LINK: said("The user must enroll first, and is offered a setup link."),
    challenges.REQUIREMENT_KIND_ENROLL: said("The user can enroll while signing in."),
    challenges.REQUIREMENT_KIND_FORWARD: said("The sign-in is forwarded to the other RADIUS server."),
}
WORDS: Final = {
    "conditions": CONDITIONS,
    "actions": ACTIONS,
    "methods": METHODS,
    "remembering": REMEMBERING,
    "unenrolled": UNENROLLED,
}


async def _present(staff: Staff) -> tuple[GetRulesResponse, list[Rule]]:
    found = await staff.client.get_rules()
    return found, await asyncio.to_thread(rule_texts.rules_in, found.file)


def _index(text: str, count: int) -> int | None:
    """Convert a position that counts from 1 to an index, or to None if there is no such position."""
    return next((index for index in range(count) if text == str(index + 1)), None)


def _find(name: str | None, rules: Sequence[Rule]) -> int | None:
    return next((index for index, rule in enumerate(rules) if rule["name"] == name), None)


def _fields_of(rule: Rule, index: int) -> dict[str, Any]:
    return {**rule, "position": str(index + 1)}


def _is_saved(form: Mapping[str, str], rule: Rule, edit: Edit, rules: Sequence[Rule]) -> bool:
    """Whether the list already is as the form asks, as when a saved review is sent again."""
    if "remove" in form:
        return edit.removed is None
    return rules[edit.position : edit.position + 1] == rule_texts.rules_in(rule_texts.text_of([rule]).encode())


@dataclass(frozen=True, slots=True)
class RulePages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(RULES, self.console_rules),
            *self.console.route(f"{RULES}/explain", self.console_rules_explained),
            *self.console.route(f"{RULES}/edit", self.console_rule_form, self.console_rule_previewed),
            *self.console.route(f"{RULES}/move", self.console_rule_moved),
            self.console.form(f"{RULES}/save", self.console_rules_saved),
            self.console.form(f"{RULES}/affected", self.console_rules_affected),
        )

    @requires_session
    async def console_rules(self, _: Request, staff: Staff) -> Response:
        found, rules = await _present(staff)
        labels = await labels_of(staff)
        warnings = reviews.sentences_of(found.warnings, labels, staff.clock)
        return self.console.page(
            "rules", staff, found=found, rules=rules, words=WORDS, labels=labels, warnings=warnings
        )

    @requires_session
    async def console_rules_explained(self, request: Request, staff: Staff) -> Response:
        asked = {name: request.query_params.get(name, "").strip() for name in ("user", "application", "address")}
        found = None
        labels = await labels_of(staff)
        application = id_of(asked["application"], labels)
        asked["application"] = labels.get(application, application)
        if asked["user"] and asked["application"]:
            try:
                asked["user"] = (await user_meant(staff.client, asked["user"])).user_id or asked["user"]
                found = await staff.client.explain_rules(asked["user"], application, asked["address"])
            except errors.InvalidArgument:
                staff = staff.with_notice("check_input")
        return self.console.page(
            "rules-explained",
            staff,
            asked=asked,
            found=found,
            words=WORDS,
            outcomes=OUTCOMES,
            denied=challenges.REQUIREMENT_KIND_DENY,
            proofs=PROOFS,
        )

    @requires_session
    @with_passkey
    async def console_rule_form(self, request: Request, staff: Staff) -> Response:
        found, rules = await _present(staff)
        index = _index(request.query_params.get("rule", ""), len(rules))
        edit = Edit(found.revision, index, len(rules) if index is None else index)
        new: Rule = {"groups": request.query_params.getlist("group"), "continue": True}
        rule = new if index is None else rules[index]
        labels = await labels_of(staff, rule.get("applications", []))
        return self._form(staff, rule, edit, rules, labels)

    def _form(
        self, staff: Staff, rule: Rule, edit: Edit, rules: Sequence[Rule], labels: Mapping[str, str], **wrong: Any
    ) -> Response:
        """`wrong` may have the cluster's `error`, a message about `wrong_groups`, and `conflicts`."""
        stored = {} if edit.removed is None else _fields_of(rules[edit.removed], edit.removed)
        return self.console.page(
            "rule-form",
            staff.with_notice("not_saved") if wrong else staff,
            rule={**rule, "applications": [labels.get(each, each) for each in rule.get("applications", [])]},
            chosen=rule_texts.choices_of(rule),
            edit=edit,
            original=stored.get("name", ""),
            before=fingerprint(stored),
            positions=len(rules) + (edit.removed is None),
            words=WORDS,
            **{"error": "", "wrong_groups": "", "conflicts": {}} | wrong,
        )

    @requires_session
    async def console_rule_previewed(self, request: Request, staff: Staff) -> Response:
        return await self._review_form(staff, await form_of(request))

    async def _review_form(self, staff: Staff, form: Mapping[str, str]) -> Response:
        """If the list has changed since the form was opened, its rule is found by name, and gets both changes."""
        found, rules = await _present(staff)
        is_current = number_in(form, "revision") == found.revision
        removed = _index(form.get("rule", ""), len(rules)) if is_current else _find(form.get("original"), rules)
        position = _index(form.get("position", ""), len(rules) + 1)
        labels = await labels_of(staff, () if removed is None else rules[removed].get("applications", ()))
        ids = "\n".join(id_of(each.strip(), labels) for each in form.get("applications", "").splitlines())
        rule = rule_texts.rule_of({**form, "applications": ids}, tuple(METHODS))
        edit = Edit(found.revision, removed, len(rules) if position is None else position)
        if not is_current and _is_saved(form, rule, edit, rules):
            return self.console.go(RULES, staff.visit.but(next="", notice="already_saved"))
        if not is_current and "rule" in form:
            if removed is None:
                return self._form(staff.with_notice("rule_gone"), rule, edit, rules, labels)
            typed = {**rule, "position": form.get("position", "")}
            rule, conflicts = merge(form.get("before", ""), typed, _fields_of(rules[removed], removed))
            position = _index(rule.pop("position", ""), len(rules))
            edit = replace(edit, position=removed if position is None else position)
            if conflicts and "remove" not in form:
                named = {FIELDS.get(name, name): text for name, text in conflicts.items()}
                return self._form(staff, rule, edit, rules, labels, conflicts=named)
        if "remove" not in form:
            edit = replace(edit, added=rule_texts.text_of([rule]))
            if wrong := await unusable(staff, rule.get("groups", ()), in_rules=True):
                return self._form(staff, rule, edit, rules, labels, wrong_groups=wrong)
        try:
            return await self._preview(staff, found, rules, edit, form)
        except errors.InvalidArgument as error:
            problem = str(error).removeprefix("file: ")  # the form has no such field
            return self._form(staff, rule, edit, rules, labels, error=problem)

    @requires_session
    @with_passkey
    async def console_rule_moved(self, request: Request, staff: Staff) -> Response:
        found, rules = await _present(staff)
        removed, position = (_index(request.query_params.get(each, ""), len(rules)) for each in ("rule", "to"))
        if removed is None or position is None or number_in(request.query_params, "revision") != found.revision:
            return self._redirect_for_outdated_edit(staff)
        return await self._preview(staff, found, rules, Edit(found.revision, removed, position, None), {})

    async def _preview(
        self, staff: Staff, found: GetRulesResponse, before: Sequence[Rule], edit: Edit, form: Mapping[str, str]
    ) -> Response:
        """Show the list as it would be. The `form` travels along, in case the list changes again.

        Raises InvalidArgument if the cluster would not accept it.
        """
        file = await asyncio.to_thread(rule_texts.apply_edit, found.file, edit)
        checked = await reviews.dry_run_change(staff, ProposedChange(file))
        rules = await asyncio.to_thread(rule_texts.rules_in, file)
        count = len(rules) - len(before) + (edit.removed is not None)
        labels = await labels_of(staff)
        return self.console.page(
            "rules-preview",
            staff,
            rules=rules,
            changed=range(edit.position, edit.position + count),
            removed=before[edit.removed]["name"] if edit.removed is not None and not count else "",
            review=reviews.review_of(checked, labels, staff.clock),
            labels=labels,
            fields={name: value for name, value in form.items() if name not in {"attempt", "back", "edit"}},
            sealed=self.console.site.forms.seal(SEALED, edit, VALID_S),
            words=WORDS,
        )

    @requires_session
    async def console_rules_saved(self, request: Request, staff: Staff) -> Response:
        """Save exactly the change that the preview has shown."""
        if (previewed := await self._load_previewed_file(request, staff)) is None:
            form = await form_of(request)
            if "name" in form:
                return await self._review_form(staff.with_notice("review_again"), form)
            return self._redirect_for_outdated_edit(staff)
        saved = await staff.client.replace_rules(*previewed)
        return self.console.go(
            RULES, staff.visit.but(next="", notice="rules_wait" if saved.awaited_groups else "rules_saved")
        )

    @requires_session
    async def console_rules_affected(self, request: Request, staff: Staff) -> Response:
        if (previewed := await self._load_previewed_file(request, staff)) is None:
            return self._redirect_for_outdated_edit(staff)
        return await reviews.download(staff, ProposedChange(previewed[0]))

    async def _load_previewed_file(self, request: Request, staff: Staff) -> tuple[bytes, int] | None:
        """The file that a preview has shown, and the revision that it replaces. None if that is not the latest."""
        edit = self.console.site.forms.open(SEALED, (await form_of(request)).get("edit", ""), Edit)
        found = await staff.client.get_rules()
        if edit is None or edit.replaces != found.revision:
            return None
        return await asyncio.to_thread(rule_texts.apply_edit, found.file, edit), edit.replaces

    def _redirect_for_outdated_edit(self, staff: Staff) -> Response:
        return self.console.go(RULES, staff.visit.but(next="", notice="changed_meanwhile"))
