import pytest

from hive.graph.model import Fact
from hive.importers.links import LinkFile


@pytest.mark.parametrize(
    ("text", "relation"),
    [
        ("a,b\nb,c", "related_to"),
        ("a;b;\r\n;;\r\nb;c;\r\n", "related_to"),
        ("# Directed graph\n#\n# FromNodeId\tToNodeId\na\tb\nb\tc\n", "related_to"),
        ("% asym positive\na b  1 1082008561 \nb c  1 1082123439 \n", "related_to"),
        ("a b\nb c\n", "related_to"),
        ("source target\na b\nb c\n", "related_to"),
        ("a b {}\nb c {'weight': 2, 'subject': 'x'}\n", "related_to"),
        ("a b 0.5\nb c 1e-05\n", "related_to"),
        ("a,b,0.5\nb,c,2\n", "related_to"),
        ("a b {'w': 1, 'type': 'r', 'x': 2}\nb c {'w': 1, 'type': 'r', 'x': 2}", "r"),
        ("a,b,r\nb,c,r", "r"),
        ("a r b\nb r c", "r"),
    ],
)
def test_an_edge_list_needs_no_header(text, relation):
    assert list(LinkFile("f", text.encode())) == [
        Fact("a", relation, "b"),
        Fact("b", relation, "c"),
    ]


@pytest.mark.parametrize(
    ("text", "first", "columns"),
    [
        ("Ann,age,31\nBo,age,40", ("Ann", "age", "31"), "subject, relation, object."),
        ("1\t2\t5\n3\t4\t1", ("1", "related_to", "2"), "source, target, column 3."),
        ("a,r,b,1971,\nb,r,c,,2020", ("a", "r", "b", 31_536_000_000), "valid_from, valid_until."),
        ("".join(f"a\tb{n}\tr\n" for n in range(30)), ("a", "r", "b0"), "target, relation."),
    ],
    ids=["numbers as objects", "weights", "intervals", "relation last"],
)
def test_the_inferred_columns_are_reported(text, first, columns):
    file = LinkFile("f", text.encode())
    assert next(iter(file)) == Fact(*first)
    assert columns in str(file.notes)
