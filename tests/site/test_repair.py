"""Only stored text is repaired. New text means what TOML says, and every later reader sees the same document."""

import tomllib

import pytest

from agent.backups import write_table
from cluster.node.configuration.options import SITE_BACKUPS, load_configuration
from cluster.services.errors import CallError
from cluster.services.rules.current_file import with_names
from cluster.services.rules.rule_file import rules_in
from frontends.console import rule_texts
from frontends.site import reading, texts
from tests.support.node.watched_configuration import Stage

PASTED_SITE = '# our name\n[web]\norganisation\u00a0= "Example\u00a0Ltd"\n'
PASTED_RULES = '# temporary staff\n[[rules]]\nname = "No"\ngroups = ["field\u00a0staff"]\naction = "deny"\n'
TWO_DOCUMENTS = '[[rules]]\nname = "BÃ¼ro KÃ¶ln"\n'  # repaired only if all letters of the whole text are garbled


def test_a_pasted_file_is_refused_with_its_line():
    with pytest.raises(reading.SiteError, match=r"line 4 has an invisible .*U\+00A0"):
        texts.split_operator_file(PASTED_RULES.encode())


@pytest.mark.parametrize("quote", ['"', "'"])
@pytest.mark.parametrize("value", ["it@x.test <it@x.test>", "MÃ¼ller"])
def test_an_operators_value_is_stored_as_it_is(value, quote):
    stored = texts.split_operator_file(f"# our name\n[web]\norganisation = {quote}{value}{quote}\n".encode()).text
    assert reading.parse_site_file(stored.encode()) == tomllib.loads(stored) == {"web": {"organisation": value}}
    assert stored.startswith("# our name") or quote == "'"


def test_a_changed_value_keeps_its_place_and_all_comments():
    text = '# ours\n[web]\n# the name\norganisation = "Old"  # since May\nhost = "a"\n\n# next\n[mail]\nsender = "b"\n'
    tables = {"web": {"organisation": "New", "host": "a"}, "mail": {"sender": "b"}, "portal": {}}
    assert texts.with_tables(text, tables) == text.replace("Old", "New") + "\n[portal]\n"


def test_a_further_option_stays_above_the_comment_of_the_next_table():
    text = '[applications.a]\nkind = "saml"\n\n# about b\n[applications.b]\nkind = "saml"\n'
    assert texts.with_option(text, "id", {"a": "1"}) == text.replace("\n\n#", '\nid = "1"\n\n#')


def test_a_link_inside_a_link_is_not_repaired_twice():
    pasted = '[web]\norganisation = "abcd<abcd><abcd<abcd>>"\n'
    stored = texts.repair_text(pasted)
    assert tomllib.loads(stored) == reading.parse_site_file(stored.encode()) == reading.parse_site_file(pasted.encode())


def test_text_that_an_earlier_release_stored_keeps_its_meaning():
    assert reading.parse_site_file(PASTED_SITE.encode()) == {"web": {"organisation": "Example Ltd"}}
    again = texts.split_operator_file(texts.format_site_file(PASTED_SITE, 1, {}, PASTED_RULES, 1).encode())
    assert tomllib.loads(again.text) == {"web": {"organisation": "Example Ltd"}}
    moved = rule_texts.apply_edit(PASTED_RULES.encode(), rule_texts.Edit(1, 0, 0, None))
    assert rules_in(again.rules.encode())[0].groups == rules_in(moved)[0].groups == ("field staff",)


def test_a_node_does_not_repair_rules():
    with pytest.raises(CallError, match="invisible character"):
        rules_in(PASTED_RULES.encode())


@pytest.mark.parametrize("issuer", ["Example", "Müller", "MÃ¼ller"])
@pytest.mark.parametrize("comment", ["", "# für alle\n"])
def test_no_part_of_a_shown_file_changes_the_meaning_of_another(issuer, comment):
    rules = comment + TWO_DOCUMENTS
    given = texts.split_operator_file(texts.format_site_file("[web]\n", 1, {"issuer": issuer}, rules, 1).encode())
    assert reading.parse_site_file(given.rules.encode()) == reading.parse_site_file(rules.encode()), (
        "the rules have changed"
    )
    assert (given.text, given.settings) == ("[web]\n", {"issuer": issuer})


def test_a_users_new_name_is_not_repaired():
    file = with_names(b'[[rules]]\nname = "No"\nusers = ["old"]\n', {"old": "anna<anna>"})
    assert reading.parse_site_file(file)["rules"][0]["users"] == ["anna<anna>"]


def test_the_node_uses_the_backup_folder_that_the_agent_has_checked(tmp_path):
    stage, folder = Stage(tmp_path), "/mnt/allowed/..</mnt/allowed/..>/outside"
    write_table(tmp_path / SITE_BACKUPS, {"directory": folder})
    assert str(load_configuration(stage.file).backups) == folder, "the node uses another folder"
