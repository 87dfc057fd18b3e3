"""The upgrade notes' repairs of imports and erasures, on one home.

An older release makes each fault. After the upgrade, each file is first imported as it last was,
which is a step of the notes.
"""

import pytest

from tests.compatibility.installation import from_0_8, from_0_9

pytestmark = [pytest.mark.slow, pytest.mark.release]

TRIPLE = "subject,relation,object"
FORM = "Has the standard plan.\n\nPays by invoice.\n\nAgrees to marketing mail.\n"
GRAPHML = """<graphml xmlns="http://graphml.graphdrawing.org/xmlns">
<key id="label" for="node" attr.name="label"/><key id="title" for="node" attr.name="title"/>
<key id="edgelabel" for="edge" attr.name="Edge Label"/>
<graph edgedefault="directed">
<node id="Ida"><data key="title">Engineer</data></node>
<node id="Max"><data key="title">Director</data></node>
<edge source="Ida" target="Max"><data key="edgelabel">reports_to</data></edge>
</graph></graphml>"""


@pytest.fixture(autouse=True)
def _home(site):
    site.run("init --upgraded")


def links(site, entity):
    found = site.run(f"kg query '{entity}' --valid-at now")["links"]
    return sorted(f"{link['relation']} {link['object']}" for link in found)


def repeat_erasure(site, person):
    assert site.run(f"subject find '{person}'")["entries"]
    case = site.run(f"subject erase '{person}' --yes")["case"]
    site.run(f"subject certificate {case} -o {case}.json")


@from_0_9
@pytest.mark.parametrize("was_erased", [False, True])
def test_two_people_in_one_paragraph_are_separated(site, was_erased):
    for person in ("Ann Weller\n\nOn leave until March.", "Bob Tanaka\n\nApproves purchases."):
        site.write("team.md", "## Cleo Marsh\n\nRuns the payroll.\n", f"## {person}")
        site.run("import team.md")
    wanted = site.texts()
    if was_erased:
        site.run("subject erase 'Ann Weller' --yes")
        assert "Bob" not in str(site.texts())

    site.install()
    site.run("import team.md")
    if not was_erased:
        mixed = site.id_of("Bob")
        assert "Ann Weller" in str(site.run(f"history {mixed}"))
        site.run(f"forget {mixed}")
    site.run("import team.md --again team.md:7")
    assert not site.run("subject find 'Ann Weller'")["entries"]
    site.run("import team.md --sync")
    assert site.texts() == wanted


@from_0_9
def test_two_notes_from_one_template_are_separated(site):
    job = "import vault --source vault --sync"
    site.write("vault/Office.md", *(f"Room {number} has desks.\n" for number in range(8)))
    site.write("vault/Ann Weller.md", FORM, "Lives in Linz.")
    site.run(job)
    (site.folder / "vault/Ann Weller.md").unlink()
    site.write("vault/Bob.md", FORM, "Lives in Graz.")
    site.run(job)
    wanted = site.texts()

    site.install()
    site.run(job)
    mixed = [memory["id"] for memory in site.memories() if memory["text"] in FORM]
    assert all("Ann Weller" in str(site.run(f"history {id}")) for id in mixed)
    site.run(f"forget {' '.join(mixed)}")
    site.run(f"{job} --again " + " ".join(f"vault/Bob.md:{line}" for line in (1, 3, 5)))
    site.run("subject erase 'Ann Weller' --yes")
    site.run(job)
    assert site.texts() == wanted


@from_0_9
def test_a_row_with_the_text_of_an_erased_one_is_admitted(site):
    job = "import guests.csv --sync"
    others = "id,guest,text", "1,Cleo,Needs a ramp", "2,Dev,Vegan"
    site.write("guests.csv", *others, "3,Ann,Allergic to peanuts")
    site.run(job)
    site.run(f"forget {site.id_of('peanuts')}")
    site.write("guests.csv", *others, "4,Bob,Allergic to peanuts")
    assert site.run(job)["imported"] == 0

    site.install()
    assert "guests.csv:4" in str(site.run(job)["withheld"])
    site.run(f"{job} --again guests.csv:4")
    site.write("guests.csv", *others, "4,Bob,Allergic to nuts", "3,Ann,Allergic to peanuts")
    site.run(job)
    assert site.texts() == ["Allergic to nuts", "Needs a ramp", "Vegan"]


