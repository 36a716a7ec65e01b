"""The features of each command version. Each name has the version from which that behavior applies.

Nodes of two releases apply one log side by side, so code that changes a record, a result or an event must ask first:

    if context.command_version >= features.LOCKOUT_NOTICES:

A new feature gets the number that `commands.VERSION` has today. A released number never changes. Commands, settings,
user fields and services are not listed here, because each has its version in its own declaration.

No node serves below the previous release's version (`commands.VERSION_SERVED_MIN`). The branches for earlier versions
only replay old journals and archives. Keep them all: without them, a restore succeeds with wrong records. The recorded
logs of the releases test them. Code outside `cluster/state` may ask only for the features of the open version.
"""

from typing import Final

# Version 6, release 0.2.0
CALLERS: Final = 6  # the role `caller`, which alone holds the leases for calls and text messages
DELAYED_PHONES: Final = 6  # a directory's new phone numbers take effect with a delay
EMAILED_LINKS: Final = 6  # emails to new users have a setup link
FAULTLESS_CODES: Final = 6  # a correct code that a restore closed, or of a disabled token, is no failure
FORMER_USERS: Final = 6  # the names of deleted users are kept
LATER_TOKEN_FIELDS: Final = 6  # tokens store the fields that the first release lacks
PREFERRED_PASSKEY: Final = 6  # a user's preferred method can be a passkey
REPEATED_PASSCODES: Final = 6  # a repeated passcode counts as one failure
TALLIES: Final = 6  # sign-ins are counted for the dashboard
WEB_ROLES: Final = 6  # the roles `portal`, `relay` and `console`

# Version 7, release 0.3.0
ACCESS_RULES: Final = 7
AGENTS: Final = 7  # the role `agent`, and its leases
API_KEYS: Final = 7
DELETED_TOKENS: Final = 7  # an import recognizes a token that was deleted
DEVICE_TRUST: Final = 7  # a device records who added it, and an app's passkey works only in the app
ENROLLMENT_BY_PHONE: Final = 7  # a phone counts as an enrollment, and can be a user's only method
EVENT_DETAILS: Final = 7  # events have the IP address, and the names of changed fields
EXTENDED_ENVELOPES: Final = 7  # kinds of commands from 128 on, and the facts that access rules match
FRAUD_REPORTS: Final = 7  # a user's last fraud report is stored
LIMITED_ROLES: Final = 7  # the roles `exemptions` and `mailer`
MAIL_DETAILS: Final = 7  # emails name the device, and sent invitations are recorded
MOVED_CONTACT_NOTICES: Final = 7  # users are always told when a directory changes where codes and links go
PERMANENT_IDS: Final = 7  # a user's ID survives a rename
REAL_ADDRESSES: Final = 7  # an accepted call is remembered only for a real IP address
REMEMBERED_BROWSERS: Final = 7
REVOCATION: Final = 7  # sessions and links end with the proof that they rest on
SECOND_PROOFS: Final = 7  # a portal session with one proof changes nothing, and the portal has its own limits
STAFF_PROTECTION: Final = 7  # only an operator's certificate changes the factors of other staff

# Version 8, release 0.4.0
ALERTS: Final = 8  # the role `alerts`, which alone holds its lease
BOUND_CODES: Final = 8  # repeating a code that the LDAP proxy accepted is no failure
CONSOLE_ADDRESSES: Final = 8  # a console session keeps its IP address
DETAILED_APPLICATIONS: Final = 8  # the console edits more kinds and options of applications
DEVICE_PROVENANCE: Final = 8  # a device records the methods that added it
EXTENDED_RULES: Final = 8  # schedules, long group names, unknown groups, and an event for each changed rule
FAMILIAR_ADDRESSES: Final = 8  # a user's IP addresses are remembered even without a failure budget
GUARDED_SITE: Final = 8  # `FileFacts`, and what `site.kept` stores for `site revert`
LOCKOUT_NOTICES: Final = 8  # a lockout after a correct password sends an email
MACHINE_LEASES: Final = 8  # an agent gets only the leases that its machine needs
MONTH_OF_TALLIES: Final = 8  # counts are kept for a month, and exemptions are sign-ins without a method
MORE_CONTINUATIONS: Final = 8  # more sign-ins can wait for their next step
NAME_RESOLUTION: Final = 8  # similar names and directory IDs count, and rules follow renames
NEW_SITE_OPTIONS: Final = 8  # the site file may have options that release 0.3.0 doesn't know
ONE_NOTICE_PER_LINK: Final = 8  # an enrollment by link sends one notification
PASSWORD_ALLOWANCE: Final = 8  # the portal shares the allowance of directory password tries
POSSIBLE_MEMBERSHIPS: Final = 8  # a directory can report that a membership is uncertain
RECHECKED_SIGN_INS: Final = 8  # revocation also ends a sign-in that has just succeeded
RETIRED_DIRECTORIES: Final = 8  # removing a directory from the site file retires its connector
SYNCABLE_PASSKEYS: Final = 8  # a passkey records whether it can be synchronized
URGENT_MAIL: Final = 8  # awaited emails and security notifications are sent first

