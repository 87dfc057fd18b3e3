"""Operations, servers and the node's services reach the peer only through the node's facades."""

import ast
from pathlib import Path

import pytest

from tests.support.architecture.source_tree import python_files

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
        for path in python_files(HIVE / package)
        for line in reaches_into_the_peer(path.read_text())
    ]
    assert not found, "use a facade in hive/node/facades: " + ", ".join(found)


def test_a_scan_of_a_renamed_package_fails():
    with pytest.raises(AssertionError, match="has no Python files"):
        test_the_package_never_touches_the_peer("former_api")


WIRING = ("node/assembly/", "node/facades/", "node/node.py", "node/runtime/driver.py")
"""The code that builds, drives and wraps the peer."""


def uses_a_peer(source):
    """The lines that take the peer from a node or a driver, or use one of its components.

    A service may be given `Core` when it is built, as the protocol's components are.
    """
    assembly = ast.parse((HIVE / "protocol" / "assembly.py").read_text())
    assigned = (x for x in ast.walk(assembly) if isinstance(x, ast.Attribute))
    components = {x.attr for x in assigned if isinstance(x.ctx, ast.Store)}
    functions = (x for x in ast.walk(assembly) if isinstance(x, ast.FunctionDef))
    components |= {x.name for x in functions if x.decorator_list}  # built on first use
    found = set()
    for each in ast.walk(ast.parse(source)):
        if isinstance(each, ast.Attribute):
            owner = ast.unparse(each.value).rpartition(".")[2].lstrip("_")
            is_taken = each.attr == "peer" and owner in ("node", "driver")
            if is_taken or (owner == "peer" and each.attr in components):
                found.add(each.lineno)
    return sorted(found)


def test_the_services_of_a_node_never_touch_the_peer():
    found = [
        f"{path.relative_to(HIVE)}:{line}"
        for path in python_files(HIVE / "node")
        if not str(path.relative_to(HIVE)).startswith(WIRING) and "peer" in path.read_text()
        for line in uses_a_peer(path.read_text())
    ]
    assert not found, "use a facade in hive/node/facades: " + ", ".join(found)
    sample = ["node.peer", "self._peer.core", "peer.handshakes", "peer.hex(), own.peer"]
    assert uses_a_peer("\n".join(sample)) == [1, 2, 3]


def test_the_scan_finds_each_way_in_and_ignores_peer_ids():
    source = [
        "call.node.peer.governance",
        "self._node.driver.peer",
        "call.core.trust",
        "from hive.protocol.core import Core",
        "voter.peer, node.own.peer",
    ]
    assert reaches_into_the_peer("\n".join(source)) == [1, 2, 3, 4]
