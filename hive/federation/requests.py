"""Requests to the root's holders: the offline ceremonies, with a node collecting the files.

A request states its terms, never the bytes to sign. Each holder derives the proposal from the terms
and its own trust records, so the collecting node need not be trusted. The fingerprint covers the
terms.

A new root takes two rounds, because it must contain the keys that the old root committed to: the
holders first contribute signed cards, then sign the proposal made from them.
"""

from __future__ import annotations

import base64
from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated, Final

from hive.batches import batched
from hive.custody.signer import Entropy, Keyring, Signer
from hive.errors import ConfigError, MalformedFrame, NotPermitted, StateError
from hive.federation.cards import ORG_KEY, ROOT_KEY, Card, make_card, make_succession_card
from hive.federation.ceremony import (
    PROPOSAL,
    SIGNATURE,
    Ceremony,
    CeremonySignature,
    propose_enrolment,
    propose_revocation,
    read_ceremony,
    sign_ceremony,
    write_proposal,
)
from hive.federation.file import (
    Founded,
    read_envelopes,
    require_living_root,
    what_rests_under,
)
from hive.federation.governance_files import CharterFile, roots_of
from hive.federation.invites import Names, Namespaces, OrgInvite
from hive.federation.renewal import propose_succession, require_committed, require_holders
from hive.federation.rights import CoOwnership, read_grant
from hive.memory.namespaces import GRAMMAR_HINT, is_namespace
from hive.protocol.certified_log.charter import Charter, SignedCharter, check_voters
from hive.protocol.certified_log.entries import Endorsement
from hive.trust.capability import NAME_BYTES_MAX, covers_namespace
from hive.trust.crypto.armour import SEALED_ARMOUR_BYTES_MAX, armour, unarmour
from hive.trust.crypto.keys import SIGNATURE_BYTES, is_sound, verify
from hive.trust.envelope import Signed
from hive.trust.identity.issuing import org_inception
from hive.trust.identity.rotation import renew_org
from hive.trust.records import DAY_MS, KEY_COUNT_MAX, OrgRecord, RevocationRecord, RootRecord
from hive.trust.revocation import COMPROMISED, RETIRED
from hive.trust.roots import Partial
from hive.wire.clock import iso_time
from hive.wire.codec import Array, Integer, Octets, Text, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, Digest, Inception, digest
from hive.wire.schema import Many, Part, Record, part, record

JOIN, RENEW, GRANT, EXPEL, ROOT = KINDS = ("join", "renew", "grant", "expel", "root")
VOTERS: Final = "voters"
"""A request whose terms are a charter. Its author applies that once it is approved."""
PENDING, APPROVED, REJECTED, EXPIRED = "pending", "approved", "rejected", "expired"
OPPOSED: Final = "opposed"
"""The state of an organisation's own copy of a request that it voted against elsewhere."""
REQUEST_LIFE_MS: Final = 7 * DAY_MS
CLOCK_SKEW_MS_MAX: Final = 300_000
TERMS_BYTES_MAX: Final = 384 * 1_024
REQUEST_BYTES_MAX: Final = TERMS_BYTES_MAX + 64 * 1_024
SIGNATURE_FILE_BYTES_MAX: Final = 1_024
REASON_BYTES_MAX: Final = 200
_FINGERPRINT_BYTES: Final = 15
_CONSENT: Final = "root-consent"


@part
class Consent(Part):
    """A card for the next root, signed by the present root key or a newcomer's organisation key."""

    card: Annotated[bytes, Octets(1, 1_024)]
    signature: Annotated[bytes, Octets(SIGNATURE_BYTES, SIGNATURE_BYTES)]


Consents = Annotated[tuple[Consent, ...], Many(KEY_COUNT_MAX)]
Signatures = Annotated[tuple[bytes, ...], Array(Octets(1, SIGNATURE_FILE_BYTES_MAX), KEY_COUNT_MAX)]


