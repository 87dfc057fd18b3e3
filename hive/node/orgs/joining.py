"""Joins a federation as a new organisation.

The organisation's *card* (its name, public keys and requested rights) depends only on the invite
and the keys, so a retry needs no other saved state.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Final

import trio

from hive.custody.device import require_ready
from hive.custody.file import custody_of
from hive.custody.folder import is_keyring
from hive.custody.passphrase import Passphrase
from hive.errors import NotPermitted, StateError, TransportError
from hive.federation.cards import ORG_KEY, make_card, make_keys
from hive.federation.file import founded_of, issuer_for
from hive.federation.invites import JoinAnswer, JoinRequest, OrgInvite
from hive.federation.requests import APPROVED, PENDING, org_fingerprint
from hive.node import clocks
from hive.node.clocks import now_ms
from hive.node.config import NodeConfig
from hive.node.first_node import settle_first_node
from hive.node.home import AGENT_PREFIX, Home, Made, require_org
from hive.node.issuer.enrolment import joining_keyring, joining_proxy
from hive.node.issuer.inviter import ask_inviter
from hive.node.orgs.messages import TO_INVITER, TO_JOINER, JoinMessage
from hive.node.orgs.server_joining import await_inviter
from hive.node.placement import require_place, require_region
from hive.node.relay.routes import invite_routes
from hive.node.trust.servers import server_in
from hive.protocol.consensus.history.checkpoint import start_from
from hive.trust.crypto.boxes import NONCE_BYTES
from hive.trust.identity.invite import open_message, require_unexpired, seal_message
from hive.trust.identity.issuing import NodePlace
from hive.wire.clock import HLC_AHEAD_MS_MAX, iso_time
from hive.wire.ids import FederationId

POLL_INTERVAL_S_MAX: Final = 3.0
_INVITE_AGAIN: Final = "ask the inviting operator for a new invite; only the latest one works"


def require_usable_invite(invite: OrgInvite, path: Path) -> None:
    """Raises `StateError` if it has expired, unless this home has made its request already."""
    if not is_keyring(Home(path).keys):
        require_unexpired(invite.not_after_ms, now_ms())


class OrgJoin:
    """Creates the organisation's keys in the home, or opens those of an earlier attempt."""

    def __init__(
        self,
        path: Path,
        invite: OrgInvite,
        settings: NodeConfig,
        place: NodePlace,
        passphrase: Passphrase | None,
        custody: str,
        checkpoint: bytes,
    ) -> None:
        self._meta = start_from(checkpoint)
        require_org(invite.name, invite.namespaces, invite.assertions)
        require_place(place)
        require_region(place.region, invite.regions)
        require_usable_invite(invite, path)
        self._path, self._invite, self._settings, self._place = path, invite, settings, place
        self._proxy = joining_proxy(Home(path), settings.proxy)
        self._routes = invite_routes(invite.addresses, invite.secret)
        require_ready(custody)
        self._keyring = joining_keyring(Home(path), passphrase)
        make_keys(self._keyring, clocks.entropy, custody)
        card = make_card(
            self._keyring,
            name=invite.name,
            namespaces=invite.namespaces,
            regions=invite.regions,
            assertions=invite.assertions,
            node_quota=invite.node_quota,
        )
        self.fingerprint = org_fingerprint(invite.federation, card)
        body, signer = card.to_body(), self._keyring.signer(ORG_KEY)
        self.request = JoinRequest(body, signer.sign(JoinRequest.LABEL, invite.subject(body)))

    async def ask(self) -> JoinAnswer:
        """Sends the request. Raises `NotPermitted` unless it is pending or approved.

        Raises `StateError` if the clocks differ. This machine's clock sets the start time of the
        issuer's and first node's records, and peers would refuse records from the future.
        """
        secret = self._invite.secret
        nonce = clocks.entropy(NONCE_BYTES)
        message = JoinMessage(seal_message(secret, TO_INVITER, self.request.to_body(), nonce))
        sent_ms = now_ms()
        if server_in(self._invite.assertions):
            listen = self._settings.listen, self._settings.tls_port
            sealed = await await_inviter(listen, secret, message)
        else:
            reply = await ask_inviter(
                self._routes, message, self._proxy, self._decrypt, self._prefer
            )
            sealed = reply.sealed
        if not sealed:
            raise NotPermitted("the invite is unknown, withdrawn or replaced", hint=_INVITE_AGAIN)
        answer = self._decrypt(sealed)
        if answer.state not in (PENDING, APPROVED):
            raise NotPermitted(answer.detail, hint=_INVITE_AGAIN)
        if not sent_ms - HLC_AHEAD_MS_MAX <= answer.at_ms <= now_ms() + HLC_AHEAD_MS_MAX:
            raise StateError(
                f"this machine's clock says {iso_time(now_ms())}, but the inviting node's says "
                f"{iso_time(answer.at_ms)}",
                hint="synchronise both clocks (NTP), then run the same command again",
            )
        return answer

    def _prefer(self, route: str) -> None:
        self._routes = list(dict.fromkeys((route, *self._routes)))

    def _decrypt(self, untrusted: bytes) -> JoinAnswer:
        opened = open_message(self._invite.secret, TO_JOINER, untrusted, len(untrusted))
        return JoinAnswer.from_body_untrusted(opened)

    async def wait(self, answer: JoinAnswer, report: Callable[[str], None]) -> JoinAnswer:
        """Polls until the request is approved, even if the inviting node restarts."""
        pause_s, reported = 0.2, ""
        while answer.state == PENDING:
            if answer.detail != reported:
                report(reported := answer.detail)
            await trio.sleep(pause_s := min(pause_s * 1.2, POLL_INTERVAL_S_MAX))
            try:
                answer = await self.ask()
            except TransportError:
                answer = JoinAnswer(PENDING, "the inviting node does not answer; still trying")
        return answer

    def finish(self, answer: JoinAnswer) -> Made:
        """Verifies the approval against the invite's federation, and completes the home."""
        federation = FederationId(self._invite.federation)
        founded = founded_of(federation, answer.records, now_ms())
        if org_fingerprint(federation, founded.org_of(self._keyring).record) != self.fingerprint:
            hint = "do not trust the inviting node; contact the root's holders"
            raise NotPermitted("the approved record differs from the request", hint=hint)
        custody = custody_of(self._keyring.material(ORG_KEY)[0])  # a retry may omit the option
        self._keyring.ensure(AGENT_PREFIX + self._settings.agent, custody)
        issuer = issuer_for(founded, self._keyring, now_ms())
        return settle_first_node(
            self._path, self._keyring, founded, issuer, self._settings, self._place, self._meta
        )
