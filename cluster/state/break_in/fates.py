"""Says for every table what becomes of it after a break-in. The list of the remaining work is derived from this.

A new table belongs in one of these rows, and a test fails until it is there. If it holds a key, a secret or a
destination, either `rekeyed_state` must deal with it, or it needs a `Kind` under which the operator does.
"""

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final

from cluster.state.break_in.records import Kind


class Fate(Enum):
    """The fates that leave no work of their own to the operator."""

    REKEYED = auto()  # `rekey` replaces the keys in them, or revokes them
    CLEANED = auto()  # `clean_site` empties them, also in a running cluster
    EMPTIED = auto()  # `rekey` empties them
    ENDED = auto()  # every restore empties them
    HELD = auto()  # their emails wait for the review of the address
    WITH_SITE = auto()  # they grant access without a key, and are reviewed with the site's users, groups and rules
    HARMLESS = auto()  # they have no key, and grant nothing


TABLES_BY_FATE: Final[Mapping[Fate | tuple[Kind, ...], str]] = {
    (Kind.KEK,): "key_rotations",
    (Kind.AUTHORITY,): "issuing_key roles",
    (Kind.STAFF,): "api_keys staff",
    (Kind.SITE,): "group_methods rule_lists settings site_revisions",
    (Kind.SIGNING_KEYS, Kind.SECRETS): "site_parts site_secrets",
    (Kind.EMAILS, Kind.PHONES): "people",
    (Kind.PASSKEYS, Kind.APPS, Kind.HARDWARE): "tokens",
    (Kind.APPS, Kind.RECOVERY_CODES, Kind.HARDWARE, Kind.PINS): "deleted_users",
    (Kind.RECOVERY_CODES,): "recovery_codes",
    (Kind.PINS,): "pins",
    (Kind.STORE_APPS,): "store_app_key",
    Fate.REKEYED: "app_devices break_in connectors permanent_ids request_key site_needs",
    Fate.CLEANED: "application_index recovery_kit site_uploads",
    # Otherwise nodes would trust the root of an unfinished replacement of the authority, the kept secrets would return,
    # and acknowledgments could hide warnings about the intruder's changes.
    Fate.EMPTIED: """acknowledgments authority_holders authority_replacement barred_nodes break_in_users machines
        site_kept_secrets""",
    Fate.ENDED: """activations browsers bypasses challenges compared comparison continuations disconnect_sweeps
        disconnects failover failure_budgets invitations join_codes links machine_reports member_reports own_access
        backup_request reached receipts restorable_tokens sessions spent transfers user_challenges web_sessions""",
    Fate.HELD: "mails mails_failed",
    Fate.WITH_SITE: """added_with adopted_users bindings bound_groups bound_names bound_users console_url local_users
        memberships owners permitted_groups plugin_origins revision_bindings rule_entries site_programs users""",
    Fate.HARMLESS: """access_changed application_groups attempts awaited_mails backup_folders blocks bound_codes
        break_in_values closed_codes countries deleted_tokens deletions directory_reports disconnect_holds
        console_failures
        failed_confirmations failures failures_apart finished_sign_ins foreign_entries former_accounts former_members
        former_names former_ties former_users forwarded fraud_reports group_lists group_names identity invited
        last_backup last_drill last_offsite_drill leases locations lockout_notices lockout_policies logon_names
        logon_tries members notice_mails origins page_factors passkeys password_changes password_tries
        recent_addresses refusal_events refusals released_disconnects reviewed_groups revoked_sign_ins self_enrolled
        serial_numbers signed_in site_head spraying tallies trial unwelcomed user_mails waiting_changes
        long_lock_notices revoked_secrets streak_epoch streaks used_codes watched_accounts without_sessions
        wrong_passwords""",
}


def tables_of(kind: Kind) -> list[str]:
    """Return the names of the tables whose records need this kind of review or replacement."""
    rows = (names for fate, names in TABLES_BY_FATE.items() if isinstance(fate, tuple) and kind in fate)
    return " ".join(rows).split()


WORK: Final = tuple(kind for kind in Kind if tables_of(kind))
