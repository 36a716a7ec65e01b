"""The table of all errors that a node returns, and `CallError`, which turns a row into a gRPC status with details.

`docs/errors.md` is generated from the table. Programs act on the reasons, the status codes and the names in the
details, so these never change. The messages may.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, unique
from functools import partial
from typing import Any, Final, NoReturn

from google.protobuf.duration_pb2 import Duration
from google.protobuf.message import Message
from google.rpc.code_pb2 import Code
from google.rpc.error_details_pb2 import BadRequest, ErrorInfo, PreconditionFailure, ResourceInfo, RetryInfo
from google.rpc.status_pb2 import Status
from grpc import StatusCode, aio

from cluster.services.limits import RETRY_AFTER_S
from cluster.state.api_keys import records as api_key_records
from cluster.state.app import records as app_records
from cluster.state.clients import records as client_records
from cluster.state.mail import records as mail_records
from cluster.state.mail.records import MAILS_OF_A_USER_MAX
from cluster.state.members import records as member_records
from cluster.state.sessions import records as session_records
from cluster.state.site import records as site_records
from cluster.state.staff import records as staff_records
from cluster.state.tokens import records as token_records
from watchword.problems import CLOCK_WAS_AHEAD, RECOVERY_HAS_SKIPPED

DOMAIN: Final = "watchword"
DETAILS_KEY: Final = "grpc-status-details-bin"
PLACEHOLDER: Final = re.compile(r"\{([^}]+)\}")


@dataclass(frozen=True, slots=True)
class ErrorRow:
    """One kind of error. Words in braces are placeholders for values.

    A value is never a passcode, a PIN, a secret or a user's name, because clients write these messages to their logs.
    `subject` is the request field or the resource type that the details name. `reason` is the identifier that programs
    see, if it differs from the row's name.
    """

    status: StatusCode
    text: str
    advice: str
    subject: str = ""
    reason: str = ""


_invalid = partial(ErrorRow, StatusCode.INVALID_ARGUMENT)
_unauthenticated = partial(ErrorRow, StatusCode.UNAUTHENTICATED)
_denied = partial(ErrorRow, StatusCode.PERMISSION_DENIED)
_unavailable = partial(ErrorRow, StatusCode.UNAVAILABLE, advice="try again with the same request_id, at any node")
_exhausted = partial(ErrorRow, StatusCode.RESOURCE_EXHAUSTED, advice="try again later, with the same request_id")
_exists = partial(ErrorRow, StatusCode.ALREADY_EXISTS)
_precondition = partial(ErrorRow, StatusCode.FAILED_PRECONDITION)


def _not_found_row(kind: str, command: str) -> ErrorRow:
    advice = f"look for it with `watchword {command}`"
    return ErrorRow(StatusCode.NOT_FOUND, f"there is no {kind} {{name}}", advice, kind.capitalize())


_INVITE: Final = "ask an operator for a new token (`watchword node invite`)"
_NEW_CODE: Final = "run `watchword machine code` on a machine of the cluster for a new one"
_NEW_KEY: Final = "ask an operator for a new key (`watchword api-key add`)"
_NEXT_CODE: Final = "try the token's next code"
_LATER_CODES: Final = "try the token's later codes, which counts as no failure"


@unique
class ErrorKind(Enum):
    """The table of errors. Several rows may share a reason.

    A FAILED_PRECONDITION row has the name that `cluster.state` gives to the failed precondition.
    """

    INVALID_RULES = _invalid("{rule}: {problem}", "correct the rule file", "file")
    INVALID_FIELD = _invalid("{field}: {what it must be}", "correct {field}", "{field}")
    MALFORMED_MESSAGE = _invalid(
        "the request is not a valid message for this method, or a string in it is not UTF-8",
        "send what `watchword.v1` describes",
    )
    REQUEST_ID_REUSED = _invalid(
        "request_id: was already used for a different request", "use a new request_id for each request", "request_id"
    )

    NO_IDENTITY = _unauthenticated(
        "the certificate {belongs to another cluster}", "use a certificate that this cluster issued"
    )
    CERTIFICATE_REVOKED = _unauthenticated(
        "the certificate of {client} is revoked",
        "ask an operator for a new one; on a machine that a failover has replaced, run `watchword rejoin`",
    )
    API_KEY_UNKNOWN = _unauthenticated("this cluster does not know the API key", _NEW_KEY)
    API_KEY_EXPIRED = _unauthenticated("the API key {name} has expired", _NEW_KEY)
    API_KEY_REVOKED = _unauthenticated("the API key {name} is revoked", _NEW_KEY)

    NOT_THIS_MACHINE = _denied(
        "only a machine's own agent may do this, and only for that machine's services",
        "check them with `watchword machine list`",
    )
    MACHINE_REMOVED = _denied(
        "this node's machine was removed, so the node can't enroll it again",
        "an operator can: `watchword machine invite NAME --out AGENT_DIRECTORY`",
    )
    NOT_RENEWABLE = _denied(
        "a node renews only an expired certificate of its own agent or root, and none that was revoked",
        "check this machine's clock, or ask an operator for a new profile",
    )
    NOT_THE_PROXY = _denied(
        "only the site's LDAP proxy may check service accounts", "in a hand-written file, use `service_accounts`"
    )
    NOT_THIS_APPLICATION = _denied(
        "a service of the site may name only its own applications",
        "check them with `watchword application list`",
    )
    NOT_ALLOWED = _denied(
        "{client} has {the role x}; this call needs {the role y}", "ask an operator for a certificate with that role"
    )
    ROLES_CHANGED = _denied(
        "the roles of this certificate no longer allow the call", "ask an operator for the role", reason="NOT_ALLOWED"
    )
    EXEMPTIONS_ROLE_NEEDED = _denied(
        "exempting users by their network needs the role exemptions",
        "ask an operator for a certificate with the roles frontend and exemptions",
        reason="NOT_ALLOWED",
    )
    CERTIFICATE_NEEDED = _denied(
        "this action is not available in the console", "use the command line, with a certificate"
    )
    STAFF_MEMBER = _denied(
        "changing a staff member's devices, email address or phones requires an operator's certificate",
        "use the command line, with a certificate",
        reason="CERTIFICATE_NEEDED",
    )
    NOT_WITH_KEY = _denied(
        "this action is not available with an API key",
        "use the command line, with a certificate",
        reason="CERTIFICATE_NEEDED",
    )
    STAFF_BY_KEY = _denied(
        "an API key can't change a staff member's account",
        "use the command line, with an operator's certificate",
        reason="CERTIFICATE_NEEDED",
    )
    KEY_ROLE_NEEDED = _denied(
        "the API key has {the role x}; this call needs {the role y}",
        "ask an operator for a key with that role",
        reason="NOT_ALLOWED",
    )
    OTHER_NETWORK = _denied(
        "the API key {name} can't be used from this IP address", "see its networks with `watchword api-key list`"
    )
    API_ROLE_NEEDED = _denied(
        "only a certificate with the role api may forward an API key",
        "give the web server a certificate with that role",
    )
    HELPDESK_LIMIT = _denied(
        "staff can't do this for themselves, and a helpdesk can't do it for other staff or an operator",
        "ask an operator",
        reason="NOT_ALLOWED",
    )
    PROTECTED_USER = _denied("only operators can change a member of a protected group", "ask an operator")
    PROTECTION_PENDING = _denied(
        "a protected group has not been read from the directory yet, and the user may be a member",
        "ask an operator, or see `watchword status`",
    )
    OUTSIDE_SCOPE = _denied(
        "this helpdesk can only change the members of its groups, and their tokens",
        "check the name, or ask the user's helpdesk or an operator",
    )
    HELPDESK_PIN_LIMIT = _denied(
        "PINs are required, and a bypass without a code would replace the PIN, too",
        "ask an operator, or issue one with a code",
        reason="NOT_ALLOWED",
    )

    NO_QUORUM = _unavailable("a majority of the nodes is unreachable")
    OUTCOME_UNKNOWN = _unavailable("the cluster did not answer in time; it may have carried out the request")
    CHANGED_MEANWHILE = _unavailable("the user's PIN, tokens or settings changed while this request was decided")
    STOPPING = _unavailable("this node is stopping")
    OUT_OF_SERVICE = _unavailable("this node took itself out of service; its log says why")
    CATCHING_UP = _unavailable("this node is behind the other nodes and still catching up")
    CHECKING_BACKUPS = _unavailable("this node is checking its backup folder, after a start or a jump of its clock")
    CLUSTER_REVERTED = _unavailable(
        "the cluster was reverted to an earlier state, or the site went on without it, so it signs no user in",
        advice="ask an operator to follow the advice of `watchword status`",
    )
    NOT_FILLED = _unavailable("this node has not received the cluster's current state yet", advice="ask another node")
    VERSION_TOO_OLD = _unavailable(
        "the cluster's command version is too old for this node's release", advice="see `watchword status`"
    )
    BACKUP_FAILED = _unavailable("this node could not write the backup", advice="read its log, or ask another node")
    CHANGE_PENDING = _unavailable(
        "{another membership change} is still in progress",
        advice="wait for it (`watchword node list`), then try again; remove a node that never starts",
    )

    QUEUE_FULL = _exhausted("this node's queue of {requests} is full")
    CHECK_TOO_SLOW = _exhausted(
        "this node's processors were too busy to check a PIN or signature before the deadline", reason="QUEUE_FULL"
    )
    TOO_MANY_CALLS = _exhausted("this node is already handling the maximum number of {calls}")
    TOO_MANY_JOIN_ATTEMPTS = _exhausted(
        "too many attempts to join from this address have failed", advice="try again in a minute"
    )
    TOO_MANY_REQUEST_IDS = _exhausted(
        "this client, or all clients together, recently sent more requests than the cluster can track"
    )
    TOO_MANY_BACKUPS = _exhausted(
        "this node is already {writing backups}", advice="wait until that is done, or ask another node"
    )
    NO_ROOM = _exhausted(
        "this node's disk has too little space for a copy of the state", advice="free some space, or ask another node"
    )
    ANSWERS_NOT_READ = _exhausted(
        "the client read the responses too slowly", advice="read each response as it arrives, or ask for less"
    )

    DEADLINE_PASSED = ErrorRow(
        StatusCode.DEADLINE_EXCEEDED,
        "the deadline had passed when the call arrived; nothing was changed",
        "allow more time",
    )

    NO_SUCH_USER = ErrorRow(
        StatusCode.NOT_FOUND, "there is no such user", "look for it with `watchword user list`", "User"
    )
    NO_DELETED_USER = ErrorRow(
        StatusCode.NOT_FOUND,
        "no deleted user with this name can be restored",
        "`watchword user deleted` lists those who can; the setting deleted_users_days says for how long",
        "User",
    )
    NO_DELETED_TOKEN = ErrorRow(
        StatusCode.NOT_FOUND,
        "no deleted token with this ID can be restored",
        "`watchword token restore --since 30d --dry-run` lists those that can",
        "Token",
    )
    NO_FORMER_USER = ErrorRow(
        StatusCode.NOT_FOUND,
        "no deleted user has this name, or the name was already erased",
        "compare it with `watchword report leavers`; delete an existing user first: `watchword user delete`",
        "User",
    )
    NO_SUCH_TOKEN = _not_found_row("token", "token list USER")
    NO_SUCH_SERIAL_NUMBER = ErrorRow(
        StatusCode.NOT_FOUND,
        "there is no token with the serial number {number}",
        "compare it with the token; `watchword token list --unassigned` lists the unassigned tokens",
        "Token",
        "NO_SUCH_TOKEN",
    )
    NO_SUCH_CLIENT = _not_found_row("client", "client list")
    NO_SUCH_API_KEY = ErrorRow(
        StatusCode.NOT_FOUND, "there is no API key {name}", "look for it with `watchword api-key list`", "ApiKey"
    )
    NO_SUCH_MACHINE = _not_found_row("machine", "machine list")
    NO_SUCH_SECRET = _not_found_row("secret", "secret list")
    NO_SUCH_REVISION = _not_found_row("revision", "site history")
    NO_SUCH_JOIN_CODE = _not_found_row("join code", "machine codes")
    NO_SUCH_LEASE = _not_found_row("lease", "status")
    NO_SUCH_SIGN_IN = ErrorRow(
        StatusCode.NOT_FOUND, "this sign-in is no longer recorded", "only the last ten are kept", "SignIn"
    )
    NO_SUCH_MAIL = _not_found_row("mail", "mail status")
    NO_SUCH_BOUND_GROUP = ErrorRow(
        StatusCode.NOT_FOUND, "no directory follows such a group", "look for it with `watchword group list`", "Group"
    )
    NO_SUCH_CONNECTOR = _not_found_row("connector", "status")
    NO_SUCH_NODE = _not_found_row("node", "node list")
    NO_INVITATION = ErrorRow(StatusCode.NOT_FOUND, "this cluster does not know the join token", _INVITE, "Invitation")
    NO_JOIN_CODE = ErrorRow(StatusCode.NOT_FOUND, "this cluster does not know the join code", _NEW_CODE, "JoinCode")

    MACHINE_EXISTS = _exists(
        "the cluster already has a node or a machine named {name}",
        "choose another name, or remove that one first (`watchword node remove`, `watchword machine remove`)",
        "Machine",
    )
    USER_EXISTS = _exists("there is already a user with this name", "change that user, or choose another name", "User")
    TOKEN_EXISTS = _exists(
        "the user already has a token with this secret", "use it, or enroll with a new secret", "Token"
    )
    SERIAL_NUMBER_EXISTS = _exists(
        "another token has this serial number, with another secret",
        "compare the number with the token, or delete the other one first (`watchword token list --serial NUMBER`)",
        "Token",
        "SERIAL_NUMBER_EXISTS",
    )
    CLIENT_EXISTS = _exists(
        "there is already a client {name}", "choose another name, or revoke that one first", "Client"
    )
    API_KEY_EXISTS = _exists(
        "there is already an API key {name}", "choose another name, or revoke that one first", "ApiKey"
    )
    NODE_EXISTS = _exists(
        "another node already has the name or an address of {node}",
        "choose another, or remove that node first (`watchword node list`)",
        "Node",
    )

    CODE = _precondition("the code is not one that the token shows now", _NEXT_CODE, "code", "CODE_NOT_ACCEPTED")
    FIRST_CODE = _precondition(
        "the two codes are not consecutive codes of this token", _NEXT_CODE, "first_code", "CODE_NOT_ACCEPTED"
    )
    SKIPPED_CODE = _precondition(
        f"{RECOVERY_HAS_SKIPPED} this code, since it may have been used", _LATER_CODES, "code", "CODE_NOT_ACCEPTED"
    )
    SKIPPED_CODES = _precondition(
        f"{RECOVERY_HAS_SKIPPED} these codes, since they may have been used",
        _LATER_CODES,
        "first_code",
        "CODE_NOT_ACCEPTED",
    )
    USED_UP_CODES = _precondition(
        f"the codes were not accepted: this token's {CLOCK_WAS_AHEAD}, so its codes until {{time}} are used up",
        "if its clock has been corrected, wait until then, or use another method",
        "first_code",
        "CODE_NOT_ACCEPTED",
    )
    CODES_LOCKED = _precondition(
        "the token's codes were not checked, because too many wrong codes or PINs were entered for its user",
        "unlock the user, and try again",
    )
    TOKEN_STATUS = _precondition(
        "the state of token {id} does not allow this",
        "look at its state with `watchword token list USER`",
        "token_id",
        "TOKEN_STATE",
    )
    TOKEN_ASSIGNED = _precondition(
        "this token is assigned to another user",
        "see who: `watchword token list --serial NUMBER`; unassign it with `watchword token unassign NUMBER`",
        "serial",
    )
    SECRET_REVOKED = _precondition(
        "a token with this secret was reported lost, deleted or disabled",
        "use a new secret; if nobody else can have this one, add it with `watchword token add --revive` or"
        " `watchword token import FILE --revive SERIAL`",
        "secret",
    )
    ENDED_BY_STAFF = _precondition(
        "this token or PIN was taken from the user, and an import doesn't give it back",
        "assign the token with `watchword token assign`, or let the user choose a new PIN with `watchword user enroll`",
    )
    NEW_PIN = _precondition(
        "the new PIN was used before, or is a part of the user's phone number",
        "choose another PIN",
        "new_pin",
        "PIN_USED_BEFORE",
    )
    OATH_PIN = _precondition(
        "this cluster does not use PINs",
        "an operator can require them (setting oath_pin)",
        "user_id",
        "PINS_NOT_IN_USE",
    )
    PIN_REQUIRED = _precondition(
        "this cluster requires PINs, and an MS-CHAPv2 response does not show which part of a passcode is the PIN",
        "let the gateway use PAP, or turn the setting oath_pin off",
        "nt_response",
    )
    TRIAL = _precondition(
        "this cluster is a rehearsal, which takes no other machines and makes no backups or kits",
        "do this at the live site",
        "cluster",
    )
    USER_STATE = _precondition("the user is disabled", "enable the user first", "user_id", "USER_DISABLED")
    CODES_REPLACED = _precondition(
        "the codes that this request issued have since been used or replaced",
        "issue new ones, with another request_id",
        "user_id",
    )
    SOURCE = _precondition(
        "this connector does not manage the user",
        "see which one does: `watchword user show USER`",
        "user_id",
        "OTHER_SOURCE",
    )
    SOURCE_ID = _precondition(
        "this name belongs to a different user of the directory",
        "remove that user first, or choose another name",
        "user_id",
        "OTHER_SOURCE",
    )

    CLIENT_REVOKED = _precondition(
        "client {name} has since been revoked", "add it again, with a new request_id", "name"
    )
    LAST_OPERATOR = _precondition(
        "{client} is the last operator with a valid certificate", "add another operator first", "name"
    )
    ISSUER = _precondition(
        "the certificate of the issuing CA has expired", "check the clocks of the nodes", "csr", "ISSUER_ENDED"
    )

    RULES_CHANGED = _precondition(
        "another operator has changed the access rules meanwhile",
        "get the present ones with `watchword rules show`, and make your change there",
        "replaces",
    )
    SIMILAR_USER = _precondition(
        "this name may be another spelling of an existing user's name, with or without a domain",
        "change that user, or add this one on the command line with an operator's certificate",
        "user_id",
    )
    RULES_SHUT_OUT = _precondition(
        "with these rules, no operator could open the console, now or after an `until`",
        "allow a method that an operator has in the rules that name the console",
        "file",
    )
    MEMBERSHIPS_MAX = _precondition(
        "the groups that the access rules name have more than 1,000,000 members", "name smaller groups", "accounts"
    )
    SITE_CHANGED = _precondition(
        "another operator has changed the site file meanwhile",
        "get the present one with `watchword site show`, and make your change there",
        "replaces",
    )
    APPLICATION_FIXED = _precondition(
        "the application {name} has, or needs, options that only the site file can set",
        "change it with `watchword site edit`",
        "name",
    )
    APPLICATION_CONFLICT = _precondition(
        "the name or an address of {name} is used by another application or a secret",
        "choose another one",
        "name",
    )
    SERVICE_ACCOUNT_IS_USER = _precondition(
        "a service account has the name of a user, who would sign in without a second factor",
        "give the application an account of its own",
        "service_accounts",
    )
    BRANDING_FIXED = _precondition(
        "the table [organization] or its logo can be changed only in the site file",
        "change it with `watchword site edit`",
        "organization",
    )
    SITE_FULL = _precondition(
        "the site's revisions and secrets would exceed 32 MiB",
        "remove large files with `watchword secret remove`",
        "data",
    )
    PART_MISSING = _precondition("a part of the upload is no longer stored", "repeat the command", "parts")
    SECRET_MISSING = _precondition(
        "the site file names a secret that does not exist", "store it with `watchword secret set`", "needs"
    )
    SECRET_GUARDS_PASSWORD = _precondition(
        "this CA verifies a server that gets a stored password",
        "enter that password again with `watchword secret set` first; `watchword secret list` shows the names",
        "name",
    )
    SECRET_HAS_OTHER_USE = _precondition(
        "the site file would use a stored secret for another option or server",
        "enter it again with `watchword secret set`",
        "needs",
    )
    SECRET_CHANGED = _precondition(
        "another operator has set the secret {name} meanwhile", "check it with `watchword secret list`", "replaces"
    )
    NO_PROGRAM = _precondition(
        "the site has no application of the kind program with this name",
        "add it with `watchword application add NAME --program`",
        "application",
    )
    NO_OWNER = _precondition(
        "the site has no program with this name that has users of its own",
        "see `watchword application list`",
        "application",
    )
    APPLICATION_HAS_USERS = _precondition(
        "a program that has users of its own can't be removed or renamed, and must keep own_users",
        "to remove it with all its users, run `watchword application remove NAME --delete-users`",
        "application",
    )
    OWNER_NEEDS_CERTIFICATE = _precondition(
        "a program with users of its own can't have an API key",
        "issue a certificate with `watchword client add NAME --application APPLICATION`",
        "application",
    )
    OWNER_HAS_NO_GROUPS = _precondition(
        "a program with users of its own can't have permitted groups",
        "leave them empty, since no other user can sign in there",
        "groups",
    )
    USERS_MAX = _precondition(
        "the application already has as many users as its option users_max allows",
        "ask an operator to raise it with `watchword site edit`",
        "application",
        "LIMIT_REACHED",
    )
    RECEIPT_NEEDED = _precondition(
        "this needs the receipt of the user's latest accepted code, and it must be less than 15 minutes old",
        "ask the user for a code or a recovery code, and pass the receipt from Verify",
        "receipt",
    )
    ENROLLMENT_EXPIRED = _precondition(
        "the authenticator app was not confirmed within 15 minutes, or before the user got another method",
        "add it again, and show the new QR code",
        "token_id",
    )
    USER_BARRED = _precondition("staff have disabled or blocked the user", "ask the helpdesk", "user_id")
    NO_SAML_APPLICATION = _precondition(
        "there is no SAML application {name}", "see `watchword application list`", "name"
    )
    MACHINE_OUTDATED = _precondition(
        "a machine runs the previous release, which can't read these options",
        "upgrade all machines in `watchword machine list` first",
        "application",
        reason="CLUSTER_VERSION",
    )
    NO_NEXT_KEY = _precondition(
        "the application {name} has no prepared key", "run `watchword application prepare-key NAME` first", "name"
    )
    SAML_KEY_IN_USE = _precondition(
        "{name} is the key of a SAML application", "change it with `watchword application prepare-key`", "name"
    )
    SECRET_IN_USE = _precondition("the site file uses the secret {name}", "remove it from the site file first", "name")
    SECRETS_MAX = _precondition(
        f"there are {site_records.SECRETS_MAX:,} secrets already",
        "remove some with `watchword secret remove`",
        "name",
        reason="LIMIT_REACHED",
    )
    MACHINES_MAX = _precondition(
        f"there are {site_records.MACHINES_MAX} machines already",
        "remove some with `watchword machine remove`",
        "name",
        reason="LIMIT_REACHED",
    )
    LEASE_HELD = _precondition(
        "another client holds the lease {name}",
        "wait until it expires, or stop that client (`watchword status`)",
        "name",
    )
    LEASE_ROLE = _precondition(
        "the lease {name} is not allowed for a certificate with these roles",
        "the role caller is for voice, texts and push only, and the role mailer for names that begin with mail",
        "name",
    )
    LEASE_LOST = _precondition(
        "this epoch of the lease has ended, or belongs to another client",
        "stop the work done under it, and acquire the lease again",
        "epoch",
    )

    INVITATION_EXPIRED = _precondition("the join token has expired", _INVITE, "secret")
    INVITATION_SPENT = _precondition("the join token was used already", _INVITE, "secret")
    JOIN_CODE_EXPIRED = _precondition("the join code has expired or was revoked", _NEW_CODE, "secret")
    CONSOLE_SHARES_NAME = _precondition(
        "a machine that runs pages without the console could take over staff sessions, since they share a host name",
        "add console_url to the table [web] (see docs/machines.md), or let the machine run the console too",
        "services",
    )
    SESSIONS_EXPOSED = _precondition(
        "{machine} would receive the cookie of single sign-on, since it serves pages under the same host name",
        "leave single_sign_on off while the portal is in a DMZ; a trusted machine must also have oidc, saml or console",
        "services",
    )
    JOIN_CODE_USED = _precondition("the join code was already used", _NEW_CODE, "secret")
    JOIN_CODES_MAX = _precondition(
        f"the cluster already keeps {member_records.JOIN_CODES_MAX} join codes, counting used and expired ones",
        "try again later: a code is kept for a day after it expires",
        "machines",
    )
    KEK_NOT_IN_FORCE = _precondition(
        "the new node has key-encryption key {id}, and the cluster's is {id}",
        "give it the cluster's key file; the join token is still valid",
        "kek_id",
    )
    LAST_MEMBER = _precondition("no voting node would be left", "let another node join first", "node", "QUORUM_AT_RISK")
    QUORUM_AT_RISK = _precondition(
        "too few of the other nodes are reachable: removing {node} would leave no majority",
        "start the offline nodes first (`watchword status`)",
        "node",
    )
    ONLY_VOTER = _precondition("no other node can lead", "let another node join first", "node", "NOT_A_VOTER")
    DISABLED_NAMESAKE = _precondition(
        "a disabled user has this name, and may belong to another account",
        "if it is the same person, run `watchword user enable USER`; otherwise `watchword user delete USER`",
        "user",
    )
    LOCAL_USER = _precondition(
        "a local user has this name",
        "if it is the same person, run `watchword user local --remove`; otherwise rename the account",
        "user",
    )
    SYNCHRONIZED_USER = _precondition(
        "the user is synchronized from a directory, and so can't be local", "add a user with another name", "user"
    )
    SEVERAL_DELETED_USERS = _precondition(
        "several deleted users had this name",
        "find the right one with `watchword user deleted NAME`, and add --id",
        "user",
    )
    USER_REPLACED = _precondition(
        "another user now has this name or directory account, or the user has enrolled again",
        "keep that user, or delete it and then restore this one with --id",
        "user",
    )
    NOT_RESTORABLE = _precondition(
        "this deleted token can't be restored now", "`watchword token restore TOKEN_ID --dry-run` says why", "token"
    )
    NOT_LINKABLE = _precondition(
        "only a passkey of a synchronized user can be linked", "`watchword user show` lists the devices", "token"
    )
    NOT_BINDABLE = _precondition(
        "the account or the user already has another binding, or the user has not just signed in",
        "see `watchword user identity`; `watchword user unbind` releases a binding",
        "user",
    )
    NOT_A_VOTER = _precondition(
        "the chosen node does not vote, so it cannot lead",
        "wait until it has caught up (`watchword node list`)",
        "node",
    )
    CLUSTER_VERSION = _precondition(
        "{a node is too old for this}", "upgrade the nodes that are too old, then try again", "cluster"
    )
    COMMAND_VERSION = _precondition(
        "node {name} supports commands up to version {n}, and this cluster is at {m}",
        "install the cluster's release on that machine, then join again with the same token",
        "command_version",
        "CLUSTER_VERSION",
    )

    AUTHORITY_CHANGED = _precondition(
        "no replacement of the certificate authority with this root is under way",
        "see `watchword authority status`",
        "root_certificate",
    )
    AUTHORITY_PENDING = _precondition(
        "not all nodes have completed the previous step of the authority's replacement",
        "see `watchword authority status`; start the nodes that are offline, or remove those that are lost",
        "step",
    )
    AUTHORITY_REPLACING = _precondition(
        "the cluster issues no such certificate while its certificate authority is being replaced",
        "finish `watchword authority replace` first",
        "csr",
    )
    KEK_IN_FORCE = _precondition(
        "key-encryption key {id} is already in use",
        "make a new one (`watchword key new FILE`) and give it to every node first",
        "kek_id",
    )
    KEK_NOT_HELD = _precondition(
        "key-encryption key {id} is missing on {nodes}",
        'give it to every node (`next_kek = "file:PATH"` in its configuration), see `watchword key list`',
        "kek_id",
    )
    BACKUP_TOO_SOON = _precondition(
        "a backup was already requested in the last five minutes",
        "wait, or run `watchword backup create FOLDER`",
        "backup",
    )
    ROTATION_PENDING = _precondition(
        "another rotation is in progress: it is waiting for {nodes}",
        "wait for it (`watchword key list`), and start or remove the nodes that are down",
        "keys",
    )

    TOKENS_PER_USER = _precondition(
        "the user already has as many tokens as the setting tokens_per_user_max allows",
        "delete one first",
        "user_id",
        "LIMIT_REACHED",
    )
    NUMBERED_TOKENS_MAX = _precondition(
        f"the cluster already has {token_records.NUMBERED_TOKENS_MAX:,} tokens with a serial number, the maximum",
        "delete those that are no longer used",
        "serial",
        "LIMIT_REACHED",
    )
    MAILS_MAX = _precondition(
        f"{mail_records.MAILS_MAX:,} emails are already queued or have failed, or "
        f"{MAILS_OF_A_USER_MAX} to this user: the maximum",
        "see why: `watchword mail status`",
        "mail",
        "LIMIT_REACHED",
    )
    CONTINUATIONS_MAX = _precondition(
        "too many sign-ins are already waiting for a response",
        "try again in a few minutes",
        "contents",
        "LIMIT_REACHED",
    )
    CHALLENGES_MAX = _precondition(
        "too many calls, text messages and approval requests are active or have just ended",
        "try again in a few minutes",
        "user_id",
        "LIMIT_REACHED",
    )
    CLIENTS_MAX = _precondition(
        f"the cluster already has {client_records.CLIENTS_MAX:,} clients, including revoked ones: the maximum",
        "use one of them",
        "name",
        "LIMIT_REACHED",
    )
    USER_GROUPS_MAX = _precondition(
        "the names of the groups that this user was added to would have more than 1,024 bytes together",
        "remove the user from a group, or use shorter names",
        "group",
        "LIMIT_REACHED",
    )
    NOT_IN_GROUP = _precondition(
        "the user is not in this local group", "check its name; change a directory's group in the directory", "group"
    )
    GROUP_MANAGED = _precondition(
        "a directory or an import folder gives the user this group", "remove the user from the group there", "group"
    )
    GROUP_AMBIGUOUS = _precondition('several groups have the name "{group}"', "write it with its source", "groups")
    SCOPE_GROUPS_MAX = _precondition(
        f"the scopes of all helpdesks together would have more than {staff_records.SCOPE_GROUPS_MAX:,} groups",
        "nest several groups in one directory group",
        "scope",
        "LIMIT_REACHED",
    )
    API_KEYS_MAX = _precondition(
        f"the cluster already has {api_key_records.KEYS_MAX:,} API keys, including revoked ones: the maximum",
        "use the name of an expired or revoked key",
        "name",
        "LIMIT_REACHED",
    )
    MEMBERS_MAX = _precondition(
        f"the cluster already has {member_records.MEMBERS_MAX} nodes, the maximum",
        "remove one first",
        "name",
        "LIMIT_REACHED",
    )
    INVITATIONS_MAX = _precondition(
        f"the cluster already keeps {member_records.INVITATIONS_MAX} join tokens, counting used and expired ones",
        "try again later: each is kept for a day after it expires",
        "ttl_ms",
        "LIMIT_REACHED",
    )
    LEASES_MAX = _precondition(
        f"the cluster already has {client_records.LEASES_MAX} leases, the maximum",
        "use one of them",
        "name",
        "LIMIT_REACHED",
    )

    SESSION_OVER = _precondition("the user's session has ended", "have the user sign in again", "session")
    PASSKEY_NEEDED = _precondition(
        "in the console, this needs a sign-in with a passkey within the last 10 minutes",
        "have the user sign in with a passkey, or use the command line",
        "session",
    )
    PASSWORD_NEEDED = _precondition(
        "this session needs a second proof first",
        "confirm the session with a second factor, or with the directory's password",
        "session",
    )
    NOT_BY_ONESELF = _precondition(
        "the cluster's settings allow only operators to do this", "see `watchword settings show`, self_…", "session"
    )
    LAST_WAY = _precondition(
        "the user could no longer sign in without this device or phone", "add another one first", "token_id"
    )
    NO_FACTOR = _precondition(
        "the user has no device or phone to sign in with", "add one first", "session", "NO_FACTOR"
    )
    HAS_FACTOR = _precondition(
        "the user has a device or a phone that works, and needs no first PIN, so no link is sent",
        "if it is lost, run `watchword user lost USER` first",
        "user_id",
    )
    LINK_OF_STAFF = _precondition(
        "a staff member's setup link is never shown, since it leads to the console",
        "send it by email, or add a device with `watchword token add`",
        "user_id",
    )
    OTHER_CHANGE = _precondition(
        "a different change is now waiting for approval", "run `watchword user approve` again", "change"
    )
    OTHER_PHONES = _precondition(
        "these are not the user's present phone numbers", "`watchword user show USER` has them", "phones"
    )
    NO_MAIL_ADDRESS = _precondition(
        "the user has no email address",
        "add one (`watchword user set USER --mail ADDRESS`), or show the link (`watchword user enroll USER --show`)",
        "user_id",
    )
    ADDRESS_UNREVIEWED = _precondition(
        "no link is sent, because the user's email address has not been reviewed since the break-in",
        "an operator can correct it, or confirm it with `watchword break-in confirm emails`",
        "user_id",
    )
    PROOF_EXPOSED = _precondition(
        "this session was opened with a method that an intruder may have",
        "sign in with a method that was added or confirmed after the break-in",
        "session",
    )
    NO_BREAK_IN = _precondition(
        "no break-in is on record", "after a stolen disk, run `watchword break-in record`", "break_in"
    )
    KEYS_EXPOSED = _precondition(
        "the intruder still has the key-encryption key or the certificate authority",
        "replace them first, as `watchword break-in status` shows",
        "break_in",
    )
    KEK_EXPOSED = _precondition(
        "the thief may have the present key-encryption key, and could read the new authority's key",
        "first store a new key away from the machines, and run `watchword key rotate --kek FILE`",
        "break_in",
    )
    BREAK_IN_OPEN = _precondition(
        "a break-in is on record, so the new authority's key must wait until the backup recipients are removed",
        "run `watchword authority replace` again, with the nodes' release",
        "break_in",
    )
    REVIEW_PENDING = _precondition(
        "the staff and the site file must be reviewed first",
        "run `watchword break-in confirm staff` and `watchword break-in confirm site`",
        "break_in",
    )
    MAIL_PASSWORD_EXPOSED = _precondition(
        "the intruder knows the password of the mail account, and could read the setup links",
        "change it at the mail server, and store it with `watchword secret set`",
        "break_in",
    )
    LIST_CHANGED = _precondition("the list has changed since it was shown", "review it again", "version")
    PASSWORD_NOT_BEGUN = _precondition(
        "no password attempt was counted for this request", "begin the password attempt first", "begin_request_id"
    )
    NO_PASSKEY_DOMAIN = _precondition(
        "the cluster has no domain for passkeys", "an operator can set it (setting passkey_domain)", "passkey"
    )
    PASSKEYS_EXIST = _precondition(
        "users have passkeys, which work only for the current passkey_domain",
        "keep it, or delete all passkeys (`watchword settings set --and-lose-passkeys`)",
        "passkey_domain",
    )
    NO_APP_ADDRESS = _precondition(
        "the cluster has no URL for the Watchword app",
        "an operator can set it (setting app_address)",
        "user_id",
    )
    APP_ADDRESS = _precondition(
        "the app's URL must be on passkey_domain or a subdomain of it, and must not be in passkey_origins",
        "give the app its own URL",
        "app_address",
    )
    VISIT_OVER = _precondition(
        "the device was removed or disabled, or has opened a newer visit", "begin a new visit", "visit"
    )
    ACTIVATIONS_MAX = _precondition(
        f"{app_records.ACTIVATIONS_MAX:,} activation codes were issued recently, the maximum",
        "try again in a few minutes",
        "user_id",
        "LIMIT_REACHED",
    )
    STAFF_MAX = _precondition(
        "too many users have a role in the console",
        "revoke some of the roles (`watchword report staff`)",
        "role",
        "LIMIT_REACHED",
    )
    SESSIONS_MAX = _precondition(
        f"{session_records.SESSIONS_MAX:,} users are signed in to the portal, the maximum",
        "try again in a few minutes",
        "session",
        "LIMIT_REACHED",
    )
    LINKS_MAX = _precondition(
        f"{session_records.LINKS_MAX:,} setup links are open, the maximum",
        "try again when some have expired",
        "user_id",
        "LIMIT_REACHED",
    )
    SPENT_MAX = _precondition(
        f"{session_records.SPENT_MAX:,} passkeys were used in the last few minutes, the maximum",
        "try again in a few minutes",
        "passkey",
        "LIMIT_REACHED",
    )

    INTERNAL = ErrorRow(
        StatusCode.INTERNAL,
        "this node failed because of a defect",
        "read its log of this moment, and report the defect",
    )

    @property
    def reason(self) -> str:
        return self.value.reason or self.name


class CallError(Exception):
    """Ends a call with a status other than OK. `values` fill the row's placeholders, in order."""

    def __init__(self, kind: ErrorKind, *values: object, advice: str = "") -> None:
        row = kind.value
        text = fill_placeholders(row.text, values)
        advice = advice or fill_placeholders(row.advice, values)
        super().__init__(f"{text}; {advice}")
        self.kind = kind
        self.code = row.status
        self.reason = kind.reason
        self.text = text
        self.advice = advice
        info = ErrorInfo(reason=kind.reason, domain=DOMAIN, metadata={"next": advice})
        self.details: tuple[Message, ...] = (
            info,
            *_details(row, kind.reason, fill_placeholders(row.subject, values), text),
        )

    def status(self) -> Status:
        """Return the error as a google.rpc.Status, for a result in a stream."""
        status = Status(code=Code.Value(self.code.name), message=str(self))
        for detail in self.details:
            status.details.add().Pack(detail)
        return status

    def status_bytes(self) -> bytes:
        """Return the status serialized for the trailing metadata."""
        packed: bytes = self.status().SerializeToString()
        return packed


