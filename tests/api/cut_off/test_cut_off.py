"""The operations on deltas that a revocation cut off: listing, restoring and erasing (P17)."""

from contextlib import asynccontextmanager

import pytest

from hive.api.service import Api
from hive.errors import ConfigError, NotFound, NotPermitted, Refused
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Kind
from hive.node import clocks
from hive.node.config import NodeConfig
from hive.node.home import Home, initialise
from hive.node.trust.seals import heads_signed_by, seal_of
from hive.protocol.commands import Author
from hive.protocol.ports import all_cut_offs
from hive.trust.envelope import sign_record
from hive.trust.revocation import make_revocation
from tests.node.erasure.test_eraser import configure, folders_with
from tests.support.cli.shell import Laptop
from tests.support.node.node_world import living, run, until

pytestmark = pytest.mark.virtual_time

DAY_MS = 86_400_000


@pytest.fixture
def home(tmp_path):
    return Home(initialise(tmp_path / "laptop", listen="127.0.0.1:0").path)


class Scene:
    """A node with the agent `scribe`. `revoke` cuts off the agent's writes since `mark`."""

    def __init__(self, one):
        self.one, self.node, self.call, self.seal = one, one.node, one.call, []

    @property
    def scribe(self):
        return self.node.identity.renewal.agents()["scribe"].record

    async def write(self, verb="remember", **arguments):
        return (await self.call(verb, agent="scribe", **arguments))["id"]

    def mark(self):
        self.seal = seal_of(self.node.store, heads_signed_by(self.node.store, self.scribe))

    async def revoke(self):
        subject = self.scribe
        signer, key = self.node.identity.issuer_service.signer_for(subject)
        revocation = make_revocation(
            federation=subject.federation,
            org=subject.org,
            signer_record=signer.id,
            subject=subject.inception,
            generation=subject.generation,
            reason="retired",
            at_ms=clocks.read().wall_us // 1_000,
            seal=self.seal,
        )
        assert await self.node.admits([sign_record(revocation, key).to_bytes()])

    async def kept(self, **arguments):
        return [each["text"] for each in (await self.call("cut_off_list", **arguments))["entries"]]

    async def visible(self):
        return sorted(each["text"] for each in (await self.call("list"))["memories"])

    async def history(self, id):
        return [each["text"] for each in (await self.call("history", id=id))["memories"]]

    async def is_on_disk(self, text):
        await self.call("compact")
        return bool(folders_with(self.node.home, text.encode()))


@asynccontextmanager
async def scene_in(home):
    async with living(home) as one:
        await one.call("agent_issue", name="scribe")
        yield Scene(one)


def test_a_restore_is_idempotent_and_keeps_content_dates_versions_and_links(home):
    async def main():
        async with scene_in(home) as scene:
            sealed = await scene.write(text="ferry at six")
            scene.mark()
            await scene.write("update", id=sealed, text="ferry at seven")
            first = await scene.write(text="gate one", tags=["gate"], metadata={"pier": 4})
            await scene.write("update", id=first, text="gate two")
            child = await scene.write(text="so come early", parents=[first])
            ends = {"subject": "ferry", "relation": "leaves_from"}
            link = await scene.write("link", **ends, object="pier 1")
            await scene.write("kg_invalidate", id=link)
            await scene.write("link", **ends, object="pier 4")
            before = await scene.call("get", id=child)
            await scene.revoke()

            assert await scene.visible() == ["ferry at six"]
            assert not (await scene.call("kg_query", entity="ferry"))["links"]
            page = await scene.call("cut_off_list", count=4, author="scribe")
            assert {each["cause"] for each in page["entries"]} == {"retired"}
            entry = page["entries"][0]
            assert entry["kept_until_ms"] is None
            assert len(await scene.kept(cursor=page["cursor"])) == 3
            assert await scene.is_on_disk("gate one"), "an erasure pass keeps it"
            with pytest.raises(Refused, match="revoked"):
                await scene.call("cut_off_restore", all=True, agent="scribe")
            await scene.call("cut_off_restore", all=True, dry_run=True)

            counts = [await scene.call("cut_off_restore", all=True) for _ in range(2)]
            assert [each["restored_count"] for each in counts] == [7, 0]
            assert (await scene.call("cut_off_restore", ids=[first]))["restored_count"] == 0
            assert await scene.kept() == []
            assert await scene.visible() == ["ferry at seven", "gate two", "so come early"]
            assert await scene.history(sealed) == ["ferry at seven", "ferry at six"]
            assert await scene.history(first[:9]) == ["gate two", "gate one"]
            gate, after = await scene.call("get", id=first), await scene.call("get", id=child)
            assert (gate["tags"], gate["metadata"]) == (["gate"], {"pier": 4})
            assert after["created_at_ms"] == before["created_at_ms"]
            ancestors = (await scene.call("lineage", id=child, direction="up"))["ancestors"]
            assert [each["text"] for each in ancestors] == ["gate one"]
            links = (await scene.call("kg_query", entity="ferry"))["links"]
            assert [each["object"] for each in links] == ["pier 4"]
            entries = (await scene.call("cut_off_list", restored=True))["entries"]
            (ending,) = (each for each in entries if each["kind"] == "invalidate")
            copy = await scene.call("show", id=ending["id"])
            assert copy["body"]["valid_until_ms"] == ending["hlc_ms"]

    run(main)


