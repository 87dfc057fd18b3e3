from types import SimpleNamespace

from hive.node.presentation.labels import NodeLabels, listed_names


def test_a_label_has_an_id_only_if_the_name_is_shared_within_the_organisation():
    own = bytes(range(32))
    nodes = [
        SimpleNamespace(org=b"acme", inception=own),
        SimpleNamespace(org=b"bell", inception=b"partner"),
    ]
    labels = NodeLabels(SimpleNamespace(nodes_named=lambda name: nodes))
    assert labels.label(b"acme", "web", own) == "web"
    nodes.append(SimpleNamespace(org=b"acme", inception=b"clone"))
    assert labels.label(b"acme", "web", own) == "web#00010203"


def test_a_list_has_five_distinct_names_and_counts_the_rest():
    assert listed_names("aabcdefg") == "a, b, c, d, e and 2 more"
    assert listed_names([]) == "none known"
