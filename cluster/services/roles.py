"""The roles that may call each method. A method that is not in the table is refused.

A method that proposes a command has that command's ACCESS, which apply checks again. Only queries declare their own.
"""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from cluster.services.errors import CallError, ErrorKind
from cluster.state.api_keys.commands import AddApiKey, RevokeApiKey
from cluster.state.api_keys.records import KEY_ROLES
from cluster.state.app.commands import (
    Activate,
    AnswerByKey,
    AnswerQuestion,
    EnrollStoreApp,
    IssueActivation,
    IssueOwnActivation,
    OpenVisit,
    SetPush,
)
from cluster.state.break_in.commands import ChangeBreakIn, ReplaceExposed
from cluster.state.browsers.commands import (
    EndWebSession,
    FinishSignIn,
    ForgetBrowser,
    ForgetOwnBrowser,
    RecheckSignIn,
    RememberBrowser,
    UseBrowser,
    UseWebSession,
)
from cluster.state.challenges.commands import (
    BeginByLink,
    BeginChallenge,
    CancelChallenge,
    ReportJob,
    SetCountries,
    TryPhone,
    VerifyCaller,
)
from cluster.state.clients.commands import (
    AcquireLease,
    AddClient,
    ApproveConnector,
    CertifyHolder,
    PutConnector,
    ReleaseLease,
    RenewClient,
    RenewLease,
    ReportHolder,
    RequestSync,
    RevokeClient,
    StepAuthority,
)
from cluster.state.core.commands import Access, Passkey, allow
from cluster.state.core.names import KEY, STAFF_USER
from cluster.state.core.records import Role
from cluster.state.disconnects.commands import RecordSignedIn, SettleDisconnects, TakeDisconnects
from cluster.state.first_factor.commands import (
    BeginPasswordChange,
    FinishPasswordChange,
    IdentifyByPasskey,
    ReleasePasswordTry,
    ReportLockoutPolicy,
    ReservePasswordTry,
)
from cluster.state.mail.commands import FinishMail, RetryMail, TakeMail
from cluster.state.members.commands import (
    AcceptClock,
    AddNodeOperator,
    ConfirmBackup,
    CreateJoinCode,
    Invite,
    Join,
    RecordBackup,
    RecordTokenExport,
    RemoveMember,
    RequestBackup,
    RevokeJoinCode,
    RotateKeys,
    SetLocation,
    TransferLeadership,
)
from cluster.state.rules.commands import (
    Assess,
    BindGroups,
    PutGroupNames,
    PutMemberships,
    PutRulesPart,
    RebindGroup,
    ReplaceRules,
    ReportGroups,
)
from cluster.state.sessions.commands import (
    AddOwnApp,
    CloseSession,
    ConfirmByPin,
    ConfirmOwnApp,
    ConfirmOwnPhone,
    CountPassword,
    EmailSetupLink,
    IssueOwnRecoveryCodes,
    MailConfirmation,
    OpenByCode,
    RemoveDevice,
    RenameDevice,
    ReportSignIn,
    SendEnrollment,
    SetOwnDetails,
    SetOwnPin,
    ShowLink,
    TryOwnPhone,
)
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import (
    ChangePin,
    Exempt,
    IdentifyByCode,
    ImportPin,
    IssueBypass,
    IssueRecoveryCodes,
    PutContinuation,
    RecordLogonNames,
    RecordRefusals,
    SetPin,
    TakeContinuation,
    Verify,
    VerifyHidden,
)
from cluster.state.site.commands import (
    AcknowledgeProblem,
    ActivateSite,
    AddMachine,
    ChangeApplication,
    ChangeBranding,
    ChangeSamlKey,
    DeliverSecrets,
    IssueToMachine,
    PermitGroups,
    PutPart,
    RecordDrill,
    RecordKit,
    RemoveMachine,
    RemoveSecret,
    RenewExpired,
    ReportMachine,
    RequestCheckByStaff,
    SetMachine,
    SetSecret,
    StoreCertificate,
)
from cluster.state.staff.commands import (
    ApproveDevices,
    BeginCallerCheck,
    DecideChange,
    FinishCallerCheck,
    OpenConsoleByCode,
    ProveCallerByCode,
    SetUserRole,
)
from cluster.state.tokens.commands import (
    AddToken,
    AssignToken,
    CheckOfflineKey,
    ConfirmToken,
    DeleteToken,
    DisableToken,
    EnableToken,
    ImportToken,
    LinkPasskey,
    PutToken,
    ReleasePhones,
    ReportLost,
    RestoreToken,
    ResyncToken,
    UnassignToken,
)
from cluster.state.users.commands import (
    AddUser,
    BindAccount,
    BlockUser,
    ConfirmPhones,
    DeleteUser,
    DisableUser,
    EnableUser,
    ForgetUser,
    PutUser,
    ReleaseAccount,
    ReportAccounts,
    ReportFraud,
    RestoreUser,
    ReviewFraudReport,
    SetGroupMethods,
    SetLocal,
    SetMembership,
    UnblockUser,
    UnlockUser,
)
from watchword import api_keys

