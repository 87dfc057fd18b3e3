"""A peer is a list of components that it only routes to, and one object decides access."""

import ast
import pkgutil
import re
from importlib import import_module

import pytest

import hive.protocol
from hive.protocol import events as ev
from hive.protocol.commands import Command
from hive.protocol.component import Component
from hive.protocol.dissemination.messages import TREE_LABELS
from hive.protocol.messages import Push
from hive.protocol.reconciliation import messages as reconciliation
from hive.wire.schema import Record
from tests.support.architecture.source_tree import ROOT, Source, sources
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World

PLANTS_FAULTS = ("simulations/benchmarks/federation/fuzz.py",)


@pytest.fixture(scope="module")
def protocol():
    return sources("hive/protocol", "hive/policy")


@pytest.fixture(scope="module")
def peer():
    return World(found("acme")).add("acme", "one").peer


def subclasses(base):
    """The product's subclasses of a class, at any depth."""
    for module in pkgutil.walk_packages(hive.protocol.__path__, "hive.protocol."):
        import_module(module.name)
    found, waiting = [], [base]
    while waiting:
        found += (children := waiting.pop().__subclasses__())
        waiting += children
    return [cls for cls in found if cls.__module__.startswith("hive.protocol.")]


def foreign_assignments(tree):
    """Each assignment to an attribute of an object other than `self`, with its target."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Assign | ast.AnnAssign):
            for target in getattr(node, "targets", None) or [node.target]:
                for each in target.elts if isinstance(target, ast.Tuple) else [target]:
                    if isinstance(each, ast.Attribute) and ast.unparse(each.value) != "self":
                        yield node, each


def constructors(source):
    return [x for x in source.nodes if isinstance(x, ast.FunctionDef) and x.name == "__init__"]


def callback_attributes(constructor):
    """The attributes in which a constructor keeps a callable."""
    arguments = (x for x in ast.walk(constructor.args) if isinstance(x, ast.arg) and x.annotation)
    callables = {x.arg for x in arguments if "Callable" in ast.unparse(x.annotation)}
    for node in constructor.body:
        match node:
            case ast.Assign([ast.Attribute(attr=name)], ast.Name(value)) if value in callables:
                yield name
            case ast.AnnAssign(ast.Attribute(attr=name), kind) if "Callable" in ast.unparse(kind):
                yield name


def patches(files):
    """Callbacks that are assigned to another object, and constructors that change another one."""
    callbacks = {x for each in files for c in constructors(each) for x in callback_attributes(c)}
    for source in files:
        for node, target in foreign_assignments(source.tree):
            is_callback = target.attr in callbacks and isinstance(
                node.value, ast.Name | ast.Attribute
            )
            if is_callback or isinstance(node.value, ast.Lambda):
                yield f"{source.name}: {ast.unparse(target)}"
        for constructor in constructors(source):
            arguments = {x.arg for x in ast.walk(constructor.args) if isinstance(x, ast.arg)}
            for _, target in foreign_assignments(constructor):
                if (path := ast.unparse(target)).partition(".")[0] in arguments:
                    yield f"{source.name}: {path}"


def test_no_part_of_the_peer_patches_another(protocol):
    assert list(patches(protocol)) == []


@pytest.mark.parametrize(
    "text",
    [
        "def wire(core): core.policies.has_log = lambda: True",
        "def __init__(self, find: Callable): self.locate = find\ndef wire(a, b): a.locate = b.find",
        "def __init__(self, providers): providers.wanted = self.disseminator",
    ],
)
def test_a_planted_patch_is_found(text):
    assert list(patches([Source("planted.py", text)]))


def test_no_host_patches_its_peer():
    hosts = sources("hive/node", "hive/api", "hive/server", "cli", "simulations")
    patched = [
        f"{source.name}: {ast.unparse(target)}"
        for source in hosts
        if source.name not in PLANTS_FAULTS and re.search(r"(peer|core)\.[\w.]+ = ", source.text)
        for _, target in foreign_assignments(source.tree)
        if re.search(r"\b_?(peer|core)\.", ast.unparse(target))
    ]
    assert patched == []


def test_the_router_knows_no_message_or_command(protocol):
    (router,) = (each for each in protocol if each.name == "hive/protocol/peer.py")
    imported = [
        getattr(import_module(node.module), alias.name)
        for node in router.nodes
        if isinstance(node, ast.ImportFrom) and node.module.startswith("hive.protocol.")
        for alias in node.names
    ]
    classes = [each for each in imported if isinstance(each, type)]
    special = [each for each in classes if issubclass(each, Record | Command | Component)]
    assert set(special) == {Record, Component} & set(classes)


def test_every_component_is_in_the_peer_once(peer):
    built = [type(each) for each in peer.components]
    assert sorted(built, key=str) == sorted(subclasses(Component), key=str)


def test_every_command_has_a_component(peer):
    declared = {cls for each in peer.components for cls in each.commands}
    # `dataclass(slots=True)` replaces a class, and the discarded one may still be listed.
    commands = {getattr(import_module(x.__module__), x.__name__) for x in subclasses(Command)}
    assert {x for x in commands if not x.__subclasses__()} <= declared


def test_no_component_declares_a_frame_of_dissemination_or_reconciliation(peer):
    declared = {cls.LABEL for each in peer.components for cls in each.frames} - {Push.LABEL}
    records = [x for x in vars(reconciliation).values() if isinstance(x, type)]
    own = {
        x.LABEL for x in records if x.__module__ == reconciliation.__name__ and hasattr(x, "LABEL")
    }
    assert own
    assert not declared & {*own, *TREE_LABELS}


def test_only_the_access_policy_combines_settings_and_policies():
    deciders = ("hive/protocol/state/access_policy.py", "hive/protocol/state/rule_table.py")
    raw = r"settings\.(regions|life_ms|admissible_sets|extra_holders)\(|state(\.| import )access\b"
    files = sources("hive/protocol", "hive/node", "hive/api")
    assert tuple(each.name for each in files if re.search(raw, each.text)) == deciders


@pytest.fixture
def documented():
    """The frame and the component that the page for contributors shows."""
    page = (ROOT / "docs/internals/contributing.md").read_text("utf-8")
    code = re.search(r"## Add a peer message.*?```py\n(.*?)```", page, re.S)[1]
    names = {"__name__": __name__}
    exec(compile(code, "contributing.md", "exec", dont_inherit=True), names)
    return names["Echo"], names["Echoer"]


def test_a_new_message_needs_only_its_component(documented):
    echo, echoer = documented
    world = World(found("acme", "bell", threshold=1))
    one, other = world.add("acme", "one", is_issuer=True), world.add("bell", "other")
    for node in (one, other):
        node.peer.add(echoer(node.peer.core))
    world.join_all(one, other)
    world.run(5)
    sender, now = other.peer.core.own.peer, world.now(one)

    def receive(payload):
        return one.peer.handle(ev.FrameReceived(sender, payload), now)

    assert receive(echo(False).to_body()) == [ev.SendFrame(sender, echo(True).to_body())]
    one.peer.handshakes.known.get(sender).version = echoer.version - 1
    assert receive(echo(False).to_body()) == []
    (refused,) = receive(echo(False).to_body()[:-1] + b"\x07")
    assert refused.refusal.reason.code == "malformed"
    flood = (effect for _ in range(100_000) for effect in receive(echo(True).to_body()))
    assert next(flood).refusal.detail == "echo"  # the declared cost has used up the rate limit


def test_two_components_cannot_declare_one_frame(documented):
    _, echoer = documented
    peer = World(found("acme")).add("acme", "one").peer
    peer.add(echoer(peer.core))
    with pytest.raises(AssertionError, match="two components declare echo"):
        peer.add(echoer(peer.core))