@record("org-request", 1, bytes_max=REQUEST_BYTES_MAX, kw_only=True)
class Request(Record):
    """The terms of one decision, and the votes so far."""

    kind: Annotated[str, Text(16)]
    name: Annotated[str, Text(NAME_BYTES_MAX)]
    root: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    at_ms: Annotated[int, Integer()]
    """The proposal's date."""
    expires_ms: Annotated[int, Integer()]
    card: Annotated[bytes, Octets(0, TERMS_BYTES_MAX)] = b""
    """The newcomer's `Card`, a grant's terms, a `Charter`, or an expulsion's draft `Ceremony`."""
    shared: Namespaces = ()
    holders: Names = ()
    threshold: Annotated[int, Integer(0, KEY_COUNT_MAX)] = 0
    consents: Consents = ()
    signatures: Signatures = ()
    rejected_by: Annotated[tuple[str, ...], Array(Text(NAME_BYTES_MAX), KEY_COUNT_MAX + 1)] = ()
    reason: Annotated[str, Text(REASON_BYTES_MAX)] = ""
    state: Annotated[str, Text(16)] = PENDING

    @property
    def id(self) -> Digest:
        """Identifies the request, whatever its votes."""
        terms = (self.kind, self.name, self.card, self.holders, self.threshold, self.expires_ms)
        return digest("hive/org-request", encode(terms))


@record("org-vote", 1, bytes_max=64 * 1_024, kw_only=True)
class Vote(Record):
    """A consent or a ceremony signature. With neither, the sender's organisation rejects."""

    request: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    consents: Consents = ()
    signatures: Signatures = ()
    reason: Annotated[str, Text(REASON_BYTES_MAX)] = ""


def org_fingerprint(federation: bytes, org: Card | OrgRecord) -> str:
    """Covers the federation and an organisation's keys, name and rights."""
    if isinstance(org, Card):
        keys = (org.org, org.org, org.org_threshold)
    else:  # the two digests differ after a rotation
        keys = (Inception(org.inception), org_inception(org.keys, org.next_digests), org.threshold)
    return _org_fingerprint(federation, org, keys)


def pinned_fingerprint(invite: OrgInvite, org: bytes) -> str:
    """The fingerprint of the request that the organisation with this id makes with an invite."""
    return _org_fingerprint(invite.federation, invite, (org, org, 1))


def _org_fingerprint(
    federation: bytes, org: Card | OrgRecord | OrgInvite, keys: tuple[bytes, bytes, int]
) -> str:
    rights = (org.namespaces, org.regions, org.assertions, org.node_quota)
    return _fingerprint(encode((federation, org.name, keys, rights)))


def _fingerprint(terms: bytes) -> str:
    text = base64.b32encode(digest("hive/fingerprint", terms)[:_FINGERPRINT_BYTES]).decode().lower()
    return "-".join(batched(text, 4))


def is_same_fingerprint(expected: str, typed: str) -> bool:
    """Ignores case, spaces and dashes."""
    return expected.replace("-", "") == "".join(typed.lower().replace("-", " ").split())


def member(founded: Founded, name: str) -> Signed[OrgRecord]:
    """The newest record of the one unrevoked organisation with this name."""
    orgs = [org for org in founded.current_orgs if not founded.state.is_signer_revoked(org.id)]
    found = [org for org in orgs if org.record.name == name]
    if len(found) != 1:
        raise ConfigError(
            f"{'more than one' if found else 'no'} member is named {name!r}",
            hint=f"the members are {', '.join(org.record.name for org in orgs)}",
        )
    return found[0]


def owners_of(founded: Founded, namespace: str) -> list[str]:
    """The organisations that own any part of a namespace."""
    return sorted(
        org.record.name
        for org in founded.current_orgs
        if any(
            covers_namespace(owned, namespace) or covers_namespace(namespace, owned)
            for owned in org.record.namespaces
        )
    )


