"""Names stay text in GraphML."""

from xml.etree import ElementTree

from hive.graph.graphml import EDGE_FIELDS, graphml_lines


def test_graphml_keeps_hostile_names_as_text():
    link = dict.fromkeys(EDGE_FIELDS, "]]>&") | {"id": "1", "subject_entity": '</data><a b="'}
    root = ElementTree.fromstring("".join(graphml_lines([link | {"object_entity": "\x1b\x9b"}])))
    assert [x.text for x in root.iterfind(".//{*}node/*")] == ['</data><a b="', "\ufffd\x9b"]
    assert {x.text for x in root.iterfind(".//{*}edge/*")} == {"]]>&"}
