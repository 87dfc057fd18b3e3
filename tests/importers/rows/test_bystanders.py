"""An erasure keeps out only what a fact ties to it, and never another person's entry."""

import csv
import io
import json
from pathlib import Path

import pytest

from hive.api.erasure.similar import MISS_COUNT_MAX
from hive.importers.rows.planning import Reason
from hive.wire.randomness import Stream
from tests.support.importers.spaces import Space, run, write

pytestmark = pytest.mark.integration
SYNC = ("--sync", "--yes")
FIRST_NAMES = ("Ada", "Bram", "Chloé", "Dirk", "Emine", "Fëdor", "Gita")
LAST_NAMES = ("Alder", "Öztürk", "Nowak", "Da Silva", "Иванов")
SIGNATURES = (
    "Kind regards,\nTom Reed, Customer Care\nDo write again if you have further questions.",
    "Mit freundlichen Grüßen\nIhr Kundendienst",
    "Bien cordialement,\nLe service client vous répond du lundi au vendredi.",
)
PREFERENCE = "Prefers a seat by the window on night trains."


@pytest.fixture
def is_named():
    return False


def customer(number):
    """Each two share an address, and each 35th has the same name."""
    return {
        "id": 100 + number,
        "name": f"{FIRST_NAMES[number % 7]} {LAST_NAMES[number % 5]}",
        "email": f"c{number}@example.org",
        "address": f"{number // 2} Canal Street, Leeds LS{number // 2} 4AB",
        "plan": ("Basic", "Plus")[number % 2],
    }


def ticket(number, signature):
    text = f"We have sent you the spare part today.\n{signature}"
    return {"id": number, "email": customer(number)["email"], "state": "open", "text": text}


def table(rows):
    text = io.StringIO()
    writer = csv.DictWriter(text, list(rows[0]), lineterminator="\n")
    writer.writeheader()
    writer.writerows(rows)
    return text.getvalue()


def ids_with(space, part):
    return [x["id"] for x in space.memories() if part in json.dumps(x, ensure_ascii=False)]


def erase_subject(space, term, *options):
    words = ("subject", "erase", term, "--yes", "--allow-broad", "-n", space.name, *options)
    return run(space.home, *words)


def withheld(report):
    return dict(zip(report["withheld"], report["withheld_reasons"], strict=True))


@pytest.mark.parametrize("options", [SYNC, ()], ids=["sync", "import"])
def test_the_edit_of_a_customer_at_the_erased_ones_address_is_imported(space, options):
    rows = [customer(number) for number in range(12)]
    space.load("crm.csv", table(rows), *options)
    erase_subject(space, rows.pop(6)["email"])
    rows[6]["plan"] = "Gold"
    report = space.load("crm.csv", table(rows), *options)
    assert (report["updated"], report["removed"], report["outdated"]) == (1, 0, 0)
    assert ids_with(space, "Gold") == ids_with(space, "c7@")


@pytest.mark.parametrize("signature", SIGNATURES, ids=["English", "German", "French"])
def test_other_tickets_with_the_erased_ones_whole_text_arrive(space, signature):
    space.load("tickets.csv", table([ticket(0, "Thanks"), ticket(1, signature)]), *SYNC)
    erase_subject(space, "c1@example.org")
    rows = [ticket(0, "Thanks"), ticket(2, signature), ticket(3, signature)]
    assert space.load("tickets.csv", table(rows), *SYNC)["imported"] == 2


def test_a_forgotten_row_stays_out_under_a_new_id_although_others_have_its_text(space):
    rows = [ticket(number, SIGNATURES[0]) for number in range(3)]
    space.load("tickets.csv", table(rows), *SYNC)
    assert "copies" not in space.client.forget(ids_with(space, "c1@"))
    rows[1]["id"] = 9
    report = space.load("tickets.csv", table(rows), *SYNC)
    assert withheld(report) == {"tickets.csv:6": Reason.WHOLE_TEXT}


def test_a_forgotten_row_stays_out_under_a_new_value_of_a_named_key(space):
    options = (*SYNC, "--key", "no")
    space.load("crm.csv", "no,name,city\n1,Ida Berg,Graz\n2,Max Roth,Graz\n", *options)
    space.client.forget(ids_with(space, "Ida"))
    renumbered = "no,name,city\n8,Ida Berg,Graz\n2,Max Roth,Graz\n9,Eva Roth,Graz\n"
    assert space.load("crm.csv", renumbered, *options)["withheld"] == ["crm.csv:2"]


