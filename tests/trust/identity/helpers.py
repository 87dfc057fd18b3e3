"""Helpers that several test files of this package use."""

from __future__ import annotations

import dataclasses

from hive.trust.identity.invite import EnrolmentRequest, Invite, prove_possession, seal_request
from hive.trust.identity.invite_ledger import NO_FACTS, InviteLedger
from hive.trust.records import DAY_MS
from tests.support.trust.trust_federation import NOW_MS, build, capability, key

FED = build()
SECRET = b"s" * 32


def invite(**changes: object) -> Invite:
    plain = Invite(
        federation=FED.root.id,
        root=FED.root.id,
        org="acme",
        issuer=FED.issuer.record.inception,
        addresses=("127.0.0.1:4711",),
        kind="node",
        name="second",
        region="eu",
        zone="",
        cell="",
        capabilities=(capability(),),
        secret=SECRET,
        not_before_ms=NOW_MS,
        not_after_ms=NOW_MS + DAY_MS,
    )
    return dataclasses.replace(plain, **changes)  # type: ignore[arg-type]


def request(name: str = "second", secret: bytes = SECRET) -> EnrolmentRequest:
    return EnrolmentRequest(
        kind="node",
        name=name,
        key=key(name).public,
        next_key_digest=key(f"{name}-next").public.digest,
        datagram_key=bytes(32),
        region="eu",
        zone="z",
        cell="c",
        storage_backends=("lmdb",),
        custody_class="memory",
        possession=prove_possession(secret, key(name)),
    )


def sealed(name: str = "second", nonce: bytes = b"n" * 24) -> bytes:
    return seal_request(SECRET, request(name), nonce)


def ledger() -> InviteLedger:
    made = InviteLedger(NO_FACTS)
    made.issue(invite(), NOW_MS)
    return made