def require_available(
    founded: Founded, name: str, namespaces: Sequence[str], shared: Sequence[str], sponsor: str
) -> None:
    """Raises `ConfigError` unless the name is free, and each namespace free or the sponsor's."""
    for each in (name, *namespaces):
        if not is_namespace(each):
            raise ConfigError(f"{each!r} is not a valid name", hint=GRAMMAR_HINT)
    if any(org.record.name == name for org in founded.orgs):
        hint = "invite it under another name; `hive org list` shows the names in use"
        raise ConfigError(f"an organisation named {name!r} already exists", hint=hint)
    member(founded, sponsor)  # raises if it was revoked
    for each in namespaces:
        if each in shared:
            _require_owner(founded, sponsor, each)
        elif owners := owners_of(founded, each):
            raise ConfigError(
                f"the namespace {each!r} is taken by {', '.join(owners)}",
                hint="choose another with `hive invite --namespace`; an owner can pass --share",
            )


def _require_owner(founded: Founded, sponsor: str, name: str) -> None:
    owned = member(founded, sponsor).record.namespaces
    if not (is_namespace(name) and any(covers_namespace(prefix, name) for prefix in owned)):
        hint = f"share {', '.join(owned)} or a namespace below"
        raise ConfigError(f"{sponsor} cannot share {name!r}, which it does not own", hint=hint)


