"""The first page of a recall, on every backend: updates, time and the second hop."""

from dataclasses import replace

import pytest

from hive.memory.queries.ranking import Candidate
from hive.search.backend import Query, Role
from hive.search.index import SearchIndex
from hive.search.ranking.page import build_page
from tests.search.helpers import (
    EMBEDDER,
    FILLER,
    Memories,  # noqa: F401
)
from tests.search.ranking.helpers import ANSWERS, BACKENDS, FLOODS, NOW_MS, QUESTION, merged, ms

pytestmark = [
    pytest.mark.usefixtures("backend"),
    pytest.mark.parametrize("backend", BACKENDS, indirect=True),
]


@pytest.mark.parametrize("copy_count", [1, 2])
def test_a_reworded_update_is_as_strong_as_the_statement_that_it_passes(store, copy_count):
    old, new, *_ = store.add("Ann lives in Paris", *["Ann moved to Berlin"] * copy_count)
    assert [x.delta_id for x in store.hits("Where does Ann live?") if x.is_strong] == [new, old]


def test_ended_memories_come_last_but_stay_on_the_page(store):
    old, new = "The gate code is 4711", "Since the repair, the code for the yard gate has been 9022"
    store.add(new, *(f"The gate of shed {n} squeaks" for n in range(20)))
    store.add(old, valid_until_ms=ms("2024-06-01"))
    found = store.find("gate code")
    assert (found[0], found[-1], len(found)) == (new, old, 10)
    assert store.find("gate code", count=1) == [new]
    assert store.find("gate code", valid_at_ms=ms("2023-01-01"))[0] == old
    assert store.find("What was the gate code in 2023?")[0] == old


def test_many_ended_memories_do_not_bury_the_current_one(store):
    store.add(*(f"The gate code is {n}" for n in range(40)), valid_until_ms=ms("2024-06-01"))
    store.add(new := "Since the repair, the code for the yard gate has been 9022")
    assert store.find("gate code")[0] == new


def test_only_a_known_invalidation_by_the_same_organisation_demotes(store):
    safe, leaks = "Valve nine is safe", "An inspection found that valve nine leaks"
    (_, target) = store.add(leaks, safe)
    ending = {"role": Role.INVALIDATE, "target": target, "valid_until_ms": NOW_MS - 1}
    store.add("", org=b"bell", **ending)
    before_ms = store.written_ms
    assert store.find("is valve nine safe?")[0] == safe
    (id,) = store.add("", **ending)
    found = store.find("is valve nine safe?")
    assert (found[0], found[-1]) == (leaks, safe)
    assert store.find("was valve nine safe in 2020?")[-1] == safe
    assert store.find("is valve nine safe?", as_of_ms=before_ms)[0] == safe
    assert store.find("is valve nine safe?", hidden=frozenset([id]))[0] == safe


@pytest.mark.parametrize(
    ("question", "old", "new"),
    [
        ("What is the gate code", "The gate code is 4711", "The gate code was changed to 9022"),
        ("Where does Ann live", "Ann lives in Paris", "Update: Ann now lives in Berlin"),
        ("When is the standup", "The standup is at 9:00", "The standup moved to 10:00 for good"),
        ("Where does Ann live", "Ann lives in Paris", "Ann moved to Berlin"),
        ("What does Otto study", "Otto studies law", "Otto is now studying history"),
        ("Who leads the audit", "Bob leads the audit", "Carol took over the audit from Bob"),
        ("What is the initial timeout", "The initial timeout is 5 s", "The initial timeout is 9 s"),
        ("What is the command used to deploy", "Deploy command: ship", "Deploy command: release"),
        ("What is the balance", "The balance is $500", "The balance is -$500"),
        ("What is the rent", "The rent is 900 euros", "The landlord raised the rent to 950 euros"),
    ],
)
def test_the_newer_of_two_close_matches_wins_unless_the_past_is_asked(store, question, old, new):
    store.add(old)
    store.add(new, org=b"bell")
    assert store.find(f"{question}?")[:2] == [new, old]
    assert store.find(f"{question} originally?")[:2] == [old, new]


