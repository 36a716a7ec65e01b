"""The commands of the site file, secrets and machines, with the roles that may propose them."""

import re
from typing import Final

from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import Record, Role
from cluster.state.site.records import Application, Branding, Details, Kit, MachineReport, Parts

ATTRIBUTES: Final = ("username", "name", "email", "groups", "amr", "given_name", "family_name")  # and their defaults
_INDEX_MAX: Final = 65_535
_ATTRIBUTE_NAME: Final = re.compile(r"(?:urn:|http://|(?!.*:))[A-Za-z0-9_:/-]+(?:\.[A-Za-z0-9_:/-]+){0,12}")
_ATTRIBUTE_CHARACTERS_MAX: Final = 200


class PutPart(Command, frozen=True):
    """Stores a part of a content, for a later command that names its digest."""

    KIND = 220
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    COST = 50
    data: bytes


class ActivateSite(Command, frozen=True):
    """Makes `file` the next revision after `replaces`. `needs` is JSON: see `revisions.Wanted`.

    `generated` has FileFacts, in MessagePack.
    """

    KIND = 221
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    ANSWER = answers.NUMBER  # the revision
    COST = 200
    replaces: int
    file: Parts
    needs: Parts


class RevertSite(ActivateSite, frozen=True):
    """Activates the file of the kept revision again, and restores its secrets and access rules: see `kept`."""

    KIND = 541
    SINCE = 8
    ACCESS = allow(Role.OPERATOR)


class RevertToRevision(RevertSite, frozen=True):
    """Activates the file of any stored revision again, with the bindings of its group names.

    For the kept revision, it also does what RevertSite does.
    """

    KIND = 1100
    SINCE = 10
    ACCESS = RevertSite.ACCESS
    revision: int


class ChangeApplication(Command, frozen=True):
    """Adds or changes an application of revision `replaces`, or removes it if `application` is None.

    `generated` has values by name, in MessagePack: for the application's secret, and for keys that are still missing.
    """

    KIND = 370
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.ALWAYS, effect=Effect.NONE)
    ANSWER = answers.pair(answers.NUMBER, answers.NUMBER)  # the revision, and the version of the secret
    COST = 200
    replaces: int
    name: str
    application: Application | None
    new_secret: bool = False


class ChangeDetailedApplication(ChangeApplication, frozen=True):
    """Adds or changes an application that has Details."""

    KIND = 681
    SINCE = 8
    ACCESS = ChangeApplication.ACCESS
    details: Details = Details()


class SamlChoices(Record, frozen=True):
    """What the metadata of a new application has decided. The fields are named like the options."""

    name_id: str = "name"
    acs_indexes: tuple[int, ...] | None = None
    attributes: dict[str, str] = {}  # noqa: RUF012 - msgspec copies it

    def are_valid(self, urls: int) -> bool:
        names = {each: each for each in ATTRIBUTES} | self.attributes
        indexes = self.acs_indexes or ()
        return (
            self.name_id in {"name", "email", "permanent_id"}
            and len(indexes) in {0, urls}
            and all(0 <= each <= _INDEX_MAX for each in indexes)
            and len({*names.values()}) == len(names) == len(ATTRIBUTES)
            and all(
                len(each) <= _ATTRIBUTE_CHARACTERS_MAX and _ATTRIBUTE_NAME.fullmatch(each) for each in names.values()
            )
        )

    def lines(self) -> bytes:
        """Valid values need no escapes."""
        lines = [f'name_id = "{self.name_id}"\n'] * (self.name_id != "name")
        lines += [] if self.acs_indexes is None else [f"acs_indexes = {[*self.acs_indexes]}\n"]
        lines += [f'attributes.{option} = "{name}"\n' for option, name in sorted(self.attributes.items())]
        return "".join(lines).encode()


class AddSamlApplication(ChangeDetailedApplication, frozen=True):
    """Adds a SAML application with the options that its metadata has decided."""

    KIND = 993
    SINCE = 9
    ACCESS = ChangeApplication.ACCESS
    choices: SamlChoices = SamlChoices()


class AddWithSessions(AddSamlApplication, frozen=True):
    """Adds a SAML or OpenID Connect application with options for sessions. Only SAML has `choices` and `slo_url`."""

    KIND = 1168
    SINCE = 10
    ACCESS = ChangeApplication.ACCESS
    single_sign_on: bool = False
    slo_url: str = ""


class SwitchSingleSignOn(ChangeDetailedApplication, frozen=True):
    """Changes an existing SAML or OpenID Connect application, and turns its single sign-on on or off."""

    KIND = 1224
    SINCE = 11
    ACCESS = ChangeApplication.ACCESS
    single_sign_on: bool = False


class PermitGroups(Command, frozen=True):
    """Sets the permitted groups of an application in revision `replaces`. Without any, everyone may enter.

    `generated` has the start and the end of the bytes that the option's line replaces in the file, in MessagePack.
    """

    KIND = 990
    SINCE = 9
    ACCESS = ChangeApplication.ACCESS
    ANSWER = answers.NUMBER  # the revision
    COST = 200
    replaces: int
    name: str
    groups: tuple[str, ...]