# Version 9, release 0.5.0
COMPLETE_UNLOCK: Final = 9  # Unlock also clears the password tries from unknown addresses
COUNTED_DELETIONS: Final = 9  # many deletions of users within an hour cause an event
ENDED_OVERRIDES: Final = 9  # a user whom an operator has enabled follows the source again once it agrees
EXEMPT_GROUP_EVENTS: Final = 9  # joining a group that skips the second factor has an event of its own
FAMILIAR_NETWORKS: Final = 9  # an IPv6 address is familiar together with its /64 network
GROUP_IDENTITIES: Final = 9  # groups have one spelling everywhere, and are bound to their sources and permanent IDs
EVENT_VALUES: Final = 9  # events have old and new values, and say when users made a change themselves
KEPT_OPTIONS: Final = 9  # the console keeps some options of web applications, and gives new ones a token lifetime
LATE_CODES: Final = 9  # a correct code that has just expired or was just accepted is no failure
LINKED_PASSKEYS: Final = 9  # a passkey records the account with whose password it was used; adoptions are recorded
MAINTENANCE_LEASE: Final = 9  # only agents hold the lease of `watchword drain`
PAGE_ACCESS: Final = 9  # the envelope of a sign-in on a page has the application's methods
PERMITTED_GROUPS: Final = 9  # an application admits only the members of some groups
PHISHABLE_PASSKEYS: Final = 9  # a passkey records whether a proof that can be phished has added it
SESSION_IN_ENVELOPE: Final = 9  # a command that may need a passkey names its console session
SHARED_TABLES: Final = 9  # clients get shares of the tables that sign-ins fill, and ended challenges make room
SITE_OPTIONS_AFTER_0_4: Final = 9  # the site file may have options that release 0.4.0 doesn't know
UNCOUNTED_TESTS: Final = 9  # verifying a phone number or a caller is no sign-in

# Version 10, release 0.6.0
ASSESSING_KEYS: Final = 10  # an API key can ask what the access rules require
CONTINUING_RULES: Final = 10  # an access rule can add to the later ones, with `continue = true`
DISCONNECTS: Final = 10  # a user who loses access is disconnected at the applications
RETURNING_BINDINGS: Final = 10  # each revision of the site file keeps the bindings of its group names
ERASED_ADDRESSES: Final = 10  # a revocation also forgets the user's familiar IP addresses
OWN_METHOD_FIRST: Final = 10  # after a checked password, a sign-in begins with a method that the user has
ORPHANED_MEMBERSHIPS: Final = 10  # a deletion makes the directory groups of the name uncertain
PROGRAMS: Final = 10  # an application can be a program with credentials of its own
FORMER_TIES: Final = 10  # a returning user is still restricted by former groups, rules, overrides and a lockout
SITE_OPTIONS_AFTER_0_5: Final = 10  # the site file may have options that release 0.5.0 doesn't know

# Version 11, release 0.7.0
SITE_OPTIONS_AFTER_0_6: Final = 11  # the site file may have options that release 0.6.0 doesn't know
PORTAL_CALL_LIMIT: Final = 11  # the portal's limit of calls and its lockout spare applications with its certificate
OWN_FACTORS: Final = 11  # a client finishes only its own sign-ins, and only the sign-in pages have sessions
OWN_SIGNED_IN: Final = 11  # a client displaces only its own records of the names that have signed in
EXACT_DISCONNECTS: Final = 11  # shared names are not sent, and a sign-in spares only its own gateway or session
SPENT_SESSIONS: Final = 11  # a session that can no longer sign in is kept for its sign-out
LEAVERS_BY_ID: Final = 11  # only an account that has disabled an unmatched user enables or adopts that user