@pytest.mark.parametrize(
    ("later", "is_update"),
    [
        ("The price of the licence went up to 240 dollars", True),
        ("We now pay 240 dollars for the licence", True),
        ("Kim says that the licence costs 240 dollars", True),
        ("The licence now covers 12 seats", False),
        ("The licence discount is now 20 dollars", False),
        ("The hosting now costs 50 dollars", False),
        ("The cost of hosting rose to 50 dollars", False),
        ("Kim asked whether the licence costs 300 dollars", False),
        ("Kim asked how much the licence costs", False),
        ("Does the licence cost 300 dollars?", False),
        ("How much does the licence cost?", False),
    ],
)
def test_a_reworded_update_wins_but_a_question_or_another_fact_does_not(store, later, is_update):
    store.add(fact := "The licence costs 200 dollars", later)
    assert store.find("How much does the licence cost?")[0] == (later if is_update else fact)


@pytest.mark.parametrize(
    "case",
    [
        "Wie viel kostet das Abo?|Das Abo kostet 30 Euro|Das Abo stieg auf 35 Euro"
        "|Das Abo spart 25 Euro|Das Ticket kostet jetzt 40 Euro",
        "Сколько стоит обед?|Обед стоит 400 рублей|За обед теперь платим 500 рублей"
        "|Обед теперь длится 45 минут",
        "Wer leitet das Labor?|Petra leitet das Labor|Die Leitung des Labors liegt bei Sven"
        "|Sven putzt das Labor",
        "王伟住在哪里？|王伟住在北京|王伟从北京搬到了上海|王伟喜欢喝茶",
        "会议室的租金是多少？|会议室的租金是500元|会议室租金涨到了600元|会议室的押金是800元",
    ],
    ids=["to", "now", "root", "old value", "characters"],
)
def test_a_reworded_update_wins_in_other_languages(store, case):
    question, fact, update, *others = case.split("|")
    store.add(fact, *others)
    assert store.find(question)[0] == fact
    store.add(update, org=b"bell")
    assert store.find(question)[:2] == [update, fact]


@pytest.mark.parametrize(
    "case",
    [
        "What kind of writing does Tim do?|Tim is writing a fantasy novel that brings him joy"
        "|Tim loves writing and reading to stay motivated and push himself to improve",
        "Who is Lily's doctor?|Lily's doctor is Dr Patel|Lily's doctor recommended Pilates",
        "What is Tom allergic to?|Tom is allergic to peanuts|Tom's son is allergic to milk",
        "How much does Lars earn?|Lars earns 3000 euros|Lars now donates 50 euros",
        "Where does Ann live?|Ann lives in Paris|Ann's sister moved to Rome",
        "Where does Gil live?|Gil lives in Cork|Gil flew from Cork to Oslo",
        "Who edits the newsletter?|Farah edits the newsletter|Farah sent the newsletter to Colm",
        "陈刚住在哪里？|陈刚住在南京|陈刚从南京飞到了成都",
    ],
    ids=["loose", "predicate", "possessive", "magnitude", "narrowed", "trip", "delivery", "zh"],
)
def test_a_later_remark_on_the_same_topic_does_not_win(store, case):
    question, fact, remark = case.split("|")
    store.add(fact, remark)
    assert store.find(question)[0] == fact


@pytest.mark.parametrize(
    ("later", "is_update"),
    [
        ("The gate is now closed", True),
        ("The gate now has a new lock", False),
        ("The gate needs new paint every year", False),
    ],
)
def test_a_match_without_further_words_yields_only_to_a_word_in_its_place(store, later, is_update):
    store.add(fact := "The gate is open", later)
    assert store.find("Is the gate open?")[0] == (later if is_update else fact)


def test_a_later_remark_that_matches_better_follows_the_answer(store):
    store.add(fact := "The code for the gate is 4711", remark := "Bo forgot the gate code")
    assert store.find("What is the gate code?")[:2] == [fact, remark]
    assert store.find("Who forgot the gate code?")[0] == remark


