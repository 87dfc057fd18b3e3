"""Valid files, and a broken one for each rule of docs/reference/verification.md.

Usage: python -m tests.examples.verifier.samples FOLDER

The expected results are written out here. They do not come from hive's verifier.
"""

import json
import sys
from dataclasses import replace
from pathlib import Path

from hive.api.erasure.certificates import report_digest
from hive.memory.deltas.audit import ReadsBody
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.proofs.fork import fork_proof
from hive.node import clocks
from hive.trust.capability import FORGET_OWN, LINK, REMEMBER
from hive.trust.crypto.keys import PublicKey
from hive.trust.envelope import sign_record
from hive.trust.records import DAY_MS, HOUR_MS, RootKey, SealEntry
from hive.trust.seals.paged_seals import SealPage, paged
from hive.wire.codec import encode
from hive.wire.ids import digest
from tests.examples.verifier.builder import (
    FUTURE_MS,
    OTHER_ID,
    SALT,
    START_MS,
    WRITTEN_MS,
    Evidence,
    raw_bundle,
    rights,
    seal_at,
    with_checksum,
)

P256_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
ACCEPTED = {"valid", "void", "forgotten", "missing"}
EXPIRED = {"not_after_ms": WRITTEN_MS - 1}
SAMPLES = {}
"""By file name, a function from a new `Evidence` to the file's content and its expected result."""


def bundle(name, arrange, *verdicts, records=(), gap_count=0):
    """`verdicts` are in the order in which `arrange` writes its deltas."""

    def build(e):
        arrange(e)
        places = [(each.header.chain, each.header.sequence, each.id) for each in e.deltas]
        return e.bundle(), {
            "is_valid": bool(verdicts) and not records and ACCEPTED.issuperset(verdicts),
            "gap_count": gap_count,
            "records": sorted(records),
            "deltas": [verdict for _, verdict in sorted(zip(places, verdicts, strict=True))],
        }

    SAMPLES[f"{name}.bundle"] = build


def gives(*verdicts, **more):
    """`bundle` as a decorator."""
    return lambda arrange: bundle(arrange.__name__.replace("_", "-"), arrange, *verdicts, **more)


def bad_record(name, reason, add):
    """A valid delta, and one refused record that it does not depend on."""
    bundle(f"record-{name}", lambda e: (e.write(), add(e)), "valid", records=[reason])


def certificate(name, make, is_valid=False, is_complete=False):
    expected = {"is_valid": is_valid, "is_complete": is_complete}
    SAMPLES[f"certificate-{name}.json"] = lambda e: (as_json(make(e)), expected)


def malformed(name, make):
    SAMPLES[f"malformed-{name}"] = lambda e: (make(e), {"is_malformed": True})


def as_json(value):
    return json.dumps(value, indent=1, ensure_ascii=False).encode()


def flipped(data):
    return bytes([data[0] ^ 1]) + data[1:]


# Signatures and receipts.

bundle("one-delta", lambda e: e.write(), "valid")
bundle("batch", lambda e: (e.write(), e.write(5)), *["valid"] * 6)
bundle("no-deltas", lambda e: None)
bundle("records-in-any-order", lambda e: (e.write(), e.records.reverse()), "valid")
bundle("session", lambda e: e.write(by=e.add_session()), "valid")
bundle("p256", lambda e: e.write(by=e.add_agent(key=e.key(is_p256=True).public)), "valid")
bundle("read-log", lambda e: e.write(by=e.node, kind=7, body=ReadsBody(SALT, ())), "valid")
bundle("other-epoch", lambda e: e.write(epochs=(2,)), "void")
bundle("erased-body", lambda e: e.tamper(e.write(), body=b""), "missing")
bundle("changed-body", lambda e: e.tamper(e.write(), body=b"Wasps"), "body_mismatch")
bundle("other-federation", lambda e: e.write(federation=OTHER_ID), "wrong_federation")
bundle("upper-case-namespace", lambda e: e.write(namespace="commons/A"), "bad_namespace")
bundle("unknown-author", lambda e: e.write(leaf=OTHER_ID), "chain_unknown")
bundle("no-receipt", lambda e: e.tamper(e.write(), receipt=b""), "receipt_missing")
bundle("unreadable-receipt", lambda e: e.tamper(e.write(), receipt=b"\x90"), "malformed")
bundle("receipt-for-others", lambda e: e.write(receipt={"root": OTHER_ID}), "receipt_foreign")
bundle("receipt-of-other-node", lambda e: e.write(writer=OTHER_ID), "receipt_foreign")


