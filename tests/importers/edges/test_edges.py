"""Graph files as other programs write them."""

import json

import pytest

from hive.errors import ConfigError
from hive.graph.model import Fact
from hive.importers.files import read
from hive.importers.links import LinkFile

NODES = [{"id": 0, "name": "Zoë"}, {"id": 1, "name": "Mill, Ltd"}]
EDGE = {"source": 0, "target": 1, "label": "runs"}
GRAPHML = """<?xml version="1.0" encoding="UTF-8"?>
<graphml xmlns="http://graphml.graphdrawing.org/xmlns">
<key id="d0" for="node" attr.name="name"/>
<key id="d1" for="edge" attr.name="relation"><default>runs</default></key>
<graph edgedefault="directed"><edge source="n0" target="Mill, Ltd"/>
<node id="n0"><data key="d0">Zoë</data></node></graph></graphml>"""
GEPHI = """<?xml version="1.0" encoding="UTF-8"?>
<graphml xmlns="http://graphml.graphdrawing.org/xmlns">
<key attr.name="label" attr.type="string" for="node" id="label"/>
<key attr.name="Edge Label" attr.type="string" for="edge" id="edgelabel"/>
<key attr.name="weight" attr.type="double" for="edge" id="weight"/>
<key attr.name="Title" attr.type="string" for="node" id="title"/>
<graph edgedefault="directed">
<node id="0"><data key="label">Zoë</data><data key="title">Director</data></node>
<node id="1"><data key="label">Mill, Ltd</data></node>
<edge id="0" source="0" target="1"{}<data key="weight">1.0</data></edge></graph></graphml>"""
MAIL = {"subject": "Budget", "object": "approval", "from": "z@example.org", "to": "m@example.org"}
APOC_NODES = [
    {"type": "node", "id": "0", "labels": ["Person"], "properties": {"name": "Zoë"}},
    {"type": "node", "id": "1", "labels": ["Firm"], "properties": {"title": "Mill, Ltd"}},
]
APOC_EDGE = {
    "id": "0",
    "type": "relationship",
    "label": "runs",
    "properties": MAIL | {"predicate": "good"},
    "start": {"id": "0", "labels": ["Person"]},
    "end": {"id": "1", "labels": ["Firm"]},
}
FILES = {
    "gephi label": GEPHI.format('><data key="edgelabel">runs</data>'),
    "gephi kind": GEPHI.format(' label="runs">'),
    "graphml of mail": GEPHI.format(' label="runs"><data key="subject">Budget</data>'),
    "table of mail": 'source,target,label,subject\nZoë,"Mill, Ltd",runs,Budget',
    "node-link of mail": json.dumps({"nodes": NODES, "edges": [EDGE | MAIL]}),
    "apoc array": json.dumps([APOC_EDGE, *APOC_NODES]),
    "apoc lists": json.dumps({"nodes": APOC_NODES, "rels": [APOC_EDGE]}),
    "apoc maps": json.dumps({"nodes": dict(enumerate(APOC_NODES)), "rels": {"0": APOC_EDGE}}),
    "apoc query": json.dumps({"a": APOC_NODES[0], "r": APOC_EDGE, "b": APOC_NODES[1]}),
    "apoc path": json.dumps({"p": {"length": 1, "rels": [APOC_EDGE], "nodes": APOC_NODES}}),
    "networkx list": "Zoë\tMill, Ltd\t{'weight': np.float64(0.5), 'label': 'runs'}\n",
    "sheet": 'Source;Relation;Target\nZoë;runs;"Mill, Ltd"',
    "own names win": 'source,target,type,subject,relation,object\na,b,c,Zoë,runs,"Mill, Ltd"',
    "neo4j": ':START_ID(Person),since:int,firm:END_ID(Firm),:TYPE\nZoë,3,"Mill, Ltd",runs',
    "gephi": 'Source,Target,Type,Id,Label,Weight\nZoë,"Mill, Ltd",Directed,0,runs,1',
    "apoc table": '_id,name,_start,_end,_type\n0,Zoë,,,\n1,"Mill, Ltd",,,\n,,0,1,runs',
    "tabs": "# a, b\nZoë\truns\tMill, Ltd\n\n",
    "bars": "Zoë|runs|Mill, Ltd",
    "commas": 'Zoë,runs,"Mill, Ltd"',
    "arrays": '[["Zoë", "runs", "Mill, Ltd"]]',
    "node-link": json.dumps({"graph": {}, "nodes": NODES, "links": [EDGE | {"key": 0}]}),
    "by position": json.dumps({"nodes": [{"name": "Zoë"}, {"name": "Mill, Ltd"}], "edges": [EDGE]}),
    "adjacency": json.dumps(
        {"nodes": NODES, "adjacency": [[{"id": 1, "key": "runs"}], [{"id": 0, "key": "runs"}]]}
    ),
    "cytoscape": json.dumps(
        {"elements": {"nodes": [{"data": node} for node in NODES], "edges": [{"data": EDGE}]}}
    ),
    "apoc lines": """{"type": "node", "id": "0", "properties": {"name": "Zoë"}}
        {"type": "relationship", "id": "0", "label": "runs", "start": {"id": "0"},
         "end": {"id": "1", "properties": {"title": "Mill, Ltd"}}}""",
    "graphml": GRAPHML,
    "yed": """<graphml><graph><node id="n0"><data><y:NodeLabel>Zoë</y:NodeLabel></data></node>
        <edge source="n0" target="Mill, Ltd"><data><y:EdgeLabel>runs</y:EdgeLabel></data></edge>
        </graph></graphml>""",
}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
@pytest.mark.parametrize("kind", FILES)
def test_each_format_gives_the_same_link(kind, encoding):
    assert list(LinkFile("f", FILES[kind].encode(encoding))) == [Fact("Zoë", "runs", "Mill, Ltd")]