@pytest.mark.parametrize(
    "case",
    [
        "What is Ida Ferrow's job?|Ida Ferrow is a nurse"
        "|Ida Ferrow lives in Graz|Ida Ferrow is allergic to walnuts",
        "Who is responsible for the billing service?|The Atlas team owns the billing service"
        "|The billing service listens on port 8040|The billing service is written in Go",
        "¿A qué se dedica Nuria Salcedo?|Nuria Salcedo es abogada"
        "|Nuria Salcedo vive en Soria|Nuria Salcedo tiene 41 años",
        "Сколько лет Вере Лосевой?|Вере Лосевой исполнилось 34"
        "|Вера Лосева работает в банке|Вера Лосева живёт в Твери",
        "蓝湖餐厅的地址是什么？|蓝湖餐厅位于中山路18号|蓝湖餐厅晚上九点关门|蓝湖餐厅的老板姓周",
    ],
    ids=["en", "service", "es", "ru", "zh"],
)
def test_facts_that_share_only_the_subject_are_weak_and_follow_the_answer(store, case):
    question, answer, *others = case.split("|")
    store.add(*others)
    assert {hit.is_strong for hit in store.hits(question)} == {False}
    (id,) = store.add(answer, org=b"bell")
    for hits in (store.hits(question), store.hits(question, count=50)):
        assert hits[0].delta_id == id
        assert [hit.delta_id for hit in hits if hit.is_strong] == [id]
    assert merged(store, question)[0] == answer


def test_a_later_statement_of_the_same_form_replaces_only_the_same_fact(store):
    store.add(job := "Ida Ferrow is a dentist", "Ida Ferrow is a vegetarian")
    assert store.find("What is Ida Ferrow's job?")[0] == job
    store.add(job := "Ida Ferrow is a teacher")
    assert store.find("What is Ida Ferrow's job?")[0] == job


def test_a_stored_question_is_weak_and_follows_its_answer(store):
    store.add(question := "Who fixed the old ferry?", "The ferry is blue")
    assert not any(hit.is_strong for hit in store.hits(question))
    store.add(answer := "Yara fixed the old ferry after the storm")
    assert store.find(question)[0] == answer


@pytest.mark.parametrize(
    "case",
    [
        "Which ward is Dr. Roy on?|Dr. Roy is on Ward 7",
        "Which CI system builds the app?|The app is built on Jenkins",
        "Wie lang ist meine Kündigungsfrist?|Meine Kündigungsfrist beträgt vier Wochen",
    ],
    ids=["abbreviation", "few terms", "de"],
)
def test_the_question_itself_stored_later_stays_behind_its_answer(store, case):
    question, answer = case.split("|")
    store.add(answer, question)
    assert store.find(question)[0] == answer


@pytest.mark.parametrize(
    "case",
    [
        "Who leads Project Eagle?|Project Eagle is led by Ines|Karl now leads Project Falcon",
        "What is the rent of unit 12?|Unit 12 rents for 900 euros|The rent of unit 14 is 950 euros",
        "Где живёт Анна Орлова?|Анна Орлова живёт в Туле|Анна Белова живёт в Твери",
    ],
    ids=["name", "number", "ru"],
)
def test_a_fact_about_a_sibling_is_weak_and_replaces_nothing(store, case):
    question, answer, sibling = case.split("|")
    (id,) = store.add(answer)
    store.add(sibling)
    hits = store.hits(question)
    assert [hit.delta_id for hit in hits if hit.is_strong] == [hits[0].delta_id] == [id]


def test_the_note_on_a_release_goes_before_better_worded_ones_on_its_siblings(store):
    store.add(note := "In 2.1.1 the label printer no longer jams on long addresses")
    store.add(*(f"Release {x} changed little" for x in ("2.1.2", "2.2.1", "1.1.2")))
    assert store.find("What changed in release 2.1.1?")[0] == note


def test_records_that_a_list_question_does_not_ask_for_stay_behind(store):
    tickets = "export times out, customer Acorn", "login fails on Safari, customer Birch"
    opened = store.add(*(f"Ticket SUP-{n}: {x}, status open" for n, x in enumerate(tickets, 101)))
    failed = store.add(*(f"Deploy {n} of checkout failed after 3 minutes" for n in (200, 204)))
    store.add(*(f"Ticket SUP-{n}: {x}, status closed" for n, x in enumerate(tickets, 111)))
    store.add("Deploy 207 of checkout succeeded after 10 minutes")
    for question, ids in (("Which tickets are open?", opened), ("Which deploys failed?", failed)):
        assert {hit.delta_id for hit in store.hits(question)[:2] if hit.is_strong} == set(ids)


