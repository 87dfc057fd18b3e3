"""Recall in languages other than English, on both backends."""

from contextlib import closing
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hive.memory.queries.ranking import Candidate
from hive.search.backend import Entry, Query
from hive.search.deferred import Deferred
from hive.search.embedders.static import StaticEmbedder
from hive.search.index import SearchIndex, SearchIndexConfig
from hive.search.ranking.question import strong_matcher
from hive.search.ranking.reranking import rerank
from hive.search.storage.hnsw import VectorsConfig
from hive.search.text.analysis import analyse_query, terms, variant_terms
from hive.search.text.languages import detect

EMBEDDER = StaticEmbedder()
# A memory, another form of one of its words, a question that it answers, and one that it does not.
CASES = {
    "de": (
        "Die Pumpen stehen in den alten Häusern",
        "Haus",
        "Wo ist die Pumpe?",
        "Wer hat die Rechnung bezahlt?",
    ),
    "es": (
        "Los técnicos repararon las bombas en la planta",
        "reparar",
        "¿Quién reparó la bomba?",
        "¿Cuándo sale el tren de la tarde?",
    ),
    "fr": (
        "Les chevaux sont dans l'écurie",
        "cheval",
        "Où est le cheval ?",
        "Qui a payé la facture ?",
    ),
    "tr": (
        "Kitaplar büyük bir odada duruyor",
        "kitap",
        "Kitap hangi odada?",
        "Faturayı kim ödedi?",
    ),
    "ru": (
        "Новый насос стоит в подвале",
        "нового насоса",
        "Где стоят насосы?",
        "Кто оплатил счёт в банке?",
    ),
    "el": (
        "Η αντλία βρίσκεται στο υπόγειο",
        "υπογείου",
        "Πού βρίσκεται η αντλία;",
        "Ποιος πλήρωσε το τιμολόγιο;",
    ),
    "ar": ("المهندسون يعملون في المصنع", "مصنع", "أين المهندسون؟", "من دفع الفاتورة؟"),
    "zh": ("新的水泵安装在地下室", "水泵", "水泵安装在哪里？", "谁支付了发票？"),
    "th": ("ปั๊มน้ำอยู่ในห้องใต้ดิน", "น้ำ", "ปั๊มน้ำอยู่ที่ไหน", "ใครจ่ายค่าโทรศัพท์"),
}
FILLER = [f"Crate {number} was shipped" for number in range(300)]
"""With so many rows, Postgres picks its candidates from the sketch."""


@pytest.fixture(params=["embedded", pytest.param("postgres", marks=pytest.mark.slow)])
def make_index(request):
    if request.param == "embedded":
        yield lambda embedder: SearchIndex(None, embedder)
        return
    url = request.getfixturevalue("postgres_url")
    from hive.search.postgres.index import PostgresIndex
    from hive.store.postgres.database import Database

    with closing(Database(url, b"org", b"node")) as database:
        yield lambda embedder: PostgresIndex(database, embedder)


def filled(index, texts):
    index.feed(Entry(row, row.to_bytes(32), "n", text) for row, text in enumerate(texts, 1))
    return index


def ask(index, text, **options):
    hits, _ = index.query(Query(text, ("n",), 10, **options))
    return [(int.from_bytes(hit.delta_id), hit.is_strong) for hit in hits]


def test_each_language_is_stemmed_and_only_answers_are_strong(make_index):
    index = filled(make_index(EMBEDDER), [*(case[0] for case in CASES.values()), *FILLER])
    for row, (code, (text, form, answered, unanswered)) in enumerate(CASES.items(), 1):
        assert detect(text).code == code
        assert ask(index, form, is_keyword=True) == [(row, True)], code
        assert ask(index, form)[0] == ask(index, answered)[0] == (row, True), code
        assert not any(is_strong for _, is_strong in ask(index, unanswered)), code
        assert index.matcher(answered)([text, unanswered]) == [True, False], code


