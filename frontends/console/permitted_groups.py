"""The pages that change an application's permitted groups. Each change is reviewed before it is saved."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console import reviews
from frontends.console.application_names import labels_of, names_of
from frontends.console.applications import APPLICATION, APPLICATIONS, site_of
from frontends.console.group_checks import unusable
from frontends.console.merging import fingerprint, merge
from frontends.console.pages import Console, Staff, address, requires_session, with_passkey
from frontends.console.rules import VALID_S
from frontends.web.forms import form_of
from frontends.web.languages import said
from watchword import errors
from watchword.rule_calls import ProposedChange

GROUPS: Final = f"{APPLICATION}/groups"
SEALED: Final = "console permitted groups"
NO_GROUP: Final = said("Choose at least one group.")
WRONG_GROUPS: Final = said("Choose up to 100 groups from the list.")
ESCAPES: Final = said(
    "This application admits users during an outage, or users whom Watchword doesn’t know. First turn that off "
    "with “watchword site edit”."
)


class Change(msgspec.Struct, frozen=True, array_like=True):
    """What a review has shown."""

    name: str
    groups: tuple[str, ...]
    site_revision: int
    rules_revision: int
    before: str = ""  # the fingerprint of the groups that it has replaced


def _build_proposed_change(change: Change) -> ProposedChange:
    return ProposedChange(permitted_groups={change.name: change.groups})


@dataclass(frozen=True, slots=True)
class PermittedGroupPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(GROUPS, self.console_permitted_form, self.console_permitted_previewed),
            self.console.form(f"{GROUPS}/save", self.console_permitted_saved),
            self.console.form(f"{GROUPS}/affected", self.console_permitted_affected),
        )

    @requires_session
    @with_passkey
    async def console_permitted_form(self, request: Request, staff: Staff) -> Response:
        name = request.query_params.get("name", "")
        (_, tables) = await site_of(staff)
        if (options := tables.get("applications", {}).get(name)) is None:
            return self._redirect_for_missing_application(staff)
        groups = options.get("permitted_groups", ())
        return await self._form(staff, name, groups, fingerprint({"groups": groups}), is_limited=bool(groups))

    async def _form(
        self, staff: Staff, name: str, groups: Sequence[str], before: str, *, is_limited: bool, wrong: str = ""
    ) -> Response:
        return self.console.page(
            "permitted-form",
            staff.with_notice("check_input") if wrong else staff,
            name=name,
            display_name=(await names_of(staff)).get(name, name),
            groups=groups,
            before=before,
            is_limited=is_limited,
            objections={"groups": wrong} if wrong else {},
        )

    @requires_session
    async def console_permitted_previewed(self, request: Request, staff: Staff) -> Response:
        return await self._review(staff, await form_of(request))

    async def _review(self, staff: Staff, form: Mapping[str, str]) -> Response:
        (site, tables) = await site_of(staff)
        name = form.get("name", "")
        found = await staff.client.get_rules()
        if (options := tables.get("applications", {}).get(name)) is None:
            return self._redirect_for_missing_application(staff)
        is_limited = form.get("who") != "everyone"
        typed = tuple(dict.fromkeys(filter(None, map(str.strip, form.get("groups", "").splitlines()))))
        present = {"groups": tuple(options.get("permitted_groups", ()))}
        before = fingerprint(present)
        values, conflicts = merge(form.get("before", before), {"groups": typed * is_limited}, present)
        change = Change(name, values["groups"], site.revision, found.revision, before)

        async def show_refusal(wrong: str) -> Response:
            return await self._form(staff, name, typed, before, is_limited=is_limited, wrong=wrong)

        if conflicts:
            return await show_refusal(conflicts["groups"])
        if is_limited and not change.groups:
            return await show_refusal(NO_GROUP)
        if is_limited and (options.get("on_unavailable") == "accept" or options.get("require_user_match") is False):
            return await show_refusal(ESCAPES)
        if wrong := await unusable(staff, change.groups):
            return await show_refusal(wrong)
        try:
            checked = await reviews.dry_run_change(staff, _build_proposed_change(change))
        except errors.InvalidArgument:
            return await show_refusal(WRONG_GROUPS)
        return self.console.page(
            "permitted-preview",
            staff,
            name=name,
            display_name=(await names_of(staff)).get(name, name),
            before=options.get("permitted_groups", ()),
            after=change.groups,
            review=reviews.review_of(checked, await labels_of(staff), staff.clock),
            sealed=self.console.site.forms.seal(SEALED, change, VALID_S),
        )

    @requires_session
    async def console_permitted_saved(self, request: Request, staff: Staff) -> Response:
        """Save exactly what the review has shown."""
        change = self.console.site.forms.open(SEALED, (await form_of(request)).get("change", ""), Change)
        if change is None:
            return self.console.go(APPLICATIONS, staff.visit.but(next="", notice="changed_meanwhile"))
        page = address(APPLICATION, name=change.name)
        found = await staff.client.get_rules()
        site, tables = await site_of(staff)
        if (options := tables.get("applications", {}).get(change.name)) is None:
            return self._redirect_for_missing_application(staff)
        if (found.revision, site.revision) != (change.rules_revision, change.site_revision):
            if tuple(options.get("permitted_groups", ())) == change.groups:
                return self.console.go(page, staff.visit.but(next="", notice="already_saved"))
            form = {"name": change.name, "groups": "\n".join(change.groups), "before": change.before}
            return await self._review(
                staff.with_notice("review_again"), form | {"who": "" if change.groups else "everyone"}
            )
        saved = await staff.client.permit_groups(change.name, change.groups, change.site_revision)
        return self.console.go(
            page, staff.visit.but(next="", notice="permitted_wait" if saved.waits else "permitted_saved")
        )

    @requires_session
    async def console_permitted_affected(self, request: Request, staff: Staff) -> Response:
        change = self.console.site.forms.open(SEALED, (await form_of(request)).get("change", ""), Change)
        found = await staff.client.get_rules()
        if change is None or found.revision != change.rules_revision:
            return self.console.go(APPLICATIONS, staff.visit.but(next="", notice="changed_meanwhile"))
        return await reviews.download(staff, _build_proposed_change(change))

    def _redirect_for_missing_application(self, staff: Staff) -> Response:
        return self.console.go(APPLICATIONS, staff.visit.but(next="", notice="no_application"))