@pytest.mark.parametrize(
    "case",
    [
        "What is the billing service's timeout?|The billing service has a 30 second timeout"
        "|Deploy 207 of checkout succeeded after 10 minutes",
        "When does the shop open?|The shop opens at 8|The shop closes at 18",
        "When does Mia's flight leave?|Mia's flight leaves at 08:10|Mia's flight lands at 11:45",
        "How much does the licence cost?|The licence costs 900 euros"
        "|The proposal to raise the licence to 1,200 euros was rejected",
    ],
    ids=["no shared word", "opposite", "other end", "rejected"],
)
def test_a_later_value_of_the_same_kind_does_not_replace_another_fact(store, case):
    question, fact, other = case.split("|")
    store.add(fact, other)
    assert store.find(question)[0] == fact


@pytest.mark.parametrize(
    "query",
    [
        "Was wissen wir über Priya?",
        "What's new with Priya?",
        "What do we know about Priya?",
        "Tell me about Priya",
        "Could you tell me about Priya",
    ],
)
def test_any_fact_about_the_subject_answers_an_open_question(store, query):
    *ids, _ = store.add("Priya is allergic to peanuts", "Priya leads the data team", "Bo knows Go")
    assert {hit.delta_id for hit in store.hits(query) if hit.is_strong} == set(ids)


@pytest.mark.parametrize(
    "case",
    [
        "What is the guest wifi password?|The guest wifi password is maple-88"
        "|OPS-104: password reset email not sent",
        "What is the staging db port?|staging db port 5433|prod db port changed to 6432",
        "What does the user like to drink?|User drinks green tea|user likes short answers",
        "alloy seawater|Alloy 625 resists seawater|Seawater corrodes plain steel",
    ],
    ids=["ticket", "sibling", "verb", "keywords"],
)
def test_a_later_terse_note_about_something_else_does_not_win(store, case):
    question, fact, other = case.split("|")
    store.add(fact, other)
    assert store.find(question)[0] == fact


def test_records_with_more_of_the_query_go_before_a_note_that_starts_with_its_name(store):
    store.add(ticket := "OPS-105: CSV export times out, assigned to Lena", "Lena knows Python")
    assert store.find("Which tickets are assigned to Lena?")[0] == ticket


def test_records_that_lack_only_the_verb_of_a_list_question_stay_strong(store):
    ids = store.add(*(f"Ticket {n}: power outage in the Basel office" for n in range(9)))
    hits = store.hits("Which tickets report a power outage in Basel?")
    assert {hit.delta_id for hit in hits if hit.is_strong} == set(ids)


def test_a_later_note_on_another_version_does_not_replace_the_one_asked_for(store):
    notes = [f"In {x} the label printer no longer jams" for x in ("1.1.2", "2.1.2", "1.3.2")]
    store.add(*notes)
    assert store.find("What changed in release 1.1.2?")[0] == notes[0]


@pytest.mark.parametrize("question", ["Is the gate code 4711?", "Is the gate code still 4711?"])
def test_an_update_wins_although_the_question_has_the_old_value(store, question):
    store.add("The gate code is 4711", new := "The gate code was changed to 9022")
    assert store.find(question)[0] == new


@pytest.mark.parametrize(
    "case",
    [
        "Who coaches the Falcons?|Pete Marsh coaches the Falcons"
        "|The Falcons have a new trainer, Asha Bell",
        "Где живёт Пётр Ильич?|Пётр Ильич живёт в Туле|Петру Ильичу пришлось переехать в Сочи",
    ],
    ids=["value first", "inflected name"],
)
def test_another_name_in_an_update_need_not_be_another_subject(store, case):
    question, old, new = case.split("|")
    store.add(old, new)
    assert store.find(question)[:2] == [new, old]