@gives("forged_signature")
def forged_delta(e):
    delta = e.write()
    e.tamper(delta, proof=replace(delta.proof, signature=flipped(delta.proof.signature)))


@gives("valid", "forged_signature")
def wrong_batch_path(e):
    delta = e.write(2)
    e.tamper(delta, proof=replace(delta.proof, path=(OTHER_ID,)))


@gives("forged_signature")
def p256_with_high_s(e):
    delta = e.write(by=e.add_agent(key=e.key(is_p256=True).public))
    r, s = delta.proof.signature[:32], int.from_bytes(delta.proof.signature[32:])
    e.tamper(delta, proof=replace(delta.proof, signature=r + (P256_ORDER - s).to_bytes(32)))


@gives("forged_receipt")
def forged_receipt(e):
    proof = parse_receipt_untrusted((delta := e.write()).receipt)
    e.tamper(delta, receipt=replace(proof, signature=flipped(proof.signature)).to_bytes())


@gives("chain_unknown", records=["forged_signature", "signer_unknown"])
def forged_node_record(e):
    e.write()
    (signature,) = e.node.signatures
    forged = replace(signature, octets=flipped(signature.octets))
    e.records[e.records.index(e.node)] = replace(e.node, signatures=(forged,))


@gives("wrong_federation", records=["foreign_federation"] * 5)
def untrusted_root(e):
    e.write()
    e.federation = OTHER_ID


def _root_with_one_holder_twice(e):
    keys = (RootKey("acme", e.keys[each].public) for each in e.root.record.next_digests)
    e.add_root(keys=(*keys, RootKey("bell", e.key().public)))


IDENTITY_POINT = PublicKey(1, b"\x01" + bytes(31))
bad_record("of-other-federation", "foreign_federation", lambda e: e.add_agent(federation=OTHER_ID))
bad_record("below-agent", "signer_of_wrong_kind", lambda e: e.add_agent(parent_record=e.agent.id))
bad_record("of-other-org", "signer_of_other_org", lambda e: e.add_agent(org=OTHER_ID))
bad_record("small-order-key", "unsound_key", lambda e: e.add_agent(key=IDENTITY_POINT))
bad_record("key-twice", "repeated_key", lambda e: e.add_org(keys=(e.key().public,) * 2))
bad_record("three-of-two", "unreachable_threshold", lambda e: e.add_org(threshold=3))
bad_record("by-stranger", "foreign_signature", lambda e: e.add_agent(by=[e.key()]))
bad_record("unsigned", "threshold_not_met", lambda e: e.add_agent(by=[]))
bad_record("one-of-two", "threshold_not_met", lambda e: e.add_org(by=e.keys_of(e.root.record)[:1]))
bad_record("one-holder-twice", "holders_not_distinct", _root_with_one_holder_twice)
bad_record("claimed-identity", "wrong_inception", lambda e: e.add_agent(inception=OTHER_ID))

# Rights.


def _delegating(held, given):
    def add(e):
        e.agent = e.add_agent(capabilities=held)
        e.add_session(capabilities=given)

    return add


def _writing_with(capabilities, **changes):
    return lambda e: e.write(by=e.add_agent(capabilities=capabilities), **changes)


def _agent_of_node_that_may_not_issue(e):
    e.add_agent(parent_record=e.add_node(capabilities=rights(actions=REMEMBER)).id)


