"""Operations and servers reach the peer only through the node's facades."""

import ast
from pathlib import Path

import pytest

HIVE = Path(__file__).parents[2] / "hive"
PEER_CLASSES = {"hive.protocol.peer": "Peer", "hive.protocol.core": "Core"}


def reaches_into_the_peer(source):
    """The lines that use `node.peer`, `driver.peer` or `call.core`, or import their classes."""
    found = []
    for each in ast.walk(ast.parse(source)):
        if isinstance(each, ast.Attribute):
            owner = ast.unparse(each.value).rpartition(".")[2].lstrip("_")
            is_peer = each.attr == "peer" and owner in ("node", "driver")
            if is_peer or each.attr in ("core", "_core"):
                found.append(each.lineno)
        elif isinstance(each, ast.ImportFrom) and each.module in PEER_CLASSES:
            found += [each.lineno for x in each.names if x.name == PEER_CLASSES[each.module]]
    return sorted(set(found))


@pytest.mark.parametrize("package", ["api", "server"])
def test_the_package_never_touches_the_peer(package):
    found = [
        f"{path.relative_to(HIVE)}:{line}"
        for path in sorted((HIVE / package).rglob("*.py"))
        for line in reaches_into_the_peer(path.read_text())
    ]
    assert not found, "use a facade in hive/node/facades: " + ", ".join(found)


def test_the_scan_finds_each_way_in_and_ignores_peer_ids():
    source = [
        "call.node.peer.governance",
        "self._node.driver.peer",
        "call.core.trust",
        "from hive.protocol.core import Core",
        "voter.peer, node.own.peer",
    ]
    assert reaches_into_the_peer("\n".join(source)) == [1, 2, 3, 4]