@pytest.mark.parametrize(
    "prompt",
    [
        "I am writing the weekly summary and must check one detail before I send it to everybody. "
        "Where does Marta live? Please answer briefly.",
        "Quick one, since nobody in the chat could tell me and the wiki seems to be out of date: "
        "where does Marta live?",
        "I have a parcel here for Marta. Where does she live? Please answer in one line.",
    ],
    ids=["middle", "after a colon", "pronoun"],
)
def test_an_update_wins_for_the_question_in_a_long_prompt(store, prompt):
    old, new = "Marta lives in Lisbon", "Marta moved to Rotterdam last month"
    store.add(old, "Marta took the minutes")
    assert store.find(prompt)[0] == old
    store.add(new, "Bo lives in Rome now")
    assert store.find(prompt)[:2] == [new, old]


@pytest.mark.parametrize(
    "case",
    [
        "Is the minimum order still 50 units?|The minimum order is 50 units"
        "|Minimum order lowered to 20 units",
        "Le loyer du bureau est-il de 2000 euros ?|Le loyer du bureau est de 2000 euros"
        "|Le loyer du bureau passe à 2300 euros",
    ],
    ids=["en", "fr"],
)
def test_a_yes_or_no_question_gets_the_new_value_as_a_strong_hit(store, case):
    question, old, new = case.split("|")
    ids = store.add(old, new)
    first = store.hits(question)[0]
    assert (first.delta_id, first.is_strong) == (ids[1], True)


def test_a_yes_or_no_question_is_not_answered_by_a_sibling(store):
    store.add(fact := "Project Eagle is on track", "Project Falcon is no longer on track")
    assert store.find("Is Project Eagle on track?")[0] == fact


def test_a_weekday_that_a_memory_names_still_selects_it(store):
    store.add(friday := "Bo is on call on Friday", "Ann is on call on Monday")
    assert store.find("Who is on call on Friday?")[0] == friday


def test_a_long_prompt_gets_a_strong_hit_only_about_its_subject(store):
    opening = "I am preparing a short handover note for a colleague who starts soon."
    ids = store.add("The minimum order is 50 units", "Bo lives in Rome")
    hits = store.hits(f"{opening} What is the minimum order? Please cite your source.")
    assert [hit.delta_id for hit in hits if hit.is_strong] == ids[:1]
    hits = store.hits(f"{opening} Her name is Marta. Where does she live? Please cite your source.")
    assert not any(hit.is_strong for hit in hits)


def test_an_update_about_another_person_does_not_win(store):
    store.add(fact := "Ines starts work at 8", "Wim begins work at 10 these days")
    assert store.find("When does Ines start work?")[0] == fact


def test_every_query_term_is_not_enough_for_a_strong_match(store):
    question = "Where is the team dinner?"
    store.add("The team dinner starts at 19:00")
    assert not any(hit.is_strong for hit in store.hits(question))
    answer = store.add("The team dinner is at Casa Verde")
    assert [hit.delta_id for hit in store.hits(question) if hit.is_strong] == answer


def test_the_note_on_the_version_asked_for_is_first_although_others_have_more_terms(store):
    store.add(note := "Shipped v1.2.3, which took the night crew" + " much longer than planned" * 6)
    store.add(*(f"Release {x} changed little" for x in ("1.2.1", "1.3.1", "2.2.1")))
    assert store.find("What changed in release 1.2.3?")[0] == note


def test_an_update_may_shorten_a_name_but_not_change_a_number(store):
    store.add("Mara Lind lives in Paris", moved := "Mara moved to Berlin")
    assert store.find("Where does Mara Lind live?")[0] == moved
    store.add(fact := "Halle 7 kostet 900 Euro", "Halle 8 kostet jetzt 950 Euro")
    assert store.find("Wie viel kostet Halle 7?")[0] == fact


@pytest.mark.parametrize(
    "case",
    [
        "Qui garde Maëlle ?|La nounou de Maëlle est Sidonie|La nounou de Maëlle est désormais Awa",
        "What is the mortgage rate?|Our mortgage rate is 4.9%|We now pay 4.1% on the home loan",
    ],
    ids=["weak answer", "no query term"],
)
def test_an_update_wins_although_it_matches_the_question_poorly(store, case):
    question, old, new = case.split("|")
    store.add(old, new)
    assert store.find(question)[:2] == [new, old]


