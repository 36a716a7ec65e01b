"""Mutants for the migration to command version 15, and for clusters whose version is too old to serve."""

from cluster.node.consensus import versions
from cluster.services.core import versions as refusals
from cluster.state import migrations, restored_state
from cluster.state.settings import changes
from tests.mutants.directory import _of

_STATE = "state/test_migration.py::test_"
_SAFE, _UNSAFE = "every cluster gets a new cluster's protection", "it has kept an unsafe value"

# fmt: off
MUTANTS = (
    *_of(_SAFE, f"{_STATE}the_oldest_settings_become_those_of_a_new_cluster[restore-14]",
         ("upgrade-restore-unchanged", restored_state._migrate, "restored.copy_with_draft(draft)", "restored",
          _UNSAFE)),
    *_of(_SAFE, f"{_STATE}staff_from_before_0_3_get_the_present_rules_for_devices[rise]",
         ("upgrade-staff-lenient", migrations._upgrade_staff, "strict=True", "strict=False", _UNSAFE)),
    *_of(_SAFE, f"{_STATE}a_retired_setting_takes_only_its_safe_value[lenient_directory]",
         ("upgrade-retired-returns", changes.set_settings, "if is_retired_value(", "if False and is_retired_value(",
          _UNSAFE)),
    *_of("an upgrade keeps nobody out",
         f"{_STATE}passwords_by_name_stays_only_if_another_directory_checks_the_passwords",
         ("upgrade-apart-ignored", versions.find_due_version_rise, "has_directories_apart(site_file(state))", "False",
          "locked out")),
    *_of("an old cluster signs nobody in", "services/test_old_versions.py::test_only_an_operators_way_out_is_answered",
         ("upgrade-old-serves", refusals.refuse_unserved, "method not in _AT_ANY_VERSION", "False", "was answered")),
)
# fmt: on