def test_an_answer_in_another_language_beats_poor_word_matches(make_index):
    texts = [
        "The doctor visits patients in the mornings",
        *(f"Поезд {n} приходит" for n in range(300)),
    ]
    meanings = [texts[0], *(f"Train {n} arrives" for n in range(300))]
    translator = SimpleNamespace(name="translator", dimensions=EMBEDDER.dimensions)
    index, model = filled(make_index(Deferred(translator)), texts), Deferred(EMBEDDER)
    index.set_vectors(dict(enumerate(model.text_vectors(meanings), 1)))
    vector = model.question_vector("When does the physician come?")
    assert ask(index, "Когда приходит врач?", vector=vector)[0][0] == 1


def test_the_best_word_match_needs_no_vector_to_come_first(make_index):
    texts = [f"Freezer 3 temperature reading -1{n % 9} C at hour {n}, normal" for n in range(12)]
    answer = "The temperature rise in freezer 3 comes from a torn gasket"
    index = filled(make_index(model := Deferred(EMBEDDER)), [*texts, answer, *FILLER])
    question = "What causes the temperature rise in freezer 3?"
    index.set_vectors(dict(enumerate(model.text_vectors([question] * len(texts)), 1)))
    assert ask(index, question, vector=model.question_vector(question))[0][0] == 13


def test_a_late_vector_does_not_bring_a_forgotten_row_back(make_index):
    index = filled(make_index(model := Deferred(EMBEDDER)), ["doctor", "doctors", *FILLER])
    assert [row for row, _ in index.unembedded(0, 2, 9)] == [1, 2]
    index.forget([1])
    index.set_vectors(dict(enumerate(model.text_vectors(["doctor", "doctors"]), 1)))
    assert index.unembedded(0, 2, 9) == []
    assert ask(index, "physician", vector=model.question_vector("physician")) == [(2, True)]


def test_late_vectors_join_the_graph(tmp_path):
    config = SearchIndexConfig(exact_rows_max=0, vectors=VectorsConfig(exact_items_max=0))
    texts, model = [*FILLER, "doctor", "last"], Deferred(EMBEDDER)
    index = filled(SearchIndex(tmp_path, model, config), texts)
    index.grow_graphs(len(texts))
    index.forget([1])
    index.set_vectors(dict(enumerate(model.text_vectors(texts[:-1]), 1)))
    index.close()
    index = SearchIndex(tmp_path, model, config)
    assert ask(index, "physician", vector=model.question_vector("physician"))[0][0] == 301


@pytest.mark.parametrize(
    ("question", "text", "is_strong"),
    [
        ("Which server has 128GB of memory?", "The server has 128 GB of memory", True),
        ("Which server has 128 GB of memory?", "The server has 128GB of memory", True),
        ("Which server has 128GB of memory?", "The server has 64 GB of memory", False),
        ("What is Bo allergic to?", "Bo drives a red car", False),
        ("What is Bo allergic to?", "The red car belongs to Bo", False),
        ("What is Mara Lind allergic to?", "Mara Lind drives a red car", False),
        ("What is Bo allergic to?", "Bo has a peanut allergy", True),
        ("Which vehicle does Bo own?", "Bo drives a red car", True),
        ("На что у Бориса аллергия?", "Борис водит красную машину", False),
        ("Wogegen ist Bo allergisch?", "Bo fährt ein rotes Auto", False),
        ("Кто директор завода Вымпел?", "Директор завода Заря уехал", False),
        ("Кто директор завода Вымпел?", "Директор Вымпела уехал", True),
        ("ماهو السعر؟", "السعر خمسون ريالا", True),
        ("Ai là chủ tịch tập đoàn Norvik?", "Bà Lan là chủ tịch tập đoàn Verta", False),
        ("Ai là chủ tịch tập đoàn Norvik?", "Bà Lan là chủ tịch của Norvik, một tập đoàn", True),
        ("Giá vé là bao nhiêu?", "Vé có giá 20 nghìn đồng", True),
        ("Khóa hỏng ở đâu?", "Khoá của kho đã hỏng", True),
        ("창원 공장의 공장장은 누구인가요?", "창원 공장은 크고, 공장장은 박준호이다", True),
        ("대구 극장은 언제 설립되었나요?", "창원 공장은 1998년에 설립되었다", False),
        ("Ai là giám đốc công ty Kinh Đô?", "Giám đốc kinh doanh của công ty nghỉ do ốm", False),
        ("Kto jest szefem firmy Łąka?", "Szefem firmy Tęcza jest Ewa", False),
        ("Wie lang ist das Timeout der Suche?", "Das Timeout der Suche ist 30 Sekunden", True),
        ("Wogegen ist Mara Lind allergisch?", "Mara Lind fährt ein rotes Auto", False),
        ("Burak hangi şirkette çalışıyor?", "Burak Norvik'te çalışıyor", True),
        ("أين سيقام زفاف دعاء؟", "زفاف دعاء في قاعة اللؤلؤة", True),
        ("定例会は何曜日？", "定例会は火曜日です", True),
        ("Where does Ann live?", "Ann moved to Berlin", True),
        ("Where does Ann live?", "Ann plays the cello", False),
        ("赵凯在哪家公司上班？", "赵凯在远帆科技上班", True),
        ("王小明对什么过敏？", "王小明开红色的车", False),
        ("ร้านเปิดกี่โมง", "ร้านเปิดเก้าโมง", True),
        ("Wurde die Rechnung bezahlt?", "Rechnungen bezahlt", True),
        ("Fatura ödendi mi?", "Faturalar ödendi", True),
        ("هل وصلت الفاتورة 456؟", "وصلت الفاتورة رقم ٤٥٦ للشركة", True),
        ("Kto naprawił drukarkę?", "Naprawa drukarki jest zadaniem Ewy", True),
        ("Kdo opravil tiskárnu?", "Oprava tiskárny je na Evě, která přijde", True),
    ],
)
def test_strength(question, text, is_strong):
    assert strong_matcher(EMBEDDER, question)([text]) == [is_strong]