def test_of_two_long_notes_that_tie_the_later_is_first(store):
    notes = " ".join(FILLER[:16])
    store.add(f"{notes} The rent is 900 euros", new := f"{notes} The rent went up to 950 euros")
    assert store.find("What is the rent?")[0] == new


def test_the_classifier_does_not_read_long_texts(store, monkeypatch):
    store.add(
        *(f"The rent of the hall is {n} euros, {' '.join(FILLER[n : n + 4])}" for n in (1, 5, 9))
    )
    monkeypatch.setattr("hive.search.answers.classifier._scores", lambda *_: pytest.fail("read"))
    assert store.hits("What is the rent of the hall?")[0].is_strong


@pytest.mark.parametrize("is_later", [True, False])
def test_a_hit_that_nearly_matches_a_strong_one_is_strong_only_if_it_is_later(is_later):
    strong = Candidate(b"a", 100, b"", True, words=bytes(200), stated=5)
    near = Candidate(b"b", 80, b"", False, words=bytes(200), stated=9 if is_later else 1)
    far = near._replace(delta_id=b"c", score=50)
    query = Query("Who leads the club?", (), 10)
    hits = build_page(lambda _: ([strong, near, far], True), query, bytes.decode).hits
    assert [hit.is_strong for hit in hits] == [True, is_later, False]


def test_a_memory_that_is_not_valid_yet_follows_the_current_one(store):
    store.add(current := "The code of the yard gate is 4711")
    store.add(upcoming := "The gate code is 9022", valid_from_ms=ms("2030-01-01"))
    assert store.find("What is the gate code?")[:2] == [current, upcoming]
    assert store.find("What is the gate code in 2030?")[0] == upcoming


def test_a_duplicate_that_is_not_valid_yet_neither_renews_nor_hides_a_current_one(store):
    old, new = store.add(text := "The safe code is 4444", "The safe code is 5555")
    (upcoming,) = store.add(text, org=b"bell", valid_from_ms=ms("2030-01-01"))
    hits = store.hits("What is the safe code?")[:3]
    assert hits[0].delta_id == new
    assert {(x.delta_id, x.duplicate_count) for x in hits[1:]} == {(old, 0), (upcoming, 0)}
    (again,) = store.add(text)
    assert list(store.hits("What is the safe code?")[0].ids) == [old, again]


def test_a_newer_memory_about_something_else_does_not_win(store):
    store.add(wanted := "The code of gate 7 is 4711", "The code of gate 8 is 9022")
    assert store.find("What is the code of gate 7?")[0] == wanted
    store.add(wanted := "Ann lives in Paris", "Bob lives in Paris", "Ann likes Paris")
    store.add("Ann took the minutes", "Ann moved the talk to Friday", "Ann's sister lives in Rome")
    assert store.find("Where does Ann live?")[0] == wanted


def test_the_latest_of_many_readings_wins_and_a_future_date_does_not(store):
    store.add("Disk usage is 1 percent", created_at_ms=ms("2030-01-01"))
    store.add(*(f"Disk usage is {n} percent" for n in range(10, 70)))
    assert store.find("disk usage", count=1) == ["Disk usage is 69 percent"]
    assert store.find("How high is the disk usage?")[0] == "Disk usage is 69 percent"


def test_a_date_in_the_question_selects_by_the_time_of_writing(store):
    store.add(may := "We shipped the scanner", created_at_ms=ms("2023-05-20"))
    store.add("Yesterday we shipped the printer", created_at_ms=ms("2023-07-20"))
    store.add(recent := "We shipped the kiosk", created_at_ms=ms("2026-03-10T09:00"))
    store.add("We shipped the router")
    for question, wanted in [
        ("What happened in May 2023?", may),
        ("What did we ship in May 2023?", may),
        ("What did we ship yesterday?", recent),
        ("What happened last Tuesday?", recent),
    ]:
        first = store.hits(question)[0]
        assert (store.texts[first.delta_id], first.is_strong) == (wanted, True)
    month = {"since_ms": ms("2023-05-01"), "until_ms": ms("2023-06-01")}
    assert store.find("What happened in May 2023?", **month) == [may]
    assert store.find("What happened?", **month) == [may]
    assert not any(hit.is_strong for hit in store.hits("Who won the chess match in May 2023?"))


