"""Tells from a store's trust records whether its federation has only one node."""

from __future__ import annotations

from hive.protocol.ports import StoreReader
from hive.trust.records import NodeRecord, OrgRecord, RevocationRecord
from hive.trust.revocation import ROTATED
from hive.trust.verification.archive import RecordArchive


def lone_node(reader: StoreReader) -> NodeRecord | None:
    """The only node of the only organisation, not counting revoked ones; otherwise None."""
    nodes = nodes_of_lone_org(reader)
    return nodes[0] if len(nodes) == 1 else None


def nodes_of_lone_org(reader: StoreReader) -> list[NodeRecord]:
    """The unrevoked nodes, if the federation has only one organisation."""
    stored = RecordArchive(reader)
    authorities = [signed.record for signed in stored.authorities()]
    revoked = {
        record.subject
        for record in authorities
        if isinstance(record, RevocationRecord) and record.reason != ROTATED
    }
    orgs = {record.inception for record in authorities if isinstance(record, OrgRecord)} - revoked
    records = (signed.record for signed in map(stored.oldest, stored.node_series()) if signed)
    nodes = {
        record.inception: record
        for record in records
        if isinstance(record, NodeRecord) and record.org in orgs and record.inception not in revoked
    }
    return list(nodes.values()) if len(orgs) == 1 else []
