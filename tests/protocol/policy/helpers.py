"""Helpers that several test files of this package use."""

from hive.node.trust.seals import heads_signed_by, seal_of
from hive.protocol.commands import AdmitRecords
from hive.trust.envelope import parse_untrusted, sign_record
from hive.trust.revocation import make_revocation

FROZEN = (
    """rules = '@id("frozen") forbid (principal, action in Hive::Action::"write", resource);'"""
)
EU = 'regions = ["eu-*"]'


def code(answer):
    return answer.refusal.reason.code


def revoke(world, node, reason):
    """Revokes a node with the seal that it would draw up itself, as in a key rotation."""
    acme, record = world.federation.orgs["acme"], parse_untrusted(node.records[0]).record
    revocation = make_revocation(
        federation=world.federation.id,
        org=record.org,
        signer_record=acme.issuer.id,
        subject=record.inception,
        generation=0,
        reason=reason,
        at_ms=world.now(node).wall_us // 1000,
        seal=seal_of(node.store, heads_signed_by(node.store, record)),
    )
    signed = sign_record(revocation, acme.issuer_key).to_bytes()
    assert world.answer(world.eu, world.ask(world.eu, AdmitRecords((signed,)))).outcomes == (
        "admitted",
    )
