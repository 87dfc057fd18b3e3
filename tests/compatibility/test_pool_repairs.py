"""The upgrade notes' steps and repairs for several nodes behind one address."""

import re

import pytest

from hive.errors import Conflict, NotFound, NotPermitted
from tests.compatibility.installation import from_0_8, from_0_9
from tests.compatibility.outbox_states import succeeds
from tests.compatibility.pool_states import POOL, is_whole, remember
from tests.compatibility.release import eventually

pytestmark = [pytest.mark.slow, pytest.mark.release]

CREDENTIAL = "ghp_" + "a1B2c3D4e5F6g7H8i9J0k1L2m3N4o5P6q7R8"


def await_pool(site):
    eventually(lambda: all(is_whole(site.home(home)) for home in POOL))


def call(site, home, token, operation, **arguments):
    with site.http(home, token) as client:
        return client.call(operation, namespace="home", **arguments)


def await_texts(site, *texts):
    eventually(lambda: all(site.texts(home) == list(texts) for home in site.running))


@from_0_9
def test_a_pool_loses_a_credential_and_a_second_winner_and_gains_voters(site):
    site.create("ann", "init --upgraded --name ann", http_pool="web")
    site.add_standby("two", http_pool="web")
    site.add_standby("three", http_pool="web", refuse_credentials=["*"])
    await_pool(site)
    token = site.run("token create")["token"]
    call(site, "three", token, "remember", text=f"The token is {CREDENTIAL}")
    first = call(site, "ann", token, "remember", text="Closed", key="door")["id"]
    site.restart("two", http_pool="wbe")
    for home in ("ann", "three"):
        site.stop(home)
    succeeds(call, site, "two", token, "remember", text="Ajar", key="door", if_version=first)
    site.stop("two")
    for home in ("ann", "three"):
        site.up(home)
    succeeds(call, site, "ann", token, "remember", text="Open", key="door", if_version=first)
    site.up("two")
    site.write("policy.toml", 'namespace = "home/app"', "retention_days = 365")
    action = site.run("policy propose policy.toml --approve")["id"]
    eventually(lambda: site.call("ann", "policy_action", id=action)["state"] == "active")

    site.install()
    site.restart("two", http_pool="web")
    await_pool(site)
    versions = site.run("history --key door")["memories"]
    assert {version["text"] for version in versions} == {"Closed", "Ajar", "Open"}
    right = site.run("remember Locked --key door")["id"]
    (hit,) = site.run(f"search {CREDENTIAL}")["hits"]
    site.run(f"forget {hit['id']}")
    await_texts(site, "Locked")
    with pytest.raises(NotPermitted):
        call(site, "ann", token, "remember", text=CREDENTIAL)

    findings = site.call("ann", "doctor")["findings"]
    (finding,) = [finding for finding in findings if finding["code"] == "pool_needs_voter"]
    site.run(re.search("`hive (.*?)`", finding["remedy"])[1])
    eventually(lambda: "pool_needs_voter" not in str(site.call("two", "doctor")["findings"]))
    eventually(lambda: site.call("two", "governance_status")["quorum"] == 2)
    site.stop("ann")
    site.restart("two")  # ends its lease, so that the next write needs the voters
    with site.http("two", token) as client:
        succeeds(client.remember, "Under the policy", namespace="home/app")
        assert client.remember("Open", key="door", if_version=right)["changed"]


@from_0_8
def test_separate_nodes_are_corrected_and_become_a_pool(site):
    def order(home, token, key):
        return remember(site.addresses[f"{home}/http"], token, key, key).json()["id"]

    site.create("ann", "init --upgraded --name ann")
    for home in POOL[1:]:
        site.add_writer(home)
    tokens = {home: site.run("token create", home)["token"] for home in ("ann", "two")}
    first = site.run("remember Closed --key door")["id"]
    await_texts(site, "Closed")
    for home in ("three", "ann"):
        site.stop(home)
    call(site, "two", tokens["two"], "remember", text="Open", key="door", if_version=first)
    call(site, "two", tokens["two"], "remember", text="Secret", key="pin")
    order("two", tokens["two"], "Order-1")
    site.stop("two")
    site.up("ann")
    call(site, "ann", tokens["ann"], "remember", text="Ajar", key="door", if_version=first)
    call(site, "ann", tokens["ann"], "forget", key="pin")
    repeated = order("ann", tokens["ann"], "Order-1")

    site.install()
    for home in POOL[1:]:
        site.up(home)
    eventually(lambda: site.texts().count("Order-1") == 2)
    assert len(site.run("history --key door")["memories"]) == 3
    assert site.run("get --key pin")["text"] == "Secret"
    for line in (f"forget {repeated}", "remember Locked --key door", "forget --key pin"):
        site.run(line)
    await_texts(site, "Locked", "Order-1")

    for home in POOL[1:]:
        site.promote(home)
    for home in POOL:
        site.restart(home, http_pool="web")
    await_pool(site)
    assert len({order(home, tokens["two"], "Order-2") for home in POOL}) == 1
    with pytest.raises(Conflict):
        call(site, "three", tokens["ann"], "remember", text="Ajar", key="door", if_version=first)
    with pytest.raises(NotFound):
        call(site, "three", tokens["ann"], "get", key="pin")
