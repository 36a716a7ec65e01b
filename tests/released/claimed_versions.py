"""Prints the command version that each part of the state claims, as JSON: `python -P claimed_versions.py DIRECTORY`."""

import json
import sys


def claimed() -> dict[str, int]:
    from cluster.state.core import features
    from cluster.state.core.records import COMMAND_VERSION_FIRST, Role
    from cluster.state.handlers import CURRENT
    from cluster.state.members.versions import ROLES_SINCE
    from cluster.state.settings.declarations import SETTINGS_SINCE
    from cluster.state.site.declarations import services_at
    from cluster.state.users.fields import FIELDS

    commands = [row.command for row in CURRENT.rows.values()]
    return {
        **{f"command {int(each.KIND)} with {len(each.__struct_fields__)} fields": each.SINCE for each in commands},
        **{f"feature {name}": since for name, since in vars(features).items() if name.isupper()},
        **{f"role {each.name}": ROLES_SINCE.get(each, COMMAND_VERSION_FIRST) for each in Role},
        **{f"setting {name}": since for name, since in SETTINGS_SINCE.items()},
        **{f"service {name}": since for since in range(CURRENT.version, 0, -1) for name in services_at(since)},
        **{f"user field {name}": each.since for name, each in FIELDS.items()},
    }


if __name__ == "__main__":
    sys.path.insert(0, sys.argv[1])
    json.dump(claimed(), sys.stdout)