def test_a_decision_is_flagged_while_its_source_is_cut_off(home):
    async def main():
        async with scene_in(home) as scene:
            author, source = scene.scribe.inception.hex(), await scene.write(text="ice is thick")
            decision = (await scene.call("remember", text="cross it", parents=[source]))["id"]
            await scene.call("dispute", id=source, because="it cracked")

            async def flags():
                return [x["state"] for x in (await scene.call("get", id=decision))["rests_on"]]

            await scene.revoke()
            assert await flags() == ["revoked"]
            (ancestor,) = (await scene.call("lineage", id=decision))["ancestors"]
            assert (ancestor["state"], ancestor["text"]) == ("revoked", "")
            (found,) = (await scene.call("dependents", author=author))["dependents"]
            assert found["id"] == decision
            await scene.call("cut_off_restore", all=True)
            assert await flags() == ["disputed"]

    run(main)


def test_a_restore_does_not_replace_a_newer_version(home):
    async def main():
        async with scene_in(home) as scene:
            sealed = await scene.write(text="price 1")
            scene.mark()
            await scene.write("update", id=sealed, text="price 2")
            await scene.write(text="theme light", key="theme")
            await scene.revoke()
            await scene.call("update", id=sealed, text="price 3")
            await scene.call("remember", text="theme dark", key="theme")
            await scene.call("cut_off_restore", author="scribe")
            assert await scene.visible() == ["price 3", "theme dark"]
            assert "price 2" in await scene.history(sealed)
            assert (await scene.call("get", key="theme"))["text"] == "theme dark"

    run(main)


def test_every_kind_of_forget_erases_cut_off_deltas_too(home):
    async def main():
        async with scene_in(home) as scene:
            sealed = await scene.write(text="amber first")
            scene.mark()
            await scene.write("update", id=sealed, text="amber second")
            by_id = await scene.write(text="basalt")
            await scene.write(text="cedar", tags=["tree"])
            await scene.write(text="dune sand")
            await scene.write(text="ember", key="fire")
            original, copied = await scene.write(text="fjord"), await scene.write(text="glacier")
            await scene.write(text="harbour")
            await scene.revoke()
            await scene.call("cut_off_restore", ids=[original, copied])

            await scene.call("forget", ids=[sealed, by_id, original])
            assert (await scene.call("forget_status", id=by_id))["confirmed"] == []
            await scene.call("forget_matching", tags=["tree"])
            await scene.call("forget_matching", contains="SAND")
            await scene.call("forget", key="fire")
            await scene.call("forget", ids=[(await scene.call("get", id=copied))["id"]])
            assert await scene.kept(restored=True) == ["harbour"]
            with pytest.raises(NotFound, match="forgotten"):
                await scene.call("cut_off_restore", ids=[by_id])
            await scene.call("cut_off_restore", all=True)
            assert await scene.visible() == ["harbour"]
            await scene.call("compact")
            for text in ("amber", "basalt", "cedar", "dune sand", "fjord", "glacier"):
                assert not folders_with(home, text.encode()), text
            assert (await scene.call("forget_status", id=by_id))["confirmed"]

    run(main)


