"""The audit trail names where a site file sends data, and a certificate can undo the changes of console sessions."""

import pytest

from cluster.state.core.parts import content_of
from cluster.state.invariants import find_violations
from cluster.state.site.records import SECRETS
from tests.support.rules.consoles import console_of, operator_with_passkey
from tests.support.rules.fixtures import org
from tests.support.state.fixtures import reloaded
from tests.support.state.site import needs_of
from watchword.errors import FailedPrecondition, InvalidArgument
from watchword.v1.site_pb2 import EditableApplication

__all__ = ["org"]  # the fixture
BACKUPS = '[backups]\ndirectory = "/srv/backups"\n'
VPN = EditableApplication(kind="radius", peers=["192.0.2.1"])
PLANTED = b'[[rules]]\nname = "Planted"\napplications = ["vpn"]\naction = "skip"\n'
FOR_BEN = '[[rules]]\nname = "Ben"\napplications = ["vpn"]\nusers = ["ben"]\naction = "skip"\n'


async def test_the_audit_trail_names_each_new_recipient_and_server(org):
    async def named(text):
        org.node.recorded.clear()
        await org.manage(text)
        assert all(each.client.endswith("/operator") for each in org.node.recorded)
        return [(each.kind, each.subject) for each in org.node.recorded if each.kind.startswith("destination")]

    await named(f'{BACKUPS}recipients = ["first", "second"]')
    assert await named(f"""{BACKUPS}recipients = ["first", "author"]
        offsite.url = "https://s3.example/bucket"
        [directories.other]
        servers = ["ldaps://dc.example"]
        [texts.http]
        url = "https://name:password@sms.example/send?key=password"
    """) == [
        ("destination_removed", "backups.recipients=second"),
        ("destination_added", "backups.offsite.url=https://s3.example/bucket"),
        ("destination_added", "backups.recipients=author"),
        ("destination_added", "directories.other.servers=ldaps://dc.example"),
        ("destination_added", "texts.http.url=https://sms.example/send"),
    ], "the trail names other destinations"


async def test_site_apply_shows_destinations_in_their_own_section(org, tmp_path, capsys):
    (tmp_path / "site.toml").write_text(BACKUPS)
    assert await org.command("site", "apply", str(tmp_path / "site.toml"), "--dry-run") == 0
    assert "other data:\n +backups.directory=/srv/backups\n" in capsys.readouterr().out


@pytest.fixture
async def console(org):
    """An operator's console session, after a certificate has written revision 1 with the application vpn."""
    assert await org.command("application", "add", "vpn", "--radius", "192.0.2.1") == 0
    return await console_of(org, await operator_with_passkey(org))


def secret_of(org):
    return content_of(org.node.state, org.node.state.read(SECRETS, b"vpn").parts)


async def test_revert_undoes_any_number_of_changes_in_the_console(org, console):
    file, secret = (await org.operator.get_site()).file, secret_of(org)
    await console.change_application("vpn", VPN, 1, new_secret=True)
    await console.change_application("vpn", None, 2)
    for revision in range(3, 24):
        await console.change_application("filler", VPN, revision, new_secret=True)
    for revision in range(2):
        await console.replace_rules(PLANTED, revision)
    assert await org.command("site", "revert", "1", "--dry-run") == 0, "it can't be undone"
    assert (await org.operator.get_site(1)).kept.secrets == ["vpn"], "the console's own secrets are kept"
    org.node.now_ms += 3_600_000
    assert list(find_violations(reloaded(org.node.state))) == []
    assert await org.command("site", "revert", "1") == 0
    assert ((await org.operator.get_site()).file, secret_of(org)) == (file, secret)
    assert not org.node.state.access_rules.rules, "the console's rules stay"
    assert not (await org.operator.get_site()).HasField("kept")
    assert list(find_violations(reloaded(org.node.state))) == []


async def test_revert_works_even_if_the_restored_rules_shut_out_the_operators(org, console):
    await org.add("ben", token=False, group="former")
    await org.apply('[[rules]]\nname = "Former"\napplications = ["console"]\ngroups = ["former"]\naction = "deny"\n')
    await console.replace_rules(PLANTED, 1)
    await org.operator.set_membership("olga", "former", member=True)
    assert await org.command("site", "revert", "1") == 0
    assert [each.name for each in org.node.state.access_rules.rules] == ["Former"]


async def test_restored_rules_grant_nothing_to_the_next_holder_of_a_name(org, console):
    await org.add("ben", token=False)
    await org.apply(FOR_BEN)
    await console.replace_rules(PLANTED, 1)
    await org.operator.delete_user("ben")
    await org.add("ben")
    assert await org.command("site", "revert", "1") == 0
    assert [each.name for each in org.node.state.access_rules.rules] == ["Ben"]
    assert not (await org.assess("ben", "vpn")).rule, "the rule passed to another user"


async def test_revert_leaves_what_a_certificate_has_replaced_since(org, console):
    leaked = secret_of(org)
    await console.change_application("vpn", VPN, 1, new_secret=True)
    await console.replace_rules(PLANTED, 0)
    with pytest.raises(FailedPrecondition):
        await org.operator.activate_site(b"# another file", needs_of(), 2, restore_kept=True)
    await org.operator.set_secret("vpn", b"n" * 32, 2)
    await org.apply(FOR_BEN)
    assert not (await org.operator.get_site(1)).HasField("kept"), "a replaced value would come back"
    assert not any(leaked in packed for _, _, packed in org.node.state.records())


async def test_revert_restores_pasted_text_that_an_earlier_release_stored(org, console, monkeypatch):
    pasted = BACKUPS.replace("srv/", "srv/our\u00a0")
    with pytest.raises(InvalidArgument, match="exact TOML"):
        await org.manage(pasted)
    with monkeypatch.context() as earlier:
        earlier.setattr("cluster.services.site.site.check_exact", lambda _: None)
        await org.manage(pasted)
    await console.replace_rules(PLANTED, 0)
    assert await org.command("site", "revert", "2") == 0, "it can't be undone"
    assert not org.node.state.access_rules.rules
