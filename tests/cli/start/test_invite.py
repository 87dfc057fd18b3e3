from pathlib import Path

from tests.cli.start.helpers import BAD_EVERYWHERE


def test_the_invite_overrides_the_name_with_a_warning(world):
    world.start()
    world.ask("acme", "invite two -o plain")
    done = world.type("two", "join plain --name three --no-wait --listen 127.0.0.1:0")
    assert done.exit_code == 0, done.stderr
    assert "--name has no effect because the issuer named the node two" in done.stderr
    assert "--no-wait has no effect" in done.stderr


def test_bad_options_leave_invites_usable(world):
    world.start()
    world.ask("acme", "invite two -o plain")
    world.ask("acme", "invite bell --kind org -o org")
    for options in (
        "two --share commons",
        "two --nodes 64",
        "two -o missing/file",
        "two --kind agent --allow acme=all --writer",
        "a.b --kind agent --allow acme=all",
        "bell --kind org --allow acme=all",
        "bell --kind org --zone a",
        "bell --kind org --share commons --share-nothing",
    ):
        world.fails("acme", f"invite {options}", 2, "")
    bad = [f"{invite} {options}" for invite in ("plain", "org") for options in BAD_EVERYWHERE]
    for options in (
        *(each for each in bad if not each.startswith("plain --name")),  # it is ignored
        "plain --agent me",
        "plain --custody file",
        "''",
    ):
        world.fails("two", f"join {options}", 2, "")
        assert not Path("two").exists(), options
    pending = world.type("bell", "join org --no-wait --region eu")
    assert (pending.exit_code, "repeat --region next time" in pending.stderr) == (0, True)

    world.down("acme")
    world.fails("two", "join plain --zone a", 4, "responded")
    world.up("acme")
    world.fails("two", "join plain --zone b", 2, "already tried with --zone a")
    assert world.ask("two", "join plain --zone a")["agent"] == ""