def test_graphml_declares_its_encoding():
    content = GRAPHML.replace("UTF-8", "ISO-8859-1").encode("latin-1")
    assert [fact.subject for fact in LinkFile("f", content)] == ["Zoë"]


def test_assumptions_are_reported():
    file = LinkFile("f", b"Source,Target,Type,Label\n1,2,Undirected,")
    assert list(file) == [Fact("1", "related_to", "2")]
    assert all(word in str(file.notes) for word in ("related_to", "undirected", "numbers"))


def test_a_triple_of_column_names_is_data():
    assert LinkFile("f", b"hot,antonym,cold\nstart,antonym,end").check() == 2


@pytest.mark.parametrize(
    ("ids", "names"), [(("Ann", "Bo"), ("Ann", "Bo")), (("n1", "n2"), ("Cook (n1)", "Cook (n2)"))]
)
def test_nodes_with_equal_labels_stay_distinct(ids, names):
    nodes = [{"id": id, "label": "Cook"} for id in ids]
    graph = {"nodes": nodes, "edges": [{"source": ids[0], "target": ids[1]}]}
    (fact,) = LinkFile("f", json.dumps(graph).encode())
    assert (fact.subject, fact.object) == names


@pytest.mark.parametrize(
    ("content", "message", "hint"),
    [
        (b"PK\3\4\xff xl/workbook.xml", "workbook", "CSV"),
        (b"\xd0\xcf\x11\xe0", "workbook", "CSV"),
        (b"\x1f\x8b", "archive", "unpack"),
        (b"@prefix ex: <urn:x> .\nex:a ex:b ex:c, ex:d, ex:e .", "RDF .Turtle", "SPARQL"),
        (b'<urn:a>\t<urn:b>\t"c" .\n', "RDF .N-Triples", "SPARQL"),
        (b'<?xml version="1.0"?>\n<rdf:RDF/>', "RDF/XML", "SPARQL"),
        (b'{"@context": {}, "@id": "a"}', "JSON-LD", "SPARQL"),
        (b"<gexf/>", "GEXF", "GraphML"),
        (b"digraph G {\na -> b\n}", "DOT", "GraphML"),
        (b"<graphml>\n<graph>", "line 2: invalid XML", "complete"),
        (b'<!DOCTYPE g [<!ENTITY a "b">]><graphml>&a;</graphml>', "entity", "DOCTYPE"),
        (b"<graphml><hyperedge/></graphml>", "hyperedge", "edges"),
        (b'{"nodes": [], "adjacency": [[]]}', "one list", "export"),
        (b"subject,verb,thing\na,r,b", "no header", "first row"),
        (b"who,age,city\nAnn,31,Delft", "no header", "first row"),
        (b"citing,cited\n1,2\n2,3", "no header", "first row"),
        (b"id,text\na,hello", "no header", "first row"),
        (b"The pump was fixed today\nAll is well again now", "no header", "first row"),
        (b"a b {'weight': }", "line 1: the attributes", "GraphML"),
    ],
)
def test_a_refusal_names_the_cause_and_the_way_out(content, message, hint):
    with pytest.raises(ConfigError, match=message) as refused:
        LinkFile("f", content).check()
    assert hint in refused.value.hint


def test_the_importer_of_memories_recognises_graph_files(tmp_path):
    def document(name, text):
        (tmp_path / name).write_text(text)
        return read(tmp_path / name, name)

    assert document("edges.csv", FILES["gephi"]).is_graph
    assert document("graph.graphml", GRAPHML).is_graph
    assert not document("mail.csv", "from,to,text\nAnn,Bo,Hello").is_graph
    with pytest.raises(ConfigError, match="hive kg import"):
        document("graph.json", FILES["node-link"])


@pytest.mark.parametrize(
    ("node", "others", "name"),
    [
        ({"id": "Ann"}, [], "Ann"),
        ({"id": "E1042"}, [], "E1042"),
        ({"id": "0", "label": "Ann"}, [], "Ann"),
        ({"id": "0", "first_name": "Ann", "last_name": "Lee"}, [], "Ann Lee"),
        ({"id": "0", "type": "Employee"}, [], "0"),
        ({"id": "0"}, [{"name": "Bo", "title": "Engineer"}], "0"),
        ({"id": "0"}, [], "0"),
        ({"id": "0"}, [{"title": "Koch"}, {"title": "Koch"}], "0"),
        ({"id": "0"}, [{"name": "Bo"}, {"title": "Alien"}, {"title": "Heat"}], "Director"),
        ({"id": "0", "type": "Film"}, [{"name": "Bo", "title": "Engineer"}], "Director"),
        ({"id": "0", "label": "Film"}, [{"label": "Film"}] * 2, "Director"),
    ],
)
def test_a_title_names_a_work_but_no_person(node, others, name):
    nodes = [node | {"title": "Director"}, *others]
    graph = {"nodes": nodes, "edges": [{"source": node["id"], "target": "x"}]}
    assert [fact.subject for fact in LinkFile("f", json.dumps(graph).encode())] == [name]
