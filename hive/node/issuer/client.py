"""Sends requests to an issuer from a node that has no usable TLS certificate.

The stream is anonymous and the server is not trusted: enrolment is encrypted with the invite's
secret, and renewed records must verify against our root.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from hive.batches import batched
from hive.errors import HiveError, MalformedFrame, NotPermitted, TransportError
from hive.node.issuer.messages import (
    FOREIGN_RECORD,
    NO_ISSUER_KEY,
    PAGES_WANTED,
    UNKNOWN_RECORD,
    UPLOAD_PAGE_COUNT,
    PagesTaken,
    PageUpload,
    RenewalLetter,
    RenewalReply,
    RenewalWithChain,
    RotationLetter,
)
from hive.node.relay.dialling import DEADLINE_S, Exchange, exchange
from hive.protocol.policy.vouching import UPGRADE_REQUIRED
from hive.transport.tls.proxy import Proxy, ProxyError
from hive.trust.envelope import parse_untrusted
from hive.trust.seals.head_tree import HeadPage

SEAL_DEADLINE_S: Final = 60
"""For a paged seal, which the issuer first compares with the holders' logs."""


class IssuerDeclined(NotPermitted):
    """An issuer has refused a request. Every release sends its reason as text."""

    def __init__(self, address: str, untrusted_reason: str) -> None:
        self.reason = "".join(filter(str.isprintable, untrusted_reason))
        super().__init__(f"{address}: {self.reason}")


async def upload_pages(
    address: str,
    pages: Sequence[HeadPage],
    records: Sequence[bytes] = (),
    *,
    proxy: Proxy | None = None,
    send: Exchange | None = None,
) -> None:
    """Sends the pages of a seal. Raises `TransportError` unless the server takes all of them."""
    send = send or partial(exchange, proxy=proxy)
    uploads = [PageUpload(tuple(records), ())] if records else []
    for batch in batched(pages, UPLOAD_PAGE_COUNT):
        uploads.append(PageUpload((), tuple(batch)))
    for upload in uploads:
        untrusted = await send(address, upload.to_body())
        if untrusted != PagesTaken(len(upload.pages)).to_body():
            raise TransportError(f"{address}: the pages of the seal were refused")


async def ask_for_renewal(
    addresses: Sequence[str],
    letter: RenewalLetter | RotationLetter,
    admits: Callable[[Sequence[bytes]], Awaitable[bool]],
    deadline_s: float = DEADLINE_S,
    *,
    chain: Sequence[bytes] = (),
    on_evidence: Callable[[Sequence[bytes]], Awaitable[object]] | None = None,
    proxy: Proxy | None = None,
    pages: Sequence[HeadPage] = (),
    send: Exchange | None = None,
) -> tuple[RenewalReply | None, list[HiveError]]:
    """Asks each address in turn. Returns the first valid reply, and the errors before it.

    A reply counts only if it matches the request and `admits` verifies it, so an impostor cannot
    block the issuer. `on_evidence` receives the untrusted records that come with a refusal. `chain`
    is the requester's trust chain, which is sent if the issuer lacks it. `pages` are those of a
    paged revocation in the letter. Without `send`, each address is dialled, through `proxy`.
    """
    send = send or partial(exchange, proxy=proxy)
    heard: list[HiveError] = []
    for address in addresses:
        try:
            untrusted = await send(address, letter.to_body(), deadline_s)
            reply = RenewalReply.from_body_untrusted(untrusted)
            if pages and reply.refusal == PAGES_WANTED:
                await upload_pages(address, pages, send=send)
                untrusted = await send(address, letter.to_body(), SEAL_DEADLINE_S)
                reply = RenewalReply.from_body_untrusted(untrusted)
            lacks_chain = chain and reply.refusal.startswith(UNKNOWN_RECORD)
            if lacks_chain or reply.refusal.startswith(UPGRADE_REQUIRED):
                retry = RenewalWithChain(letter.to_body(), tuple(chain))
                untrusted = await send(address, retry.to_body(), deadline_s)
                reply = RenewalReply.from_body_untrusted(untrusted)
        except (TransportError, MalformedFrame) as error:
            heard.append(error)
            continue
        if _grants(reply, letter) and await admits(reply.records):
            return reply, heard
        if reply.refusal and reply.records and on_evidence:
            await on_evidence(reply.records)
        heard.append(_refusal_error(address, reply.refusal))
    return None, heard


def _refusal_error(address: str, refusal: str) -> NotPermitted:
    """A node that is not this organisation's issuer refuses too, but declines nothing."""
    if not refusal or refusal.startswith((NO_ISSUER_KEY, FOREIGN_RECORD)):
        return NotPermitted(f"{address}: {refusal or 'no record of the key'}")
    return IssuerDeclined(address, refusal)


def not_granted_error(what: str, heard: Sequence[HiveError]) -> HiveError:
    """The error for a request that was refused or reached no issuer."""
    said = f"{what}: {'; '.join(map(str, heard)) or 'no issuer node is known'}"
    refusals = [each for each in heard if isinstance(each, NotPermitted)]
    if refusals:
        hint = refusals[0].hint or "contact the operator of your organisation's issuer"
        return NotPermitted(said, hint=hint)
    hint = "the node with your organisation's issuer key must be up and reachable"
    return TransportError(said, hint=proxy_hint(heard) or hint)


def proxy_hint(errors: Sequence[HiveError]) -> str:
    """The hint of the first error that the proxy caused, if any."""
    return next((each.hint for each in errors if isinstance(each, ProxyError)), "")


def _grants(reply: RenewalReply, letter: RenewalLetter | RotationLetter) -> bool:
    """Whether the reply's last record is the one requested."""
    if reply.refusal or not reply.records:
        return False
    try:
        return letter.is_granted_by(parse_untrusted(reply.records[-1]))
    except MalformedFrame:
        return False
