"""Releases 0.12 and 0.13 speak this release's wire protocol, so their nodes cannot be refused.

They lack some kinds of digests, and as issuers they require two tags in an enrolment request.
"""

import pytest

from hive import Unauthenticated
from tests.compatibility.release import CURRENT, RELEASE_0_12, RELEASE_0_13, eventually

pytestmark = [
    pytest.mark.slow,
    pytest.mark.parametrize(
        "release",
        [pytest.param(RELEASE_0_12, marks=pytest.mark.release), RELEASE_0_13],
        indirect=True,
    ),
]


def is_accepted(site, home, token):
    try:
        with site.http(home, token) as client:
            client.capabilities()
    except Unauthenticated:
        return False
    return True


def test_an_older_standby_still_gets_writes_forgets_and_revocations(site):
    site.create("ann", "init --name ann")
    site.add_standby("bob")
    tokens = {home: site.run("token create", home)["token"] for home in ("ann", "bob")}
    for token in tokens.values():
        eventually(lambda token=token: all(is_accepted(site, home, token) for home in tokens))
    site.build = CURRENT
    site.restart("ann")

    for writer, reader in (("ann", "bob"), ("bob", "ann")):
        id = site.call(writer, "remember", text=f"from {writer}", namespace="home")["id"]
        eventually(lambda reader=reader: site.texts(reader))
        site.call(writer, "forget", ids=[id])
        eventually(lambda reader=reader: not site.texts(reader))
        assert is_accepted(site, reader, tokens[writer])
        site.hive(writer, f"token revoke {tokens[writer]}")
        assert not is_accepted(site, reader, tokens[writer])


def test_an_older_issuer_enrols_a_current_node(site):
    site.create("ann", "init --name ann")
    site.build = CURRENT
    site.add_standby("bob")
    site.call("bob", "remember", text="from bob", namespace="home")
    eventually(lambda: site.texts("ann"))