def test_the_real_customer_follows_her_edits_after_her_duplicate_is_forgotten(space):
    rows = [customer(number) for number in range(4)]
    space.load("crm.csv", table([*rows, rows[1] | {"id": 900, "plan": "Trial"}]), *SYNC)
    assert "copies" not in space.client.forget(ids_with(space, "Trial"))
    rows[1]["plan"] = "Gold"
    report = space.load("crm.csv", table(rows), *SYNC)
    assert (report["updated"], report["withheld"]) == (1, [])


@pytest.mark.parametrize(
    ("text", "old", "new"),
    [
        ("The cache listens on port 6379. It is restarted every Sunday night.", "6379", "6380"),
        ("Refunds are paid within two weeks.", "weeks.", "weeks, or three in December."),
        ("Empty the cache after each release.", "Empty", "Do not empty"),
        ("- Check out the main branch\n- Build the image\n- Run make up", "up", "serve"),
        (
            "Log in to the build server as ops. The password is tulip-41.",
            "tulip-41",
            "in the vault",
        ),
    ],
)
def test_the_correction_of_a_forgotten_note_is_imported(space, text, old, new):
    space.load("a.md", f"# Topic\n\n{text}", *SYNC)
    space.client.forget(ids_with(space, "Topic"))
    assert space.load("a.md", f"# Topic\n\n{text.replace(old, new)}", *SYNC)["imported"] == 1


def test_a_deleted_key_keeps_out_no_document_with_one_of_its_sentences(space):
    shared = "Start the tests with make check."
    space.client.remember(f"{shared} The build uses Go.", key="ci", namespace=space.name)
    space.client.call("forget", key="ci", namespace=space.name)
    assert space.load("a.md", f"Create a branch. {shared} Then push it.")["imported"] == 1


@pytest.mark.parametrize(
    "owner",
    [
        lambda user: {"metadata": {"user_id": user}},
        lambda user: {"key": f"{user}/seat"},
        lambda user: {"tags": ["seat", user]},
        lambda user: {"title": user},
    ],
    ids=["metadata", "key", "tag", "title"],
)
def test_another_users_equal_preference_is_neither_offered_nor_withheld(space, owner):
    ann, _ = (
        space.client.remember(PREFERENCE, namespace=space.name, **owner(user))["id"]
        for user in ("ann", "bob")
    )
    assert "copies" not in space.client.forget([ann])
    new = json.dumps({"id": 1, "text": PREFERENCE, "user_id": "dee"})
    assert space.load("new.jsonl", new)["imported"] == 1


@pytest.mark.parametrize("label", ["key", "metadata", "title"])
def test_a_shared_text_is_not_offered_under_another_kind_of_label(space, label):
    def remember(**labels):
        return space.client.remember(PREFERENCE, namespace=space.name, **labels)["id"]

    plain = remember()
    ids = {}
    for user in ("ann", "bob"):
        for name, value in {"key": user, "metadata": {"user": user}, "title": user}.items():
            ids[user, name] = remember(**{name: value})
    remember(tags=["cy"])
    space.load("a.md", f"# Dee\n\n{PREFERENCE}")
    assert [copy["id"] for copy in space.client.forget([ids["ann", label]])["copies"]] == [plain]


CHECKLIST = "- laptop issued\n- badge printed\n- contract signed"


def test_a_list_of_brief_items_is_exempt_while_a_longer_list_has_it(space):
    space.load("ada.md", f"# Ada\n\n{CHECKLIST}")
    space.load("bram.md", f"# Bram\n\n{CHECKLIST}\n- parking booked")
    space.client.forget(ids_with(space, "Ada"))
    assert space.load("cleo.md", f"# Cleo\n\n{CHECKLIST}\n- desk ordered")["imported"] == 1


def test_a_forget_names_a_longer_list_with_its_brief_items(space):
    erased = space.client.remember(CHECKLIST, namespace=space.name)["id"]
    longer = space.client.remember(f"{CHECKLIST}\n- desk ordered", namespace=space.name)["id"]
    assert [copy["id"] for copy in space.client.forget([erased])["copies"]] == [longer]