class Tally:
    """A pending request, checked against our own trust records. Raises `HiveError` if invalid."""

    def __init__(self, request: Request, founded: Founded, sponsor: str, now_ms: int) -> None:
        self.request, self._founded = request, founded
        self._root = founded.root.record
        self.holders = [entry.holder for entry in self._root.keys]
        self.newcomers = [name for name in request.holders if name not in self.holders]
        if request.root != founded.root.id:
            raise StateError("the request was made under another root", hint="try again shortly")
        if not -CLOCK_SKEW_MS_MAX <= now_ms - request.at_ms <= REQUEST_LIFE_MS:
            raise StateError("the request is misdated", hint="synchronise both nodes' clocks")
        self._cards = {card.name: card for card in map(self._verified_card, request.consents)}
        if len(self._cards) < len(request.consents):
            raise StateError("this organisation has already agreed", hint="see `hive org requests`")
        self.proposal = self._propose(sponsor)
        """Empty during the first round of a new root."""
        self.signatures = {self._signer_of(each): each for each in request.signatures}

    @property
    def approved_by(self) -> list[str]:
        """Who has voted in the present round."""
        return sorted(self.signatures if self.proposal else self._cards)

    @property
    def waiting_for(self) -> list[str]:
        """Whose vote would count in the present round."""
        voters = list(self.request.holders)
        if self.proposal:
            voters = [name for name in self.holders if name in (self._cards or self.holders)]
        return [name for name in voters if name not in self.approved_by]

    @property
    def is_approved(self) -> bool:
        """Whether the signatures can be combined."""
        revealed = sum(name in self._cards for name in self.signatures)
        needed = self._root.next_threshold if self.request.kind == ROOT else 0
        return len(self.signatures) >= self._root.threshold and revealed >= needed

    @property
    def is_blocked(self) -> bool:
        """Whether so many rejected the request that the others cannot approve it."""
        against = self.request.rejected_by
        voters = (*self.approved_by, *self.waiting_for)
        left = sum(name in self.holders and name not in against for name in voters)
        return left < self._root.threshold or any(name in against for name in self.newcomers)

    def voter(self, keyring: Keyring) -> str:
        """The organisation that a keyring can vote for, or ""."""
        if ROOT_KEY not in keyring.names():
            return ""
        held = (keyring.signer(ROOT_KEY).public, keyring.next_signer(ROOT_KEY).public)
        names = [entry.holder for entry in self._root.keys if entry.key in held]
        own = keyring.signer(ORG_KEY).public
        names += [name for name in self.newcomers if own in member(self._founded, name).record.keys]
        return names[0] if names else ""

    def require_voter(self, keyring: Keyring) -> str:
        """The same, but raises `NotPermitted` if the keyring has no vote."""
        if voter := self.voter(keyring):
            return voter
        raise NotPermitted(
            f"these keys hold no part of the root; its holders are {', '.join(self.holders)}",
            hint="approve on a holder's first node, or pass a holder's keyring with --dir",
        )

    def vote(self, voter: str, keyring: Keyring, entropy: Entropy) -> Vote:
        """Approves the present round. The signer may be slow."""
        if self.request.kind == VOTERS:
            file = CharterFile.read(self.proposal).signed_by(keyring, self.request.at_ms)
            endorsements = file.signed.signatures if file else ()
            signatures = tuple(encode(endorsement.to_plain()) for endorsement in endorsements)
            return Vote(request=self.request.id, signatures=signatures)
        if self.proposal:
            signature = sign_ceremony(self.proposal, keyring)
            return Vote(request=self.request.id, signatures=(signature,))
        card, key = make_card(keyring, name=voter, namespaces=(voter,)), ORG_KEY
        if card.name in self.holders:
            card, key = make_succession_card(keyring, card, self._root, entropy), ROOT_KEY
        return self.consent(card, keyring.signer(key))

    def consent(self, card: Card, signer: Signer) -> Vote:
        """Contributes a card to the first round of a new root."""
        signature = signer.sign(_CONSENT, self._subject(card.to_body()))
        return Vote(request=self.request.id, consents=(Consent(card.to_body(), signature),))

    def require_from(self, holder: str, vote: Vote) -> None:
        """Raises `HiveError` unless the vote is exactly this root holder's, for this round."""
        cards = [self._verified_card(each) for each in vote.consents]
        voters = [card.name for card in cards], [self._signer_of(x) for x in vote.signatures]
        if voters != (([], [holder]) if self.proposal else ([holder], [])):
            raise NotPermitted(f"this is not the vote of {holder}")
        for card in cards:
            require_committed(card, self._root)

    def with_vote(self, vote: Vote, now_ms: int) -> Request:
        """The request with an approval added."""
        request = self.request
        if vote.consents and not self.proposal:
            voters = [self._verified_card(each).name for each in vote.consents]
            request = replace(request, consents=request.consents + vote.consents, at_ms=now_ms)
        else:
            signatures = {self._signer_of(each): each for each in vote.signatures}
            voters = list(signatures)
            request = replace(request, signatures=tuple((self.signatures | signatures).values()))
        against = tuple(name for name in request.rejected_by if name not in voters)
        return replace(request, rejected_by=against)

    def _propose(self, sponsor: str) -> bytes:
        request, founded = self.request, self._founded
        if request.kind == ROOT:
            return self._propose_root()
        if request.kind == VOTERS and not request.holders:
            return self._propose_charter()
        if request.holders or request.kind not in KINDS:
            raise MalformedFrame("the request is of an unknown kind", hint="upgrade this node")
        if request.kind == EXPEL:
            return self._propose_expulsion(sponsor)
        if request.kind in (RENEW, GRANT):
            require_living_root(founded, request.at_ms)
            org = member(founded, request.name)
            renewed = renew_org(founded.root, org, not_before_ms=request.at_ms)
            if request.kind == GRANT:
                if isinstance(grant := read_grant(request.card), CoOwnership):
                    _require_owner(founded, sponsor, grant.namespace)
                renewed = grant.added_to(renewed)
            return write_proposal(self._root, [renewed])
        card = Card.from_body_untrusted(request.card)
        require_available(founded, card.name, card.namespaces, request.shared, sponsor)
        if card.name != request.name or founded.state.knows_org(card.org):
            hint = "join with a new home, which has new keys"
            raise NotPermitted("the card belongs to another organisation", hint=hint)
        return propose_enrolment(card, founded, request.at_ms)

    def _propose_charter(self) -> bytes:
        request = self.request
        charter = Charter.from_body_untrusted(request.card)
        if (request.name, charter.action, charter.root) != (VOTERS, VOTERS, request.root):
            raise MalformedFrame("the charter is no change of the voters", hint="reject it")
        check_voters(charter.voters, charter.faults)
        return CharterFile(SignedCharter(charter), roots_of(self._founded.state)).to_text()

    def _propose_expulsion(self, sponsor: str) -> bytes:
        """Takes the seal and the reason from the draft, and all else from our own records."""
        request, founded = self.request, self._founded
        require_living_root(founded, request.at_ms)
        org, draft = member(founded, request.name), expulsion_of(request)
        require_no_root_key(founded, request.name)
        require_sponsoring_holder(founded, sponsor)
        if draft.reason not in (RETIRED, COMPROMISED):
            raise ConfigError("invalid reason", hint=f"use {RETIRED} or {COMPROMISED}")
        revocation = replace(
            draft,
            federation=founded.state.federation,
            org=org.record.inception,
            signer_record=founded.root.id,
            subject=org.record.inception,
            generation=org.record.generation,
            at_ms=request.at_ms,
        )
        # The draft names the organisation's record, because nodes may know different renewals.
        drafted = Ceremony.from_body_untrusted(request.card).evidence
        evidence = dict.fromkeys((*what_rests_under(founded.state, [founded.root.id]), *drafted))
        read_envelopes(tuple(evidence), request.at_ms)
        return propose_revocation(revocation, [e.key for e in self._root.keys], tuple(evidence))

    def _propose_root(self) -> bytes:
        request, founded = self.request, self._founded
        for name in self.newcomers:
            if len(member(founded, name).record.keys) > 1:
                hint = "add it offline, with `hive found renew --add`"
                raise ConfigError(f"{name} has several keepers", hint=hint)
        require_holders(self._root, request.holders, request.threshold)
        cards = [card for name, card in self._cards.items() if name in self.holders]
        added = [self._cards[name] for name in self.newcomers if name in self._cards]
        if len(cards) < self._root.next_threshold or len(added) < len(self.newcomers):
            return b""
        if is_overtaken(request, founded):
            hint = f"try again after {iso_time(_latest_org_start_ms(founded))}"
            raise StateError("the new root would predate an organisation's record", hint=hint)
        without = [name for name in self.holders if name not in request.holders]
        return propose_succession(
            cards, founded, request.at_ms, without, added=added, threshold=request.threshold
        )

    def _subject(self, card: bytes) -> Digest:
        return digest("hive/root-consent", self.request.id + self.request.root + card)

    def _verified_card(self, consent: Consent) -> Card:
        card = Card.from_body_untrusted(consent.card)
        keys = [entry.key for entry in self._root.keys if entry.holder == card.name]
        if card.name in self.newcomers:
            keys = list(member(self._founded, card.name).record.keys)
        subject = self._subject(consent.card)
        is_signed = any(verify(key, _CONSENT, subject, consent.signature) for key in keys)
        if not is_signed or card.name not in self.request.holders or not is_sound(card.root_key):
            raise NotPermitted(f"the card of {card.name!r} is not signed by a future holder")
        return card

    def _signer_of(self, untrusted: bytes) -> str:
        """The holder who signed the proposal with all of its root keys, and with no other key."""
        if self.request.kind == VOTERS:
            signed = charter_of(replace(self.request, signatures=(untrusted,)))
            if not (holders := signed.holders(self._root)):
                raise NotPermitted("this is not a root holder's signature of the charter")
            return holders[0]
        signature = CeremonySignature.from_body_untrusted(unarmour(SIGNATURE, untrusted))
        if self.proposal and signature.ceremony == Ceremony.id_of(
            unarmour(PROPOSAL, self.proposal, SEALED_ARMOUR_BYTES_MAX)
        ):
            proposed = read_ceremony(self.proposal)[0]
            subject = proposed.id_of(proposed.to_body())
            partials = [Partial.from_body_untrusted(each) for each in signature.partials]
            entries = self._root.keys + (proposed.keys if isinstance(proposed, RootRecord) else ())
            for name in self.holders:
                keys = {entry.key for entry in entries if entry.holder == name}
                if (
                    keys == {each.key for each in partials}
                    and signature.places == (0,) * len(partials)
                    and all(each.subject == subject for each in partials)
                    and all(verify(p.key, proposed.LABEL, subject, p.octets) for p in partials)
                ):
                    return name
        raise NotPermitted(
            "this is not a root holder's signature of the request's present proposal",
            hint="get the proposal with `hive org requests NAME -o FILE` and sign it again",
        )