for what, (held, given) in {
    "prefix": (rights("commons/eu"), rights("commons/europe")),
    "actions": (rights(actions=REMEMBER), rights(actions=REMEMBER | LINK)),
    "union": (rights(actions=REMEMBER) + rights(actions=LINK), rights(actions=REMEMBER | LINK)),
    "regions": (rights(), rights(regions=())),
    "assertions": (rights(), rights(assertions=("audited",))),
    "end": (rights(end=2**64 - 2), rights()),
}.items():
    bad_record(f"wider-{what}", "rights_amplified", _delegating(held, given))
bad_record("beyond-org", "rights_amplified", lambda e: e.add_issuer(capabilities=rights("bell")))
bad_record("without-issue-agent", "may_not_issue", _agent_of_node_that_may_not_issue)
bad_record("node-elsewhere", "region_outside", lambda e: e.add_node(region="asia"))
bad_record("issuer-everywhere", "region_outside", lambda e: e.add_issuer(regions=()))
bundle("narrow-rights", _writing_with(rights("acme/a", REMEMBER), namespace="acme/a/b"), "valid")
bundle("outside-prefix", _writing_with(rights("acme/a"), namespace="acme/ab"), "not_covered")
bundle("without-action", _writing_with(rights(actions=LINK)), "not_covered")
bundle("after-capability", _writing_with(rights(end=WRITTEN_MS - 1)), "not_covered")
bundle("outside-region", lambda e: e.write(node=e.add_node(region="us")), "not_covered")
bundle("as-other-author", lambda e: e.write(author=OTHER_ID), "not_covered")

# Validity.

LATER = {"not_before_ms": FUTURE_MS, "not_after_ms": FUTURE_MS + 1}
bad_record("empty-period", "empty_life", lambda e: e.add_agent(not_after_ms=START_MS))
bad_record("long-period", "life_too_long", lambda e: e.add_agent(not_before_ms=START_MS - 1))
bad_record("future-period", "not_yet_valid", lambda e: e.add_agent(**LATER))
bundle("last-moment", lambda e: e.write(by=e.add_agent(not_after_ms=WRITTEN_MS)), "valid")
bundle("expired-agent", lambda e: e.write(by=e.add_agent(**EXPIRED)), "leaf_not_valid")
bundle("expired-writer", lambda e: e.write(node=e.add_node(**EXPIRED)), "writer_not_valid")
bundle("backdated", lambda e: e.write(hlc=(START_MS - 1) << 16), "leaf_not_valid")
bundle("postdated", lambda e: e.write(hlc=(WRITTEN_MS + 5_001) << 16), "stamp_ahead")


@gives("from_the_future")
def admitted_in_twenty_hours(e):
    """The only file that depends on the clock: it becomes valid then."""
    now_ms = clocks.read().wall_us // 1_000
    period = {"not_before_ms": now_ms, "not_after_ms": now_ms + DAY_MS}
    e.org = e.add_org(root_record=e.add_root(**period).id, **period)
    e.issuer = e.add_issuer(**period)
    e.node = e.add_node(**period)
    at_ms = now_ms + 20 * HOUR_MS
    e.write(by=e.add_agent(**period), hlc=at_ms << 16, receipt={"admitted_at_ms": at_ms})


@gives("valid", "leaf_not_valid")
def expired_org_writes_only_privately(e):
    e.move_below(e.add(replace(e.org.record, **EXPIRED)))
    e.write(namespace="acme")
    e.write(namespace="commons")


@gives("leaf_not_valid")
def expired_org_with_co_owner(e):
    e.move_below(e.add_org(name="bell", **EXPIRED))
    e.write(namespace="acme")


# Rotation.


def _renewal_with_new_key(e):
    rotated = e.rotate(e.agent)
    e.add(replace(rotated.record, previous=rotated.id, key=e.key().public))


def _rotation_to_uncommitted_key(e):
    e.rotate(e.agent, by=e.keys_of(e.node.record), key=e.key().public)


def _org_of_replaced_root(e):
    e.add_org(name="bell", not_before_ms=e.add_root().record.not_before_ms)


