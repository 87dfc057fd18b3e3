"""An agent of 0.14 keeps its derived default namespace, on standbys and after a retirement."""

import pytest

from tests.compatibility.release import CURRENT, RELEASE_0_14, eventually

pytestmark = [
    pytest.mark.slow,
    pytest.mark.parametrize("release", [RELEASE_0_14], indirect=True),
]
RIGHTS = "--allow home/crm=all --allow home/scratch=all"


def default_of(site, home):
    return site.call(home, "destination", agent="bot")["namespace"]


def test_a_standby_gets_the_operators_choice_once_it_is_upgraded(site):
    site.create("ann", "init --upgraded")
    site.run(f"agent issue bot {RIGHTS}")
    site.add_standby("spare")
    site.call("ann", "remember", text="Before", agent="bot")
    eventually(lambda: site.texts("spare", "home/crm"))

    site.build = CURRENT
    site.restart("ann")
    assert default_of(site, "ann") == "home/crm"
    site.call("ann", "agent_set_namespace", name="bot", namespace="home/scratch")
    site.call("ann", "remember", text="Between", agent="bot")
    eventually(lambda: site.texts("spare", "home/scratch"))

    site.restart("spare")
    eventually(lambda: default_of(site, "spare") == "home/scratch")
    assert default_of(site, "ann") == "home/scratch"


@pytest.mark.parametrize("is_upgraded", [False, True])
def test_the_successor_of_a_retired_node_keeps_the_default(site, is_upgraded):
    site.create("ann", "init --upgraded")
    site.add_writer("old")
    site.run(f"agent issue bot {RIGHTS}", "old")
    site.call("old", "remember", text="Before", agent="bot")

    site.build = CURRENT
    site.restart("ann")
    if is_upgraded:
        site.restart("old")
        site.call("old", "agent_set_namespace", name="bot", namespace="home/scratch")
    site.run("retire old --yes")
    assert default_of(site, "ann") == ("home/scratch" if is_upgraded else "home/crm")
    assert site.texts("ann", "home/crm") == ["Before"]