def fingerprint_of(request: Request, founded: Founded) -> str:
    """What the holders compare before they approve."""
    if request.kind == ROOT:
        return _fingerprint(encode((request.root, request.holders, request.threshold)))
    if request.kind == VOTERS:
        return _fingerprint(encode((request.kind, request.card)))
    if request.kind in (GRANT, EXPEL):
        org = member(founded, request.name).record.inception
        return _fingerprint(encode((founded.state.federation, request.kind, org, request.card)))
    return org_fingerprint(founded.state.federation, org_of(request, founded))


def charter_of(request: Request) -> SignedCharter:
    """The charter of a request to change the voters, with the signatures so far."""
    endorsements = (
        decode_untrusted(signature, Endorsement.SHAPE, bytes_max=SIGNATURE_FILE_BYTES_MAX)
        for signature in request.signatures
    )
    charter = SignedCharter(Charter.from_body_untrusted(request.card))
    return charter.merged(map(Endorsement.from_plain, endorsements))


def expulsion_of(request: Request) -> RevocationRecord:
    """The draft revocation in a request to expel an organisation."""
    draft = read_ceremony(armour(PROPOSAL, request.card))[0]
    if not isinstance(draft, RevocationRecord):
        raise MalformedFrame("the request to expel holds no revocation", hint="reject it")
    return draft


