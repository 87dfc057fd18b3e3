"""Numbers that look like Unix seconds or a year: a forget refuses them, other operations warn."""

import subprocess

import anyio
import pytest
from click.testing import CliRunner

from cli.main import main as cli
from hive.api.registry import operations
from hive.errors import ConfigError
from hive.node import clocks
from tests.server.mcp.test_mcp import error_of, over_stdio, use
from tests.support.node.server_world import HIVE

SECONDS = 1_766_000_000


@pytest.mark.parametrize("name", ["since", "until", "valid_at"])
@pytest.mark.parametrize(
    "value", [SECONDS, SECONDS + 0.5, f" {SECONDS}", f"{SECONDS}.5", 2026, "2026", 20260517, 1]
)
def test_a_forget_refuses_ambiguous_times_on_every_interface(served, name, value):
    served.operator.remember("kept", once=True)
    before = served.rows
    with pytest.raises(ConfigError, match="does not guess") as raised:
        served.operator.forget_matching(prefix="home", **{name: value})
    reply = served.http.post("/v1/forget_matching", json={"prefix": "home", name: value})
    assert reply.status_code == 400
    assert "ISO 8601" in reply.text
    if isinstance(value, str):
        flag = f"--{name.replace('_', '-')}"
        done = CliRunner().invoke(cli, ["forget", "--home", served.home, "-y", flag, value])
        assert (done.exit_code, "does not guess" in done.stderr) == (2, True)
    hinted = raised.value.hint.split()[-1]
    served.operator.forget_matching(prefix="home", dry_run=True, **{name: hinted})
    assert served.rows == before


@pytest.mark.parametrize("since", [0, SECONDS * 1_000, "20200517", "2020-05", "2020-05-17"])
def test_a_forget_accepts_unambiguous_times(served, since):
    served.operator.remember("kept", once=True)
    found = served.operator.forget_matching(since=since, dry_run=True)
    assert found["targets"]
    assert "warnings" not in found


def test_other_operations_accept_ambiguous_times_with_a_warning(served):
    item = {"text": "dated", "created_at_ms": SECONDS}
    for verb, arguments in [
        ("remember", item),
        ("remember_many", {"items": [item, item]}),
        ("list", {"since": SECONDS}),
        ("recall", {"text": "dated", "until": SECONDS}),
        ("search", {"text": "dated", "as_of": SECONDS}),
    ]:
        result = served.operator.call(verb, **arguments)
        operations()[verb].result.check(result)
        (warning,) = result["warnings"]
        assert "2025-12-17" in warning
    assert "a year" in served.operator.list(since=2026)["warnings"][0]
    assert "warnings" not in served.operator.list(since="2026")


@pytest.mark.slow
def test_memory_forget_with_unix_seconds_erases_nothing(tmp_path):
    home, now_s = ["--home", str(tmp_path / "home")], clocks.read().wall_us // 10**6

    async def main():
        async with over_stdio(*home) as client:
            for number in range(5):
                old_ms = (now_s - 400 * 86_400) * 1_000
                await use(client, "store", content=f"old {number}", created_at_ms=old_ms)
            await use(client, "store", content="wrong")
            for since in (str(now_s - 3_600), now_s - 3_600):
                error = await error_of(client, "forget", namespace="home", since=since)
                assert "Unix seconds" in error
            assert len((await use(client, "list"))["memories"]) == 6
            done = await use(client, "forget", namespace="home", since=error.split()[-1])
            assert [each["text"] for each in done["targets"]] == ["wrong"]

    try:
        anyio.run(main)
    finally:
        subprocess.run([*HIVE, "down", *home], check=True)
