"""No part is wired from outside after it is built.

A callback that starts as a stand-in works without the code that should replace it, and a guard of
that kind allows everything. So a part gets its callbacks and collaborators in its constructor. A
listener that can only join later is appended to a list, and never replaces another.

`EXEMPT` lists what is still set from outside, and why. None of it is a callback or a guard.
"""

import ast
from inspect import get_annotations

import pytest
import trio

from hive.api.service import Api
from hive.errors import StoreDamaged
from hive.node.assembly.parts import NodeParts
from hive.node.node import driven, running
from tests.support.architecture.source_tree import Source, sources

PARTS = ("hive/api", "hive/node", "hive/policy", "hive/protocol", "hive/server", "hive/trust")
ASSEMBLY = ("hive/node/assembly/", "hive/protocol/assembly.py")
CONTAINERS = ("node", "identity", "networking", "storage")
"""What the assembly fills: `NodeParts` and its three groups of services."""
PLAIN_TYPES = ("bool", "bytes", "float", "int", "str", "MonotonicUs")
EXEMPT = {
    "hive/node/concurrency/sqlite_file.py: weakref.finalize(self, _close_all, connections).atexit"
    " is set from outside": "an option of the standard library",
    "hive/api/read_gate.py: call.may_repeat is set from outside": "a flag of one call",
    "hive/api/service.py: node.api_state is set from outside": "the API's own state, which"
    " the node never reads and, as the lower layer, cannot build",
    "hive/api/admin/agents.py: node.settings is set from outside": "it names a home's first agent",
    "hive/node/monitoring/resources/search.py: node.indexer.pass_failure is set from outside": (
        "an error that has passed"
    ),
    "hive/node/runtime/followers/graph_indexer.py: indexer._corrections is set from outside": (
        "a cache, set by its own class"
    ),
    "hive/protocol/gc/collection.py: retention.cited is set from outside": "the data of one pass",
    "hive/protocol/gc/collection.py: self._retention.cited is set from outside": "likewise",
}
FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)


def assignments(function):
    """Each attribute that a function assigns, with the statement."""
    for statement in ast.walk(function):
        if isinstance(statement, ast.Assign | ast.AnnAssign) and statement.value:
            targets = statement.targets if isinstance(statement, ast.Assign) else [statement.target]
            for target in targets:
                for item in target.elts if isinstance(target, ast.Tuple) else [target]:
                    if isinstance(item, ast.Attribute):
                        yield item, statement


def is_own(attribute):
    return isinstance(attribute.value, ast.Name) and attribute.value.id == "self"


def is_callback_type(annotation):
    return annotation is not None and ast.unparse(annotation).startswith("Callable[")


def is_function(value):
    is_partial = isinstance(value, ast.Call) and ast.unparse(value.func) == "partial"
    return is_partial or isinstance(value, ast.Lambda)


def is_slot(statement):
    """Whether a statement declares an attribute for an object, and gives it none."""
    if not (isinstance(statement, ast.AnnAssign) and isinstance(statement.target, ast.Attribute)):
        return False
    is_empty = statement.value is None or ast.unparse(statement.value) == "None"
    return is_empty and not ast.unparse(statement.annotation).startswith(PLAIN_TYPES)


def node_parts():
    """The names of the objects that a node has."""
    declared = {**get_annotations(NodeParts), **get_annotations(NodeParts.__init__)}
    del declared["return"]
    return {"pool", *(name for name, type in declared.items() if type not in PLAIN_TYPES)}


def is_collaborator(attribute, slots):
    """Whether an assignment replaces a part of the node, or fills a slot that a part left empty.

    The scan has no types. It takes an object for a part if it has the name of one of the node's,
    or is an attribute of `self`.
    """
    path = ast.unparse(attribute.value).split(".")
    owner = path[-1].removeprefix("_")
    if owner == "node":
        return attribute.attr in slots or attribute.attr in node_parts()
    return attribute.attr in slots and (path[0] == "self" or owner in node_parts())


