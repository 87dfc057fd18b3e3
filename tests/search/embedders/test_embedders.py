import pytest

from hive.errors import ConfigError
from hive.node.config import NodeConfig
from hive.node.home import Home, initialise
from hive.node.runtime.followers import vectoriser
from hive.search.backend import Query
from hive.search.embedders.folder import FolderModel
from hive.search.embedders.hub import download
from tests.support.node.node_world import REGIONS, bytes_under, found, living, run, settled, until
from tests.support.search.embeddings_server import KEY, shifted_wordllama

DOCTOR, CAR = "The doctor comes on Monday", "The car is in the garage"


@pytest.fixture
def home(tmp_path):
    return Home(initialise(tmp_path / "home", listen="127.0.0.1:0").path)


@pytest.fixture(params=["embedded", pytest.param("postgres", marks=pytest.mark.slow)])
def flags(request, server):
    if request.param == "embedded":
        return server.flags
    return {**server.flags, "postgres_url": request.getfixturevalue("postgres_url")}


async def texts(node, text, **more):
    return [hit["text"] for hit in (await node.call("recall", text=text, **more))["hits"]]


async def embedded(node):
    work = node.node.storage.vectoriser
    await until(lambda: work.percent == 100 and not work.failure, "embedding")


def test_writes_and_recall_go_on_through_every_fault(home, server, flags, monkeypatch):
    faults = {
        "down": "not answer",
        429: "429",
        401: "401",
        404: "embedder_url",
        500: "500",
        "count": "vectors for",
        "size": "dimensions",
        "slow": "not answer in",
    }

    async def main():
        server.fault = "down"  # even before calibration
        server.retry_after = "10"  # as long as the question may take, so that it is not repeated
        async with living(home, **flags) as node:
            await settled([node])
            for number, (fault, reason) in enumerate(faults.items()):
                server.fault, text = fault, f"Doctor {number} comes"
                with monkeypatch.context() as patch:
                    patch.setattr(vectoriser, "QUESTION_S", {"slow": 0.2, 429: 10}.get(fault, 60))
                    await node.call("remember", text=text, key="visit")
                    answer = await node.call("recall", text="doctor")
                assert [hit["text"] for hit in answer["hits"]] == [text]
                assert "words only" in answer["warnings"][0]
                assert reason in answer["warnings"][0]
                assert await texts(node, "physician") == []
                report = str([answer, await node.call("doctor"), await node.call("status")])
                assert "embedder_unavailable" in report
                assert KEY not in report
                server.fault = None
                if fault == "slow":
                    server.released.set()
                await embedded(node)
                assert await texts(node, "physician") == [text]
            assert "embedder_failed" in node.lines.getvalue()
            assert KEY not in node.lines.getvalue()

    run(main)
    assert KEY.encode() not in bytes_under(home.path)


def test_a_new_model_embeds_old_memories_once_and_no_text_blocks_it(home, server, flags):
    async def main():
        default = {**flags, "embedder": "wordllama", "embedder_url": "", "embedder_model": ""}
        async with living(home, is_online=False, **default) as node:
            for text in ("poison", "violin concert " * 200, DOCTOR, CAR):
                await node.call("remember", text=text)
            assert (await node.call("recall", text="physician"))["exact"]
        for _ in range(2):
            async with living(home, is_online=False, **flags) as node:
                server.texts.clear()
                answer = await node.call("recall", text="physician")
                assert [hit["text"] for hit in answer["hits"]] == [DOCTOR]
                assert (answer["exact"], answer.get("warnings")) == (False, None)
                assert (await texts(node, "orchestra music"))[0].startswith("violin")
                assert await texts(node, "poison") == ["poison"]
                assert (await node.call("status"))["recall"]["embedded_percent"] == 100
        assert DOCTOR not in server.texts
        server.model = lambda some: shifted_wordllama(some)[:, ::-1].repeat(6, axis=1)
        async with living(home, is_online=False, **flags) as node:
            assert "other vectors" in (await node.call("recall", text="car"))["warnings"][0]
        async with living(home, is_online=False, **flags) as node:
            assert await texts(node, "physician") == [DOCTOR]

    run(main)