@from_0_9
def test_revived_rows_are_erased_again_and_the_others_get_one_new_version(site):
    job = "import crm --source crm --sync"
    head = "id,name,status"
    site.write("crm/open.csv", head, "1,Cy,open", "0970,Ann Weller,open", "20,Bob Tanaka,open")
    site.write("crm/closed.csv", head, "2,Di,closed")
    site.run(job)
    site.run(f"forget {site.id_of('Ann')} {site.id_of('Bob')}")
    wanted = site.texts()
    site.write("crm/open.csv", head, "1,Cy,open", "970,Ann Weller,open")
    site.write("crm/closed.csv", head, "2,Di,closed", "20,Bob Tanaka,closed")
    assert site.run(job)["imported"] == 2

    site.install()
    site.run(job)
    for person in ("Ann Weller", "Bob Tanaka"):
        repeat_erasure(site, person)
    site.run(job)
    assert site.texts() == wanted
    assert len(site.run(f"history {site.id_of('Cy')}")["memories"]) == 2


@from_0_9
@pytest.mark.parametrize("has_files", [False, True])
def test_a_forget_by_source_is_repeated(site, has_files):
    jobs = "import notes --source handbook --sync", "import parts.csv --source parts --sync"
    forgets = "forget --source handbook --yes", "forget --source parts --yes"
    site.write("notes/office.md", "Dogs are welcome.")
    site.write("parts.csv", "id,text", "1,Fan 1.0", "2,Pump 1.0")
    site.run("import parts.csv")
    site.write("parts.csv", "id,text", "1,Fan 1.0", "2,Pump 2.0")
    for line in (*jobs, *forgets):
        site.run(line)
    assert site.texts() == ["Dogs are welcome.", "Fan 1.0"]

    site.install()
    for line in (*jobs, *forgets, *jobs) if has_files else forgets:
        site.run(line)
    assert site.texts() == []


@from_0_9
def test_a_sync_ends_a_paragraph_that_was_changed_in_hive_and_in_its_file(site):
    site.write("gate.md", "Use tabs.\n", "The gate closes at nine.")
    site.run("import gate.md")
    site.run(f"update {site.id_of('gate')} --priority 9")
    site.write("gate.md", "Use tabs.\n", "The gate closes at ten.")
    site.run("import gate.md")
    assert "The gate closes at nine." in site.texts()

    site.install()
    site.run("import gate.md")
    site.run("import gate.md --sync")
    assert site.texts() == ["The gate closes at ten.", "Use tabs."]
    site.write("gate.md", "Use tabs.\n", "The gate closes at six.")
    site.run("import gate.md")
    assert site.texts() == ["The gate closes at six.", "Use tabs."]


@from_0_9
def test_a_sync_ends_the_files_that_left_a_folder_before_it_was_named(site):
    job = "import notes --source handbook --sync"
    site.write("notes/office.md", "Dogs are welcome.\n", "Lunch is at noon.")
    site.write("notes/old.md", "Send a fax.")
    site.run("import notes")
    (site.folder / "notes/old.md").unlink()
    site.run(job)
    assert "Send a fax." in site.texts()

    site.install()
    for _ in range(2):
        site.run(job)
        assert site.texts() == ["Dogs are welcome.", "Lunch is at noon."]