READERS: Final = frozenset({Role.OPERATOR, Role.HELPDESK, Role.AUDITOR})  # they also see why a sign-in was rejected
AUDIT: Final = frozenset({Role.OPERATOR, Role.AUDITOR})
LEASES: Final = READERS | {Role.CONNECTOR, Role.MAILER, Role.CALLER}
# The caller decides which of the two commands is proposed.
_PUT_TOKENS: Final = ImportToken.ACCESS._replace(key=PutToken.ACCESS.key, owned=PutToken.ACCESS.owned)

# A helpdesk sees no secrets, so it can't enroll a token: the answer shows the secret. Only the email connector reads
# emails, which contain PINs and links. `caller` is a role of its own, so that no other connector can answer a call.
_SERVICES: Final[Mapping[str, Mapping[str, Access]]] = {
    "Authentication": {
        "Verify": Verify.ACCESS,
        "VerifyMsChap": VerifyHidden.ACCESS,
        "BeginPasskey": allow(Role.CONSOLE, Role.FRONTEND, Role.PORTAL),
        "CheckOfflineKey": CheckOfflineKey.ACCESS,
        "VerifyStream": Verify.ACCESS,
        "ChangePin": ChangePin.ACCESS,
        "PutContinuation": PutContinuation.ACCESS,
        "GetContinuation": allow(Role.FRONTEND),
        "TakeContinuation": TakeContinuation.ACCESS,
        "FindAccount": allow(Role.FRONTEND),
        "BindAccount": BindAccount.ACCESS,
        "IsUserActive": allow(Role.FRONTEND),
        "GetClaims": allow(Role.FRONTEND),
        "ReservePasswordTry": ReservePasswordTry.ACCESS,
        "ReleasePasswordTry": ReleasePasswordTry.ACCESS,
        "BeginPasswordChange": BeginPasswordChange.ACCESS,
        "FinishPasswordChange": FinishPasswordChange.ACCESS,
        "RecordRefusals": RecordRefusals.ACCESS,
        "IdentifyByCode": IdentifyByCode.ACCESS,
        "IdentifyByPasskey": IdentifyByPasskey.ACCESS,
        "RecordLogonNames": RecordLogonNames.ACCESS,
        "FindKnownNames": allow(Role.FRONTEND),
        "RecheckFirstFactor": allow(Role.FRONTEND),
        "GetPermanentId": allow(Role.FRONTEND),
        "GetAcrRules": allow(Role.FRONTEND),
    },
    "Calls": {
        "Stream": allow(*Role),  # each call on it is authorized by its own row
    },
    "Administration": {
        "GetIdentity": allow(*READERS),
        "ReleaseAccount": ReleaseAccount.ACCESS,
        "ListDeletedUsers": allow(Role.OPERATOR, Role.AUDITOR, console=True, owned=True),
        "RestoreUser": RestoreUser.ACCESS,
        "SetLocal": SetLocal.ACCESS,
        "ReportAccounts": ReportAccounts.ACCESS,
        "LinkPasskey": LinkPasskey.ACCESS,
        "SelectUsers": allow(*READERS, Role.CONNECTOR, console=True),
        "AddUser": AddUser.ACCESS,
        "GetUser": allow(*READERS, Role.OWNER, console=True, owned=True),
        "ListUsers": allow(*READERS, Role.CONNECTOR, console=True),
        "EnableUser": EnableUser.ACCESS,
        "DisableUser": DisableUser.ACCESS,
        "DeleteUser": DeleteUser.ACCESS,
        "UnlockUser": UnlockUser.ACCESS,
        "AddToken": AddToken.ACCESS,
        "CheckToken": AddToken.ACCESS,
        "PutTokens": _PUT_TOKENS,
        "CheckTokens": _PUT_TOKENS,
        "AssignToken": AssignToken.ACCESS,
        "UnassignToken": UnassignToken.ACCESS,
        "ListTokens": allow(*READERS, console=True, owned=True),
        "ConfirmToken": ConfirmToken.ACCESS,
        "ResyncToken": ResyncToken.ACCESS,
        "EnableToken": EnableToken.ACCESS,
        "DisableToken": DisableToken.ACCESS,
        "DeleteToken": DeleteToken.ACCESS,
        "ListDeletedTokens": allow(Role.OPERATOR, Role.AUDITOR),
        "RestoreToken": RestoreToken.ACCESS,
        "AddClient": AddClient.ACCESS,
        "ListClients": allow(*AUDIT, console=True),
        "RevokeClient": RevokeClient.ACCESS,
        "RenewClient": RenewClient.ACCESS,
        "SetPin": SetPin.ACCESS,
        "ImportPin": ImportPin.ACCESS,
        "IssueRecoveryCodes": IssueRecoveryCodes.ACCESS,
        "IssueBypass": IssueBypass.ACCESS,
        "SendEnrolment": SendEnrollment.ACCESS,
        "IssueActivation": IssueActivation.ACCESS,
        "ForgetBrowser": ForgetBrowser.ACCESS,
        "ShowLink": ShowLink.ACCESS,
        "ReportLost": ReportLost.ACCESS,
        "ReleasePhones": ReleasePhones.ACCESS,
        "ConfirmPhones": ConfirmPhones.ACCESS,
        "ListApprovals": allow(*READERS),
        "ApproveDevices": ApproveDevices.ACCESS,
        "DecideChange": DecideChange.ACCESS,
        "GetSettings": allow(*READERS, Role.CONNECTOR, console=True),
        "SetSettings": SetSettings.ACCESS,
    },
    "Cluster": {
        "GetStatus": allow(*Role, console=True),
        "ReportFailedServers": allow(*set(Role) - {Role.OWNER}),
        "AcquireLease": AcquireLease.ACCESS,
        "RenewLease": RenewLease.ACCESS,
        "Invite": Invite.ACCESS,
        "Join": Join.ACCESS,
        "CreateJoinCode": CreateJoinCode.ACCESS,
        "ListJoinCodes": allow(Role.OPERATOR),
        "RevokeJoinCode": RevokeJoinCode.ACCESS,
        "AddNodeOperator": AddNodeOperator.ACCESS,
        "RemoveMember": RemoveMember.ACCESS,
        "TransferLeadership": TransferLeadership.ACCESS,
        "AcceptClock": AcceptClock.ACCESS,
        "RotateKeys": RotateKeys.ACCESS,
        "GetKeys": allow(*AUDIT),
        "GetAuthority": allow(*Role),
        "StepAuthority": StepAuthority.ACCESS,
        "ReportHolder": ReportHolder.ACCESS,
        "CertifyHolder": CertifyHolder.ACCESS,
        "ReleaseLease": ReleaseLease.ACCESS,
        "ListLeases": allow(*LEASES),
    },
    "Events": {
        "Read": allow(*AUDIT, console=True, owned=True),
    },
    "People": {
        "PutPeople": PutUser.ACCESS,
        "CheckPeople": PutUser.ACCESS,
        "SetMembership": SetMembership.ACCESS,
        "TakeMail": TakeMail.ACCESS,
        "FinishMail": FinishMail.ACCESS,
        "ListMail": allow(*READERS, Role.CONNECTOR, Role.MAILER, console=True),
        "RetryMail": RetryMail.ACCESS,
        "GetConnector": allow(*LEASES, console=True),
        "PutConnector": PutConnector.ACCESS,
        "ReportLockoutPolicy": ReportLockoutPolicy.ACCESS,
        "RequestSync": RequestSync.ACCESS,
        "ApproveConnector": ApproveConnector.ACCESS,
        "SettleDisconnects": SettleDisconnects.ACCESS,
    },
    "Challenges": {
        "Assess": Assess.ACCESS,
        "RememberBrowser": RememberBrowser.ACCESS,
        "RecheckSignIn": RecheckSignIn.ACCESS,
        "FinishSignIn": FinishSignIn.ACCESS,
        "UseWebSession": UseWebSession.ACCESS,
        "EndWebSession": EndWebSession.ACCESS,
        "RecordSignedIn": RecordSignedIn.ACCESS,
        "TakeDisconnects": TakeDisconnects.ACCESS,
        "UseBrowser": UseBrowser.ACCESS,
        "RequestSetupLink": EmailSetupLink.ACCESS,
        "Begin": BeginChallenge.ACCESS,
        "Exempt": Exempt.ACCESS,
        "GetEnrollment": allow(Role.AUDITOR, Role.EXEMPTIONS),
        "Await": allow(*CancelChallenge.ACCESS.roles, Role.HELPDESK, console=True),
        "Cancel": CancelChallenge.ACCESS,
    },
    "SelfService": {
        "OpenSession": OpenByCode.ACCESS,
        "CloseSession": CloseSession.ACCESS,
        "ProveCaller": ProveCallerByCode.ACCESS,
        "GetLink": allow(Role.PORTAL),
        "BeginByLink": BeginByLink.ACCESS,
        "BeginPassword": CountPassword.ACCESS,
        "FinishPassword": CountPassword.ACCESS,
        "MailConfirmation": MailConfirmation.ACCESS,
        "ConfirmSession": ConfirmByPin.ACCESS,
        "GetSelf": allow(Role.PORTAL),
        "AddDevice": AddOwnApp.ACCESS,
        "ConfirmDevice": ConfirmOwnApp.ACCESS,
        "RenameDevice": RenameDevice.ACCESS,
        "RemoveDevice": RemoveDevice.ACCESS,
        "IssueOwnActivation": IssueOwnActivation.ACCESS,
        "IssueOwnRecoveryCodes": IssueOwnRecoveryCodes.ACCESS,
        "SetOwnPin": SetOwnPin.ACCESS,
        "BeginPhone": TryOwnPhone.ACCESS,
        "ConfirmPhone": ConfirmOwnPhone.ACCESS,
        "SetOwnPerson": SetOwnDetails.ACCESS,
        "ForgetOwnBrowser": ForgetOwnBrowser.ACCESS,
        "ReportSignIn": ReportSignIn.ACCESS,
    },
    "App": {
        "BeginActivation": allow(Role.RELAY),
        "Activate": Activate.ACCESS,
        "BeginVisit": allow(Role.RELAY),
        "OpenVisit": OpenVisit.ACCESS,
        "GetQuestions": allow(Role.RELAY),
        "Answer": AnswerQuestion.ACCESS,
        "SetPush": SetPush.ACCESS,
    },
    "StoreApp": {
        "EnrolPhone": EnrollStoreApp.ACCESS,
        "ListSigned": allow(Role.RELAY),
        "AnswerSigned": AnswerByKey.ACCESS,
    },
    "Errands": {
        "Attend": ReportJob.ACCESS,
        "Report": ReportJob.ACCESS,
    },
    "Phones": {
        "GetPhones": allow(*READERS, console=True),
        "SetCountries": SetCountries.ACCESS,
        "SetGroupMethods": SetGroupMethods.ACCESS,
        "TestPhone": TryPhone.ACCESS,
        "VerifyCaller": VerifyCaller.ACCESS,
        "BeginCallerCheck": BeginCallerCheck.ACCESS,
        "FinishCallerCheck": FinishCallerCheck.ACCESS,
        "ReportFraud": ReportFraud.ACCESS,
        "BlockUser": BlockUser.ACCESS,
        "UnblockUser": UnblockUser.ACCESS,
    },
    "Console": {
        "SetUserRole": SetUserRole.ACCESS,
        "ForgetUser": ForgetUser.ACCESS,
        "ReviewFraudReport": ReviewFraudReport.ACCESS,
        "RequestBackup": RequestBackup.ACCESS,
        "FindPeople": allow(*READERS, console=True),
        "ListGroups": allow(*READERS, console=True),
        "ExplainPerson": allow(*READERS, console=True, owned=True),
        "GetOverview": allow(*READERS, console=True),
        "ListSignIns": allow(*READERS, console=True, owned=True),
        "ListChanges": allow(*AUDIT, console=True, owned=True),
        "GetReport": allow(*AUDIT, console=True),
        "SignIn": OpenConsoleByCode.ACCESS,
    },
    "Rules": {
        "GetRules": allow(*READERS, console=True),
        "PutRulesPart": PutRulesPart.ACCESS,
        "ReplaceRules": ReplaceRules.ACCESS,
        "ExplainRules": allow(*READERS, console=True),
        "ListForwarded": allow(*READERS, console=True),
        "CheckGroups": allow(*READERS, console=True),
        "RebindGroup": RebindGroup.ACCESS,
        "BindGroups": BindGroups.ACCESS,
        "PutGroupNames": PutGroupNames.ACCESS,
        "GetWantedGroups": allow(Role.CONNECTOR),
        "ListMemberships": allow(Role.CONNECTOR),
        "PutMemberships": PutMemberships.ACCESS,
        "ReportGroups": ReportGroups.ACCESS,
    },
    "Site": {
        "PutPart": PutPart.ACCESS,
        "ActivateSite": ActivateSite.ACCESS,
        "GetSite": allow(*AUDIT, console=True),
        "ChangeApplication": ChangeApplication.ACCESS,
        "PermitGroups": PermitGroups.ACCESS,
        "ChangeBranding": ChangeBranding.ACCESS,
        "ListApplications": allow(*READERS, console=True),
        "CheckServiceAccount": allow(Role.FRONTEND),
        "ChangeSamlKey": ChangeSamlKey.ACCESS,
        "RecordDrill": RecordDrill.ACCESS,
        "SetSecret": SetSecret.ACCESS,
        "RemoveSecret": RemoveSecret.ACCESS,
        "ListSecrets": allow(*AUDIT),
        "AddMachine": AddMachine.ACCESS,
        "RenewExpired": RenewExpired.ACCESS,
        "SetMachine": SetMachine.ACCESS,
        "SetLocation": SetLocation.ACCESS,
        "RemoveMachine": RemoveMachine.ACCESS,
        "ListMachines": allow(*READERS, console=True),
        "ListProblems": allow(*READERS, console=True),
        "AcknowledgeProblem": AcknowledgeProblem.ACCESS,
        "GetBreakIn": allow(Role.OPERATOR, Role.AUDITOR),
        "ChangeBreakIn": ChangeBreakIn.ACCESS,
        "ReplaceExposed": ReplaceExposed.ACCESS,
        "ReportProblems": allow(Role.AGENT),
        "RecordKit": RecordKit.ACCESS,
        "RequestCheck": RequestCheckByStaff.ACCESS,
        "Follow": allow(Role.AGENT),
        "Deliver": DeliverSecrets.ACCESS,
        "IssueCertificate": IssueToMachine.ACCESS,
        "StoreCertificate": StoreCertificate.ACCESS,
        "ReportMachine": ReportMachine.ACCESS,
    },
    "ApiKeys": {
        "AddApiKey": AddApiKey.ACCESS,
        "ListApiKeys": allow(*AUDIT, console=True),
        "RevokeApiKey": RevokeApiKey.ACCESS,
    },
    "Backup": {
        "Create": RecordBackup.ACCESS,
        "Confirm": ConfirmBackup.ACCESS,
        "ExportTokens": RecordTokenExport.ACCESS,
    },
}
_METHODS: Final = {
    f"/watchword.v1.{service}/{method}": access
    for service, methods in _SERVICES.items()
    for method, access in methods.items()
}
# In these, a program that owns users gets a command of its own instead of the row's: see `owned.owner_calls`.
_ALSO_FOR_OWNERS: Final = {
    f"/watchword.v1.{name}": _METHODS[f"/watchword.v1.{name}"].roles | {Role.OWNER}
    for name in (
        *("Authentication/Verify", "Authentication/VerifyStream", "Administration/DeleteUser"),
        *("Administration/AddToken", "Administration/ConfirmToken", "Administration/IssueRecoveryCodes"),
    )
}
ALLOWED: Final = MappingProxyType({method: access.roles for method, access in _METHODS.items()} | _ALSO_FOR_OWNERS)
# The methods that staff may call from the console, if they have one of the method's roles.
FOR_STAFF: Final = frozenset(method for method, access in _METHODS.items() if access.console)
# The methods in which staff may name the users that programs own.
FOR_OWNED_USERS: Final = frozenset(method for method, access in _METHODS.items() if access.owned)
# The methods that a script may call with an API key, if the key has one of the method's roles.
FOR_KEYS: Final = frozenset(
    f"/watchword.v1.{service}/{name}" for service, names in api_keys.METHODS.items() for name in names
)
# The methods for which the console always needs a session that a passkey has just opened.
WITH_PASSKEY: Final = frozenset(method for method, access in _METHODS.items() if access.passkey is Passkey.ALWAYS)