@pytest.mark.parametrize(
    "forms",
    [
        "الشبكة والشبكة بالشبكة وبالشبكة",
        "انتهت وانتهت",
        "الشعبي الشعبى",
        "فريق الفريق للفريق",
        "محافظات المحافظات محافظة",
        "متحف لمتحف بمتحف المتحف",
    ],
    ids=["noun", "verb", "yeh", "article", "plural", "preposition"],
)
def test_the_forms_of_an_arabic_word_have_one_term(forms):
    assert len(set(terms(forms).tolist())) == 1


def test_a_long_text_needs_more_of_the_question():
    part, whole, padding = "新的水泵安装完毕。", "水泵安装在地下室。", "今天天气很好。" * 90
    texts = [part, padding + part, padding + whole]
    assert strong_matcher(EMBEDDER, "水泵安装在地下吗？")(texts) == [True, False, True]


def test_common_words_alone_make_no_strong_match():
    texts = ["هذه أكبر مدينة في العالم", "الإسكندرية أكبر ميناء"]
    assert strong_matcher(EMBEDDER, "ما هي أكبر مدينة في العالم قرب الإسكندرية؟")(texts[:1]) == [
        False
    ]
    assert strong_matcher(EMBEDDER, "ما هو اسم أكبر ميناء في الإسكندرية؟")(texts) == [False, True]


@pytest.mark.parametrize(
    "text",
    [
        "door code",
        "Ann de Vries visits Los Angeles",
        "café menu",
        "Ask 王伟 about the invoice",
        "déjà vu",
    ],
)
def test_names_and_loan_words_leave_a_text_english(text):
    assert detect(text).code == "en"


def test_english_keywords_are_not_dropped_as_foreign_stop_words():
    assert len(analyse_query("van door broken", 64, is_question=True).terms) == 3


@given(st.text(st.characters()) | st.text("die la ệ й的น้\ud800' 1"))
def test_a_text_has_every_term_of_a_search_for_itself(text):
    own = {*terms(text).tolist(), *variant_terms(text)}
    assert own.issuperset(analyse_query(text, 64).terms)
    question = analyse_query(text, 64, is_question=True)
    assert all(number < len(question.terms) for number, _ in question.variants())


def test_the_reranker_leaves_other_languages_in_place():
    texts = ["水泵", "short", "a longer text"]
    ranked = [Candidate(text.encode(), 9 - at, b"", True) for at, text in enumerate(texts)]
    model = SimpleNamespace(depth=3, relevance=lambda query, text: len(text))
    assert rerank(model, "水泵在哪里", ranked, bytes.decode) == ranked
    found = [each.delta_id.decode() for each in rerank(model, "pump", ranked, bytes.decode)]
    assert found == [texts[0], texts[2], texts[1]]