def fill_placeholders(text: str, values: Iterable[object]) -> str:
    """Replace the placeholders in the text with the values, in order."""
    remaining = iter(values)
    return PLACEHOLDER.sub(lambda _: str(next(remaining, "?")), text)


def _details(row: ErrorRow, reason: str, subject: str, text: str) -> list[Message]:
    """Return the details that google.rpc defines for this status code, in addition to the ErrorInfo."""
    match row.status:
        case StatusCode.UNAVAILABLE | StatusCode.RESOURCE_EXHAUSTED:
            return [RetryInfo(retry_delay=Duration(nanos=round(RETRY_AFTER_S * 1e9)))]
        case StatusCode.INVALID_ARGUMENT if subject:
            description = text.removeprefix(f"{subject}: ")
            violation = BadRequest.FieldViolation(field=subject, description=description, reason=reason)
            return [BadRequest(field_violations=[violation])]
        case StatusCode.NOT_FOUND | StatusCode.ALREADY_EXISTS:
            return [ResourceInfo(resource_type=f"watchword.v1.{subject}", description=text)]
        case StatusCode.FAILED_PRECONDITION:
            violation = PreconditionFailure.Violation(type=reason, subject=subject, description=text)
            return [PreconditionFailure(violations=[violation])]
    return []


def invalid(field: str, description: str) -> CallError:
    """Return the error for an invalid field. `description` must not quote the value, which may be a passcode."""
    return CallError(ErrorKind.INVALID_FIELD, field, description)


async def abort(context: aio.ServicerContext[Any, Any], error: CallError) -> NoReturn:
    """End the call with the error's status and details."""
    metadata = tuple(context.trailing_metadata() or ())
    if error.code is StatusCode.RESOURCE_EXHAUSTED:  # gRPC's own hedging and retries ignore RetryInfo
        metadata = (*metadata, ("grpc-retry-pushback-ms", str(round(RETRY_AFTER_S * 1000))))
    await context.abort(error.code, str(error), (*metadata, (DETAILS_KEY, error.status_bytes())))
    raise AssertionError("abort returned")
