"""A node whose libraries cannot read a policy that the voters have accepted."""

from functools import partial

import pytest

from hive.errors import HiveError, Refused
from hive.node.reporting.findings import Code
from hive.policy import cedar, document
from hive.policy.model import PolicyError
from hive.protocol.policy.application import PolicyApplication
from hive.wire.ids import DeltaId
from tests.support.node.remedies import Remedy

pytestmark = pytest.mark.integration
VOTER, OLDER = NAMES = ("acme-1", "acme-2")
VAULT = "acme/vault"
HEAD = f'namespace = "{VAULT}"\n'
RULES = """rules = '@id("{}") forbid (principal, action == Hive::Action::"link", resource);'\n"""
NEWER = RULES.format("newer") + 'regions = ["local"]\n'
APPROVAL = '[approval]\napprovers = ["acme"]\n'


def lack_support(monkeypatch, *functions, node=OLDER):
    """While one node applies the log, these functions refuse any text with the word "newer"."""
    applying = []
    apply = PolicyApplication.apply

    def apply_as_node(self, command, at):
        applying.append(self._activation._core.own.name)
        try:
            return apply(self, command, at)
        finally:
            applying.pop()

    def read(original, text, *rest):
        if applying == [node] and "newer" in text:
            raise PolicyError("unknown syntax")
        return original(text, *rest)

    monkeypatch.setattr(PolicyApplication, "apply", apply_as_node)
    for module, name in functions:
        monkeypatch.setattr(module, name, partial(read, getattr(module, name)))


async def enact(world, source):
    action = await world.call(VOTER, "policy_propose", source=source, approve=True, wait_s=30)
    assert action["state"] == "active"
    await world.advance(2)


async def write(world, text):
    return (await world.call(VOTER, "remember", text=text, namespace=VAULT))["id"]


def is_stored(world, id):
    held = world.node(OLDER).store.delta(DeltaId(bytes.fromhex(id)))
    return bool(held and held.delta.body)


async def texts(world, *, as_operator=False):
    agent = None if as_operator else world.node(OLDER).settings.agent
    return sorted(each["text"] for each in (await world.call(OLDER, "list", agent))["memories"])


async def findings(world):
    found = (await world.call(OLDER, "doctor"))["findings"]
    return [x for x in found if x["code"] == "policy_unreadable" and x["severity"] != "info"]


TOML = (document, "parse"), (document, "parse_only")


@pytest.mark.parametrize(
    ("functions", "newer", "replacement"),
    [
        (TOML, NEWER, ""),
        pytest.param(TOML, NEWER + APPROVAL, "", marks=pytest.mark.release),
        (TOML, NEWER + APPROVAL, RULES.format("plain").replace("link", "remember")),
        ([(cedar, "_compile")], NEWER, ""),
    ],
    ids=["toml", "unknown quorum", "unknown quorum and a watermark", "cedar"],
)
def test_it_serves_nothing_but_applies_forgets_and_a_replacement(
    in_world, monkeypatch, functions, newer, replacement
):
    lack_support(monkeypatch, *functions)

    @partial(in_world, names=NAMES)
    async def _(world):
        kept, pushed, missed = [await write(world, text) for text in ("Kept", "Pushed", "Missed")]
        await world.call(VOTER, "remember", text="Elsewhere", namespace="acme/other")
        await enact(world, HEAD + newer)

        assert await texts(world) == await texts(world, as_operator=True) == ["Elsewhere"]
        assert not (await world.call(OLDER, "recall", text="Kept", namespace=VAULT))["hits"]
        assert "cannot read a policy" in str((await world.call(OLDER, "list"))["warnings"])
        with pytest.raises(HiveError):
            await world.call(OLDER, "get", id=kept)
        for arguments in ({"namespace": VAULT}, {"ids": [kept]}):
            with pytest.raises(HiveError):
                await world.call(OLDER, "bundle", **arguments)
        assert not (await world.call(OLDER, "subject_export", term="Kept"))["entries"]
        with pytest.raises(Refused, match="cannot read a policy"):
            await world.call(OLDER, "remember", text="Unchecked", namespace=VAULT)
        assert not world.node(OLDER).access.may_hold(world.node(VOTER).own.peer, VAULT)
        assert any(each["detail"].startswith(f"{VAULT}: ") for each in await findings(world))

        await write(world, "Meanwhile")
        await world.call(VOTER, "forget", ids=[pushed])
        await world.advance(2)
        assert not is_stored(world, pushed)
        await world.stop(OLDER)
        await write(world, "While away")
        await world.call(VOTER, "forget", ids=[missed])
        await world.restart(OLDER)
        await world.advance(20)
        assert (is_stored(world, missed), is_stored(world, kept)) == (False, True)
        assert await texts(world) == ["Elsewhere"]

        await enact(world, HEAD + replacement)
        await world.settle()
        assert await texts(world) == ["Elsewhere", "Kept", "Meanwhile", "While away"]
        assert not await findings(world)


@pytest.mark.remedy(Code.POLICY_UNREADABLE)
def test_the_only_voter_can_replace_a_policy_that_it_cannot_read(in_world, monkeypatch, tmp_path):
    (tmp_path / "vault.toml").write_text(HEAD)
    lack_support(monkeypatch, *TOML, node=VOTER)

    @partial(in_world, names=(VOTER,))
    async def _(world):
        id = await write(world, "Kept")
        await enact(world, HEAD + 'description = "newer"')
        with pytest.raises(HiveError):
            await world.call(VOTER, "get", id=id)
        remedy = await Remedy.of(world, VOTER, Code.POLICY_UNREADABLE)
        await remedy.run("hive policy propose", FILE=tmp_path / "vault.toml")
        await remedy.clears(namespace=VAULT)
        assert (await world.call(VOTER, "get", id=id))["text"] == "Kept"


def test_a_stored_policy_in_toml_1_1_binds_every_node(in_world, monkeypatch):
    closed = HEAD + 'description = "Vault \\x41"\n' + RULES.format("x").replace("link", "recall")

    @partial(in_world, names=NAMES)
    async def _(world):
        await write(world, "The vault closes at nine")
        with pytest.raises(PolicyError, match=r"TOML 1\.1"):
            await enact(world, closed)
        await world.settle()
        assert await texts(world)
        monkeypatch.setattr(document, "check_new", document.check)  # a leader of an earlier release
        await enact(world, closed)
        assert (await texts(world), await findings(world)) == ([], [])