# Open to every certificate of this cluster, regardless of its roles. The responses contain no user data.
FOR_ANY_CERTIFICATE: Final = frozenset(
    {
        "/grpc.health.v1.Health/Check",
        "/grpc.health.v1.Health/List",
        "/grpc.health.v1.Health/Watch",
        "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
    }
)

# The only method for the certificate in a join token.
FOR_INVITED: Final = frozenset({"/watchword.v1.Cluster/Join"})

# The only methods for a node's certificate: the agent and root on its machine get certificates of their own with it,
# and a node that starts compares its clock with the status of the others.
FOR_NODES: Final = frozenset(
    {
        "/watchword.v1.Site/AddMachine",
        "/watchword.v1.Site/RenewExpired",
        "/watchword.v1.Cluster/AddNodeOperator",
        "/watchword.v1.Cluster/GetStatus",
    }
)


def is_allowed(method: str, roles: frozenset[Role]) -> bool:
    """Whether an authenticated identity with these roles may call the method ("/package.Service/Method")."""
    return method in FOR_ANY_CERTIFICATE or not ALLOWED.get(method, frozenset()).isdisjoint(roles)


def not_allowed(identity: str, roles: frozenset[Role], method: str) -> CallError:
    """The error for a call that none of these roles allows; `identity` is the caller's URI."""
    name = identity.split("/", 3)[-1]
    name = "this user" if name.startswith(STAFF_USER) else name
    held = f"the role {' and '.join(sorted(roles))}" if roles else "no role"
    if name.startswith(KEY):
        return CallError(ErrorKind.KEY_ROLE_NEEDED, held, " or ".join(sorted(ALLOWED[method] & KEY_ROLES)))
    needed = " or ".join(sorted(ALLOWED.get(method, ())))
    if not needed:
        needed = "a node's certificate" if method in FOR_NODES else "a join token"
    return CallError(ErrorKind.NOT_ALLOWED, name, held, needed)


def may_know_reasons(roles: frozenset[Role]) -> bool:
    return not READERS.isdisjoint(roles)
