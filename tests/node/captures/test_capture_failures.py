import pytest

from hive.node.captures.capture_failures import LOG_FILE, Capture, failures, record_failure

pytestmark = pytest.mark.integration


def test_an_erasure_removes_paths_from_the_errors_of_captures(in_world):
    named, other = (Capture("me", f"/src/{x}", f"/talks/{len(x)}.jsonl") for x in ("zqzoë", "shop"))

    async def scenario(world):
        home = world.node("acme-1").home.path
        for each in (named, other):
            record_failure(home, each, "no node runs")
        (home / LOG_FILE).write_bytes(f"error: {named.folder}\n".encode() + b"other \xff\n")
        await world.call("acme-1", "subject_erase", term="zqzoë", prefix="commons")
        planned = await world.call("acme-1", "subject_erase", term="zqzoë", dry_run=True)
        assert any("failed captures" in each for each in planned["warnings"])
        assert set(failures(home)) == {named, other}
        await world.call("acme-1", "subject_erase", term="zqzoë")
        assert list(failures(home)) == [other]
        assert (home / LOG_FILE).read_bytes() == b"other \xff\n"

    in_world(scenario, names=("acme-1",))