class ChangeBranding(Command, frozen=True):
    """Writes `[organization]` of revision `replaces`, and the setting `issuer`.

    `logo` has the parts of a new image. None keeps the present logo, and no parts remove it.
    """

    KIND = 780
    SINCE = 8
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.ALWAYS, effect=Effect.NONE)
    ANSWER = answers.NUMBER  # the revision
    COST = 200
    replaces: int
    branding: Branding
    issuer: str
    logo: Parts | None


class ChangeSamlKey(Command, frozen=True):
    """Prepares the next key of a SAML application, whose file is in `generated`, or lets the prepared key sign."""

    KIND = 680
    SINCE = 8
    ACCESS = allow(Role.OPERATOR)
    COST = 50
    name: str
    activate: bool


class RecordDrill(Command, frozen=True):
    KIND = 371
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    failed_step: str
    recovery_ms: int


class RecordOffsiteDrill(RecordDrill, frozen=True):
    """Its result is kept separately, so that a nightly drill with the local folder can't hide a failure."""

    KIND = 900
    SINCE = 8
    ACCESS = RecordDrill.ACCESS
    offsite_url: str


DRILL_TEXT_BYTES_MAX: Final = 500


class DrillEvidence(Record, frozen=True):
    """What a drill has tested. site.proto describes the fields."""

    source: str
    cluster_id: str
    incarnation: int
    backup: str
    index: int
    users: int
    tokens: int
    applications: int
    recovery_point_ms: int
    problem: str


class RecordDrillEvidence(RecordOffsiteDrill, frozen=True):
    """`offsite_url` may be empty. With `is_only_evidence`, the drill says nothing about the site's stored copies."""

    KIND = 1952
    SINCE = 15
    ACCESS = RecordDrill.ACCESS
    evidence: DrillEvidence
    is_only_evidence: bool


class SetSecret(Command, frozen=True):
    """`replaces`: the secret's present version, or 0 for a new one."""

    KIND = 222
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    COST = 50
    name: str
    value: Parts
    replaces: int


class RemoveSecret(Command, frozen=True):
    KIND = 223
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    COST = 50
    name: str


class AddMachine(Command, frozen=True):
    """Adds a machine, or ends all certificates of a known one. A node may do this for the machine with its own name.

    Without `services`, a known machine keeps its own, and a new one may run all. The result has `enrolled_ms`.
    """

    KIND = 224
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, proposer="node/")
    ANSWER = answers.NUMBER
    name: str
    services: tuple[str, ...] = ()
    key_digest: bytes = b""  # as in IssueToMachine


class SetMachine(Command, frozen=True):
    KIND = 225
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    name: str
    services: tuple[str, ...]


class RemoveMachine(Command, frozen=True):
    KIND = 226
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    name: str


class DeliverSecrets(Command, frozen=True):
    """Records that an agent reads the secrets of its services."""

    KIND = 227
    SINCE = 7
    ACCESS = allow(Role.AGENT)


class IssueToMachine(Command, frozen=True):
    """Records that an agent gets a certificate for these services, or without any, a new one for itself."""

    KIND = 228
    SINCE = 7
    ACCESS = allow(Role.AGENT)
    services: tuple[str, ...]
    key_digest: bytes = b""  # of the public key, so that a repeated request gets no certificate for another key


class RenewExpired(Command, frozen=True):
    """Renews the certificate of the calling node's agent or root. The last fields are those of RenewClient."""

    KIND = 1500
    SINCE = 12
    ACCESS = allow(proposer="node/")
    identity: str
    expired_ms: int
    key_digest: bytes
    lifetime_ms: int
    issuer_until_ms: int


class StoreCertificate(Command, frozen=True):
    """Replaces a secret in `ISSUED` by the certificate that an agent got by ACME."""

    KIND = 310
    SINCE = 7
    ACCESS = allow(Role.AGENT)
    COST = 50
    name: str
    value: bytes


class ReportMachine(Command, frozen=True):
    KIND = 229
    SINCE = 7
    ACCESS = allow(Role.AGENT)
    report: MachineReport


class RequestCheck(Command, frozen=True):
    """Asks the agents to try their outside connections. The result has the new `Head.check_ms`."""

    KIND = 230
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    ANSWER = answers.NUMBER


class RequestCheckByStaff(RequestCheck, frozen=True):
    """As RequestCheck, but also allowed in the console. It names no server, so it can't redirect a password."""

    KIND = 801
    SINCE = 8
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.NEVER, effect=Effect.NONE)


class RecordKit(Command, frozen=True):
    """Records a new recovery kit, or that the stored copy of the present one was opened."""

    KIND = 300
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    kit: Kit


class AcknowledgeProblem(Command, frozen=True):
    """Declares a warning as intended for so many days. 0 withdraws that."""

    KIND = 560
    SINCE = 8
    ACCESS = allow(Role.OPERATOR)
    COST = 20
    problem_id: str
    days: int
