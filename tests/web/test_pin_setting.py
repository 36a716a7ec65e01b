"""The pages of a running web server ask for a PIN exactly while the cluster requires one."""

import asyncio
import io

import httpx

from cluster.node.logs import make_logger
from frontends.web_server import running
from frontends.web_server.configuration import load_configuration
from tests.support.end_to_end.running import free_ports
from tests.support.radius.in_process import written
from tests.support.rules.organization import organization
from watchword.v1.settings_pb2 import OATH_PIN_OFF, OATH_PIN_REQUIRED, Settings


async def test_the_pages_follow_the_setting(tmp_path, monkeypatch):
    monkeypatch.setattr(running, "PIN_SETTING_S", 0.05)
    address, file, stop, ready = f"127.0.0.1:{free_ports()}", tmp_path / "web.toml", asyncio.Event(), asyncio.Event()
    written(tmp_path / "state.key", "a secret of at least sixteen bytes")
    async with organization(tmp_path) as org, httpx.AsyncClient(trust_env=False, timeout=60) as browser:
        file.write_text(
            f'listen = ["{address}"]\nbase = "https://{address}"\nprofile = "{org.profile("console")}"\n'
            'state_keys = ["file:state.key"]\n[console]'
        )
        async with asyncio.timeout(60), asyncio.TaskGroup() as tasks:
            tasks.create_task(
                running.run(load_configuration(file), make_logger(io.StringIO(), "info"), stop, ready.set)
            )
            await ready.wait()
            for setting, label in ((OATH_PIN_REQUIRED, ">PIN and code<"), (OATH_PIN_OFF, ">Code<")):
                await org.operator.set_settings(Settings(oath_pin=setting))
                while label not in (await browser.get(f"http://{address}/console/sign-in")).raise_for_status().text:  # noqa: ASYNC110
                    await asyncio.sleep(0.05)
            stop.set()
