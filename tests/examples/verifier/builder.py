"""Builds records, deltas and certificates field by field, so that any rule can be broken."""

import base64
import hashlib
from dataclasses import replace

from hive.api.erasure import certificates
from hive.memory.deltas.bodies import MemoryBody
from hive.memory.deltas.delta import Batch, Delta, Header, Kind, Proof, commitment_of
from hive.memory.deltas.receipt import Receipt, receipt_proofs
from hive.memory.proofs.bundle import MAGIC, write_bundle
from hive.protocol.erasure.receipts import ErasureReceipt
from hive.trust import links, records
from hive.trust.capability import ALL_ACTIONS, FOREVER_MS, Capability
from hive.trust.crypto.keys import Ed25519Key, P256Key
from hive.trust.envelope import sign_record
from hive.trust.records import RootKey, SealEntry
from hive.trust.revocation import make_revocation
from hive.trust.roots import first_root, next_root
from hive.wire import merkle
from hive.wire.codec import encode

START_MS = 1_700_000_000_000
WRITTEN_MS = START_MS + 60_000
FUTURE_MS = 9_000_000_000_000
SALT = OTHER_ID = bytes(range(32))
HOLDERS = ("acme", "bell")


def rights(prefix="commons", actions=ALL_ACTIONS, regions=("eu",), assertions=(), end=FOREVER_MS):
    return (Capability(prefix, actions, regions, assertions, end),)


def seal_at(delta):
    return SealEntry(delta.header.chain, delta.header.sequence, delta.id)


def raw_bundle(records=(), deltas=(), forks=()):
    """Unlike `write_bundle`, it neither sorts nor checks its items."""
    return with_checksum(encode((tuple(records), tuple(deltas), tuple(forks))))


def with_checksum(content):
    return MAGIC + hashlib.sha256(content).digest() + content


def _period(kind, start_ms=START_MS):
    return {"not_before_ms": start_ms, "not_after_ms": start_ms + links.LIVES_MS_MAX[kind]}