def require_sponsoring_holder(founded: Founded, sponsor: str) -> None:
    """Only a root holder may draft an expulsion, because its seal decides which writes stay."""
    holders = [entry.holder for entry in founded.root.record.keys]
    if sponsor not in holders:
        hint = f"run this on a node of {' or '.join(holders)}"
        raise NotPermitted("only a root holder can ask for an expulsion", hint=hint)


def require_no_root_key(founded: Founded, name: str) -> None:
    """Raises `StateError` for a root holder: revoking its organisation would leave it its vote."""
    root = founded.root.record
    others = [entry.holder for entry in root.keys if entry.holder != name]
    if len(others) == len(root.keys):
        return
    hint = f"first run `hive org holders {' '.join(others)} --threshold {root.threshold}`"
    if len(others) < max(root.threshold, root.next_threshold):
        hint = "with `hive org holders`, first add holders or lower the threshold, then remove it"
    raise StateError(f"{name} holds a part of the root", hint=hint)


def org_of(request: Request, founded: Founded) -> Card | OrgRecord:
    """The organisation that would join, or the member that the request is about."""
    if request.kind == JOIN:
        return Card.from_body_untrusted(request.card)
    return member(founded, request.name).record


def is_overtaken(request: Request, founded: Founded) -> bool:
    """Whether a root of this date would void an organisation record that was signed since."""
    return _latest_org_start_ms(founded) >= request.at_ms


def _latest_org_start_ms(founded: Founded) -> int:
    """Leaves out records that are void already, such as those under a post-dated root."""
    counting = (org for org in founded.orgs if founded.state.chain_of(org.id))
    return max((org.record.not_before_ms for org in counting), default=0)
