"""Rows and links keep their identity, and a sync makes a source equal to its file."""

import shutil
from pathlib import Path

import pytest

from hive.client.client import Client
from hive.errors import StateError, StoreError
from hive.importers.earlier import Marks
from hive.importers.files import read
from hive.importers.links import LinkFile
from hive.importers.writing import Importer
from hive.store.import_log import ImportLog
from tests.support.importers.marks import as_release_8
from tests.support.importers.spaces import run, write

pytestmark = pytest.mark.integration
SYNC = ("--sync", "--yes")
WRITES = ("import_history_add", "remember_many", "update", "link_many", "kg_invalidate")
WRITES += ("import_updates", "import_invalidations")


def table(*rows, header="id,text"):
    return "\n".join([header, *rows])


def written(space):
    return space.client.call("log", count=1)["entries"], ImportLog(space.home).size_bytes()


@pytest.mark.parametrize(
    ("column", "options"), [("id", ()), ("Key", ()), ("sku", ("--key", "SKU"))]
)
def test_an_edited_row_replaces_its_own_record(space, column, options):
    header = f"{column},text"
    space.load("a.csv", table("f,fan 1", "p,pump 1", "x,gone", header=header), *options)
    pump = space.id("pump 1")
    done = space.load("a.csv", table("b,belt", "f,fan 2", "p,pump 2", header=header))
    assert (done["imported"], done["updated"], done["outdated"]) == (3, 2, 1)
    assert space.client.get(pump)["text"] == "pump 2"
    assert space.texts() == ["belt", "fan 2", "gone", "pump 2"]


def test_rows_without_an_identity_replace_nothing_until_a_key_is_named(space):
    space.load("a.csv", "part,version\nfan,1\npump,1\nbelt,1")
    write("a.csv", "part,version\nfan,1\nhose,1\nbelt,1")
    assert [space.load("a.csv", None, *x)["outdated"] for x in (["--keep-old"], [])] == [1, 1]
    done = space.load("a.csv", "part,version\nfan,2\nhose,1\nbelt,1", "--key", "part", "--sync")
    assert (done["imported"], done["updated"], done["removed"]) == (1, 1, 1)
    assert "part, version" in space.fail("import", "a.csv", "--key", "prat")


def test_an_erased_row_stays_out_when_it_changes_and_in_a_copy(space):
    rest = ["2,b", "3,c", "4,d"]
    space.load("a.csv", table("1,Orla in Linz", *rest))
    space.client.forget([space.id("Orla in Linz")])
    for name in ("a.csv", "copy.csv"):
        assert space.load(name, table("1,Orla in Graz", *rest))["forgotten"] == 1
    space.load("other.csv", table("1,another record", "9,Orla in Linz"))
    assert set(space.texts()) == {"another record", "b", "c", "d"}
    assert space.load("a.csv", None, "--again")["imported"] == 1
    assert space.load("a.csv", table("1,Orla in Graz now", *rest))["updated"] == 1
    assert space.load("a.csv", table("1,Orla in Linz", *rest))["withheld"] == ["a.csv:2"]


def test_the_links_of_an_erased_person_stay_out(space):
    space.load_links("a.csv", ["pump,maintained_by,Orla Venndt"])
    run(space.home, "subject", "erase", "Orla Venndt", "--yes")
    for name, dates in (("a.csv", ""), ("a.csv", ",,2030"), ("b.csv", ",2020")):
        assert space.load_links(name, [f"pump,maintained_by,Orla Venndt{dates}"])["forgotten"] == 1
    assert space.links() == []


def test_a_link_ends_returns_and_gets_an_end_date(space):
    for number, version in enumerate(("1.0", "2.0", "1.0")):
        rows = ["pump,made_by,Kestrel,2020", f"pump,firmware,{version},2020"]
        space.load_links(f"{number}.csv", rows, "--sync", "--source", "pumps")
        assert space.objects(valid_at="now") == [version, "Kestrel"]
    done = space.load_links("3.csv", ["pump,made_by,Kestrel,2020,2022"], "--source", "pumps")
    assert (done["updated"], done["outdated"]) == (1, 1)
    assert space.objects(valid_at="now") == ["1.0"]
    assert space.objects(valid_at="2021") == ["1.0", "2.0", "Kestrel"]