bad_record("uncommitted-key", "broken_commitment", _rotation_to_uncommitted_key)
bad_record("renewed-with-new-key", "broken_commitment", _renewal_with_new_key)
bad_record("old-root-keys", "broken_commitment", lambda e: e.add_root(e.keys_of(e.root.record)))
bad_record("no-predecessor", "wrong_generation", lambda e: e.add_agent(generation=1))
bad_record(
    "root-without-previous",
    "foreign_signature",
    lambda e: e.add_root(e.keys_of(e.root.record), previous=b""),
)
bad_record("skipped-root", "wrong_generation", lambda e: e.add_root(number=2))
bad_record("rotated-into-other", "wrong_inception", lambda e: e.rotate(e.agent, inception=OTHER_ID))
bad_record("of-replaced-root", "signer_superseded", _org_of_replaced_root)


@gives("valid", "valid", "valid")
def rotated_and_renewed_agent(e):
    e.revoke(e.agent, reason="rotated", seal=[seal_at(e.write())])
    e.write(by=(rotated := e.rotate(e.agent)))
    e.write(by=e.add(replace(rotated.record, previous=rotated.id)))


@gives("valid", "valid")
def second_root(e):
    e.write()
    e.move_below(e.add_org(name="bell", root_record=e.add_root().id))
    e.write()


@gives("valid")
def void_org_record_with_cover(e):
    e.move_below(e.add(replace(e.org.record, not_before_ms=e.add_root().record.not_before_ms)))
    e.write()


@gives("chain_unknown")
def org_record_that_a_later_root_voids(e):
    e.write()
    e.add_root(not_before_ms=START_MS, not_after_ms=START_MS + DAY_MS)


# Revocation.


def _revoking(subject, signer):
    def arrange(e):
        e.revoke(getattr(e, subject), getattr(e, signer), seal=[seal_at(e.write(2))])
        e.write()

    return arrange


def _paged_seal(e, *entries):
    """Revokes the agent. Returns the three pages, which are not added."""
    others = [SealEntry(digest("sample", n.to_bytes(2)), 1, OTHER_ID) for n in range(1_100)]
    revocation, pages = paged(e.revocation(e.agent, seal=[*entries, *others]))
    id = e.add(revocation).id
    return [SealPage(id, page) for page in pages]


def _changed_seal(e):
    e.add(replace(e.revocation(e.agent), seal_root=OTHER_ID))


for subject, signer in (("agent", "node"), ("node", "issuer"), ("issuer", "org"), ("org", "root")):
    bundle(f"revoked-{subject}", _revoking(subject, signer), "valid", "valid", "revoked")
bundle("issuer-revoked-by-node", _revoking("issuer", "node"), "valid", "valid", "valid")
bundle("revoked-by-other-node", lambda e: (e.write(), e.revoke(e.agent, e.add_node())), "valid")
bundle("log-not-in-seal", lambda e: (e.write(), e.revoke(e.agent)), "revoked")
bundle("seal-without-pages", lambda e: _paged_seal(e, seal_at(e.write())), "seal_unknown")
bad_record("late-revocation", "signed_outside_life", lambda e: e.revoke(e.agent, at_ms=FUTURE_MS))
bad_record("self-revocation", "revokes_beyond", lambda e: e.revoke(e.issuer))
bad_record("root-revokes-agent", "revokes_beyond", lambda e: e.revoke(e.agent, e.root))
bad_record("changed-seal", "wrong_seal", _changed_seal)


@gives("revoked")
def other_head_in_seal(e):
    e.revoke(e.agent, seal=[replace(seal_at(e.write()), head=OTHER_ID)])


@gives("revoked")
def revoked_writer(e):
    e.write(node=(writer := e.add_node()))
    e.revoke(writer)


@gives("revoked")
def revoked_session(e):
    e.write(by=(session := e.add_session()))
    e.revoke(session)


@gives("revoked")
def rotated_after_retirement(e):
    e.revoke(e.agent, reason="retired")
    e.write(by=e.rotate(e.agent))


@gives("valid", "revoked", "revoked")
def paged_seal(e):
    e.records += map(sign_record, _paged_seal(e, seal_at(e.write())))
    e.write()
    e.write(namespace="acme")


