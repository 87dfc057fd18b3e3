"""`hive claim --list` and `--end`. Each command opens the store again, as after a restart."""

from hive.node.coordination import claim_names


def test_a_claim_whose_number_is_lost_is_listed_and_ended(laptop, monkeypatch):
    monkeypatch.setattr(claim_names, "_SPARE_LINES", 1)  # so that the file is also rewritten
    laptop.ask("agent", "issue", "codex")
    fence = laptop.ask("claim", "task-1", "--ttl", "86400", "--agent", "codex")["fence"]
    with (laptop.home / claim_names.FILE).open("a") as file:
        file.write('\n["home", "half a li')
    laptop.ask("claim", "task-2")
    refusal = laptop.type("claim", "task-2").stderr
    assert "another worker of agent me" in refusal
    assert "--end" in refusal
    first, _ = laptop.ask("claim", "--list")["claims"]
    assert (first["name"], first["holder"], first["fence"]) == ("task-1", "codex", fence)
    own = laptop.type("claim", "--list", "--agent", "me")
    assert ("task-1" in own.stdout, "other nodes are not listed" in own.stderr) == (False, True)
    assert laptop.type("claim", "task-1", "--end", "--agent", "me").exit_code != 0
    assert laptop.ask("claim", "task-1", "--end")["fence"] == fence
    assert laptop.ask("claim", "task-1")["fence"] > fence


def test_a_subject_request_reports_a_claim_whose_name_has_the_term(laptop):
    laptop.ask("claim", "call anna schmidt")
    (warning,) = laptop.ask("subject", "find", "Anna Schmidt")["warnings"]
    assert "name of a claim" in warning
