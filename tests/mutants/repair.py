"""Mutants for the promise that text is repaired only once."""

from cluster.node.configuration import options
from cluster.services.rules import rule_file
from cluster.services.site import site
from frontends.site import texts
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tests.raft.remedies import nothing, replacing
from watchword.stored_texts import stored_toml_of


def _row(name, patch, test, complaint, file="site/test_repair"):
    return Mutant(f"repair_{name}", "text is repaired once", patch, Test(f"tests/{file}.py::test_{test}"), complaint)


REPAIR = (
    _row(
        "the_agents_file",
        replacing(options, "parse_toml", lambda text: stored_toml_of(text.encode())),
        "the_node_uses_the_backup_folder_that_the_agent_has_checked",
        "another folder",
    ),
    _row(
        "received_rules",
        replacing(rule_file, "check_exact", nothing),
        "a_node_does_not_repair_rules",
        "DID NOT RAISE",
    ),
    _row(
        "a_received_site",
        replacing(site, "check_exact", nothing),
        "a_node_does_not_repair_a_site_file",
        "DID NOT RAISE",
        "services/test_site",
    ),
    _row(
        "the_joined_parts",
        editing(
            texts.format_site_file, "is_plain = ", "return first + dump_toml({'settings': settings}) + rules; _ = "
        ),
        "no_part_of_a_shown_file_changes_the_meaning_of_another",
        "the rules have changed",
    ),
)