@gives("seal_unknown", records=["wrong_seal"])
def changed_seal_page(e):
    first, *_ = _paged_seal(e, seal_at(e.write()))
    entries = tuple(replace(each, last_sequence=9) for each in first.page.entries)
    e.records.append(sign_record(replace(first, page=replace(first.page, entries=entries))))


# Logs, forks and forgets.

bundle("gap", lambda e: (e.write(3), e.deltas.pop(1)), "valid", "valid", gap_count=1)
bundle("gap-at-start", lambda e: (e.write(2), e.deltas.pop(0)), "valid", gap_count=1)
bundle("first-with-previous", lambda e: e.write(previous=OTHER_ID), "broken_chain")
bundle("clock-stands-still", lambda e: e.write(hlc=e.write().header.hlc), "valid", "broken_chain")


@gives("valid", "broken_chain", "valid", gap_count=1)
def wrong_previous(e):
    e.write()
    e.write(previous=OTHER_ID)
    e.write()


@gives("valid", "quarantined", "quarantined")
def fork_among_deltas(e):
    e.write(sequence=2, previous=e.write(2).header.previous)


@gives("valid", "quarantined")
def fork_in_proof(e):
    e.write(sequence=2, previous=e.write(2).header.previous)
    e.forks.append(fork_proof(e.deltas.pop(), e.deltas[-1]))


@gives("valid")
def forged_fork_proof(e):
    e.write(sequence=1, previous=e.write().header.previous)
    e.forks.append(fork_proof(replace(e.deltas.pop(), proof=e.deltas[0].proof), e.deltas[0]))


def _forget(e, target, **changes):
    return e.write(kind=6, body=ForgetBody(SALT, (target.id,), ""), **changes)


bundle("forget", lambda e: _forget(e, e.write()), "forgotten", "valid")
bundle("forget-any", lambda e: _forget(e, e.write(), by=e.add_agent()), "forgotten", "valid")


@gives("valid", "valid")
def forget_of_other_author(e):
    _forget(e, e.write(), by=e.add_agent(capabilities=rights(actions=FORGET_OWN)))


@gives("valid", "valid")
def forget_of_other_org(e):
    target = e.write()
    e.move_below(e.add_org(name="bell"))
    _forget(e, target)


@gives("valid", "body_mismatch")
def forget_without_body(e):
    e.tamper(_forget(e, e.write()), body=b"")


# Encoding.


def _with_record(make):
    return lambda e: raw_bundle([*e.envelopes(), make(e).to_bytes()], [e.write().to_bytes()])


def _relabelled(start):
    return _with_record(lambda e: replace(e.agent, body=e.agent.body.replace(b"agent\x01", start)))


def _unsorted_signatures(e):
    signed = sign_record(replace(e.org.record, node_quota=1), *e.keys_of(e.root.record))
    return replace(signed, signatures=signed.signatures[::-1])


def _content(e):
    return encode((tuple(e.envelopes()), (e.write().to_bytes(),), ()))


def _unsorted_deltas(e):
    e.write(2)
    return raw_bundle(e.envelopes(), [each.to_bytes() for each in reversed(e.deltas)])


malformed("magic.bundle", lambda e: with_checksum(_content(e)).replace(b"BUNDLE 1", b"BUNDLE 2"))
malformed("checksum.bundle", lambda e: with_checksum(b"") + _content(e))
malformed("truncated.bundle", lambda e: with_checksum(_content(e)[:-9]))
malformed("trailing-byte.bundle", lambda e: with_checksum(_content(e) + b"\0"))
malformed("long-length.bundle", lambda e: with_checksum(b"\xdc\x00\x03" + _content(e)[1:]))
malformed("unknown-label.bundle", _relabelled(b"angel\x01"))
malformed("unknown-version.bundle", _relabelled(b"agent\x02"))
malformed("record-twice.bundle", _with_record(lambda e: e.agent))
malformed("unsorted-signatures.bundle", _with_record(_unsorted_signatures))
malformed("unsorted-deltas.bundle", _unsorted_deltas)