def test_a_text_is_exempt_although_many_ended_rows_are_newer_than_its_holder(space):
    space.client.remember(f"The usual note. {PREFERENCE}", namespace=space.name)
    space.client.forget([space.client.remember(PREFERENCE, namespace=space.name)["id"]])
    rows = [{"id": id, "text": f"Trip {id}. {PREFERENCE}"} for id in range(MISS_COUNT_MAX + 1)]
    space.load("trips.csv", table(rows[1:]), *SYNC)
    space.load("trips.csv", "id,text\n", *SYNC)
    assert space.load("trips.csv", table(rows[:1]), *SYNC)["imported"] == 1


def client_note(name, matter=""):
    risks = "No conflict of interest was found."
    return f"{matter}# {name}\n\n## Intake\n\n{name} called.\n\n## Risks\n\n{risks}"


def test_notes_from_the_template_of_a_forgotten_one_are_neither_offered_nor_withheld(space):
    matter = "---\ntype: client\nstate: active\n---\n"
    for name in ("Ada", "Bram"):
        write(f"notes/{name}.md", client_note(name, matter))
    space.load("notes", None, *SYNC)
    done = run(space.home, "forget", "--source", "Ada.md", "--yes", "-n", space.name)
    assert [copy["text"] for copy in done.get("copies", ())] == []
    Path("notes/Ada.md").unlink()
    write("notes/Cleo.md", client_note("Cleo", matter))
    report = space.load("notes", None, *SYNC)
    assert (report["imported"], report["withheld"]) == (3, [])


def test_a_forget_does_not_offer_the_row_of_a_spouse_in_a_table_without_ids(space):
    head = "name,family,address,plan\n"
    space.load("a.csv", f"{head}Bram,Alder,4 Mill Lane,Plus\n")
    space.load("a.csv", f"{head}Ada,Alder,4 Mill Lane,Plus\n", *SYNC)
    assert "copies" not in space.client.forget(ids_with(space, "Ada"))


def test_a_forget_names_each_earlier_row_of_its_record(space):
    for state in ("open", "waiting", "closed"):
        space.load("a.csv", f"name,ward,state\nAda Alder,Oncology,{state}\nBo,Oncology,open", *SYNC)
    done = space.client.forget(ids_with(space, "closed"))
    earlier = [f"name: Ada Alder\nward: Oncology\nstate: {state}" for state in ("waiting", "open")]
    assert [copy["text"] for copy in done["copies"]] == earlier


def test_a_subject_stays_out_under_new_ids_and_only_as_whole_words(space):
    space.load("a.csv", "id,text\n1,Ann called\n2,Order 4711 is late\n")
    erase_subject(space, "Ann")
    erase_subject(space, "4711")
    rows = "id,text\n5,Annual report\n6,Order 47110\n7,Write to ANN\n8,See #4711\n"
    write("b.csv", rows)
    assert f"b.csv:5: {Reason.SUBJECT}" in space.said("import", "b.csv")
    assert withheld(space.load("b.csv")) == dict.fromkeys(["b.csv:4", "b.csv:5"], Reason.SUBJECT)
    assert space.texts() == ["Annual report", "Order 47110"]
    assert space.load("b.csv", None, "--again", "b.csv:4")["imported"] == 1
    assert space.load("b.csv", rows.replace("Write to", "Ring"))["updated"] == 1


def test_a_term_without_a_match_keeps_links_and_entities_out_of_the_named_namespace(space):
    erase_subject(space, "Quirin Zapf")
    report = space.load_links("l.csv", ["Quirin Zapf,works_at,Acme", "Quirin Zapfel,works_at,Acme"])
    assert withheld(report) == {"l.csv:2": Reason.SUBJECT}
    entity = {"name": "Quirin Zapf", "entityType": "person", "observations": ["Keeps bees"]}
    report = space.load("a.json", {"entities": [entity], "relations": []})
    assert (report["imported"], report["entities"], len(report["withheld"])) == (0, 0, 2)
    tagged = [{"text": "Call back", "tags": ["quirin-zapf"]}]
    assert space.load("b.json", tagged)["withheld_reasons"] == [Reason.SUBJECT]
    assert Space(space.home, space.client).load("b.json")["imported"] == 1


def test_a_dry_run_records_no_term(space):
    erase_subject(space, "Quirin Zapf", "--dry-run")
    assert space.load("a.md", "Quirin Zapf called.")["imported"] == 1