def test_foreign_and_resident_text_goes_out_only_where_allowed(tmp_path, server):
    realm = found(tmp_path, ("acme", "bell"))
    ours, theirs = realm.member("acme"), realm.member("bell")
    rule = {"residency": (f"acme/ward={REGIONS['acme']}",)}
    far = {"reach": "federation", "timeout_s": 25}

    async def main():
        async with living(theirs, **rule) as bell, living(ours, **rule, **server.flags) as acme:
            await settled([acme, bell])
            await acme.call("remember", text=DOCTOR, namespace="acme/ward")
            await acme.call("remember", text="A truck is parked outside", namespace="commons/x")
            id = (await bell.call("remember", text=CAR, namespace="commons/x"))["id"]
            await until(lambda: acme.holds(id), "replication")
            await embedded(acme)
            assert (await texts(acme, "Where is the car?"))[0] == CAR
            assert (await texts(acme, "Where is the car?", **far))[0] == CAR
            assert await texts(acme, "vehicle", **far) == ["A truck is parked outside"]
            assert await texts(acme, "Monday", prefix="acme/ward") == [DOCTOR]
            asked = Query("garage", ("commons/x",), 1)
            await acme.node.storage.vectoriser.prepare_for_peer(asked, bell.node.own.org)
            assert (await texts(bell, "garage", **far))[0] == CAR
            assert {DOCTOR, CAR, "Monday", "garage"}.isdisjoint(server.texts)
            assert (await acme.call("status"))["recall"]["withheld_count"] == 2
            assert "may not go" in str((await acme.call("recall", text="vehicle"))["warnings"])
        flags = {**rule, **server.flags, "embedder_allow_foreign": ("commons", "acme")}
        async with living(ours, **flags) as acme:
            await embedded(acme)
            assert (CAR in server.texts, DOCTOR in server.texts) == (True, False)
        async with living(ours, **flags, embedder_allow_residency=("acme/ward",)) as acme:
            await embedded(acme)
            assert DOCTOR in server.texts

    run(main)


@pytest.mark.parametrize("fault", ["nulls", "crash"])
def test_one_text_and_a_low_rate_limit_do_not_stop_the_embedding(home, server, fault):
    server.is_limited = True  # every other request gets 429
    notes = [{"text": f"Valve {n} is checked by the night shift"} for n in range(20)]
    notes[7:8] = [{"text": f"This text gives {fault}"}, {"text": DOCTOR}]

    async def main():
        async with living(home, **server.flags) as node:
            await settled([node])
            await node.call("remember_many", items=notes)
            await embedded(node)
            assert await texts(node, "physician") == [DOCTOR]
            assert ("embedding_skipped" in node.lines.getvalue()) == (fault == "crash")
            if fault == "nulls":
                assert "embedder_failed" not in node.lines.getvalue()

    run(main)


def test_doctor_suggests_the_multilingual_model_when_the_data_needs_it(home):
    async def main():
        async with living(home, is_online=False) as node:
            for text, is_needed in ((DOCTOR, False), ("Врач придёт в понедельник", True)):
                await node.call("remember", text=text)
                assert ("multilingual" in str((await node.call("doctor"))["advice"])) == is_needed

    run(main)


@pytest.mark.parametrize("name", ["embedder_url", "embedder_model"])
def test_a_setting_that_the_embedder_would_ignore_is_refused(name):
    with pytest.raises(ConfigError, match=f"does not use {name}"):
        NodeConfig(**{name: "http://localhost:11434/v1"})


@pytest.mark.slow
@pytest.mark.release
def test_a_transformer_works_from_a_folder_and_behind_an_endpoint(home, server):
    pytest.importorskip("huggingface_hub")
    for name in ("config.json", "tokenizer.json", "model.safetensors"):
        folder = download("intfloat/e5-small-v2", name, "main").parent
    server.model = FolderModel(folder).encode
    prefixes = {"embedder_query_prefix": "query: ", "embedder_text_prefix": "passage: "}

    async def main():
        for flags in ({"embedder": "folder", "embedder_model": str(folder)}, server.flags):
            async with living(home, **flags, **prefixes) as node:
                await settled([node])
                for text in (DOCTOR, CAR):
                    await node.call("remember", text=text)
                await embedded(node)
                assert (await texts(node, "Where did we park the vehicle?"))[0] == CAR
                unrelated = await node.call("recall", text="How high is Mount Everest?")
                assert unrelated["match"] != "strong"

    run(main)