def test_a_sync_leaves_what_an_agent_or_another_source_states(space):
    space.client.link("a", "r", "before", namespace=space.name)
    space.load_links("a.csv", ["a,r,before", "a,r,after", "a,r,shared", "a,r,own"])
    space.client.link("a", "r", "after", namespace=space.name)
    assert space.load_links("b.csv", ["a,r,shared"])["written"] == 0
    space.load_links("a.csv", [], *SYNC)
    assert space.objects() == ["after", "before", "shared"]
    space.load_links("b.csv", [], *SYNC)
    assert space.objects() == ["after", "before"]


def test_tables_of_one_name_in_two_folders_are_two_sources(space):
    space.client.remember("own", source="a.csv", metadata={"id": "1"}, namespace=space.name)
    space.load("x/a.csv", table("1,x", "2,same"))
    space.load("y/a.csv", table("1,y", "2,same"))
    space.load("y/a.csv", "", *SYNC)
    assert space.texts() == ["own", "same", "x"]


def test_a_link_whose_row_has_become_invalid_stays(space):
    space.load_links("a.csv", ["a,r,b,2020", "a,r,c"])
    assert (
        space.load_links("a.csv", ["a,r,b,soon", "a,r,c"], "--sync", "--skip-invalid")["invalid"]
        == 1
    )
    assert space.objects() == ["b", "c"]


@pytest.mark.parametrize("named", [(), ("--source", "wiki")])
def test_the_files_that_leave_a_folder_end_and_return(space, named):
    files = {"d/a.md": "One.\n\nTwo.", "d/b.csv": table("1,row"), "d/c.json": ["record"]}
    for name, content in (files | {"d/kept.md": "Kept."}).items():
        write(name, content)
    # A folder without a name can get one later, but two names are two sources.
    space.load("d", None, *(named if space.is_named else ()))
    assert space.load("d", None, *named)["imported"] == 0
    for name in files:
        Path(name).unlink()
    assert space.load("d", None, *named)["outdated"] == 4
    assert space.load("d", None, *SYNC, *named)["removed"] == 4
    assert space.texts() == ["Kept."]
    for name, content in files.items():
        write(name, content)
    space.load("d", None, "--sync", *named)
    Path("d/a.md").rename("d/z.md")
    space.load("d", None, "--sync", *named)
    assert space.texts() == ["Kept.", "One.", "Two.", "record", "row"]


def test_a_link_that_moves_within_a_folder_is_not_written_again(space):
    space.load_links("d/a.csv", ["a,r,moved", "a,r,gone"])
    Path("d/a.csv").unlink()
    write("d/b.csv", "subject,relation,object\na,r,moved\na,r,new")
    done = space.load_links("d", None, "--sync")
    assert (done["written"], done["ended"], space.objects()) == (1, 1, ["moved", "new"])


def test_a_renamed_table_continues_its_source(space):
    space.is_named = False  # it is about sources that only their paths identify
    space.load("d/a.csv", table("1,a", "2,b", "3,c"))
    Path("d/a.csv").rename("d/a-new.csv").write_text(table("1,a", "2,b", "3,d"))
    assert space.load("d")["updated"] == 1
    space.load("d/a.csv", table("1,unrelated"), "--sync")
    assert space.texts() == ["a", "b", "d", "unrelated"]


def test_texts_and_links_of_one_name_do_not_end_each_other(space):
    for _ in range(2):
        space.load("a.csv", table("1,a"), "--source", "s", *SYNC)
        space.load_links("l.csv", ["a,r,b"], "--source", "s", *SYNC)
        assert (space.texts(), space.objects()) == (["a"], ["b"])


def test_a_dry_run_an_unchanged_source_and_a_refused_sync_write_nothing(space):
    sync = ("--sync", "--source", "parts")
    space.load("1.csv", table("1,a", "2,b", "3,c"), *sync)
    log, _ = written(space)
    assert space.load("2.csv", table("3,c", "2,b", "1,a"), *sync)["known"] == 3
    before = written(space)  # the history now has this file's path, for `forget --source`
    assert before[0] == log
    assert space.load("2.csv", table("1,a", "3,c", "2,b"), *sync)["known"] == 3
    done = space.load("3.csv", table("1,a", "2,B", "4,d"), *sync, "--dry-run")
    assert done["examples"] == {"add": ["d"], "update": ["b -> B"], "end": ["c"]}
    refused = {
        "": "is empty",
        table("1,a"): "2 of the source's 3",
        table("1,a", "2,b", "1,c"): "'1' in lines 2, 4",
    }
    for content, message in refused.items():
        write("bad.csv", content)
        assert message in space.fail("import", "bad.csv", *sync)
    assert written(space) == before


