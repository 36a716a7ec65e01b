"""What commands show and refuse: retired settings, and a rolling upgrade from an older release."""

import json
from types import SimpleNamespace

import pytest

from agent.machine.host import AGENT
from cluster.state.core.commands import VERSION_SERVED_MIN
from cluster.state.settings.declarations import DECLARATIONS, OFFERED
from tests.support.rules.organization import organization
from tools.install import maintenance
from tools.output import Output
from watchword.errors import FailedPrecondition
from watchword.v1.cluster_pb2 import GetStatusResponse

RETIRED = DECLARATIONS.keys() - OFFERED.keys()


async def test_retired_settings_are_not_shown_and_files_may_state_their_safe_value(tmp_path, capsys):
    async with organization(tmp_path) as org:
        assert await org.command("settings", "show", "--json") == 0
        assert json.loads(capsys.readouterr().out).keys() == OFFERED.keys()
        assert await org.command("site", "show") == 0
        shown = capsys.readouterr().out
        assert [name for name in RETIRED if name in shown] == []

        file = tmp_path / "site.toml"
        file.write_text(shown.replace("[settings]\n", "[settings]\nlenient_directory = false\n"))
        assert await org.command("site", "apply", str(file)) == 0
        file.write_text(shown.replace("[settings]\n", "[settings]\nlenient_directory = true\n"))
        assert await org.command("site", "apply", str(file)) == 2
        assert "lenient_directory: is retired, because on was unsafe" in " ".join(capsys.readouterr().err.split())
        assert org.node.state.settings.lenient_directory == 0


@pytest.mark.parametrize("version", [VERSION_SERVED_MIN - 1, VERSION_SERVED_MIN])
async def test_a_machine_without_a_node_restarts_only_from_the_previous_release(tmp_path, monkeypatch, version):
    async def answers(_host, _node):
        return {"vpn-1:7400": GetStatusResponse(command_version=version)}

    monkeypatch.setattr(maintenance, "_answers", answers)
    restarted = []
    host = SimpleNamespace(
        node=tmp_path,
        config=tmp_path / "none",
        active_units=lambda: [AGENT],
        systemctl=lambda _verb, unit: restarted.append(unit),
    )
    if version < VERSION_SERVED_MIN:
        with pytest.raises(FailedPrecondition, match="systemctl stop watchword-agent watchword"):
            await maintenance.restart(host, Output(), force=True)
    else:
        await maintenance.restart(host, Output(), force=False)
    assert restarted == ([AGENT] if version == VERSION_SERVED_MIN else [])
