import pytest

from hive.search.answers.features import split
from hive.search.answers.subjects import Subject
from hive.search.text.languages import detect


@pytest.mark.parametrize(
    ("question", "text", "is_other"),
    [
        ("Who leads Project Eagle?", "Bo leads Project Falcon", True),
        ("Who leads Project Eagle?", "Eagle is led by Bo", False),
        ("Where does Mara Lind live?", "Mara Holm lives in Ulm", True),
        ("Where does Mara Lind live?", "Mara moved to Berlin", False),
        ("Where does Mara Lind live?", "Tom Becker lives in Ulm", True),
        ("Who manages Mara Lind?", "Tom Becker manages Mara", False),
        ("What does hall 7 cost?", "Hall 8 now costs 950 euros", True),
        ("What does hall 7 cost?", "Hall 8 costs as much as hall 7", False),
        ("Was kostet Halle 7?", "Halle 17 kostet 950 Euro", True),
        ("Где живёт Ася?", "Ася живёт в Туле", False),
        ("Где работает Ася?", "У Аси работает брат", False),
        ("В каком городе дом Петра?", "Пётр живёт в Казани", False),
        ("Где живёт Фёдор?", "Федор живёт в Туле", False),
        ("В каком городе дом Петра?", "Фёдор живёт в Казани", True),
        ("3号会议室在哪里？", "3号会议室在二楼", False),
        ("Is it 7?", "", False),
    ],
)
def test_another_name_or_number_in_the_same_place_is_another_subject(question, text, is_other):
    subject = Subject(split(question), detect(f"{question} {text}").code)
    assert subject.is_replaced_in(split(text)) == is_other