def faults_in(source, function, slots):
    is_constructor = function.name in ("__init__", "__post_init__")
    is_assembly = source.name.startswith(ASSEMBLY)
    parameters = (*function.args.args, *function.args.kwonlyargs)
    callbacks = {item.arg for item in parameters if is_callback_type(item.annotation)}
    for attribute, statement in assignments(function):
        value = statement.value
        is_given = isinstance(value, ast.Name) and value.id in callbacks
        if not is_own(attribute):
            is_filled = is_assembly and ast.unparse(attribute.value).split(".")[-1] in CONTAINERS
            is_wiring = is_constructor or is_assembly or is_collaborator(attribute, slots)
            if is_given or is_function(value) or (is_wiring and not is_filled):
                yield attribute, "is set from outside"
        elif not is_constructor:
            if is_given:
                yield attribute, "has a setter"
        elif isinstance(value, ast.Lambda) or (
            isinstance(value, ast.Constant)
            and is_callback_type(getattr(statement, "annotation", None))
        ):
            yield attribute, "starts as a stand-in"


def wiring_faults(product):
    slots = {node.target.attr for source in product for node in source.nodes if is_slot(node)}
    return {
        f"{source.name}: {ast.unparse(attribute)} {fault}"
        for source in product
        if source.name.startswith(PARTS)
        for function in source.nodes
        if isinstance(function, FUNCTIONS)
        for attribute, fault in faults_in(source, function, slots)
    }


@pytest.mark.integration
def test_no_part_is_wired_after_it_is_built():
    faults = wiring_faults(sources(*PARTS))
    assert faults - EXEMPT.keys() == set(), "pass these to the constructor"
    assert EXEMPT.keys() - faults == set(), "remove these exemptions"


@pytest.mark.parametrize(
    ("function", "fault"),
    [
        ("def __init__(self): self.guard = lambda: True", "self.guard starts as a stand-in"),
        (
            "def __init__(self): self.guard: Callable[[], bool] | None = None",
            "self.guard starts as a stand-in",
        ),
        ("def __init__(self, peer): peer.guard = self.check", "peer.guard is set from outside"),
        ("def start(self): self.peer.guard = lambda: False", "self.peer.guard is set from outside"),
        ("def start(node): node.guard = partial(check, node)", "node.guard is set from outside"),
        ("def start(node): node.driver = Driver()", "node.driver is set from outside"),
        (
            "def __init__(self): self.links: Links | None = None\n"
            "def serve(driver): driver.links = Links()",
            "driver.links is set from outside",
        ),
        (
            "def __init__(self): self.nursery: Nursery\n"
            "def run(self, nursery): self.channel.nursery = nursery",
            "self.channel.nursery is set from outside",
        ),
        ("def use(self, guard: Callable[[], bool]): self.guard = guard", "self.guard has a setter"),
        ("def __init__(self, guard: Callable[[], bool]): self.guard = guard", None),
        ("def __init__(self, peer): peer.listeners.append(self.changed)", None),
        ("def finish(self, job): job.is_done = True", None),
    ],
)
def test_the_scan_reports_each_way_to_wire_a_part_later(function, fault):
    expected = {f"hive/node/part.py: {fault}"} if fault else set()
    assert wiring_faults([Source("hive/node/part.py", function)]) == expected


def test_the_assembly_only_fills_the_node():
    text = "def build(node): node.storage.graph = Graph(); node.graph.erase = node.eraser.erase"
    assert wiring_faults([Source("hive/node/assembly/storage.py", text)]) == {
        "hive/node/assembly/storage.py: node.graph.erase is set from outside"
    }


@pytest.mark.integration
def test_the_api_starts_no_task(in_world):
    async def scenario(world):
        machine = world.machines["acme-1"]
        await machine.stop()
        home = machine.home
        with machine.command():
            async with running(home, home.settings(), None, is_online=True) as node:
                tasks = node.nursery.child_tasks
                Api(node)
                assert node.nursery.child_tasks == tasks

    in_world(scenario, names=("acme-1",), is_governed=False)


def test_an_error_in_building_a_node_is_not_wrapped_in_a_group():
    def build(nursery):
        raise StoreDamaged("a page is unreadable", hint="restore a backup")

    async def main():
        async with driven(build):
            pytest.fail("there is no node to run")

    with pytest.raises(StoreDamaged):
        trio.run(main)