def test_rows_with_one_id_are_added_and_replace_nothing(space):
    space.load("a.csv", table("1,a"))
    assert "lines 2, 3" in space.load("a.csv", table("1,b", "1,c"))["warnings"][0]
    space.load("a.csv", table("1,d"))
    assert space.texts() == ["a", "b", "c", "d"]


def test_an_update_in_hive_stays_until_its_row_changes(space):
    space.load("a.csv", table("1,typo"))
    space.client.update(space.id("typo"), text="fixed")
    space.load("a.csv", None, "--sync")
    assert space.texts() == ["fixed"]
    space.load("a.csv", table("1,new"), "--sync")
    assert space.texts() == ["new"]


def test_a_sync_without_the_right_to_end_writes_nothing(space):
    adder = f"adder-{Path(space.name).name}"  # spaces share a home
    run(space.home, "agent", "issue", adder, "--allow", "home=remember")
    space.load("a.csv", table("1,a"), "-a", adder)
    write("a.csv", table("1,b", "2,c"))
    assert "right `supersede`" in space.fail("import", "a.csv", "--sync", "-a", adder)
    assert space.texts() == ["a"]


def test_the_later_of_two_concurrent_syncs_stops(space):
    space.is_named = False  # it is about sources that only their paths identify
    write("a.csv", table("1,a"))
    documents = [read(Path("a.csv"), "a.csv")]
    late = Importer(space.client, Marks(None), documents, namespace=space.name)
    space.load("a.csv")
    with pytest.raises(StateError, match="another import"):
        late.run()
    assert space.texts() == ["a"]


@pytest.mark.parametrize("has_links", [False, True])
@pytest.mark.parametrize("following", [0, 1], ids=["undone", "repeated"])
def test_a_sync_continues_after_a_failure_at_each_write(space, monkeypatch, has_links, following):
    def sync(state):
        if has_links:
            rows = [f"s,r,{key},2020,{2030 + value}" for key, value in state.items()]
            space.load_links("a.csv", rows, *SYNC)
            return sorted((x["object"], int(x["valid_until"][:4]) - 2030) for x in space.links())
        space.load("a.csv", table(*(f"{key},{key}{value}" for key, value in state.items())), *SYNC)
        return [(text[0], int(text[1])) for text in space.texts()]

    def failing(client, verb, **arguments):
        result = call(client, verb, **arguments)
        if verb in WRITES:
            writes.append(verb)
            if len(writes) == step:
                raise StoreError("the answer was lost")
        return result

    call = Client.call
    states = {"a": 1, "b": 1, "c": 1}, {"a": 1, "b": 2, "d": 1}
    base = space.name
    for step in range(1, 7 if has_links else 10):
        space.name = f"{base}/{step}"
        sync(states[0])
        writes = []
        with monkeypatch.context() as patched:
            patched.setattr(Client, "call", failing)
            with pytest.raises(AssertionError, match="answer was lost"):
                sync(states[1])
        for state in (states[following], states[1 - following]):
            assert sync(state) == list(state.items()), step


@pytest.mark.parametrize("loses_history", [False, True])
def test_a_sync_after_a_restore_repeats_only_what_was_lost(tmp_path, monkeypatch, loses_history):
    def sync(*names):
        write("a.csv", table(*(f"{name[0]},{name}" for name in names)))
        write("l.csv", table(*(f"s,r,{name}" for name in names), header="subject,relation,object"))
        run("home", "import", "a.csv", *SYNC)
        run("home", "kg", "import", "l.csv", *SYNC)

    monkeypatch.chdir(tmp_path)
    run("home", "init")
    sync("a1", "b1", "c1", "Orla")
    run("home", "subject", "erase", "Orla", "--yes")
    run("home", "backup", "monday")
    sync("a1", "b2", "d1", "Orla", "Vera")
    run("home", "subject", "erase", "Vera", "--yes")
    if loses_history:
        shutil.rmtree("home/imports")
    run("home", "restore", "monday")
    sync("a1", "b2", "d1", "Orla", *([] if loses_history else ["Vera"]))
    texts = [memory["text"] for memory in run("home", "list")["memories"]]
    objects = [link["object"] for link in run("home", "kg", "query", "s")["links"]]
    assert sorted(texts) == sorted(objects) == ["a1", "b2", "d1"]


