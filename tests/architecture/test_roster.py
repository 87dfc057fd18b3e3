"""The roster answers "which nodes?". A node's own records omit those that it never met."""

import ast

from tests.support.architecture.source_tree import Source, sources

READERS = {
    "hive/protocol/roster/nodes.py:_newest_chains": "is the roster",
    "hive/protocol/certified_log/members.py:_unlisted": "reports local records to the roster",
    "hive/protocol/attestation/record_sync.py:_revoked_peers": "drops contacts, which it has met",
    "hive/protocol/state/confirmation.py:confirm": "an unknown node must stay unconfirmed",
    "hive/node/monitoring/federation/recovery.py:unconfirmed_members": "previews `confirm`",
    "hive/node/monitoring/federation/thefts.py:_keys_of_clones": "needs clone tags",
    "hive/node/captures/privacy.py:_capture_places": "needs capabilities",
    "hive/node/issuer/rate_limit.py:_org_counts": "counts records, not nodes",
    "hive/node/issuer/service.py:_place": "needs cells",
    "hive/node/issuer/use_tags.py:_nodes_of": "needs invite tags",
    "hive/node/standbys/revocation_state.py:_joined_before_revert": "needs the dates of records",
    "hive/node/identity/last_contact.py:_estimate_ms": "asks what has reached this node",
    "hive/api/admin/revocations.py:_previous": "needs trust chains",
    "hive/api/charters.py:find_voter": "needs keys, and checks the name against the roster",
    "hive/trust/identity/clones.py:clones_in": "needs clone tags",
    "hive/trust/identity/standbys.py:marked_nodes": "needs capabilities",
}
"""The functions that may list node records, and why the roster does not serve them."""


def passes_node_record_type(node):
    if not isinstance(node, ast.Call) or ast.unparse(node.func) in ("isinstance", "cast"):
        return False
    arguments = (*node.args, *(keyword.value for keyword in node.keywords))
    return any(getattr(argument, "id", "") == "NodeRecord" for argument in arguments)


def readers_in(source):
    if "NodeRecord" not in source.text or "records_of" not in source.text:
        return set()
    return {
        f"{source.name}:{function.name}"
        for function in source.nodes
        if isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef)
        and any(map(passes_node_record_type, ast.walk(function)))
    }


def test_only_the_listed_functions_bypass_the_roster():
    assert set().union(*map(readers_in, sources("hive", "cli"))) == set(READERS)


def test_the_scan_finds_a_new_reader():
    source = Source("report.py", "def nodes(trust): return trust.records_of(kind=NodeRecord)")
    assert readers_in(source) == {"report.py:nodes"}
