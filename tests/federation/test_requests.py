"""A holder's node checks a request itself, whatever the collecting node sent."""

from dataclasses import replace

import pytest

from hive.errors import HiveError
from hive.federation.cards import make_card
from hive.federation.ceremony import SIGNATURE, CeremonySignature
from hive.federation.file import read_federation
from hive.federation.requests import JOIN, ROOT, Request, Tally, fingerprint_of
from hive.node import clocks
from hive.node.first_node import open_founder
from hive.trust.crypto.armour import armour, unarmour
from hive.trust.roots import Partial
from tests.federation.keyrings import keyring
from tests.support.node.node_world import ORGS, found


class Case:
    def __init__(self, folder):
        realm = found(folder)
        self.now = clocks.read().wall_us // 1_000 + 1
        self.founded = read_federation(realm.file.read_bytes(), self.now)
        self.keys = {org: open_founder(realm.founder(org), None) for org in ORGS}
        self.keys["dora"] = keyring(folder, "dora")
        self.dates = {"root": self.founded.root.id, "at_ms": self.now, "expires_ms": self.now + 9}

    def join(self, keys="dora", name="dora", namespaces=("dora",), **rights):
        card = make_card(self.keys[keys], name=name, namespaces=namespaces, **rights)
        return Request(kind=JOIN, name="dora", card=card.to_body(), **self.dates)

    def tally(self, request):
        return Tally(request, self.founded, "acme", self.now)

    def vote(self, request, org):
        return self.tally(request).vote(org, self.keys[org], clocks.entropy)

    def refuses(self, request, message):
        with pytest.raises(HiveError, match=message):
            self.tally(request)


@pytest.fixture
def case(tmp_path):
    return Case(tmp_path)


def test_invalid_terms_are_refused(case):
    """Threat (hostile organisation): Inviting an accomplice into another's namespace.
    Defence: Each root holder's node checks the request and derives the proposal itself.
    """
    case.refuses(case.join(namespaces=("bell/board",)), "taken by bell")
    case.refuses(replace(case.join(namespaces=("bell",)), shared=("bell",)), "does not own")
    case.refuses(case.join(namespaces=("dora",), name="emil"), "another organisation")
    case.refuses(case.join(keys="bell"), "another organisation")
    case.refuses(replace(case.join(), at_ms=2 * case.now), "misdated")
    case.refuses(replace(case.join(), root=bytes(32)), "another root")


def test_the_fingerprint_covers_keys_name_and_rights(case):
    changes = [{}, {"keys": "bell"}, {"name": "x"}, {"node_quota": 1}]
    changes += [{field: ("x",)} for field in ("namespaces", "regions", "assertions")]
    assert len({fingerprint_of(case.join(**c), case.founded) for c in changes}) == len(changes)


def test_only_valid_signatures_of_distinct_holders_count(case):
    request = case.join()
    acme, bell = (case.vote(request, org).signatures for org in ("acme", "bell"))
    assert case.tally(replace(request, signatures=acme + bell)).is_approved
    assert not case.tally(replace(request, signatures=acme + acme)).is_approved
    signature = CeremonySignature.from_body_untrusted(unarmour(SIGNATURE, bell[0]))
    partial = replace(Partial.from_body_untrusted(signature.partials[0]), octets=bytes(64))
    damaged = armour(SIGNATURE, replace(signature, partials=(partial.to_body(),)).to_body())
    for wrong in (damaged, *case.vote(request, "dora").signatures):
        case.refuses(replace(request, signatures=(wrong,)), "not a root holder's signature")


def test_consents_are_bound_to_their_terms_and_a_root_is_not_backdated(case):
    request = Request(kind=ROOT, name=ROOT, holders=ORGS, threshold=3, **case.dates)
    acme, bell = (case.vote(request, org).consents for org in ("acme", "bell"))
    agreed = replace(request, consents=acme + bell)
    assert case.tally(agreed).proposal
    case.refuses(replace(agreed, threshold=1), "not signed")
    case.refuses(replace(agreed, consents=acme + acme), "already agreed")
    case.refuses(replace(agreed, at_ms=case.founded.root.record.not_before_ms), "predate")
