import pytest

from hive.search.embedders.static import StaticEmbedder
from hive.search.ranking.question import strong_matcher
from tests.search.text.helpers import EMBEDDER


def test_a_text_is_a_strong_match_by_itself():
    texts = ["The boiler valve leaks badly", "Lunch is at noon", "The garden hose leaks", ""]
    embedder = StaticEmbedder()
    assert strong_matcher(embedder, "is the boiler valve leaking?")(texts) == [True, *[False] * 3]
    assert strong_matcher(embedder, "OPS-3812")(["OPS-3812 done", "OPS-3821"]) == [True, False]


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
