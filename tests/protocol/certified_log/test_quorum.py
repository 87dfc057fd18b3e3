"""The quorum and membership-change test vectors of etcd-io/raft."""

import re
from pathlib import Path

import pytest

from hive.errors import ConfigError
from hive.protocol.certified_log.quorum import Change, Configuration
from hive.wire.codec import INTEGER_MAX

VECTORS = Path(__file__).parents[4] / "shared" / "vectors" / "raft"
CHANGES = {"v": Change.VOTER, "l": Change.LEARNER, "r": Change.REMOVE}

pytestmark = pytest.mark.skipif(not VECTORS.is_dir(), reason="../shared/vectors is not present")


def cases(path):
    text = re.sub(r"(?m)^#.*\n", "", path.read_text())
    blocks = [block.split("----\n") for block in text.split("\n\n") if "----" in block]
    return [(given.strip(), expected.strip().splitlines()) for given, expected in blocks]


def listed(name, text):
    found = re.search(rf"(?:^|\W){name}\(([^)]*)\)", text)
    return tuple(re.findall(r"\w+", found[1])) if found else ()


def test_quorum_vectors():
    found = [case for path in VECTORS.glob("quorum/*.txt") for case in cases(path)]
    for given, expected in found:
        config = Configuration(listed("cfg=", given), outgoing=listed("cfgj=", given))
        values = zip(config.electorate, listed("(?:idx|votes)=", given), strict=True)
        known = {peer: value for peer, value in values if value != "_"}
        if given.startswith("vote"):
            result = config.tally({peer: value == "y" for peer, value in known.items()})
            assert {True: "VoteWon", False: "VoteLost", None: "VotePending"}[result] == expected[-1]
        else:
            index = INTEGER_MAX if expected[-1].endswith("∞") else int(expected[-1])
            assert config.committed({peer: int(at) for peer, at in known.items()}) == index, given
    assert len(found) == 127


def change(config, given):
    """Applies a vector's change. Ignores node 0 and `u`, which are no-ops in etcd."""
    changes = [(CHANGES[kind], peer) for kind, peer in re.findall(r"\b([vlr])([1-9]\d*)", given)]
    if given.startswith("leave-joint"):
        return config.leave_joint()
    return (
        config.simple(changes)
        if given.startswith("simple")
        else config.enter_joint(changes, faults=0)
    )


def test_membership_change_vectors():
    count = 0
    for path in VECTORS.glob("confchange/*.txt"):
        config = Configuration()
        for given, (expected, *progress) in cases(path):
            count += 1
            if not expected.startswith("voters="):
                with pytest.raises(ConfigError):
                    change(config, given)
                continue
            config = change(config, given)
            sets = config.voters, config.outgoing, config.learners, config.learners_next
            names = "voters=", "&&", "learners=", "learners_next="
            assert list(map(set, sets)) == [set(listed(name, expected)) for name in names], given
            assert set(config.members) == {line.split(":")[0] for line in progress}
    assert count == 58