# Certificates.

PENDING = {"unconfirmed": {OTHER_ID.hex(): "pending"}}
ONLY_RETIRED = {"state": "only_on_retired_node", "receipts": []}
FORMAT_2 = {"format": "hive-erasure-certificate/2"}
RETIRED_NODE = {"node": OTHER_ID.hex(), "name": "old", "org_name": "acme", "reason": "retired"}
RETIRED_NODE |= {"retired_at_ms": START_MS, "entry_count": 1, "confirmed_count": 0}
RETIRED = {"retired_nodes": [RETIRED_NODE]}
UNICODE = {
    "former_members": ['Zoë "\\/\n\x01\x7f🐝'],
    "nodes": {key: {} for key in ("🐝", "\uff5e", "9", "10")},
}


def _revoked_node(e):
    e.revoke(node := e.add_node())
    return node


def _with_receipt(make):
    return lambda e: e.certificate(entry={"receipts": [make(e)]})


def _report(e):
    report = {"id": OTHER_ID.hex(), "confirmed": [{"name": "node"}], "orgs_without_known_nodes": []}
    return report | {"certificate": e.certificate(report_digest=report_digest(report))}


def _with_refused_record(e):
    e.add_node(by=[])
    return e.certificate()


def _of_untrusted_root(e):
    made, e.federation = e.certificate(), OTHER_ID
    return made


for name, make in {
    "complete": lambda e: e.certificate(),
    "unicode": lambda e: e.certificate(**UNICODE),
    "retired-node": lambda e: e.certificate(entry=ONLY_RETIRED, **FORMAT_2, **RETIRED),
    "in-report": lambda e: _report(e) | {"warnings": ["not signed"]},
}.items():
    certificate(name, make, is_valid=True, is_complete=True)
certificate("incomplete", lambda e: e.certificate(entry=PENDING, is_complete=False), is_valid=True)
certificate("falsely-complete", lambda e: e.certificate(entry=PENDING))
certificate("without-receipts", lambda e: e.certificate(entry={"receipts": []}))
certificate("without-entries", lambda e: e.certificate(entries=[]))
certificate("changed", lambda e: e.certificate() | {"case": "another"})
certificate("changed-report", lambda e: _report(e) | {"confirmed": []})
certificate("untrusted-root", _of_untrusted_root)
certificate("refused-record", _with_refused_record)
certificate("by-agent", lambda e: e.certificate(by=e.agent))
certificate("by-revoked-node", lambda e: e.certificate(by=_revoked_node(e)))
for name, make in {
    "for-other-entry": lambda e: e.erasure_receipt(e.node, bytes(32)),
    "of-revoked-node": lambda e: e.erasure_receipt(_revoked_node(e)),
    "as-other-node": lambda e: e.erasure_receipt(e.node) | {"node": OTHER_ID.hex()},
}.items():
    certificate(f"receipt-{name}", _with_receipt(make))
for name, changes in {
    "unknown-key": {"note": ""},
    "unknown-format": {"format": "hive-erasure-certificate/3"},
    "wrong-type": {"issued_at_ms": "1"},
    "retired-nodes-in-format-1": RETIRED,
    "retired-state-in-format-1": {"entry": ONLY_RETIRED},
    "format-2-without-retired-nodes": FORMAT_2,
}.items():
    malformed(f"{name}.json", lambda e, changes=changes: as_json(e.certificate(**changes)))
malformed("repeated-key.json", lambda e: b'{"case": "another",' + as_json(e.certificate())[1:])


def write_samples(folder):
    """Writes every sample and `expected.json`, and returns the content of that."""
    folder.mkdir(parents=True, exist_ok=True)
    index = {}
    for name, build in SAMPLES.items():
        content, expected = build(evidence := Evidence())
        (folder / name).write_bytes(content)
        index[name] = {"root": evidence.federation.hex(), "expected": expected}
    (folder / "expected.json").write_bytes(as_json(index))
    return index


if __name__ == "__main__":
    print(f"{len(write_samples(Path(sys.argv[1])))} files")
