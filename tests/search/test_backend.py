"""The contract of `SearchBackend`. Tests marked `contract` also run on Postgres."""

import hashlib
import itertools
import operator
import zlib
from collections import Counter

import numpy as np
import pytest

from hive.memory.queries.filters import NO_FILTER, Corrections, RecallFilter
from hive.memory.queries.where import compile_where, flatten
from hive.search import index as index_module
from hive.search.backend import Entry, Query, Role
from hive.search.index import SearchIndex, SearchIndexConfig
from hive.search.ranking.page import build_page
from hive.search.storage import postings, vectors
from hive.search.storage.hnsw import VectorsConfig
from hive.search.text.analysis import terms
from tests.search.helpers import (
    EMBEDDER,
    FILLER,
    Memories,
    contract,
    id_of,
    memory,
    update,
)

GRAPHED = SearchIndexConfig(exact_rows_max=0, vectors=VectorsConfig(exact_items_max=0))
HASHES = [hashlib.sha256(bytes([n])).hexdigest() for n in range(20)]
LONG = ", which took the whole night crew much longer than anybody had planned"


class Reference(Memories):
    """The same, always in the embedded index."""

    def __init__(self, items):
        self.index, self.texts, self.rows = SearchIndex(None, EMBEDDER), {}, {}
        self.add(*items)


@contract
def test_known_and_forgotten_rows_are_skipped(tmp_path):
    index = Memories(["a", "b"], tmp_path).index
    index.forget([1, 4])
    index.close()
    index = Memories([], tmp_path).index
    assert index.feed(Entry(row, id_of(str(row)), "n", "c") for row in range(1, 6)) == 2
    assert (index.still_found(range(9)), index.last_row) == ([2, 3, 5], 5)


@contract
def test_a_filter_that_one_in_a_hundred_passes_fills_the_page():
    tag = "it's 100%\0"
    rare = [memory(f"The doctor comes on day {n}", tags=(tag,)) for n in range(10)]
    items = [*(f"physician {n}" for n in range(990)), *rare]
    memories = Memories(items, config=GRAPHED)
    assert sorted(memories.find("physician", tags=(tag,))) == [text for _, text, _ in rare]
    exact = Query("physician 7", ("n",), 10, is_exact=True)
    assert memories.index.query(exact) == Reference(items).index.query(exact)


@pytest.mark.parametrize("is_keyword", [False, True])
@pytest.mark.parametrize(
    ("query", "wanted", "decoys"),
    [
        ("OPS-3812", "See https://t.example/OPS-3812" + LONG, ["OPS-3821 done", "DEV-3812 ops"]),
        ("3.7.2", "Shipped v3.7.2" + LONG, ["3.2.7", "7.3.2", "3.7.20", "3.7 and 7.2"]),
        ("2023-05-11", "Down at 2023-05-11T08:00" + LONG, ["On 2023-11-05"]),
        ("10.0.3.1", "Moved to 10.0.3.1:8080" + LONG, ["10.0.1.3"]),
        ("C++", "Ported to C++17" + LONG, ["Uses C", "Uses C#"]),
        ("c#", "Ported to C#" + LONG, ["Uses C", "Uses C++"]),
        ("A+", "Ann has blood group A+" + LONG, ["Group A-", "Plan A"]),
        ("AB-", "Ann has blood group AB-." + LONG, ["Group AB+", "AB tests"]),
        ("-9", "Stop it with `kill -9`" + LONG, ["Gate 9", "Rooms 7-9", "At +9"]),
        ("--force", "Push with --force" + LONG, ["Use force"]),
        ("access token", "Call refreshAccessToken first", []),
        ("server", "Start HTTPServer first", []),
        ("python", "The host has python3.11", []),
        ("python 3.11", "The host has python3.11" + LONG, ["Has python3.12", "Has python 11.3"]),
        ("1.22.3", "Built with go1.22.3" + LONG, ["Built with go1.3.22"]),
        ("max_size", "Raised max_size" + LONG, ["size max"]),
        (HASHES[0], f"Built {HASHES[0]}", [f"Built {each}" for each in HASHES[1:]]),
        (HASHES[0][:8], f"Built {HASHES[0]}", [f"Built {each}" for each in HASHES[1:]]),
        ("fenetre", "La fenêtre est cassée", ["La porte est ouverte"]),
        ("Lodz STRASSE", "Eine Straße in Łódź", []),
        ("достопримечательность", "Главная достопримечательность", ["Главная площадь"]),
        ("Kafka", "昨天日志已经迁移到Kafka上面了", ["明天不上班"]),
        ("泵", "三号泵已经修好", ["三号门已经修好"]),
        ("ステーション", "駅前のステーションで充電する予定です", ["ステーキとクッション"]),
        ("กุญแจ", "ฉันวางกุญแจไว้บนโต๊ะ", ["วันนี้ฝนตกหนัก"]),
        ("서울", "내일 서울에서 만나요", ["내일 부산에서 만나요"]),
        ("to be", "To be continued", []),
    ],
)
@contract
def test_the_memory_with_the_exact_term_ranks_first(query, wanted, decoys, is_keyword):
    texts = enumerate([*decoys, wanted, *FILLER])
    memories = Memories(memory(text, source=f"notes:{n}") for n, text in texts)
    found = memories.find(query, is_keyword=is_keyword)
    assert (found if is_keyword else found[:1]) == [wanted]


