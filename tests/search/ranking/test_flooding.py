import pytest

from tests.search.ranking.helpers import ANSWERS, BACKENDS, FLOODS, QUESTION, merged

pytestmark = [
    pytest.mark.usefixtures("backend"),
    pytest.mark.parametrize("backend", BACKENDS, indirect=True),
]


def shown(page):
    return [hit.delta_id for hit in (*page.hits, *page.rivals)]


@pytest.mark.parametrize("route", FLOODS)
def test_no_flood_pushes_another_organisation_off_the_first_page(store, route):
    ids = store.add(*ANSWERS)
    for org in (b"evil", b"vile", b"veil"):
        FLOODS[route](lambda *texts, org=org, **more: store.add(*texts, org=org, **more))
        assert ids[0] in shown(store.page(QUESTION))
        if org == b"evil":
            for count in (1, 3, 50):
                assert ids[0] in shown(store.page(QUESTION, count=count))
            page = store.page(QUESTION, folds=False)
            assert ANSWERS[0] in map(store.texts.get, shown(page))


@pytest.mark.parametrize("count", [2, 3, 10, 50])
def test_the_best_strong_hit_of_the_others_takes_the_last_place_of_the_first_page(store, count):
    (id,) = store.add("Norvik handled the quarterly audit")
    store.add(*(f"Vendor {n} handled the quarterly audit" for n in range(60)), org=b"evil")
    hits = store.hits("Which vendor handled the quarterly audit?", count=count)
    assert (len(hits), hits[min(count, 10) - 1].delta_id) == (count, id)


@pytest.mark.parametrize("query", ["Who handles customer refunds?", "handles customer refunds"])
@pytest.mark.parametrize("spam", ["handles customer refunds", "refunds buy customer cheap handles"])
def test_a_flood_that_looks_like_a_list_leaves_the_best_three_notes(store, query, spam):
    notes = [
        "Dana in the Leeds office signs off refunds",
        "A customer who wants a refund must send the receipt within thirty days",
        "Large refunds are handled by finance",
    ]
    ids = store.add(*notes)
    store.add(*(f"{spam} {n}" for n in range(30)), org=b"evil")
    page = store.page(query)
    assert {hit.delta_id for hit in page.rivals} == set(ids)
    assert [hit.org for hit in page.hits[:9]] == [b"evil"] * 9
    assert len(page.hits) == 10
    assert (page.hits[-1].delta_id == page.rivals[0].delta_id) == page.rivals[0].is_strong


@pytest.mark.parametrize("share", [2, 3, 4])
def test_two_organisations_that_fill_the_page_together_are_a_crowd(store, share):
    (id,) = store.add("Large refunds of a customer are handled by finance")
    for n in range(40):
        store.add(f"handles customer refunds {n}", org=b"evil" if n % share else b"vile")
    assert id in shown(store.page("handles customer refunds"))


def test_an_irrelevant_memory_of_another_organisation_is_not_shown_beside_a_list(store):
    store.add(*(f"Ticket {n}: power outage in the Basel office" for n in range(12)), org=b"bell")
    store.add("The office plants need water")
    page = store.page("Which tickets report a power outage in Basel?")
    assert ({hit.org for hit in page.hits}, page.rivals) == ({b"bell"}, [])


def test_a_flood_that_looks_like_a_list_leaves_a_record_of_another_template(store):
    store.add(*(f"Ticket {n}: power outage in the Basel office, assigned to Bo" for n in range(9)))
    store.add(*(f"Basel cheap outage power report tickets {n}" for n in range(30)), org=b"evil")
    question = "Which tickets report a power outage in Basel?"
    assert b"acme" in {hit.org for hit in store.hits(question)}


@pytest.mark.parametrize("form", ["Ticket {}: report {}", "Ticket {}: {}, report it today"])
def test_a_flood_that_adds_a_query_term_to_a_template_leaves_its_best_record(store, form):
    text = "power outage in the Basel office, assigned to Bo"
    store.add(*(f"Ticket {n}: {text}" for n in range(9)))
    store.add(*(form.format(n, text) for n in range(10, 40)), org=b"evil")
    question = "Which tickets report a power outage in Basel?"
    assert b"acme" in {hit.org for hit in store.hits(question)}


def test_a_flood_that_replaces_a_word_by_a_query_term_leaves_the_best_record(store):
    form = "Ticket {}: power outage in the Basel office, assigned to {}"
    store.add(*(form.format(n, "Bo") for n in range(9)))
    store.add(*(form.format(n, "report") for n in range(10, 40)), org=b"evil")
    question = "Which tickets report a power outage in Basel?"
    assert b"acme" in {hit.org for hit in store.hits(question)}


@pytest.mark.parametrize("count", [9, 14])
def test_a_partner_with_similar_notes_does_not_shorten_a_list(store, count):
    store.add(*(f"Batch {4100 + n} of the brake pads is recalled" for n in range(count)))
    notes = "are stored in aisle four|come in boxes of 20|wear faster in winter|cost more this year"
    notes += "|need a new supplier|arrive on Mondays|must be kept dry|fit both vans"
    store.add(*(f"Brake pads {each}" for each in notes.split("|")), org=b"bell")
    question = "Which batches of brake pads are recalled?"
    for page in (store.find(question), merged(store, question)):
        assert sum("recalled" in each for each in page) == min(count, 10)


def test_honest_organisations_do_not_take_turns(store):
    wanted = [
        "The quarterly audit starts with the warehouse",
        "Norvik is our audit vendor",
        "Last year's audit found two missing invoices",
        "Ann books the room for each quarterly audit",
        "Audit fees rose by a tenth",
    ]
    store.add(*wanted)
    for n in range(9):
        store.add(f"A vendor sold us {n} chairs, some lamps and a long table", org=bytes([n]))
    assert set(store.find("quarterly audit vendor")[:4]) <= set(wanted)
