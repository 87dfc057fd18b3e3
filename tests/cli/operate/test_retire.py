"""What `hive retire` says about a request that it cannot carry out."""

from tests.support.cli.shell import Laptop


def test_bad_requests_change_nothing(tmp_path):
    laptop = Laptop(tmp_path / "home")
    laptop.ask("init")
    for arguments, said in (
        (["laptop", "--yes"], "no other running node has these keys of laptop: issuer, org, root"),
        (["desktop"], "its nodes are laptop"),
        (["laptop", "--from", str(tmp_path / "absent")], "does not exist"),
        (["laptop", "--from", str(tmp_path)], "needs no backup"),
        (["laptop", "--from", str(tmp_path), "--dry-run"], "with --dry-run"),
    ):
        done = laptop.type("retire", *arguments)
        assert done.exit_code
        assert said in done.stderr
    assert laptop.ask("remember", "Still here")["id"]
