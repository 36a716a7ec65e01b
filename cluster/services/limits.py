"""All limits of the gRPC services. A request that exceeds one is refused with an error that names the field or queue.

Lengths of text are in bytes of UTF-8, as it is stored.
"""

from typing import Final

from cluster.state.app import records as app_records
from cluster.state.challenges import records as challenge_records
from cluster.state.challenges.records import DETAIL_CHARACTERS_MAX
from cluster.state.clients import records as client_records
from cluster.state.core import names, records
from cluster.state.mail import records as mail_records
from cluster.state.members import records as member_records
from cluster.state.members.records import INVITATION_KEPT_MS
from cluster.state.sessions import records as session_records
from cluster.state.sign_in import continuations
from cluster.state.sign_in import records as sign_in_records
from cluster.state.tokens import records as token_records
from cluster.state.users import fields as user_fields
from cluster.state.users import records as user_records
from factors import passcode, secret

# Messages.
MESSAGE_RECEIVED_BYTES_MAX: Final = 64 * 1024
MESSAGE_SENT_BYTES_MAX: Final = 2 * 1024 * 1024
METADATA_BYTES_MAX: Final = 8 * 1024

# Fields. The state has limits of its own for what it stores.
REQUEST_ID_CHARACTERS_MAX: Final = records.REQUEST_ID_CHARACTERS_MAX
USER_ID_BYTES_MAX: Final = names.USER_ID_BYTES_MAX
USERS_ASKED_MAX: Final = 100  # in one request, by name or by their ID in a source
PASSCODE_BYTES_MAX: Final = passcode.PASSCODE_CHARACTERS_MAX
TOKEN_ID_CHARACTERS_MAX: Final = 64
APPLICATION_BYTES_MAX: Final = sign_in_records.APPLICATION_BYTES_MAX
ADDRESS_BYTES_MAX: Final = sign_in_records.ADDRESS_BYTES_MAX
SECRET_BYTES_MIN: Final = secret.SECRET_BYTES_MIN
SECRET_BYTES_MAX: Final = secret.SECRET_BYTES_MAX
PERIOD_S_MIN: Final = token_records.PERIOD_S_MIN
PERIOD_S_MAX: Final = token_records.PERIOD_S_MAX
PERIOD_S_DEFAULT: Final = 30
DIGITS_DEFAULT: Final = 6
COUNTER_MAX: Final = token_records.COUNTER_MAX
PAGE_SIZE_DEFAULT: Final = 100
PAGE_SIZE_MAX: Final = 1_000
PAGE_TOKEN_CHARACTERS_MAX: Final = 512

TOKENS_MAX: Final = 100  # in one call of PutTokens
BATCH_REQUEST_ID_CHARACTERS_MAX: Final = 56  # the number of the token is appended

# Certificates.
CSR_BYTES_MAX: Final = 16 * 1024
ROLES_MAX: Final = 32  # in one request, repetitions included
CLIENT_LIFETIME_MS: Final = 730 * 24 * 3600 * 1000

# Members.
INVITATION_MS_DEFAULT: Final = 3600 * 1000
INVITATION_MS_MIN: Final = member_records.INVITATION_MS_MIN
INVITATION_MS_MAX: Final = member_records.INVITATION_MS_MAX
# The certificate in a join token outlives the invitation by this time, so that a node that joins too late gets a clear
# error instead of a failed handshake.
INVITATION_CERTIFICATE_MS: Final = INVITATION_KEPT_MS
MEMBER_ADDRESS_BYTES_MAX: Final = member_records.MEMBER_ADDRESS_BYTES_MAX
HOSTS_MAX: Final = 8  # additional names in a node's certificate
HOST_CHARACTERS_MAX: Final = 253
MEMBERS_POLL_S: Final = 0.05  # while a call waits for a membership change

# Leases.
LEASE_TTL_MS_MIN: Final = client_records.LEASE_TTL_MS_MIN
LEASE_TTL_MS_MAX: Final = client_records.LEASE_TTL_MS_MAX
LEASE_EPOCH_MAX: Final = 2**63 - 1