@contract
def test_an_identifier_counts_inside_a_question():
    wanted = "OPS-3812 is about the crane" + LONG
    memories = Memories([*FILLER, wanted, "OPS-3821 closed", "OPS-1832 closed"])
    assert memories.find("why was OPS-3812 closed?")[0] == wanted


@contract
def test_frequencies_count_only_current_memories_of_the_namespaces_and_organisations():
    others = memory("pump four", org=b"bell"), memory("pump five", namespace="private")
    memories = Memories(["pump one", "pump two", "pump three", "valve", *others])
    memories.add(update("valve two", "pump two", 2))
    memories.index.forget([memories.rows["pump three"]])
    wanted = terms("pump valve crane").tolist()
    assert memories.index.frequencies(("n",), NO_FILTER, wanted) == (4, [2, 2, 0])
    own = RecallFilter(orgs=(b"acme",))
    assert memories.index.frequencies(("n",), own, wanted) == (3, [1, 2, 0])
    assert memories.index.frequencies(("absent",), own, wanted) == (0, [0, 0, 0])


@contract
def test_an_acronym_is_not_a_stop_word():
    memories = Memories(["IT budget", "A budget"])
    assert memories.find("the IT budget", is_keyword=True) == ["IT budget"]


@contract
def test_tags_and_source_names_are_searchable():
    notes = [memory("Call Jo", tags=("pension",)), memory("Vegan", source="staff/Mara Lind.md:3")]
    memories = Memories([*FILLER, *notes])
    assert memories.find("pension")[0] == "Call Jo"
    assert memories.find("Mara Lind")[0] == "Vegan"


@contract
def test_nonsense_finds_nothing_but_a_synonym_does():
    memories = Memories([*FILLER, "The doctor comes on Monday"])
    assert memories.find("zzkw brrp") == memories.find("?!") == []
    assert memories.find("physician")[0] == "The doctor comes on Monday"
    assert memories.find("physician", is_keyword=True) == []


def test_stems_are_fixed():
    stems = [b"add", b"organiz", b"internal", b"emergenc"]
    assert terms("added organization internal emergency").tolist() == list(map(zlib.crc32, stems))


def test_another_analyser_rebuilds_the_index(tmp_path, monkeypatch):
    Memories(FILLER, tmp_path).index.close()
    monkeypatch.setattr(index_module, "ANALYSER_VERSION", "another stemmer")
    again = SearchIndex(tmp_path, EMBEDDER)
    assert (again.last_row, len(again.notices)) == (0, 1)


def test_postings_equal_a_scan_across_segment_merges(monkeypatch):
    monkeypatch.setattr(postings, "SEGMENT_TERMS_MAX", 60)
    monkeypatch.setattr(postings, "SEGMENT_TERMS_MIN", 2)
    draw, rows, index = np.random.default_rng(1), [], postings.Postings()
    for _ in range(60):
        for _ in range(draw.choice((1, 1, 9))):
            rows.append(draw.integers(9, size=draw.choice((0, 1, 3, 5, 70))))
        flat = np.array(list(itertools.chain(*rows)), dtype=np.uint32)
        index.update(flat, np.cumsum(list(map(len, rows))))
        found = Counter()
        for term, slots, counts in index.lookup(np.arange(10, dtype=np.uint32)):
            found.update({(term, s): int(c) for s, c in zip(slots, counts, strict=True)})
        assert found == Counter((term, slot) for slot, row in enumerate(rows) for term in row)