def test_links_that_were_imported_without_a_history_are_continued(space):
    links = [{"subject": "s", "relation": "r", "object": name} for name in "abcde"]
    ids = space.client.link_many(links, namespace=space.name)["ids"]
    space.client.forget([ids[2]])
    space.load_links("a.csv", ["s,r,new", "s,r,a", "s,r,b", "s,r,c", "s,r,d,,2020", "s,r,e"])
    assert space.objects(valid_at="now") == ["a", "b", "e", "new"]
    space.load_links("a.csv", ["s,r,c", "s,r,a"], *SYNC)
    assert space.objects() == ["a"]


def test_a_source_keeps_its_key_when_it_moves_and_a_sync_requires_it(space):
    space.load("a.csv", "sku,size\nf,1\np,1\nb,1", "--key", "sku")
    Path("a.csv").unlink()
    assert space.load("a-new.csv", "sku,size\nf,1\np,1\nb,1")["imported"] == 0
    assert space.load("a-new.csv", "sku,size\nf,2\np,1\nb,1")["updated"] == 1
    write("a-new.csv", "part,size\nf,2\np,1\nb,1")
    assert "'sku'" in space.fail("import", "a-new.csv", *SYNC)


def test_an_erased_row_without_an_id_stays_out_under_other_columns(space):
    space.load("a.csv", "name,city\nOrla,Linz", *SYNC)
    space.client.forget_matching(prefix=space.name, contains="Orla")
    assert space.load("a.csv", "town,name\nLinz,Orla", *SYNC)["forgotten"] == 1


def test_a_link_with_two_ends_is_named_with_its_lines():
    reader = LinkFile("a", b"subject,relation,object,valid_until\na,r,b,2020\na,r,b,2021")
    assert len(reader.document(Path("a"), "a").links) == 2
    assert "line 2 and line 3" in str(reader.notes)


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("1.csv", table("1,Orla in Graz", "2,b", header="key,text")),
        ("1.csv", table("1," + "Orla in Graz " * 6_000, "2,b")),
        ("2.csv", table("1,Orla in Graz", "2,b")),
    ],
    ids=["renamed key", "split into pieces", "renamed in its folder"],
)
def test_an_erased_row_stays_out_when_its_table_changes_too(space, name, content):
    write("d/1.csv", table("1,Orla in Linz", "2,b"))
    space.load("d")
    space.client.forget([space.id("Orla in Linz")])
    Path("d/1.csv").unlink()
    write(f"d/{name}", content)
    space.load("d")
    assert set(space.texts()) == {"b"}


def test_an_erased_row_stays_out_when_its_key_column_gets_an_unknown_name(space):
    space.load("a.csv", table("1,Orla in Linz"))
    space.client.forget([space.id("Orla in Linz")])
    for town in ("Graz", "Wien"):
        space.load("a.csv", f"ref,text\n1,Orla in {town}\n2,new")
        assert space.texts() == ["new"]
    assert space.load("a.csv", None, "--key", "ref")["forgotten"] == 1


def test_an_erased_link_stays_out_in_another_case(space):
    space.load_links("a.csv", ["a,r,Pia Holm"])
    space.client.forget([space.links()[0]["id"]])
    assert space.load_links("a.csv", ["a,r,PIA HOLM"])["forgotten"] == 1


def test_an_import_that_left_only_marks_is_continued(space):
    space.is_named = False
    with as_release_8():
        space.load("a.csv", table("1,a", "2,b"))
        space.load_links("l.csv", ["s,r,a", "s,r,b"])
    space.load("a.csv", table("1,a", "2,c"))
    space.load_links("l.csv")
    space.load_links("l.csv", ["s,r,a"], "--sync")
    assert (space.texts(), space.objects()) == (["a", "c"], ["a"])


def test_a_prompt_gets_no_row_about_a_neighbouring_number(space):
    def offered(number):
        prompt = f"What do we know about CVE-2031-{number} in libpump?"
        return len(space.client.call("context", prompt=prompt, prefix=space.name)["memories"])

    space.load("a.csv", table("1,CVE-2031-4100: overflow in libpump"))
    assert [offered(number) for number in (4100, 4101, 410)] == [1, 0, 0]


def test_a_dated_file_continues_the_one_that_left_its_folder(space):
    write("monday/2026-01-05.csv", table("1,a", "2,b", "3,c"))
    write("tuesday/2026-01-06.csv", table("1,a", "2,b", "3,C", "4,d"))
    space.load("monday", None, "--source", "s")
    done = space.load("tuesday", None, "--source", "s", "--sync")
    assert (done["imported"], done["updated"], done["removed"]) == (2, 1, 0)
