"""Explains problems of the cluster and its connectors, and what to do about them."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from markupsafe import Markup, escape

from cluster.state.site.records import TURN
from frontends.console.clock import Clock
from frontends.console.connectors import DIRECTORY
from frontends.console.pages import address
from frontends.console.settings import risk_of
from frontends.web.languages import said, translated
from watchword.v1.console_pb2 import OverviewProblem

DETAILS: Final = said("Details: %(text)s")
UNREAD: Final = said("Check the group’s name, and that its directory is being synchronized.")


class Plain(NamedTuple):
    """The wording of a problem. `page` is where it can be fixed, and `label` is the text of the button to that page.

    `title` and `text` may use `%(subject)s`, `%(count)s`, `%(since)s`, `%(until)s` and `%(text)s`, which is the
    cluster's English text. Use that only where the cause varies.
    """

    title: str
    text: str = DETAILS
    label: str = ""
    page: str = ""


PROBLEMS: Final[Mapping[str, Plain]] = {
    "no_quorum": Plain(
        said("No user can sign in, because most nodes are offline."),
        said("Start them, or repair the network between them."),
    ),
    "no_node_serves": Plain(said("No user can sign in, because no node is ready.")),
    "node_away": Plain(
        said("%(subject)s is offline."),
        said("Start it, or repair the network to it."),
    ),
    "connector_away": Plain(
        said("The connector %(subject)s is not running."), said("Its work is on hold until you restart it.")
    ),
    "mail_failed": Plain(
        said("Emails that could not be delivered: %(count)s."),
        said("Check the reasons, then retry."),
        said("View emails"),
        "/mail",
    ),
    "mail_waits": Plain(
        said("Delayed emails: %(count)s."),
        said("The email connector or the mail server may be offline."),
        said("View emails"),
        "/mail",
    ),
    "run_waits": Plain(
        said("A synchronization would disable or remove many users, or their phone numbers: %(count)s."),
        said("Until an operator approves it, only disabled accounts take effect."),
        said("Review"),
        "/directory",
    ),
    "disconnects_wait": Plain(
        said("A change has taken many users out of an application’s permitted groups: %(count)s."),
        said("They can’t sign in, but stay connected until an operator approves it."),
        said("Review"),
        "/directory",
    ),
    "run_failed": Plain(
        said("The directory %(subject)s can’t be synchronized."),
        said("Reason: “%(text)s”."),
        said("Review"),
        "/directory",
    ),
    "change_waits": Plain(
        said("Directory changes to staff accounts that need approval: %(count)s."),
        said("An operator can review them with “watchword user approve”."),
    ),
    "failure_budget": Plain(
        said("Too many sign-ins have failed at %(subject)s."),
        said(
            "This may be an attack. Until %(until)s, codes work there only from IP addresses that the user has used "
            "recently."
        ),
    ),
    "server_failed": Plain(said("%(subject)s can’t use one of its servers."), said("Reason: “%(text)s”.")),
    "overloaded": Plain(
        said("%(subject)s gets more sign-ins than it can finish."),
        said("Users have to wait or try again. The cause may be a slow directory, or an attack."),
    ),
    "unsafe_setting": Plain(said("The setting %(subject)s has an unsafe value.")),
    "certificate_ends": Plain(
        said("The certificate of %(subject)s expires %(until)s."),
        said("Renew it before then, or the program will stop working."),
    ),
    "authority_ends": Plain(
        said("The cluster’s certificate authority expires %(until)s."),
        said("Run “watchword authority replace” before then, or all nodes will stop."),
    ),
    "api_key_ends": Plain(
        said("The API key %(subject)s expires %(until)s."),
        said("Replace it before then, or the program will stop working."),
    ),
    "archive_lags": Plain(
        said("The archive of %(subject)s is behind."),
        said("If all machines were lost now, the latest changes would be, too."),
    ),
    "no_backup": Plain(said("There is no recent backup."), said("Create one with “watchword backup create”.")),
    "route_failed": Plain(
        said("Calls or text messages through %(subject)s are failing."),
        said("Reason: “%(text)s”."),
        said("View phone status"),
        "/phones",
    ),
    "country_closed_itself": Plain(
        said("Calls and text messages to %(subject)s were blocked automatically."),
        said("Very few were confirmed, which may indicate toll fraud. Investigate before you allow the country again."),
        said("View phone status"),
        "/phones",
    ),
    "no_password_check": Plain(
        said("Users may be unable to sign in to %(subject)s, because no directory checks their passwords."),
        said("With “watchword site edit”, set its first_factor to “directory”, or to “application” if it checks one."),
    ),
    "unknown_application": Plain(
        said("Front ends that don’t name a known application can’t sign users in."),
        said("Run “watchword status” to see their names. Correct them, or list them in a rule."),
    ),
    "saml_certificate_expiring": Plain(
        said("The SAML certificate of %(subject)s expires %(until)s."),
        said(
            "Run “watchword application prepare-key NAME”, upload the new certificate there, and then run “watchword "
            "application activate-key NAME”."
        ),
    ),
    "key_rotation_unfinished": Plain(said("A key rotation is not finished.")),
    "key_not_sealed": Plain(
        said("The key on %(subject)s is not protected by a TPM."),
        said("A stolen disk would reveal it. Encrypt the disk, or run “watchword setup tpm”."),
    ),
    "location_missing": Plain(
        said("%(subject)s has no location."), said("Run “watchword machine set %(subject)s --location LOCATION”.")
    ),
    "preferred_location_empty": Plain(
        said("No node is at the preferred location."),
        said("Add one there, or change the setting preferred_location."),
    ),
    "directory_hidden_state": Plain(
        said("The directory %(subject)s hides whether users are disabled, so they are neither added nor disabled."),
        said("Let Watchword’s account read userAccountControl and accountExpires."),
    ),
    "directory_unwatched": Plain(
        said("The directory %(subject)s can’t be searched for the accounts of unmatched users."),
        said("Until it can, a disabled account doesn’t disable such a user."),
        said("Review"),
        "/directory",
    ),
    "account_disabled": Plain(said("Users who can sign in although their directory account is disabled: %(count)s.")),
    "account_overridden": Plain(
        said("Users whom an operator has enabled although their directory account is disabled: %(count)s.")
    ),
    "bind_account_shared": Plain(
        said("Wrong passwords can lock Watchword’s own account in the directory %(subject)s."),
        said("A user or an LDAP application shares it. Give Watchword a separate account."),
    ),
    "long_locks": Plain(said("Users with a long lock after many wrong codes or PINs: %(count)s.")),
    "users_max_near": Plain(said("The application %(subject)s has nearly as many users as it may have.")),
    "staff_unmatched": Plain(said("Staff who are neither synchronized nor local: %(count)s.")),
    "directory_hidden_members": Plain(
        said("The directory %(subject)s hides members of a group, so the group keeps its last ones."),
        said("Let Watchword’s account read all of them."),
    ),
    "directory_missing_group": Plain(
        said("The directory %(subject)s no longer has a group that selects users. New users may have to wait."),
        said("Correct the directory’s items with watchword site edit."),
    ),
    "directory_other_domain": Plain(
        said("Members from other domains are skipped in a group of the directory %(subject)s."),
        said("Use one group for each domain."),
    ),
    "directory_well_known": Plain(
        said("A group of the directory %(subject)s has a member such as Authenticated Users, which counts as nobody."),
        said("Add Domain Users to the group instead."),
    ),
    "protected_group_unread": Plain(
        said("Helpdesks can’t change users until the protected group %(subject)s is read."), UNREAD
    ),
    "scope_group_unread": Plain(
        said("The group %(subject)s in a helpdesk’s scope grants nothing until it is read."), UNREAD
    ),
    "application_group_unread": Plain(
        said("Applications that list the group %(subject)s refuse sign-ins until it is read."), UNREAD
    ),
    "group_missing": Plain(said("The group %(subject)s doesn’t exist."), said("Correct its name, or create it.")),
    "group_empty": Plain(said("The group %(subject)s has no members.")),
    "group_gone": Plain(
        said("The group %(subject)s was deleted from the directory."),
        said("Stop using it, or run “watchword group rebind SOURCE:NAME” if it was created again."),
    ),
    "group_ambiguous": Plain(said("Several groups are named %(subject)s, so the name grants nothing.")),
    "group_namesake": Plain(said("Another group has the name %(subject)s.")),
    "group_renamed": Plain(said("The group %(subject)s was renamed in the directory.")),
    "group_other_domain": Plain(said("The group %(subject)s has members from other domains.")),
    "rule_waits": Plain(said("The new rules are not in effect until the group %(subject)s is read."), UNREAD),
    "rule_permitted_groups_wait": Plain(
        said("The new permitted groups of %(subject)s are not in effect until they are read."), UNREAD
    ),
    "rule_group_unreadable": Plain(said("Not all members of the group %(subject)s can be read.")),
    "rule_shuts_out": Plain(
        said("The new rules are not in effect."),
        said("No operator could open the console, or their directory is gone. Run “watchword rules edit”."),
    ),
    "rule_ends_soon": Plain(said("The rule “%(subject)s” expires soon.")),
    "rule_deleted_user": Plain(said("The rule “%(subject)s” names deleted users."), said("Remove them from the rule.")),
    "console_shares_name": Plain(
        said("%(subject)s may serve pages under the console’s host name, so it could take over staff sessions."),
        said("Add console_url to the table [web] with “watchword site edit”."),
    ),
    "passkeys_unusable": Plain(
        said("Passkeys don’t work at %(subject)s."),
        said("Change the web address, or the settings passkey_domain and passkey_origins."),
    ),
    **dict.fromkeys(("service_unassigned", "front_end_down"), Plain(said("No machine runs the service %(subject)s."))),
    "service_slow": Plain(said("The service %(subject)s is slow to start.")),
    "service_failed": Plain(said("The service %(subject)s has failed.")),
    "machine_silent": Plain(said("The agent of %(subject)s is offline."), said("Start that machine, or its agent.")),
    **dict.fromkeys(
        ("node_stopped", "node_fenced", "node_waiting", "out_of_service", "version_too_old"),
        Plain(said("%(subject)s is offline.")),
    ),
    "disk_full": Plain(
        said("The disk of %(subject)s is full."), said("Free up space there. The node then starts by itself.")
    ),
    **dict.fromkeys(
        ("change_failed", "configuration_refused", "key_refused", "mounted_secret_wrong"),
        Plain(said("%(subject)s can’t use its new configuration.")),
    ),
    "configuration_needs_restart": Plain(said("%(subject)s must be restarted to use its new configuration.")),
    "acme_failed": Plain(said("The certificate for %(subject)s can’t be ordered.")),
    "web_certificate_expiring": Plain(
        said("The certificate of %(subject)s expires %(until)s."),
        said("Check ACME, or store a new one with “watchword secret set”."),
    ),
    "web_certificate_temporary": Plain(
        said("%(subject)s has a temporary certificate, which browsers don’t trust."),
        said("Add certificate_file and key to the site file, or add [web.acme] and wait for the CA."),
    ),
    "floating_address_unheld": Plain(
        said("No machine holds the floating address %(subject)s."),
        said("Browsers can’t reach it. Start a machine in its subnet, or correct the address."),
    ),
    "floating_address_shared": Plain(said("Several machines hold the floating address %(subject)s.")),
    **dict.fromkeys(
        ("floating_address_unusable", "keepalived_failed"),
        Plain(said("%(subject)s can’t take over the floating address.")),
    ),
    "no_web_failover": Plain(
        said("If a machine fails, browsers may wait minutes for the sign-in page."),
        said("Add a floating address or a load balancer with “watchword setup web”."),
    ),
    "offsite_overdue": Plain(said("There is no recent off-site copy."), said("Run “watchword site check”.")),
    "offsite_unprotected": Plain(said("An intruder may be able to destroy the off-site copies.")),
    "kit_without_offsite": Plain(
        said("The recovery kit can’t read the off-site copies."),
        said("Run “watchword kit create --from KIT --offsite-account NAME”."),
    ),
    **dict.fromkeys(
        ("kit_outdated", "kit_expiring"),
        Plain(said("The recovery kit must be renewed."), said("Run “watchword kit create --from KIT”.")),
    ),
    "kit_missing": Plain(said("No recovery kit opens the new backups."), said("Run “watchword kit create”.")),
    "kit_unverified": Plain(
        said("The recovery kit is not verified."),
        said("Store it away from the machines, and run “watchword kit verify COPY”."),
    ),
    "break_in": Plain(
        said("The recovery from a break-in is not finished."),
        said("Still to do: %(text)s. Run “watchword break-in status”."),
    ),
    "site_file_not_in_force": Plain(said("The stored site file is not fully in force.")),
    "destination_unconfirmed": Plain(
        said("Nothing is sent to the destination in [%(subject)s] until you confirm it."),
        said("If it is yours, set “confirmed = true” in that table with “watchword site edit”."),
    ),
    "backups_lost": Plain(said("Backups have vanished or are damaged, so some earlier times can’t be restored.")),
    "backup_damaged": Plain(
        said("The backup %(subject)s is damaged or can’t be read."),
        said("Check the storage, and delete the file or replace it with a good copy."),
    ),
    "backups_without_key": Plain(
        said("Only the nodes’ own key opens the backups, so they would be lost together with it."),
        said("Run “watchword kit create”, or add a recovery key as a recipient of the backups."),
    ),
    "backups_off": Plain(
        said("No backups are scheduled."),
        said("Run “watchword setup backups”. In containers, add the table [backups] to the site file."),
    ),
    "backups_not_shared": Plain(
        said("The backups may be lost with the disk of %(subject)s."),
        said("Mount the same share on all machines and run “watchword setup backups”, or copy the backups off site."),
    ),
    "share_unmounted": Plain(said("The backup share is not mounted on %(subject)s."), said("Run “mount -a” there.")),
    "share_unwritable": Plain(
        said("%(subject)s can’t write to the backup folder."), said("Check its mount, owner and free space.")
    ),
    **dict.fromkeys(
        ("drill_failed", "offsite_drill_failed"),
        Plain(
            said("The restore drill has failed, so a restore may fail too."),
            said("The report “Restore drills” shows the cause."),
        ),
    ),
    **dict.fromkeys(
        ("drill_lacks_memory", "offsite_drill_lacks_memory"),
        Plain(said("The restore drill was not started, because its machine has too little memory or disk space.")),
    ),
    "drill_overdue": Plain(said("No restore drill has run for two days.")),
    "offsite_drill_overdue": Plain(
        said("Only the off-site copies would survive the machines, and they have not been tested recently."),
        said("Run “watchword drill --kit KIT”."),
    ),
    "events_failing": Plain(said("%(subject)s can’t write its audit trail."), said("Its log has the reason.")),
    **dict.fromkeys(
        (
            "backup_failing",
            "backup_hanging",
            "backup_overdue",
            "pruning_failing",
            "archive_failing",
            "archive_hanging",
            "archive_behind",
            "archive_damaged",
            "archive_doubted",
            "recipients_ignored",
        ),
        Plain(said("%(subject)s has a problem with its backups.")),
    ),
    **dict.fromkeys(
        (
            "certificate_refused",
            "certificate_ends_soon",
            "certificate_not_installed",
            "certificate_not_yet_valid",
            "certificate_names_differ",
            "node_key_behind",
        ),
        Plain(said("%(subject)s has a problem with its certificate.")),
    ),
    **dict.fromkeys(("clock_jumped", "log_ahead_of_clock"), Plain(said("%(subject)s has a problem with the time."))),
    "archive_ahead": Plain(
        said("The backups contain changes that the nodes don’t have."),
        said("The machines may have been reverted to snapshots. No backups are being made."),
    ),
    "second_copy": Plain(said("A second copy of this site is running.")),
    "records_differ": Plain(said("The data on %(subject)s differs from that on the other nodes.")),
    "records_disputed": Plain(said("The nodes have different data.")),
    "records_not_compared": Plain(said("The data on %(subject)s has not been checked for over a day.")),
    "disk_filling": Plain(
        said("The disk of %(subject)s will be full within about a month."), said("Enlarge it, or free up space.")
    ),
    "disk_slow": Plain(said("The disk of %(subject)s is slow."), said("Check that machine’s storage.")),
    "connections_nearly_full": Plain(said("%(subject)s is running out of connections, and may refuse new clients.")),
    "dns_failing": Plain(said("DNS lookups are failing on %(subject)s.")),
    "disk_nearly_full": Plain(said("The disk of %(subject)s is nearly full.")),
    **dict.fromkeys(("files_damaged", "files_mended"), Plain(said("%(subject)s has found damaged files."))),
}


class Shown(NamedTuple):
    title: Markup
    text: Markup
    label: str
    page: str
    is_urgent: bool
    is_notice: bool
    also_on: str = ""


def format_problem(problem: OverviewProblem, clock: Clock) -> Shown:
    """Format a problem for display. Rare problems of a node, and those of a later release, get a general title."""
    general = said("%(subject)s needs attention.") if problem.subject else said("The site needs attention.")
    plain = PROBLEMS.get(problem.name, Plain(general))
    values = {
        "subject": problem.subject,
        "count": problem.count,
        "since": clock.moment(problem.since_ms),
        "until": clock.moment(problem.until_ms),
        "text": Markup('<span lang="en">%s</span>') % problem.text,
    }
    title, text = (escape(translated(each)) % values for each in (plain.title, plain.text))
    if problem.name == "unsafe_setting":
        text = escape(risk_of(problem.subject)) or text
    page = f"/console{plain.page}" if plain.page else ""
    if page == DIRECTORY:
        lease = problem.subject.partition(" ")[0]
        page = "/console/applications" if lease == TURN else address(page, name=lease)
    return Shown(title, text, plain.label, page, problem.urgent, problem.notice)
