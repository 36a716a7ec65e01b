"""Mutants for the names that the site file gives to the nodes' certificates."""

from cluster.node.certificates import renewal, x509
from cluster.services.site import node_names
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from watchword.transport import grpc_core

_RENEWAL = "node/test_certificate_renewal.py::test_"
_COME_AND_GO = f"{_RENEWAL}names_come_and_go_and_the_nodes_own_stay"

# The name, the function with the text to replace, the test, and its complaint.
_ROWS = (
    (
        ("reach_a_trial", node_names.file_with_names, "trial_of(state) is None", "True"),
        "node/test_restoration.py::test_the_first_certificate_has_the_site_files_names_except_in_a_trial",
        "the site's names",
    ),
    (
        ("end_with_a_renewal", x509.renew_node, "site_names_of(own.chain_pem)", "()"),
        _COME_AND_GO,
        "a renewal lost the names",
    ),
    (
        ("replace_another_ca", renewal.NodeCertificate._change_names, "not is_under(", "False and not is_under("),
        f"{_RENEWAL}a_certificate_of_another_ca_is_left_alone_and_reported",
        "another CA's certificate was replaced",
    ),
    (
        ("are_not_checked", node_names.check, "certificate_names.names_in(tables_in(file))", "pass"),
        "site/test_certificate_names.py::test_the_node_checks_the_names_itself",
        "DID NOT RAISE",
    ),
    (
        ("give_way_to_addresses", grpc_core.channel_to, " if named else ", " if False else "),
        "client/test_shared_name.py::test_an_address_needs_a_certificate_for_the_name",
        "DID NOT RAISE",
    ),
    (
        ("are_resolved_by_grpc", grpc_core.CoreChannel.__init__, "lookups.recall(self._name)", "()"),
        "client/test_shared_name.py::test_the_systems_resolver_decides_from_the_first_call_on",
        "another resolver has chosen the address",
    ),
)

MUTANTS = tuple(
    Mutant(f"node_names_{name}", "nodes have the site's names", editing(*edit), Test(f"tests/{test}"), complaint)
    for (name, *edit), test, complaint in _ROWS
)
