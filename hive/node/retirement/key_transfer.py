"""Gives the keys of a first node to the standby that succeeds it."""

from __future__ import annotations

from hive.errors import NotPermitted, StateError
from hive.node.concurrency.committing import commit_in_order
from hive.node.home import ISSUER
from hive.node.orgs.root_signer import PROMISE_META
from hive.node.retirement.holdings import REPLY_S, SurveyingHost
from hive.node.retirement.keys import KEY_FILES, inherit_keys, key_files, role_of
from hive.node.retirement.messages import KeyTransfer, Progress
from hive.node.standbys.channel import Session
from hive.node.trust import signing
from hive.protocol.ports import PutMeta
from hive.trust.crypto.keys import PublicKey, verify
from hive.wire.ids import digest


async def send_keys(node: SurveyingHost, successor: bytes) -> None:
    """Returns once the successor has stored them. Only this node's operator may cause it."""
    session = await node.holdings.connect(successor)
    node.standbys.replica.require_standby(session.peer)
    node.identity.issuer_service.require_confirmed(session.peer.leaf)
    files = key_files(node)
    signers = (signer for series in files for signer in node.keyring.signers(series.name))
    signer = next(signer for signer in signers if _is_first_nodes_key(node, signer.public))
    subject = digest(KeyTransfer.LABEL, session.key)
    transfer = KeyTransfer(
        keys=files,
        recipients=node.identity.issuer_service.standby_role.stored.recipients,
        root_promise=node.store.meta(PROMISE_META) or b"",
        signer=signer.public,
        signature=await signing.in_thread(signer.sign, KeyTransfer.LABEL, subject),
    )
    reply = await node.standbys.channel.ask(session, transfer, REPLY_S)
    if error := Progress.from_body_untrusted(reply).error:
        raise StateError(f"{session.peer.name} did not take the keys: {error}")


async def receive_keys(node: SurveyingHost, session: Session, untrusted: bytes) -> None:
    transfer = KeyTransfer.from_body_untrusted(untrusted)
    node.standbys.replica.require_standby(session.peer)
    subject = digest(KeyTransfer.LABEL, session.key)
    is_signed = verify(transfer.signer, KeyTransfer.LABEL, subject, transfer.signature)
    if not (is_signed and _is_first_nodes_key(node, transfer.signer)):
        raise NotPermitted("the keys do not come from the organisation's first node")
    role = node.identity.issuer_service.standby_role
    writes = [role.add_recipients(transfer.recipients, node.own.inception)]
    if transfer.root_promise:
        writes.append(PutMeta(PROMISE_META, transfer.root_promise))
    await commit_in_order(node.store, writes)
    await inherit_keys(node, transfer.keys)


def _is_first_nodes_key(node: SurveyingHost, key: PublicKey) -> bool:
    return any(role_of(node, name, key) not in ("", ISSUER) for name in KEY_FILES)