def test_forgetting_either_an_original_or_its_reissue_erases_both(home):
    """A forget names only one of them if its node has not seen the restore or the original."""

    async def main():
        async with scene_in(home) as scene:
            ids = [await scene.write(text=text) for text in ("amber", "basalt")]
            await scene.revoke()
            entries = (await scene.call("cut_off_restore", ids=ids))["entries"]
            targets = tuple(map(bytes.fromhex, (ids[0], entries[1]["restored_as"])))
            draft = Draft(Kind.FORGET, ForgetBody(bytes(32), targets, ""))
            agent = scene.node.identity.renewal.agents()[scene.node.settings.agent].record.inception
            await scene.node.driver.ask(Author(agent, entries[0]["namespace"], (draft,)))
            assert not await scene.is_on_disk("amber")
            assert not await scene.is_on_disk("basalt")
            assert await scene.visible() == []

    run(main)


def test_dropping_a_cut_off_delta_keeps_other_versions_and_reissues(home):
    async def main():
        async with scene_in(home) as scene:
            sealed = await scene.write(text="amber first")
            scene.mark()
            second = await scene.write("update", id=sealed, text="amber second")
            await scene.write("update", id=sealed, text="amber third")
            restored, local = await scene.write(text="basalt"), await scene.write(text="cedar")
            await scene.revoke()
            await scene.call("cut_off_restore", ids=[restored])
            await scene.call(
                "agent_issue",
                name="reader",
                capabilities=[{"prefix": "commons", "actions": ["recall"]}],
            )
            with pytest.raises(NotPermitted, match="may not forget"):
                await scene.call("cut_off_drop", ids=[second], agent="reader")
            with pytest.raises(NotPermitted, match="operator"):
                await Api(scene.node).call("cut_off_list", {}, Api(scene.node).as_agent("reader"))
            with pytest.raises(ConfigError, match="no cut-off entries were selected"):
                await scene.call("cut_off_drop")
            await scene.call("cut_off_drop", ids=[second, restored])
            await scene.call("cut_off_drop", ids=[local], local=True)
            assert await scene.kept(restored=True) == ["amber third"]
            assert await scene.visible() == ["amber first", "basalt"]
            assert not await scene.is_on_disk("amber second")
            assert not await scene.is_on_disk("cedar")

    run(main)


def test_a_restore_does_not_extend_retention_and_cut_off_deltas_expire(home, skew):
    space = home.settings().namespace
    configure(home, f'retention = ["{space}/short=1"]\ncut_off_keep_s = {2 * 86_400}')

    async def later(hours):
        skew.ms = hours * 3_600_000
        async with living(home) as one:
            scene = Scene(one)
            await one.node.renewer.renew_what_is_due()
            await until(lambda: one.is_settled, "freshness")
            if hours == 12:
                await scene.call("cut_off_restore", ids=ids[:1])
            await scene.call("compact")
            return await scene.visible(), await scene.kept(), [*all_cut_offs(one.node.store)]

    async def main():
        async with scene_in(home) as scene:
            for text in ("amber", "basalt"):
                ids.append(await scene.write(text=text, namespace=f"{space}/short"))
            await scene.write(text="cedar")
            await scene.revoke()
        assert (await later(12))[:2] == (["amber"], ["basalt", "cedar"])
        assert (await later(25))[:2] == ([], ["cedar"])
        assert not folders_with(home, b"amber") | folders_with(home, b"basalt")
        assert await later(49) == ([], [], [])
        assert not folders_with(home, b"cedar")

    ids = []
    run(main)
    with pytest.raises(ConfigError, match="cut_off_keep_s"):
        NodeConfig(cut_off_keep_s=-1)


def test_the_commands_work_with_no_node_running(home):
    async def main():
        async with scene_in(home) as scene:
            ids.extend([await scene.write(text=text) for text in ("amber", "basalt \x1b[2J")])
            await scene.revoke()

    ids, laptop = [], Laptop(home.path)
    run(main)
    assert "hive cut-off list" in laptop.type("get", ids[0]).output
    listed = laptop.type("cut-off", "list").stdout
    assert "basalt" in listed
    assert "\x1b" not in listed
    assert "Restored 1 entry" in laptop.type("cut-off", "restore", ids[0][:12]).output
    assert laptop.type("cut-off", "drop", "--all").exit_code, "it asks first"
    assert laptop.type("cut-off", "drop", "--author", "", "--yes").exit_code == 2
    assert len(laptop.ask("cut-off", "drop", "--all", "--yes")["entries"]) == 2
    assert not folders_with(home, b"basalt")
    assert laptop.ask("get", ids[0])["text"] == "amber"