# PINs. A hash takes about 25 ms, so this queue is about one second long.
HASHES_PER_THREAD_MAX: Final = 48
ANSWERED_ID_CHARACTERS_MAX: Final = 1_024  # the longest invalid request id that a stream's result echoes
BYPASS_SECONDS_MIN: Final = sign_in_records.BYPASS_SECONDS_MIN
BYPASS_SECONDS_MAX: Final = sign_in_records.BYPASS_SECONDS_MAX
BYPASS_SECONDS_DEFAULT: Final = 300
BYPASS_REASON_BYTES_MAX: Final = sign_in_records.BYPASS_REASON_BYTES_MAX

# Continuations: the state that front ends store in the cluster while a user responds to a prompt.
CONTINUATION_BYTES_MAX: Final = continuations.CONTENTS_BYTES_MAX
CONTINUATION_S_MAX: Final = continuations.TTL_MS_MAX // 1000

# Passkeys: a browser's response. A new passkey may have an id of 1,023 bytes and an attestation.
PASSKEY_CHARACTERS_MAX: Final = 16 * 1024

# The Watchword app.
ACTIVATION_SEARCHES_MAX: Final = 200  # in a minute, on one node
PUSH_ADDRESSES_MAX: Final = 50  # in one report
APP_NUMBER_BYTES_MAX: Final = app_records.NUMBER_CHARACTERS_MAX

# Portals.
BROWSER_BYTES_MIN: Final = 16
BROWSER_BYTES_MAX: Final = 64
DEVICE_NAME_BYTES_MAX: Final = session_records.DEVICE_NAME_BYTES_MAX

# People.
USERS_MAX: Final = 100  # changes in one call
USERS_REQUEST_ID_CHARACTERS_MAX: Final = 56  # the number of the change is appended
USER_TEXT_BYTES_MAX: Final = user_fields.FURTHER_GROUPS_BYTES_MAX  # of the longest field; the state checks each
SOURCE_ID_CHARACTERS_MAX: Final = user_records.SOURCE_ID_CHARACTERS_MAX
MAILS_TAKEN_MAX: Final = mail_records.MAILS_TAKEN_MAX
MAIL_ID_BYTES: Final = 16
MAIL_WAIT_MS_MAX: Final = mail_records.MAIL_WAIT_MS_MAX
MAIL_ERROR_CHARACTERS_MAX: Final = mail_records.MAIL_ERROR_CHARACTERS_MAX
CONNECTOR_MEMORY_BYTES_MAX: Final = client_records.CONNECTOR_MEMORY_BYTES_MAX
RUN_CHARACTERS_MAX: Final = client_records.RUN_CHARACTERS_MAX

# Time.
DEADLINE_S_DEFAULT: Final = 10.0
# The state remembers request ids for 60 s of log time. With a longer deadline, a retry would not be safe.
DEADLINE_S_MAX: Final = 30.0
# Reserved from the caller's time, so that the response arrives before the deadline, even if it is UNAVAILABLE.
MARGIN_S_MAX: Final = 0.2
MARGIN_FRACTION: Final = 0.2
RETRY_AFTER_S: Final = 0.25

# Calls in flight on one node, by service: an overloaded service leaves the others usable. One certificate gets at
# most three quarters of each limit (cluster.state.core.shares).
CALLS_IN_FLIGHT_MAX: Final = {
    "watchword.v1.Authentication": 4_096,
    "watchword.v1.Calls": 512,  # streams; the calls on them count for their own services
    "watchword.v1.Administration": 256,
    "watchword.v1.Cluster": 64,
    "watchword.v1.Events": 16,
    "watchword.v1.Backup": 8,
    "watchword.v1.People": 16,
    "watchword.v1.Challenges": 4_096,  # most of them wait
    "watchword.v1.Errands": 512,
    "watchword.v1.Phones": 16,
    "watchword.v1.SelfService": 512,
    "watchword.v1.App": 4_096,  # most of them wait
    "watchword.v1.StoreApp": 128,
    "watchword.v1.Console": 64,
    "watchword.v1.Rules": 32,
    "watchword.v1.Site": 128,
    "watchword.v1.ApiKeys": 16,
    "grpc.health.v1.Health": 256,
    "grpc.reflection.v1alpha.ServerReflection": 16,
}
STREAMS_PER_CONNECTION_MAX: Final = 1_024

