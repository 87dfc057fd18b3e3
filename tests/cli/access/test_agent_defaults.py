"""The namespace and the rights that an agent gets if nobody chooses them."""

from itertools import permutations

import pytest

from hive import connect
from hive.errors import HiveError
from hive.node import config

COMMONS, WORK = "commons=remember,recall", "home/work=remember,recall"


def allow(*rights):
    return [word for right in rights for word in ("--allow", right)]


@pytest.mark.parametrize(
    ("rights", "expected"),
    [
        *((order, "home/work") for order in permutations((COMMONS, WORK))),
        (("home/old=recall,forget_own", COMMONS), "commons"),
        ((COMMONS, WORK, "home=remember"), "home"),
    ],
)
def test_a_derived_default_is_private_if_the_agent_can_write_privately(laptop, rights, expected):
    laptop.ask("agent", "issue", "bot", *allow(*rights))
    assert laptop.ask("capabilities", "--agent", "bot")["default_namespace"] == expected
    assert laptop.ask("remember", "named", "--agent", "bot")["namespace"] == expected
    with connect(laptop.home, agent="bot") as bot:
        assert bot.capabilities()["default_namespace"] == expected
        assert bot.remember("calling")["namespace"] == expected


def test_a_shared_namespace_setting_counts_as_chosen(laptop):
    laptop.ask("agent", "issue", "bot", *allow(WORK, COMMONS))
    config.amend(laptop.home / "config.toml", namespace="commons/team")
    with connect(laptop.home, agent="bot") as bot:
        assert bot.remember("chosen")["namespace"] == "commons/team"


def test_the_first_agent_of_a_home_gives_it_a_private_namespace(laptop):
    config.amend(laptop.home / "config.toml", agent="", namespace="")
    laptop.ask("agent", "issue", "bot", *allow(COMMONS, WORK))
    assert laptop.ask("remember", "first")["namespace"] == "home/work"


def test_an_agent_without_allow_erases_only_its_own_and_issues_no_agents(laptop):
    issued = laptop.ask("agent", "issue", "bot")["capabilities"]
    assert not {"forget_any", "issue_agent"} & {name for x in issued for name in x["actions"]}
    id = laptop.ask("remember", "The board's minutes")["id"]
    with connect(laptop.home, agent="bot") as bot:
        with pytest.raises(HiveError, match="may not forget"):
            bot.forget([id])
        with pytest.raises(HiveError):
            bot.update(id, text="Soon gone", ttl_s=60)
        bot.forget([bot.remember("A draft")["id"]])
        assert [memory["text"] for memory in bot.list()["memories"]] == ["The board's minutes"]


@pytest.mark.parametrize("words", [("issue", "bot"), ("issue-many", "-")])
def test_a_seventeenth_allow_names_the_limit(laptop, words):
    rights = [f"home/{number}=recall" for number in range(17)]
    refused = laptop.type("agent", *words, *allow(*rights), stdin="bot")
    assert (bool(refused.exit_code), "the limit is 16" in refused.stderr) == (True, True)
    assert not laptop.type("agent", *words, *allow(*rights[:16]), stdin="bot").exit_code


def test_the_operator_changes_a_derived_default(laptop):
    laptop.ask("agent", "issue", "bot", *allow(WORK, COMMONS))
    done = laptop.type("agent", "set-namespace", "bot", "commons/team")
    assert "bot is commons/team, which other organisations get too" in done.stdout
    assert laptop.ask("remember", "chosen", "--agent", "bot")["namespace"] == "commons/team"