@pytest.mark.parametrize(
    ("filter", "wanted", "others"),
    [
        ({"orgs": (b"bell", b"x")}, {"org": b"bell"}, {}),
        ({"authors": (b"ann",)}, {"author": b"ann"}, {}),
        ({"tags": ("a", "b")}, {"tags": ("b", "a")}, {"tags": ("a",)}),
        ({"kinds": ("fact", "x")}, {"kind": "fact"}, {"tags": ("fact",)}),
        ({"source": "a.md"}, {"source": "a.md:4"}, {"source": "aa.md:4"}),
        ({"since_ms": 5}, {"at": 5}, {"at": 9, "created_at_ms": 4}),
        ({"until_ms": 5}, {"at": 9, "created_at_ms": 5}, {"at": 6}),
        ({"as_of_ms": 5}, {"at": 5}, {"at": 6, "created_at_ms": 1}),
        ({"valid_at_ms": 5}, {"valid_from_ms": 5}, {"valid_until_ms": 5}),
        ({"valid_at_ms": 5}, {"valid_until_ms": 2**64 - 1}, {"valid_from_ms": 2**64 - 1}),
    ],
)
@contract
def test_filtered_out_memories_have_no_influence(filter, wanted, others):
    one = memory("We replaced the pump" + LONG, **wanted)
    memories = Memories([one, *(memory(f"pump {n}", **others) for n in range(30))])
    assert memories.scored("pump", **filter) == Reference([one]).scored("pump") != []
    assert memories.index.counts(["n", "x"], RecallFilter(**filter)) == {"n": 1, "x": 0}


VERSIONS = [memory("bus 1", 10), update("bus 2", "bus 1", 20), update("bus 3", "bus 2", 30)]


@pytest.mark.parametrize("items", list(itertools.permutations(VERSIONS)))
@contract
def test_updates_hide_old_versions_in_any_order_across_compaction(items, tmp_path, monkeypatch):
    monkeypatch.setattr(vectors, "FORGOTTEN_MIN", 0)
    memories = Memories([*FILLER[:5], *items[:2]], tmp_path)
    memories.index.forget(range(1, 6))
    memories.index.close()
    memories.index = Memories.open_index(tmp_path, EMBEDDER)
    memories.add(items[2])
    assert memories.find("bus") == ["bus 3"]
    assert [memories.find("bus", as_of_ms=at) for at in (9, 19, 20)] == [[], ["bus 1"], ["bus 2"]]
    assert memories.find("bus", hidden=frozenset([id_of("bus 3")])) == ["bus 2"]
    everything = sorted(memories.find("bus", include_superseded=True))
    assert everything == ["bus 1", "bus 2", "bus 3"]
    memories.index.forget([memories.rows["bus 1"]])
    assert memories.find("bus", as_of_ms=19) == []


@pytest.mark.parametrize("step", [1, -1])
@pytest.mark.parametrize("role", [Role.SUPERSEDE, Role.INVALIDATE, Role.REMOVE])
@pytest.mark.parametrize("where", [{}, {"org": b"bell"}, {"namespace": "other"}])
@contract
def test_only_the_same_organisation_and_namespace_may_amend(step, role, where):
    change = memory("", 20, role=role, target=id_of("bus"), valid_until_ms=15, **where)
    memories = Memories([memory("bus", 10, author=b"colleague"), change][::step])
    assert memories.find("bus", valid_at_ms=15) == (["bus"] if where else [])
    assert memories.find("bus", valid_at_ms=15, as_of_ms=19) == ["bus"]


@contract
def test_the_invalidations_of_a_memory_are_listed_until_forgotten():
    ending = memory("end", 20, role=Role.INVALIDATE, target=id_of("bus"))
    memories = Memories([memory("bus", 10), ending, update("bus 2", "bus", 30)])
    assert memories.index.invalidations([memories.rows["bus"]]) == [id_of("end")]
    memories.index.forget([memories.rows["end"]])
    assert memories.index.invalidations([memories.rows["bus"]]) == []


@pytest.mark.parametrize("org", [b"acme", b"bell"])
@contract
def test_an_update_of_a_cut_off_memory_applies_to_its_organisations_copy(org):
    memories = Memories([update("bus 2", "cut off", 20)])
    memories.add(memory("bus 1", 30, org=org, origins=(id_of("cut off"),)))
    is_copy = org == b"acme"
    assert ("bus 1" in memories.find("bus")) != is_copy