# Unary sign-ins (cluster.services.core.admission).
SIGN_INS_ANSWERED_MAX: Final = 128  # at a time
SIGN_INS_WAITING_MAX: Final = 256  # for one of these slots
SIGN_IN_WAIT_S_MAX: Final = 0.5
# All calls of a node at a time, including calls whose request has not arrived (cluster.services.core.open_calls).
CALLS_MAX: Final = 8_192
# Calls of one method that gRPC's core holds until the node takes them. Beyond the first number the core cancels some of
# the new calls, beyond the second all of them. It also cancels calls that it has held for longer than the last limit.
PENDING_SOME_ENDED: Final = 1_024
PENDING_MAX: Final = 2_048
PENDING_S_MAX: Final = 1

# VerifyStream and Calls.Stream, which are counted separately. MESSAGE_RECEIVED_BYTES_MAX holds for their messages, too.
BATCH_REQUESTS_MAX: Final = 512
VERIFY_STREAMS_MAX: Final = 512
VERIFY_STREAMS_PER_IDENTITY_MAX: Final = 32
# Requests of one stream that were read and not answered. At this limit the node reads no more of the stream.
STREAM_REQUESTS_IN_FLIGHT_MAX: Final = 4_096
# Requests in flight of all streams of a node. Less than the proposer's queue holds: the rest is for single calls.
NODE_STREAM_REQUESTS_MAX: Final = 8_192
IDENTITY_STREAM_REQUESTS_MAX: Final = 6_144  # of those, for one client
RESULTS_MAX: Final = 1_024  # in one message
RESULTS_BYTES_MAX: Final = 512 * 1024  # of the request ids or responses in one message, approximately
# A stream ends if the client does not read a response within this time.
STREAM_WRITE_S_MAX: Final = 10.0
# The same for backups, exports and events. Their readers may wait for a slow disk or a pipe.
DOWNLOAD_WRITE_S_MAX: Final = 120.0
# The interval between checks of the roles of a stream's client. The stream ends if a role was revoked.
STREAM_ROLES_INTERVAL_S: Final = 0.25

# Calls and texts.
AWAIT_S_MAX: Final = 120.0
AWAIT_MARGIN_S: Final = 1.2  # a call that waits for a user is answered this long before its deadline
AWAIT_FRACTION_MIN: Final = 0.25  # but it waits for at least this part of its time
AWAIT_LOOK_S: Final = 1.0  # how often a waiting call polls if nothing wakes it
LANGUAGE_CHARACTERS_MAX: Final = user_fields.LANGUAGE_CHARACTERS_MAX
JOB_DETAIL_CHARACTERS_MAX: Final = DETAIL_CHARACTERS_MAX
COUNTRIES_MAX: Final = challenge_records.COUNTRIES_MAX
BLOCK_SECONDS_MIN: Final = user_records.BLOCK_SECONDS_MIN
BLOCK_SECONDS_MAX: Final = user_records.BLOCK_SECONDS_MAX

# The audit trail.
EVENTS_DEFAULT: Final = 100
EVENTS_MAX: Final = 10_000
EVENTS_PER_MESSAGE_MAX: Final = 500
EVENT_KINDS_MAX: Final = 64
EVENT_TEXT_BYTES_MAX: Final = 512

# Backups. Each occupies a file on the node's disk until the client has read it.
BACKUPS_MAX: Final = 4  # at a time, on one node
BACKUP_PROGRESS_S: Final = 0.25
BACKUP_PART_BYTES_MAX: Final = 64 * 1024
BACKUP_READ_BYTES: Final = 16 * BACKUP_PART_BYTES_MAX
BACKUP_RECIPIENTS_MAX: Final = member_records.BACKUP_RECIPIENTS_MAX
RECIPIENT_BYTES_MAX: Final = 256

# Connections. A client without a certificate can open them too, and each takes a file descriptor. The rest of the
# descriptors are for the journal and the other files.
CONNECTIONS_MAX: Final = 8_192
HANDSHAKE_TIMEOUT_MS: Final = 10_000
PING_INTERVAL_MS_MIN: Final = 5_000
KEEPALIVE_MS: Final = 30_000
KEEPALIVE_TIMEOUT_MS: Final = 10_000
# The node closes a connection at about this age; calls in flight then have the grace time.
CONNECTION_AGE_MS: Final = 12 * 3600 * 1000
CONNECTION_AGE_GRACE_MS: Final = 10 * 60 * 1000