@from_0_8
def test_rows_that_became_versions_of_their_neighbours_are_separated(site):
    job = "import parts.csv --source parts --key sku"
    rows = ["a,The fan is blue", "b,The pump is red", "c,The hose is long"]
    site.write("parts.csv", "sku,text", *rows, "x,Ann Weller ordered it")
    site.run("import parts.csv")
    site.run("subject erase 'Ann Weller' --yes")
    rows[1] = "d,The belt is worn"
    site.write("parts.csv", "sku,text", *rows, "x,Ann Weller ordered it")
    site.run("import parts.csv")

    site.install()
    assert site.run(job)["imported"] == 0
    site.run(f"{job} --sync")
    mixed = site.id_of("belt")
    assert "pump" in str(site.run(f"history {mixed}"))
    site.write("parts.csv", "sku,text", *rows)
    site.run(f"forget {mixed}")
    site.run(f"{job} --again")
    belt = site.id_of("belt")
    assert "pump" not in str(site.run(f"history {belt}"))
    site.run(f"kg link {belt} part_of Mill")
    site.write("parts.csv", "sku,text", "d,The belt is new", rows[0], rows[2], "x,Ann Weller paid")
    site.run(f"{job} --sync")
    assert site.texts() == ["The belt is new", "The fan is blue", "The hose is long"]


@from_0_8
def test_outdated_links_end_when_the_earlier_files_are_synced(site):
    unchanged = f"{TRIPLE},valid_until", "api,uses,go,", "api,uses,redis,", "api,uses,tls,"
    files = {
        "may.csv": ("web,uses,pg14,", "web,uses,ftp,"),
        "june.csv": ("web,uses,pg16,", "web,uses,ftp,2020-01-01"),
    }
    for name, rows in files.items():
        site.write(name, *unchanged, *rows)
        site.write("links.csv", *unchanged, *rows)
        site.run("kg import links.csv")
    assert links(site, "web") == ["uses ftp", "uses pg14", "uses pg16"]

    site.install()
    site.run("kg import links.csv --source deps")
    for name in files:
        site.run(f"kg import {name} --source deps --sync")
    assert links(site, "web") == ["uses pg16"]
    site.write("links.csv", *unchanged, "web,uses,pg18,")
    site.run("kg import links.csv --source deps --sync")
    assert links(site, "web") == ["uses pg18"]


@from_0_8
@pytest.mark.parametrize("is_by_time", [False, True])
def test_wrong_graphml_links_are_replaced(site, is_by_time):
    site.write("staff.graphml", GRAPHML)
    site.run("kg import staff.graphml")
    assert links(site, "Engineer") == ["related_to Director"]

    site.install()
    site.run("kg import staff.graphml")
    if is_by_time:
        site.run("forget --since 2020-01-01 --links --yes")
        site.run("kg import staff.graphml --again")
    else:
        (wrong,) = site.run("kg query Engineer")["links"]
        site.run(f"forget {wrong['id']}")
        site.run("kg import staff.graphml")
    assert links(site, "Ida") == ["reports_to Max"]
    assert links(site, "Engineer") == []


@from_0_8
def test_the_copies_of_an_export_in_the_default_namespace_are_forgotten(site):
    original = site.run("remember 'Emil lives in Graz' -n home/eu")["id"]
    site.run("export -n home/eu -o eu.jsonl")
    site.run("import eu.jsonl")

    site.install()
    listed = site.run("list --namespace home")["memories"]
    (copy,) = [memory["id"] for memory in listed if memory["namespace"] == "home"]
    site.run(f"forget {copy}")
    assert site.id_of("Emil") == original
    site.run("import eu.jsonl")
    assert {memory["namespace"] for memory in site.memories()} == {"home/eu"}


@from_0_8
def test_revived_links_are_erased_again(site):
    site.write("links.csv", TRIPLE, "Pump,made_by,Acme", "Ann Weller,works_at,Acme")
    for line in ("kg import links.csv", "subject erase 'Ann Weller' --yes", "kg import links.csv"):
        site.run(line)

    site.install()
    site.run("kg import links.csv")
    repeat_erasure(site, "Ann Weller")
    site.run("kg import links.csv")
    assert links(site, "Ann Weller") == []
    assert links(site, "Pump") == ["made_by Acme"]


@from_0_8
def test_a_forget_is_repeated_for_its_links(site):
    forget = "forget --namespace home/parts"
    site.run("remember 'The pump is red' -n home/parts")
    site.run("kg link Pump made_by Acme -n home/parts")
    site.run(f"{forget} --yes")

    site.install()
    site.run(f"{forget} --links --dry-run")
    assert links(site, "Pump") == ["made_by Acme"]
    site.run(f"{forget} --links --yes")
    assert links(site, "Pump") == []