class Evidence:
    """A federation with one chain from a root of two holders down to an agent, and no deltas.

    Each method adds what it returns. Its keyword arguments replace fields, and `by` the signers.
    """

    def __init__(self):
        self.keys, self.records, self.deltas, self.forks = {}, [], [], []
        terms = self._root_terms([self.key(), self.key()])
        root = first_root(name="sample", freshness_issuers=(), freshness_threshold=1, **terms)
        self.root = self.add(root, self.keys_of(root))
        self.federation = self.root.id
        self.org = self.add_org()
        self.issuer = self.add_issuer()
        self.node = self.add_node()
        self.agent = self.add_agent()

    def key(self, is_p256=False):
        made = (P256Key if is_p256 else Ed25519Key)(len(self.keys).to_bytes(32))
        self.keys[made.public.digest] = made
        return made

    def keys_of(self, record):
        return [self.keys[each.digest] for each in links.keys_of(record)]

    def sign(self, signer, label, subject):
        return self.keys_of(signer.record)[0].sign(label, subject)

    def signers_of(self, record):
        (signer,) = (each for each in self.records if each.id == links.signer_id_of(record))
        return self.keys_of(signer.record)

    def add(self, record, by=None):
        self.records.append(sign_record(record, *(self.signers_of(record) if by is None else by)))
        return self.records[-1]

    def _root_terms(self, keys, start_ms=START_MS):
        return {
            "keys": [RootKey(name, key.public) for name, key in zip(HOLDERS, keys, strict=True)],
            "threshold": 2,
            "next_digests": [self.key().public.digest for _ in HOLDERS],
            "next_threshold": 2,
            "not_before_ms": start_ms,
        }

    def add_root(self, by=None, **changes):
        committed = [self.keys[each] for each in self.root.record.next_digests]
        root = next_root(self.root, **self._root_terms(committed, START_MS + 1_000))
        return self.add(replace(root, **changes), by or self.signers_of(root) + committed)

    def _add_identity(self, kind, by, fields):
        first = {"federation": self.federation, "inception": b"", "generation": 0, "previous": b""}
        record = kind(**first | _period(kind) | fields)
        keys, (commitments, _) = links.keys_of(record), links.commitment_of(record)
        inception = records.inception(kind.LABEL, keys, commitments, fields.get("org", b""))
        return self.add(replace(record, inception=record.inception or inception), by)

    def add_org(self, by=None, **changes):
        fields = {
            "root_record": self.root.id,
            "name": "acme",
            "threshold": 2,
            "keys": (self.key().public, self.key().public),
            "next_threshold": 1,
            "next_digests": (self.key().public.digest,),
            "namespaces": ("commons", "acme"),
            "regions": ("eu", "us"),
            "assertions": ("audited",),
            "node_quota": 16,
        }
        return self._add_identity(records.OrgRecord, by, fields | changes)

    def _member(self):
        return {
            "org": self.org.record.inception,
            "key": self.key().public,
            "next_key_digest": self.key().public.digest,
            "capabilities": rights() + rights("acme"),
        }

    def add_issuer(self, by=None, **changes):
        fields = self._member() | {"org_record": self.org.id, "regions": ("eu", "us")}
        return self._add_identity(records.IssuerRecord, by, fields | changes)

    def add_node(self, by=None, **changes):
        fields = self._member() | {"issuer_record": self.issuer.id, "datagram_key": OTHER_ID}
        fields |= {"name": "node", "region": "eu", "zone": "a", "cell": "a"}
        fields |= {"storage_backends": (), "custody_class": "file"}
        return self._add_identity(records.NodeRecord, by, fields | changes)

    def add_agent(self, by=None, **changes):
        fields = self._member() | {"parent_record": self.node.id}
        fields |= {"name": "scout", "custody_class": "file"}
        return self._add_identity(records.AgentRecord, by, fields | changes)

    def add_session(self, **changes):
        fields = {"federation": self.federation, "parent_record": self.agent.id}
        fields |= {"key": self.key().public, "capabilities": rights()}
        return self.add(records.SessionRecord(**fields | _period(records.SessionRecord) | changes))

    def move_below(self, org):
        """Makes a new chain below an organisation's record the default one."""
        self.org = org
        self.issuer = self.add_issuer()
        self.node = self.add_node()
        self.agent = self.add_agent()

    def rotate(self, old, by=None, **changes):
        key = self.keys[old.record.next_key_digest]
        fields = {"key": key.public, "next_key_digest": self.key().public.digest}
        fields |= {"generation": old.record.generation + 1, "previous": old.id}
        new = replace(old.record, **fields | changes)
        return self.add(new, by or [*self.signers_of(new), key])

    def revocation(self, subject, signer=None, **changes):
        """Unsigned, and not added."""
        fields = {"federation": self.federation, "org": self.org.record.inception}
        fields |= {"signer_record": (signer or self.issuer).id, "at_ms": WRITTEN_MS + 1_000}
        fields |= {"subject": getattr(subject.record, "inception", subject.id), "generation": 0}
        return make_revocation(**fields | {"reason": "compromised"} | changes)

    def revoke(self, subject, signer=None, **changes):
        return self.add(self.revocation(subject, signer, **changes))

    def write(self, count=1, *, by=None, node=None, body=None, receipt=None, **changes):
        """Continues a log with one delta or one batch. Returns the last delta."""
        leaf, node = by or self.agent, node or self.node
        body = (body or MemoryBody(SALT, "Bees dance for honey", "", (), 0, 0)).to_body()
        author = getattr(leaf.record, "inception", self.agent.record.inception)
        log = "commons", author, node.record.inception, leaf.id
        position = 1, bytes(32), WRITTEN_MS << 16
        terms = (1,), 0, (), Kind.MEMORY.value, (), commitment_of(body)
        first = replace(Header(self.federation, *log, *position, *terms), **changes)
        if earlier := [each.header for each in self.deltas if each.header.chain == first.chain]:
            first = replace(_after(earlier[-1], first), **changes)
        headers = [first]
        while len(headers) < count:
            headers.append(_after(headers[-1], first))
        ids = list(map(_id, headers))
        proofs, receipts = self._proofs(leaf, first, ids), self._receipts(node, ids, receipt or {})
        for header, proof, admission in zip(headers, proofs, receipts, strict=True):
            self.deltas.append(Delta(_id(header), header, header.to_body(), proof, body, admission))
        return self.deltas[-1]

    def _proofs(self, leaf, first, ids):
        if len(ids) == 1:
            return [Proof(self.sign(leaf, Header.LABEL, ids[0]), 0, 0, ())]
        root, paths = merkle.proofs(ids)
        batch = Batch(first.federation, first.chain, first.sequence, len(ids), root)
        signature = self.sign(leaf, Batch.LABEL, _id(batch))
        return [Proof(signature, first.sequence, len(ids), path) for path in paths]

    def _receipts(self, node, ids, changes):
        terms = WRITTEN_MS, (1,), 0, 0, len(ids), merkle.root(ids)
        made = replace(Receipt(self.federation, node.record.inception, node.id, *terms), **changes)
        signature = self.sign(node, Receipt.LABEL, _id(made))
        return [each.to_bytes() for each in receipt_proofs(made, signature, ids)]

    def tamper(self, delta, **changes):
        self.deltas[self.deltas.index(delta)] = replace(delta, **changes)

    def envelopes(self):
        return [each.to_bytes() for each in self.records]

    def bundle(self):
        return write_bundle(self.envelopes(), self.deltas, self.forks)

    def erasure_receipt(self, signer, target=OTHER_ID):
        made = ErasureReceipt(self.federation, signer.record.inception, target, WRITTEN_MS)
        return {
            "node": made.node.hex(),
            "node_record": signer.id.hex(),
            "at_ms": made.at_ms,
            "signature": self.sign(signer, made.LABEL, made.id).hex(),
        }

    def certificate(self, by=None, entry=None, **changes):
        issuer = by or self.node
        confirmed = {
            "id": OTHER_ID.hex(),
            "state": "forgotten",
            "receipts": [self.erasure_receipt(self.node)],
            "unconfirmed": {},
            "orgs_without_known_nodes": [],
        }
        made = {
            "format": certificates.FORMAT,
            "case": "sample",
            "issued_at_ms": WRITTEN_MS,
            "issuer_record": issuer.id.hex(),
            "is_complete": True,
            "from_roster": True,
            "former_members": [],
            "requests": [],
            "nodes": {self.node.record.inception.hex(): {"name": "node", "org_name": "acme"}},
            "entries": [confirmed | (entry or {})],
            "report_digest": "",
            "records": [base64.b64encode(each).decode() for each in self.envelopes()],
        } | changes
        signature = self.sign(issuer, certificates.LABEL, certificates.signed_digest(made))
        return made | {"signature": signature.hex()}


def _id(record):
    return record.id_of(record.to_body())


def _after(last, header):
    return replace(header, sequence=last.sequence + 1, previous=_id(last), hlc=last.hlc + 1)