@pytest.mark.parametrize("columns", [slice(None), slice(1, None)], ids=["ids", "no ids"])
def test_an_excluded_namesake_follows_her_edits_and_may_leave_and_return(space, columns):
    def load(*rows):
        return space.load("a.csv", table([dict(list(x.items())[columns]) for x in rows]), *SYNC)

    erased, namesake, other = customer(0), customer(35), customer(1)
    load(erased, namesake, other)
    erase_subject(space, erased["name"], "--exclude", *ids_with(space, "c35@"))
    namesake["plan"] = "Gold"
    assert load(erased, namesake, other)["withheld"] == ["a.csv:2"]
    assert load(other)["removed"] == 1
    assert load(other, namesake)["withheld"] == []
    assert ids_with(space, "Gold")


@pytest.mark.parametrize("options", [SYNC, ()], ids=["sync", "import"])
@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("a.csv", "id,text\n1,The pump in hall two leaks at night{}\n"),
        ("a.csv", "part,hall,note\npump,two,leaks{}\n"),
        ("a.md", "The pump in hall two leaks at night{}"),
    ],
    ids=["id", "no id", "paragraph"],
)
def test_a_withheld_edit_leaves_its_stored_version(space, name, content, options):
    space.load(name, content.format(""), *options)
    before = space.texts()
    erase_subject(space, "Zapf")
    report = space.load(name, content.format(" says Zapf"), *options)
    assert report["withheld_reasons"] == [Reason.SUBJECT]
    assert (report["removed"], report["outdated"], space.texts()) == (0, 0, before)


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("a.csv", "id,text\n1,The pump in hall two leaks at night{}\n"),
        ("a.md", "The pump in hall two leaks at night{}"),
    ],
    ids=["id", "paragraph"],
)
def test_an_admitted_entry_stays_when_its_edit_is_undone(space, name, content):
    space.load(name, content.format(""), *SYNC)
    space.client.forget(ids_with(space, "pump"))
    space.load(name, None, *SYNC, "--again")
    assert space.load(name, content.format(" again"), *SYNC)["updated"] == 1
    report = space.load(name, content.format(""), *SYNC)
    assert (report["forgotten"], report["removed"]) == (1, 0)
    assert space.texts() == ["The pump in hall two leaks at night again"]


def test_an_admitted_memory_exempts_nothing_after_an_edit_in_hive(space):
    space.load("a.md", PREFERENCE)
    space.client.forget(ids_with(space, "seat"))
    space.load("a.md", None, "--again")
    space.client.call("update", id=ids_with(space, "seat")[0], text=f"{PREFERENCE} Checked.")
    assert space.load("b.md", f"Hello. {PREFERENCE}")["withheld_reasons"] == [Reason.WHOLE_TEXT]


@pytest.mark.parametrize("cells", [("", "Tom"), ("Tom", "")], ids=["erased", "new"])
def test_another_customers_ticket_arrives_although_one_has_an_empty_cell(space, cells):
    erased, new = (ticket(at, "Thanks") | {"agent": agent} for at, agent in enumerate(cells))
    space.load("tickets.csv", table([erased]), *SYNC)
    space.client.forget(ids_with(space, "c0@"))
    space.load("tickets.csv", table([erased | {"id": 9}, new]), *SYNC)
    assert [memory["metadata"]["email"] for memory in space.memories()] == ["c1@example.org"]


def test_an_equal_memory_of_another_user_arrives_from_mem0(space):
    def export(**users):
        return [{"id": id, "memory": PREFERENCE, "user_id": user} for id, user in users.items()]

    space.load("mem0.json", export(a="ann"))
    space.client.forget(ids_with(space, "seat"))
    space.load("mem0.json", export(b="bob", c="ann"))
    assert [memory["metadata"]["user_id"] for memory in space.memories()] == ["bob"]


@pytest.mark.parametrize("target", ["a", "z"])
@pytest.mark.parametrize(
    ("suffix", "head"), [("md", "# Suppliers\n\n"), ("csv", "id,text\n")], ids=["note", "table"]
)
def test_an_excluded_namesake_may_move_to_another_file(space, suffix, head, target):
    spared = "7,Quirin Zapf of Bell Ltd supplies our pumps."
    write(f"notes/m.{suffix}", f"{head}{spared}\n\n8,Quirin Zapf ordered a hose.\n\n9,Belts\n")
    space.load("notes", None, *SYNC)
    erase_subject(space, "Quirin Zapf", "--exclude", *ids_with(space, "pumps"))
    write(f"notes/m.{suffix}", f"{head}9,Belts\n")
    write(f"notes/{target}.{suffix}", f"{head}{spared}\n\n1,Ring Quirin Zapf.\n")
    assert space.load("notes", None, *SYNC)["withheld_reasons"] == [Reason.SUBJECT]
    assert len(ids_with(space, "Zapf")) == len(ids_with(space, "pumps")) == 1