def test_a_doubtful_date_does_not_cost_the_best_match_its_place(store):
    store.add(wanted := "The ferry timetable hangs in the hall", created_at_ms=ms("2020-01-01"))
    for day in ("2026-03-06", "2026-03-10", "2026-03-11", "2026-01-15"):
        store.add(f"The ferry was late ({day[-2:]})", created_at_ms=ms(day))
    for words in ("on Friday", "today", "in January", "in 2026", "on the last day", "from Jan"):
        assert store.find(f"ferry timetable {words}")[0] == wanted


def test_an_unrelated_question_has_no_strong_hit(store):
    assert store.hits("Does the fence need paint?")[0].is_strong
    hits = store.hits("Who painted the Mona Lisa?")
    assert hits
    assert not any(hit.is_strong for hit in hits)


BRIDGE = "Mara Lind founded Norvik Freight after the flood"
SECOND = "Norvik Freight\nIts trucks leave from Tromsø"
HOP = "Which town hosts the company that Mara Lind founded?"


def test_the_second_hop_follows_a_name_through_readable_memories_only(store):
    store.add(SECOND, *(f"The company picnic of {n} was in a small town" for n in range(120)))
    store.add(BRIDGE, namespace="private")
    assert SECOND not in store.find(HOP)
    store.add(BRIDGE)
    assert store.find(HOP)[:2] == [BRIDGE, SECOND]
    store.add(*(f"Norvik Freight {word}" for word in FILLER), org=b"evil")
    assert SECOND in store.find(HOP)


def test_a_german_noun_earns_no_subject_bonus(store):
    store.add(answer := "Im Keller liegt die Datei mit den alten Rechnungen aus dem letzten Jahr")
    store.add("Datei mit Rechnungen fehlt")
    assert store.find("Wo liegt die Datei mit Rechnungen?")[0] == answer


@pytest.mark.parametrize(
    ("question", "answer", "other"),
    [
        ("鍵はどこですか", "予備の鍵が受付にある", "会議は月曜日です"),
        (
            "Ai bán dừa ở chợ?",
            "Cô Lan là người bán dừa của làng này",
            "Bạn đưa chó và bàn dựa cho tôi",
        ),
    ],
)
def test_a_single_kanji_matches_and_vietnamese_accents_decide(store, question, answer, other):
    store.add(answer, other)
    assert store.find(question)[0] == answer


def test_an_exact_page_depends_only_on_the_visible_memories(store):
    store.add(*ANSWERS, BRIDGE, SECOND, source="notes", created_at_ms=ms("2023-05-02"))
    for route in ("folding", "hop", "recency", "ended"):
        FLOODS[route](lambda *x, org=route[0], **more: store.add(*x, org=org.encode(), **more))
    # The same memories in reverse order, among others that are forgotten or unreadable.
    other, entries = SearchIndex(None, EMBEDDER), []
    for each in reversed(store.entries):
        twin = replace(each, delta_id=each.delta_id[::-1])
        entries += [each, twin, replace(twin, namespace="private")]
    other.feed(replace(each, row_id=row) for row, each in enumerate(entries, 1))
    other.forget(range(2, len(entries), 3))
    for text in (QUESTION, HOP, "the fence"):
        query = Query(text, ("n",), 10, is_exact=True, folds=True, now_ms=NOW_MS)
        one, two = (build_page(x.query, query, store.texts.get) for x in (store.index, other))
        assert one == two
        assert one.is_exact


@pytest.mark.parametrize("query", ["refunded", "Which order was refunded?", "originally refunded"])
def test_ties_have_one_order_at_every_count(store, query):
    store.add(*(f"Order {7_000 + number} was refunded" for number in range(60)))
    longest = store.find(query, count=60)
    for count in (1, 5, 10, 11, 20, 35):
        assert store.find(query, count=count) == longest[:count]
