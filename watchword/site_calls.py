"""The client's calls for the site file, its secrets, and machines."""

import asyncio
from collections.abc import Iterable, Sequence
from hashlib import sha256
from typing import Final

import grpc.aio

from watchword import errors
from watchword.calls import Stubs
from watchword.incarnation import checked_error
from watchword.parts import PartCalls, parts_of
from watchword.v1 import site_pb2 as site
from watchword.v1.rules_pb2 import PutRulesPartRequest
from watchword.verification import text

FOLLOW_S: Final = 1.5


class SiteCalls(PartCalls):
    """A part of `InternalClient`. The cluster doesn't validate a site file; `watchword site apply` does."""

    async def get_site(self, revision: int = 0) -> site.GetSiteResponse:
        """The site file in this revision, by default the present one."""
        return await self._call(lambda stubs: stubs.site.GetSite, site.GetSiteRequest(revision=revision))

    async def activate_site(
        self, file: bytes, needs: bytes, replaces: int, *, restore_kept: bool = False, reverts: int = 0
    ) -> int:
        """Store the next revision after `replaces`, and return its number. site.proto describes the arguments.

        Raises:
            FailedPrecondition: with reason SITE_CHANGED if `replaces` is not the present revision.
        """
        request = site.ActivateSiteRequest(
            file=await self._upload(file), needs=await self._upload(needs), replaces=replaces, restore_kept=restore_kept
        )
        request.request_id = self._request_id(None)
        request.reverts = reverts
        return (await self._call(lambda stubs: stubs.site.ActivateSite, request)).revision

    async def change_application(
        self,
        name: str,
        application: site.EditableApplication | None,
        replaces: int,
        *,
        new_secret: bool = False,
        request_id: str | None = None,
    ) -> site.ChangeApplicationResponse:
        """Add or change an editable application of revision `replaces`, or remove it if `application` is None."""
        request = site.ChangeApplicationRequest(
            name=text("name", name), application=application, replaces=replaces, new_secret=new_secret
        )
        request.request_id = self._request_id(request_id)
        return await self._call(lambda stubs: stubs.site.ChangeApplication, request)

    async def permit_groups(
        self, name: str, groups: Iterable[str], replaces: int, *, request_id: str | None = None
    ) -> site.PermitGroupsResponse:
        """Set the permitted groups of an application in revision `replaces`. Without any, everyone may use it."""
        request = site.PermitGroupsRequest(
            name=text("name", name), groups=[text("groups", each) for each in groups], replaces=replaces
        )
        request.request_id = self._request_id(request_id)
        return await self._call(lambda stubs: stubs.site.PermitGroups, request)

    async def change_branding(
        self, branding: site.ChangeBrandingRequest, logo: bytes = b"", *, request_id: str | None = None
    ) -> int:
        """Change the organization's look, with a new logo if one is given. Returns the new revision."""
        request = site.ChangeBrandingRequest(request_id=self._request_id(request_id))
        request.MergeFrom(branding)
        for part in parts_of(logo):
            upload = PutRulesPartRequest(request_id=self._request_id(None), data=part)  # a console may send these
            await self._call(lambda stubs: stubs.rules.PutRulesPart, upload)
            request.logo.append(sha256(part).digest())
        return (await self._call(lambda stubs: stubs.site.ChangeBranding, request)).revision

    async def list_applications(self) -> dict[str, str]:
        """The display name of each application, by its name in the site file and in rules."""
        response = await self._call(lambda stubs: stubs.site.ListApplications, site.ListApplicationsRequest())
        return dict(sorted(response.display_names.items()))

    async def is_service_account(self, name: str, other_names: Sequence[str], directory_id: str) -> bool:
        """Whether a directory account belongs to no user. Only the site's LDAP proxy may ask."""
        request = site.CheckServiceAccountRequest(
            user_id=text("name", name), other_names=other_names, directory_id=directory_id
        )
        return (await self._call(lambda stubs: stubs.site.CheckServiceAccount, request)).is_no_user

    async def get_saml_certificates(self, application: str) -> Sequence[site.SamlCertificate]:
        """The certificate of the key that signs for a SAML application, and then that of a prepared key."""
        request = site.GetSiteRequest(certificates_of=text("application", application))
        return (await self._call(lambda stubs: stubs.site.GetSite, request)).saml_certificates

    async def change_saml_key(self, name: str, *, activate: bool) -> None:
        """Prepare the next signing key of a SAML application, or activate the prepared one."""
        request = site.ChangeSamlKeyRequest(
            request_id=self._request_id(None), name=text("name", name), activate=activate
        )
        await self._call(lambda stubs: stubs.site.ChangeSamlKey, request)

    async def record_drill(self, drill: site.Drill, *, only_evidence: bool = False) -> None:
        request = site.RecordDrillRequest(request_id=self._request_id(None), drill=drill, only_evidence=only_evidence)
        await self._call(lambda stubs: stubs.site.RecordDrill, request)

    async def set_secret(self, name: str, value: bytes, replaces: int) -> None:
        """Store a secret. `replaces` is its present version, or 0 for a new one."""
        request = site.SetSecretRequest(name=text("name", name), value=await self._upload(value), replaces=replaces)
        request.request_id = self._request_id(None)
        await self._call(lambda stubs: stubs.site.SetSecret, request)

    async def remove_secret(self, name: str) -> None:
        request = site.RemoveSecretRequest(request_id=self._request_id(None), name=text("name", name))
        await self._call(lambda stubs: stubs.site.RemoveSecret, request)

    async def list_secrets(self) -> Sequence[site.SecretSummary]:
        """All secrets, without their values."""
        return (await self._call(lambda stubs: stubs.site.ListSecrets, site.ListSecretsRequest())).secrets

    async def add_machine(self, name: str, csr: bytes, services: Sequence[str] = ()) -> site.MachineCertificate:
        """Add a machine, or end all certificates of a known one. Returns the certificate for its agent."""
        request = site.AddMachineRequest(
            request_id=self._request_id(None), name=text("name", name), services=services, csr=csr
        )
        return await self._call(lambda stubs: stubs.site.AddMachine, request)

    async def renew_expired(self, identity: str, expired_ms: int, csr: bytes) -> site.MachineCertificate:
        """Renew the certificate of a node's agent or root. The client must use that node's credentials."""
        request = site.RenewExpiredRequest(
            request_id=self._request_id(None), identity=identity, expired_ms=expired_ms, csr=csr
        )
        return await self._call(lambda stubs: stubs.site.RenewExpired, request)

    async def set_machine(self, name: str, services: Sequence[str]) -> None:
        """Set the services that a machine may run."""
        request = site.SetMachineRequest(request_id=self._request_id(None), name=text("name", name), services=services)
        await self._call(lambda stubs: stubs.site.SetMachine, request)

    async def set_location(self, name: str, location: str) -> None:
        """Set the location of a machine or a node. An empty one removes it."""
        request = site.SetLocationRequest(
            request_id=self._request_id(None), name=text("name", name), location=text("location", location)
        )
        await self._call(lambda stubs: stubs.site.SetLocation, request)

    async def remove_machine(self, name: str) -> None:
        request = site.RemoveMachineRequest(request_id=self._request_id(None), name=text("name", name))
        await self._call(lambda stubs: stubs.site.RemoveMachine, request)

    async def list_machines(self) -> site.ListMachinesResponse:
        return await self._call(lambda stubs: stubs.site.ListMachines, site.ListMachinesRequest())

    async def request_site_check(self) -> int:
        """Ask the agents to try their outside connections. Returns the `checked_ms` of reports that answer this."""
        request = site.RequestCheckRequest(request_id=self._request_id(None))
        return (await self._call(lambda stubs: stubs.site.RequestCheck, request)).check_ms

    async def record_kit(self, kit: site.RecoveryKit) -> None:
        request = site.RecordKitRequest(request_id=self._request_id(None), kit=kit)
        await self._call(lambda stubs: stubs.site.RecordKit, request)

    # For agents

    async def follow_site(
        self, offsite: site.OffsiteCopy | None = None, floating_addresses: Sequence[str] = ()
    ) -> site.SiteProgress:
        """Tell all nodes that this agent runs, and return the most recent of their answers.

        Raises:
            WatchwordError: no node has answered. It is a refusal if one has refused, and otherwise Unavailable.
        """
        request = site.FollowRequest(offsite=offsite, floating_addresses=floating_addresses)

        async def ask(endpoint: str, stubs: Stubs) -> site.SiteProgress | errors.WatchwordError:
            call = stubs.site.Follow(request, timeout=FOLLOW_S, metadata=self._incarnations.report)
            try:
                answer = await call
                self._incarnations.check(await call.trailing_metadata(), endpoint)
            except grpc.aio.AioRpcError as error:
                return checked_error(error, endpoint, self._incarnations)
            except errors.OlderIncarnation as older:
                return older
            return answer

        answers = await asyncio.gather(*(ask(endpoint, stubs) for endpoint, stubs in self._endpoints_in_order()))
        failures = [answer for answer in answers if isinstance(answer, errors.WatchwordError)]
        if len(failures) == len(answers):
            raise min(failures, key=lambda failure: isinstance(failure, errors.Unavailable))
        progress = (answer for answer in answers if isinstance(answer, site.SiteProgress))
        return max(progress, key=lambda answer: (answer.changed_ms, answer.held_by, answer.check_ms))

    async def deliver_site(self) -> site.Delivery:
        """The site file, and all secrets of this machine's services, from one moment."""
        delivery = site.Delivery()
        while True:
            request = site.DeliverRequest(request_id=self._request_id(None), after=delivery.next_after)
            page = await self._call(lambda stubs: stubs.site.Deliver, request)
            if not request.after:
                delivery = page
            elif page.progress.changed_ms != delivery.progress.changed_ms:
                delivery = site.Delivery()
                continue
            else:
                delivery.secrets.extend(page.secrets)
                delivery.next_after = page.next_after
            if not delivery.next_after:
                return delivery

    async def issue_certificate(self, services: Sequence[str], csr: bytes) -> site.MachineCertificate:
        """A certificate with the roles of these services; without any, a new one for the agent."""
        request = site.IssueCertificateRequest(request_id=self._request_id(None), services=services, csr=csr)
        return await self._call(lambda stubs: stubs.site.IssueCertificate, request)

    async def store_certificate(self, name: str, value: bytes) -> None:
        """Replace the secret `name` by a certificate for browsers."""
        request = site.StoreCertificateRequest(request_id=self._request_id(None), name=name, value=value)
        await self._call(lambda stubs: stubs.site.StoreCertificate, request)

    async def report_machine(self, report: site.MachineReport) -> None:
        request = site.ReportMachineRequest(request_id=self._request_id(None), report=report)
        await self._call(lambda stubs: stubs.site.ReportMachine, request)
