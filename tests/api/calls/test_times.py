"""Numbers that look like Unix seconds or a year are refused."""

import subprocess

import anyio
import pytest
from click.testing import CliRunner

from cli.main import main as cli
from hive.errors import ConfigError
from hive.node import clocks
from tests.server.mcp.test_mcp import error_of, over_stdio, use
from tests.support.cli.shell import Laptop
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


def test_reads_and_writes_refuse_unix_seconds(served):
    id = served.operator.remember("dated")["id"]
    before = served.rows
    for verb, arguments in [
        ("remember", {"text": "a", "valid_until_ms": SECONDS}),
        ("remember_many", {"items": [{"text": "a"}, {"text": "b", "created_at_ms": SECONDS}]}),
        ("update", {"id": id, "valid_from_ms": SECONDS}),
        ("list", {"since": SECONDS}),
        ("list", {"since": str(SECONDS)}),
        ("recall", {"text": "dated", "until": SECONDS + 0.0}),
        ("search", {"text": "dated", "as_of": SECONDS}),
        ("kg_links", {"valid_at": SECONDS}),
    ]:
        with pytest.raises(ConfigError, match="Unix seconds") as raised:
            served.operator.call(verb, **arguments)
        assert "2025-12-17" in raised.value.hint
    assert served.rows == before
    with pytest.raises(ConfigError, match="a year"):
        served.operator.list(since=2026)
    assert "warnings" not in served.operator.list(since="2026")


def test_a_date_in_early_1970_can_be_written_as_text_and_survives_an_update(served):
    dates = "--valid-from", "1970-02-01", "--valid-until", "2030"
    id = Laptop(served.home).ask("remember", "Born", *dates)["id"]
    served.operator.update(id, text="Born in Oslo")
    assert served.operator.get(id)["valid_from_ms"] == 31 * 86_400_000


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