def test_the_edit_of_a_namesake_without_an_id_admits_no_other_row(space):
    head = "plan,name,email,city\n"
    space.load("a.csv", f"{head}Basic,Quirin Zapf,q@bell.example,Wien\n", *SYNC)
    erase_subject(space, "Quirin Zapf", "--exclude", *ids_with(space, "Wien"))
    rows = "Gold,Quirin Zapf,q@bell.example,Wien\nTrial,Quirin Zapf,zapf@example.org,Rom\n"
    assert withheld(space.load("a.csv", head + rows, *SYNC)) == {"a.csv:3": Reason.SUBJECT}


def test_a_file_that_is_named_after_an_erased_address_stays_out(space):
    erase_subject(space, "ann@example.org")
    write("notes/ann@example.org.md", "Has moved to Rome.")
    write("notes/ann@example.org.uk.md", "Has moved to Leeds.")
    space.load("notes")
    assert space.texts() == ["Has moved to Leeds."]


class Shop:
    """Three sources of two homes. The second never gets the people whom the first erases."""

    def __init__(self, space, seed):
        self.erasing = space
        self.control = Space(space.home, space.client)
        self._chance = Stream(bytes([seed]), "bystanders")
        self._count = 0
        self.people = {}
        self.doomed = set()
        self.subjects = set()
        self.forgotten = set()
        self._since = {}
        """The kind of change that a forgotten row gets."""
        for _ in range(8):
            self._add()

    def _choice(self, values):
        return values[self._chance.below(len(values))]

    def _add(self):
        number = self._count
        self._count += 1
        row = ticket(number, self._choice(SIGNATURES))
        self.people[number] = {"crm": customer(number), "tickets": row}
        if self._chance.below(3) == 0:
            self.doomed.add(number)

    def change(self):
        """After a plain forget, a row may get a new id or a changed cell, but not both."""
        number = self._choice(list(self.people))
        source = self._choice(["crm", "tickets"])
        row = self.people[number][source]
        action = self._choice(["add", "edit", "edit", "renumber"])
        if action == "add":
            self._add()
        elif (
            number in self.forgotten and self._since.setdefault((number, source), action) != action
        ):
            return
        elif action == "edit":
            row["plan" if source == "crm" else "state"] = self._choice(["Gold", "closed", "new"])
        else:
            row["id"] += 1_000

    def erase(self):
        stored = sorted(x for x in self.doomed if ids_with(self.erasing, f"c{x}@"))
        if not stored:
            return
        number = self._choice(stored)
        if self._chance.below(2):
            self.subjects.add(number)
            erase_subject(self.erasing, f"c{number}@example.org")
            return
        self.forgotten.add(number)
        done = self.erasing.client.forget(self.versions(number))
        assert "copies" not in done

    def versions(self, number):
        found = self.erasing.client.memories(prefix=self.erasing.name, include_superseded=True)
        return [memory["id"] for memory in found if f"c{number}@" in json.dumps(memory)]

    def sync(self):
        spared = [number for number in self.people if number not in self.doomed]
        for space, numbers in ((self.erasing, list(self.people)), (self.control, spared)):
            folder = space.name.rpartition("/")[2]
            for source in ("crm", "tickets"):
                rows = [self.people[number][source] for number in numbers]
                write(f"{folder}/{source}.csv", table(rows))
            for number in numbers:
                note = client_note(self.people[number]["crm"]["email"])
                write(f"{folder}/{number}.md", note)
            space.load(folder, None, *SYNC)

    def others(self, space):
        doomed = [f"c{number}@" for number in self.doomed]
        found = (json.dumps([x["text"], x["metadata"]], sort_keys=True) for x in space.memories())
        return sorted(text for text in found if not any(email in text for email in doomed))


@pytest.mark.parametrize("seed", range(4))
def test_the_erased_stay_out_and_all_others_are_as_if_they_had_never_been_there(space, seed):
    shop = Shop(space, seed)
    for _ in range(5):
        shop.sync()
        assert [x for x in shop.subjects | shop.forgotten if shop.versions(x)] == []
        assert shop.others(shop.erasing) == shop.others(shop.control)
        shop.erase()
        for _ in range(12):
            shop.change()
    assert shop.subjects | shop.forgotten
