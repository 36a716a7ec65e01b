"""The Node library works in a bundle, far from its source and from every node_modules."""

import shutil

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.libraries import CLIENTS, HERE, Failed, Library, node_program, run
from tests.support.command_lines import block_of
from tests.support.node_packages import locked_modules
from watchword.v1.authentication_pb2 import VerifyResponse
from watchword.v1.challenges_pb2 import Requirement

pytestmark = pytest.mark.timeout(900)


def bundled_driver(kind, tmp_path):
    source = tmp_path / "source"
    source.mkdir()
    # CommonJS has no top-level await.
    lines = (HERE / "driver.mjs").read_text().splitlines()
    imports = [line for line in lines if line.startswith("import ")]
    body = [line for line in lines if line not in imports]
    (source / "driver.mjs").write_text("\n".join([*imports, "async function main() {", *body, "}", "main()"]))
    node, main = node_program(source / "driver.mjs")
    bundle = tmp_path / "deployed" / {"cjs": "driver.cjs", "esm": "driver.mjs"}[kind]
    options = ["--bundle", "--minify", "--platform=node", f"--format={kind}", f"--outfile={bundle}"]
    if kind == "esm":
        options.append(f"--banner:js={block_of('program-reference.md', 'js')}")
    run(locked_modules(CLIENTS / "node") / ".bin/esbuild", main, *options, cwd=source)
    shutil.rmtree(source)
    return [node, str(bundle)]


@pytest.mark.parametrize("kind", ["cjs", "esm"])
async def test_a_bundle_reads_answers_and_errors(kind, fake_cluster, tmp_path):
    library = Library("node", tmp_path / "unbundled")
    library._command = bundled_driver(kind, tmp_path)
    (node,) = fake_cluster.start(1)
    node.answers["Assess"] = [Requirement(kind="REQUIREMENT_KIND_LOCKED", locked_until_ms=1_800_000_000_000)]
    node.answers["Verify"] = [CallError(ErrorKind.QUEUE_FULL, "requests"), VerifyResponse(decision="DECISION_ACCEPT")]
    async with library.opened(fake_cluster.profile_path().parent, 30) as client:
        required = await client.call("Assess", user="anna")
        assert (required["kind"], required["lockeduntil"]) == ("LOCKED", "2027-01-15T08:00:00.000Z")
        assert await client.admits()
        node.answers["Verify"] = [CallError(ErrorKind.NOT_ALLOWED, "shop", "no role", "a role")]
        with pytest.raises(Failed, match=r"^RefusedError NOT_ALLOWED: .*ask an operator"):
            await client.admits()