@contract
def test_a_removal_hides_itself_and_its_target():
    removal = memory("no bus", 20, role=Role.REMOVE, target=id_of("bus"))
    memories = Memories([memory("bus", 10), removal])
    assert memories.find("bus") == []
    everything = sorted(memories.find("bus", include_superseded=True))
    assert everything == ["bus", "no bus"]
    memories.add(update("bus again", "no bus", 30))
    assert memories.find("bus") == ["bus again"]


@contract
def test_select_pages_through_equal_timestamps():
    stamps = {id_of(text): n // 9 << 16 for n, text in enumerate(FILLER)}
    index = Memories(memory(t, n // 9, namespace="ab"[n % 2]) for n, t in enumerate(FILLER)).index
    seen = []
    while page := index.select(["a", "b"], NO_FILTER, 4, seen[-1] if seen else None):
        seen += [(stamps[id], id) for id in page]
    assert seen == sorted(((at, id) for id, at in stamps.items()), reverse=True)


QUESTION, ANSWER = "Which vendor handles the quarterly audit?", "Norvik, since spring."


@pytest.mark.parametrize(
    ("question", "answer", "helps"),
    [
        ({"source": "chat#1"}, {"source": "chat#2", "at": 10**9}, True),
        ({"source": "chat"}, {"source": "chat", "at": 2}, True),
        ({"source": "chat"}, {"source": "chat", "at": 10**9}, False),
        ({"source": "chat#1"}, {"source": "mail#2"}, False),
        ({"source": "chat#1"}, {"source": "chat#2", "author": b"other"}, False),
        ({"source": "chat#1", "namespace": "private"}, {"source": "chat#2"}, False),
        ({"source": "user"}, {"source": "user"}, False),
        ({}, {}, False),
    ],
)
@contract
def test_only_neighbours_of_one_source_help(question, answer, helps):
    memories = Memories([memory(QUESTION, **question), *FILLER, memory(ANSWER, **answer)])
    found = memories.find("audit vendor")
    assert found[:2] == [QUESTION, ANSWER] if helps else ANSWER not in found


@contract
def test_a_forgotten_neighbour_is_as_if_never_written_in_any_order():
    texts = [*FILLER, QUESTION, ANSWER, *HASHES]
    items = [memory(text, source=f"chat:{n}") for n, text in enumerate(texts)]
    query, memories = "audit vendor of the old stove", Memories([])
    for item in sorted(items, key=lambda item: id_of(item[1])):
        memories.add(item)
        memories.find(query)
    assert memories.scored(query) == Reference(items).scored(query)
    memories.index.forget([memories.rows[QUESTION]])
    assert memories.scored(query) == Reference(i for i in items if i[1] != QUESTION).scored(query)


@pytest.mark.parametrize("config", [None, GRAPHED])
@pytest.mark.parametrize("answer", ["The audit vendor is Norvik", "Norvik sent an audit" + LONG])
@contract
def test_a_flood_does_not_bury_another_organisation(config, answer):
    flood = [memory(f"{QUESTION} {n}", org=b"bell") for n in range(300)]
    memories = Memories([answer, *FILLER, *flood], config=config)
    memories.index.grow_graphs(1_000)
    page = build_page(memories.index.query, Query(QUESTION, ("n",), 10), memories.texts.__getitem__)
    assert id_of(answer) in [hit.delta_id for hit in (*page.hits, *page.rivals)]


def test_purged_files_do_not_depend_on_what_was_forgotten(tmp_path):
    def files(word, at):
        secret = update(word, word * 2, 1, tags=(word,), kind=word, source=word, created_at_ms=at)
        index = Memories(FILLER, tmp_path / word).index
        index.feed([Entry(99, bytes(32), *secret)])
        index.snapshot()
        index.forget([99])
        index.purge()
        return sorted(path.read_bytes() for path in (tmp_path / word).rglob("*") if path.is_file())

    assert files("walrus", 5) == files("quartz", 6)


VALUES = [
    *(-(2**70), -10.5, -10, -1, -0.25, 0, 1e-300, 1, 2.5, 3, 3.0, 10, 2**70, 2**70 + 1, 1e300),
    *("", "3", "a", "a\0", "ab", "b", "\u00e9", "z" * 300, "z" * 301),
    *(True, False, None, [], [3, "a"], ["a", 3], {}),
]


def is_same(a, b):
    return a == b and isinstance(a, bool) == isinstance(b, bool)


def is_among(a, options):
    elements = [x for x in a if x is not None] if isinstance(a, list) else []
    return any(is_same(x, y) for x in (a, *elements) for y in options)


def is_ordered(test):
    def holds(a, b):
        types = (str,) if isinstance(b, str) else (int, float)
        return type(a) in types and test(a, b)

    return holds


@contract
def test_where_selects_what_python_comparisons_select(tmp_path):
    rows = {f"row {n}": {"a": {"v": value}} for n, value in enumerate(VALUES)} | {"row x": {}}
    items = [memory(text, fields=tuple(flatten(data))) for text, data in rows.items()]
    Memories(items, tmp_path).index.close()
    index = Memories([], tmp_path).index
    bounds = [x for x in VALUES if type(x) in (int, float, str) and len(str(x)) < 256]
    for name, holds, operands in [
        ("$eq", is_same, VALUES),
        ("$ne", lambda a, b: not is_among(a, [b]), VALUES),
        ("$in", is_among, [[], [None, 3], ["a", True], list(range(2_000))]),
        ("$nin", lambda a, b: not is_among(a, b), [[], [None, 3], ["a"], list(range(2_000))]),
        ("$contains", lambda a, b: isinstance(a, list) and b in a, [3.0, "a", "b"]),
        ("$gt", is_ordered(operator.gt), bounds),
        ("$gte", is_ordered(operator.ge), bounds),
        ("$lt", is_ordered(operator.lt), bounds),
        ("$lte", is_ordered(operator.le), bounds),
    ]:
        for operand in operands:
            where = compile_where({"a.v": {name: operand}})
            assert where == compile_where({"a": {"v": {name: operand}}})
            wanted = {id_of(k) for k, v in rows.items() if holds(v.get("a", {}).get("v"), operand)}
            assert set(index.select(["n"], RecallFilter(where=where), 99)) == wanted, (
                name,
                operand,
            )


@contract
def test_where_combines_filters_with_or_and_and():
    rows = [{"n": n, "labels": [f"mod{n % 3}", None]} for n in range(7)]
    index = Memories([memory(f"row {x['n']}", fields=tuple(flatten(x))) for x in rows]).index
    ends = {"$or": [{"n": {"$lt": 2}}, {"n": 6}]}
    for where, wanted in [
        (ends, [0, 1, 6]),
        ({"$and": [ends, {"labels": {"$nin": ["mod0"]}}]}, [1]),
        ({"$or": [{**ends, "labels": {"$in": ["mod0"]}}, {"n": 4}]}, [0, 4, 6]),
        ({"n": {"$or": [{"$gt": 5}, {"$eq": 2}]}, "labels": {"$ne": None}}, [2, 6]),
    ]:
        found = index.select(["n"], RecallFilter(where=compile_where(where)), 99)
        assert set(found) == {id_of(f"row {n}") for n in wanted}, where


@contract
def test_where_applies_before_ranking_and_unindexed_rows_are_not_ranked():
    rare = [memory(f"A doctor on day {n}", fields=tuple(flatten({"day": n}))) for n in range(9)]
    hidden = memory("physician", is_indexed=False, fields=tuple(flatten({"day": 8})))
    memories = Memories([*(f"physician {n}" for n in range(300)), *rare, hidden], config=GRAPHED)
    where = compile_where({"day": {"$gte": 7}})
    assert sorted(memories.find("physician", where=where)) == [text for _, text, _ in rare[7:]]
    assert id_of("physician") in memories.index.select(["n"], RecallFilter(where=where), 9)


@contract
@pytest.mark.parametrize("order", [(0, 1, 2), (2, 0, 1), (1, 2, 0)])
def test_versions_of_a_key_converge_in_any_order_of_arrival(tmp_path, order):
    """Threat (malicious author): Taking over another organisation's key.
    Defence: Keys are unique per organisation.
    """
    puts = [memory("a", 1, key="k"), update("b", "a", 2, key="k"), memory("c", 3, key="k")]
    others = [memory("foreign", 9, org=b"bell", key="k"), memory("longer", 4, key="k\0x")]
    memories = Memories([*(puts[at] for at in order), *others], tmp_path)

    def listed(**filter):
        return [
            memories.texts[id] for id in memories.index.select(["n"], RecallFilter(**filter), 9)
        ]

    assert listed() == ["foreign", "longer", "c"]
    assert (listed(as_of_ms=2), listed(key_prefix="k\0")) == (["b"], ["longer"])
    assert listed(orgs=(b"acme",), include_superseded=True) == ["longer", "c", "b", "a"]
    memories.index.forget([memories.rows["b"]])
    memories.index.close()
    memories.index = Memories([], tmp_path).index
    assert listed(orgs=(b"acme",), include_superseded=True) == ["longer", "c", "a"]
    assert listed(orgs=(b"acme",)) == ["longer", "c"]


@contract
def test_the_life_cycles_corrections_override_what_the_entries_show():
    keyed = memory("valve kept", 1, key="k"), memory("valve expired", 2, key="k")
    memories = Memories([*keyed, "valve forgotten", memory("valve ended", 3)])
    fixes = Corrections(
        forgotten=frozenset({id_of("valve forgotten")}),
        replaced=frozenset({id_of("valve expired")}),
        current=frozenset({id_of("valve kept")}),
        ends_ms=frozenset({(id_of("valve ended"), 50)}),
    )
    found = memories.find("valve", corrections=fixes, include_superseded=True)
    assert sorted(found) == ["valve ended", "valve expired", "valve kept"]
    assert memories.find("valve", corrections=fixes, valid_at_ms=50) == ["valve kept"]
    assert memories.index.counts(["n"], RecallFilter(corrections=fixes)) == {"n": 2}
    query = Query("valve", ("n",), 10, filter=RecallFilter(corrections=fixes), now_ms=60)
    ended = {memories.texts[x.delta_id]: x.is_ended for x in memories.index.query(query)[0]}
    assert ended == {"valve kept": False, "valve ended": True}


@contract
def test_offsets_and_key_prefixes_follow_additions_and_forgets():
    random, memories, keys = np.random.default_rng(0), Memories([]), {}
    for turn in range(4):
        for number in range(40):
            text = f"{turn} {number}"
            keys[text] = "".join(random.choice(list("a-/é"), 3)) + text
            memories.add(memory(text, int(random.integers(1, 9)), key=keys[text]))
        for text in list(keys)[::5]:
            memories.index.forget([memories.rows[text]])
            del keys[text]
        for prefix in ("", "a", "é/"):
            wanted = RecallFilter(key_prefix=prefix)
            matches = [key for key in keys.values() if key.startswith(prefix)]
            ids = memories.index.select(["n"], wanted, 999)
            assert sorted(keys[memories.texts[id]] for id in ids) == sorted(matches)
            for at in range(0, len(ids) + 9, 7):
                assert memories.index.select(["n"], wanted, 7, None, at) == ids[at : at + 7]
            folders = [f"{x}/" for x in sorted({x.split("/")[0] for x in matches if "/" in x})]
            for at, after in enumerate(["", *folders]):
                found = memories.index.key_prefixes("n", wanted, "/", after, 3)
                assert found == folders[at : at + 3]


@contract
def test_rows_fed_ahead_are_found_at_once_and_never_indexed_twice(tmp_path):
    texts = [*FILLER, "The fence is red.", "The fence is blue."]
    items = [memory(text, at, source=f"doc:{at}") for at, text in enumerate(texts[:-1], 1)]
    items.append(update(texts[-1], texts[-2], len(texts)))
    entries = [
        Entry(row, id_of(text), namespace, text, attributes)
        for row, (namespace, text, attributes) in enumerate(items, 1)
    ]
    query = Query("blue fence", ("n",), 10, is_exact=True)
    index = Memories.open_index(tmp_path, EMBEDDER, None)
    index.feed(entries[:2])
    assert index.feed_ahead(entries[-1:]) + index.feed_ahead(entries[3:6]) == 4
    assert index.query(query)[0][0].delta_id == id_of(texts[-1])
    index.forget([4, 9])
    index.close()
    if isinstance(index, SearchIndex):
        index = SearchIndex(tmp_path, EMBEDDER)
    else:
        index.reopen()
    assert (index.complete_row, index.last_row) == (2, len(texts))
    assert index.query(query)[0][0].delta_id == id_of(texts[-1])
    assert index.feed(entries) == len(texts) - 7
    assert index.complete_row == len(texts)
    index.forget([3])
    in_order = SearchIndex(None, EMBEDDER)
    in_order.feed(entry for entry in entries if entry.row_id not in (3, 4, 9))
    assert index.query(query) == in_order.query(query)