# Version 12, release 0.8.0
SITE_OPTIONS_AFTER_0_7: Final = 12  # the site file may have options that release 0.7.0 doesn't know
BLIND_ANSWERS: Final = 12  # no answer tells a right code or PIN from a wrong one unless the guess counts
NEW_METHOD_NOTICES: Final = 12  # an enrolled user is told of each new method, whoever has added it
UNDONE_DEPARTURES: Final = 12  # a user who is permitted again is no longer disconnected
CLEAN_RECOVERY: Final = 12  # after a break-in, exposed callers have a short list, and new keys remove old readers

# Version 13, release 0.9.0
SITE_OPTIONS_AFTER_0_8: Final = 13  # the site file may have options that release 0.8.0 doesn't know
POSSIBLE_GUESSES: Final = 13  # only what could have been a short code or a PIN extends a long lock
SPARING_LOCKS: Final = 13  # a lock records whether it spares sign-ins after a password
HANDED_OUT_KEYS: Final = 13  # retired and handed-out key-encryption keys are noted even without an open break-in
COUNTED_TOKEN_DELETIONS: Final = 13  # many deleted tokens or reported losses within an hour cause an event
USED_CODES: Final = 13  # a token's used codes stay used when it is imported again
ADVANCED_COUNTERS: Final = 13  # an import advances the counter of a token that is there already

# Version 14, release 0.10.0
SITE_OPTIONS_AFTER_0_9: Final = 14  # the site file may have options that release 0.9.0 doesn't know
DELAY_PER_NUMBER: Final = 14  # entering one phone number doesn't end the delay of the other
LAST_TEXTS: Final = 14  # when and where a user's last code was texted is kept until it is entered
CODES_BY_SECRET: Final = 14  # used codes also follow an assignment, and a secret with added zero bytes

# Version 15, release 0.11.0
SITE_OPTIONS_AFTER_0_10: Final = 15  # the site file may have options that release 0.10.0 doesn't know
KNOWN_APPLICATIONS: Final = 15  # once an application is restricted, a sign-in must name a known one
REMOVED_PHONES: Final = 15  # a number that a directory removes without a replacement is out of effect at once
HELD_DISABLING: Final = 15  # the disconnects of many disabled directory accounts wait for an approval
CONSOLE_LOCKOUT: Final = 15  # staff have a lockout of their own at the console
UNIQUE_TOKEN_IDS: Final = 15  # no token gets the ID of a deleted one that is still kept
REVOKED_SECRETS: Final = 15  # a secret that was reported lost or deleted for good doesn't return
REVOKED_USERS: Final = 15  # an import doesn't undo the disabling or the deletion of a user by others
LOST_APPS: Final = 15  # a reported loss also ends apps with a serial number, and reaches deleted users by their name
RETIRED_SETTINGS: Final = 15  # a retired setting can no longer get its unsafe value
RESYNC_TIMES: Final = 15  # a token records when it was resynchronized
ALL_LOCK_NOTICES: Final = 15  # the user is also told of an ordinary lock without a password
OWNED_USERS: Final = 15  # a program can have users of its own

# Version 16, release 0.12.0
SITE_OPTIONS_AFTER_0_11: Final = 16  # the site file may have options that release 0.11.0 doesn't know
ENDED_BY_STAFF: Final = 16  # an import brings back no secret, assignment or membership that staff have ended
IMPORTED_DRIFT: Final = 16  # an import stores an app's drift, also without its last time step
READABLE_SITE_FILES: Final = 16  # a site file that a node took for an empty one has its permitted groups again
FOREIGN_MEMBERS: Final = 16  # a group's members from other domains are possible members
COUNTED_GUESSES: Final = 16  # codes that a recovery has skipped are no guesses, and one name has a share of the budget
OTHER_USES: Final = 16  # nodes hold if another incarnation was in use, and a paused node withholds a restore's notice
