"""One-line invites, and the messages with which an organisation asks to join.

An organisation's invite admits nobody: it allows one request, which the root's holders decide.

A *pinned* invite accepts only one organisation's id. Its secret is therefore no secret: both sides
derive it from that id, and nobody has to send it. Whoever knows the id can forge a refusal, but no
approval, because the newcomer verifies its record against the federation's id.
"""

from __future__ import annotations

import base64
import re
from dataclasses import replace
from typing import Annotated, Final

from hive.errors import MalformedFrame
from hive.federation.cards import Card
from hive.trust.capability import CAPABILITY_COUNT_MAX, NAME_BYTES_MAX, REGION_COUNT_MAX
from hive.trust.crypto.armour import armour, unarmour
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.trust.envelope import ENVELOPE_BYTES_MAX
from hive.trust.identity.invite import (
    ADDRESS_COUNT_MAX,
    ANSWER_BYTES_MAX,
    INVITE,
    SECRET_BYTES,
    Invite,
    StorageRules,
    invite_id,
    read_invite,
    split_checkpoint,
    split_rules,
)
from hive.trust.records import RECORD_BYTES_MAX
from hive.wire.codec import Array, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX, Digest, digest
from hive.wire.schema import Record, record

ORG, WRITER = "org", "writer"
"""The kinds of one-line invite. They hold an `OrgInvite` and a node's `Invite`."""
STANDBY: Final = "standby"
"""Like `WRITER`. It is a kind of its own so that a reader sees what the invite hands over."""
PROJECT: Final = "project"
"""The kind that holds a `ProjectInvite`."""
_TOKEN: Final = re.compile(rf"\s*hive:({ORG}|{WRITER}|{STANDBY}|{PROJECT}):(.*)", re.DOTALL)
_CHECK_BYTES: Final = 4
ATTEMPT_MAX: Final = 255
_PINNED: Final = b"pinned:"
"""The start of a pinned invite's secret. The attempt's number and a digest of the id follow."""

Namespaces = Annotated[tuple[str, ...], Array(Text(NAMESPACE_BYTES_MAX), CAPABILITY_COUNT_MAX)]
Names = Annotated[tuple[str, ...], Array(Text(NAME_BYTES_MAX), REGION_COUNT_MAX)]


def write_token(kind: str, body: bytes) -> str:
    """An invite as one checksummed word."""
    checked = body + digest(kind, body)[:_CHECK_BYTES]
    return f"hive:{kind}:{base64.urlsafe_b64encode(checked).decode().rstrip('=')}"


def read_token(
    untrusted: str, kinds: tuple[str, ...] = (ORG, WRITER, STANDBY)
) -> tuple[str, bytes]:
    """The kind and body; both are empty for any other text. Line wrapping is tolerated."""
    kind, body = _read_line(untrusted)
    if kind and kind not in kinds:
        command = "hive mcp share" if kind == PROJECT else "hive join"
        raise MalformedFrame("this invite is for another command", hint=f"pass it to `{command}`")
    return kind, split_checkpoint(body)[0]


def checkpoint_of(untrusted: str) -> bytes:
    """The governance checkpoint in an invite of any form; empty if it has none."""
    kind, body = _read_line(untrusted)
    return split_checkpoint(body if kind else unarmour(INVITE, untrusted.encode()))[1]


def rules_of(untrusted: str) -> StorageRules:
    """The storage rules in a node's invite of any form."""
    kind, body = _read_line(untrusted)
    return split_rules(body if kind else unarmour(INVITE, untrusted.encode()))[1]


def parse_invite(untrusted: str) -> Invite | OrgInvite:
    """An invite of any kind and form, even an expired one. Raises `MalformedFrame`."""
    kind, body = read_token(untrusted)
    if kind == ORG:
        return OrgInvite.from_body_untrusted(body)
    return read_invite(armour(INVITE, body) if kind else untrusted.encode(), now_ms=0)


def _read_line(untrusted: str) -> tuple[str, bytes]:
    found = _TOKEN.match(untrusted.removeprefix("\ufeff"))
    if found is None:
        return "", b""
    try:
        checked = base64.urlsafe_b64decode("".join(found[2].split()) + "==")
    except ValueError:
        checked = b""
    body, check = checked[:-_CHECK_BYTES], checked[-_CHECK_BYTES:]
    if digest(found[1], body)[:_CHECK_BYTES] != check:
        raise MalformedFrame("the invite is truncated or altered", hint="copy the whole line again")
    return found[1], body


def pinned_secret(federation: bytes, org: bytes, attempt: int) -> bytes:
    """The secret of an invite that only this organisation can use. Each attempt has another."""
    start = _PINNED + bytes([attempt])
    return (start + digest("hive/pinned-invite", federation + org + start))[:SECRET_BYTES]


@record("org-invite", 1, bytes_max=2 * RECORD_BYTES_MAX, kw_only=True)
class OrgInvite(Record):
    """Where to ask, and the name and rights that the organisation's card must have."""

    federation: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    addresses: Annotated[tuple[str, ...], Array(Text(260), ADDRESS_COUNT_MAX)]
    name: Annotated[str, Text(NAME_BYTES_MAX)]
    namespaces: Namespaces
    shared: Namespaces
    """Those of `namespaces` that the inviting organisation owns too."""
    regions: Names
    assertions: Names
    node_quota: Annotated[int, Integer(1, 1_000_000)]
    secret: Annotated[bytes, Octets(SECRET_BYTES, SECRET_BYTES)]
    not_after_ms: Annotated[int, Integer()]

    @property
    def attempt(self) -> int:
        """The number of a pinned invite; 0 for a secret one."""
        return self.secret[len(_PINNED)] if self.secret.startswith(_PINNED) else 0

    def admits(self, org: bytes) -> bool:
        """Whether the organisation with this id may use the invite."""
        return not self.attempt or self.secret == pinned_secret(self.federation, org, self.attempt)

    def offers(self, card: Card) -> bool:
        """Whether the card claims exactly what this invite offers."""
        fields = ("name", "namespaces", "regions", "assertions", "node_quota")
        return all(getattr(card, each) == getattr(self, each) for each in fields)

    def subject(self, card: bytes) -> Digest:
        """What the organisation's key signs to prove that the card is its own."""
        return digest("hive/join-request", invite_id(self.secret) + card)


def invite_digest(invite: OrgInvite) -> str:
    """Identifies a pinned invite with its rights, whatever its addresses and its expiry."""
    terms = replace(invite, addresses=(), not_after_ms=0)
    return digest("hive/invite-terms", terms.to_body()).hex()


@record("join-request", 1, bytes_max=RECORD_BYTES_MAX + 256)
class JoinRequest(Record):
    """An organisation's card. Sending it again asks for the decision."""

    card: Annotated[bytes, Octets(1, RECORD_BYTES_MAX)]
    possession: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]


@record("join-answer", 1, bytes_max=ANSWER_BYTES_MAX)
class JoinAnswer(Record):
    """The request's state and, once it is approved, the records from R(0) to the organisation."""

    state: Annotated[str, Text(16)]
    detail: Annotated[str, Text(2_048)]
    records: Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), 64)] = ()
    at_ms: Annotated[int, Integer()] = 0
    """The inviting node's clock."""
