"""Recall in languages other than English, on both backends."""

import pytest

from hive.search.text.languages import detect
from tests.search.text.helpers import EMBEDDER, FILLER, ask, filled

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


def test_each_language_is_stemmed_and_only_answers_are_strong(make_index):
    index = filled(make_index(EMBEDDER), [*(case[0] for case in CASES.values()), *FILLER])
    for row, (code, (text, form, answered, unanswered)) in enumerate(CASES.items(), 1):
        assert detect(text).code == code
        assert ask(index, form, is_keyword=True) == [(row, True)], code
        assert ask(index, form)[0] == ask(index, answered)[0] == (row, True), code
        assert not any(is_strong for _, is_strong in ask(index, unanswered)), code
        assert index.matcher(answered)([text, unanswered]) == [True, False], code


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
