"""Offline revocations, which need a threshold of an org's key holders (keepers) or of the root's.

The tests run the ceremony's commands and load the resulting file into a stopped node.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from hive.federation.ceremony import (
    PROPOSAL,
    Ceremony,
    propose_revocation,
    read_ceremony,
    read_evidence,
)
from hive.federation.file import read_federation, read_revocation
from hive.node.clocks import now_ms
from hive.trust.crypto.armour import armour
from hive.trust.records import OrgRecord, RevocationRecord
from tests.support.cli.shell import done, typed

PLACE = "--region eu-west --listen 127.0.0.1:0"


def refused(line: str, said: str, code: int = 1) -> None:
    result = typed(line)
    assert (result.exit_code, said in result.stderr) == (code, True), result.stderr


@pytest.fixture
def kept_by_three(folder: Path) -> Path:
    """The organisation acme with 2-of-3 key holders, and its first node."""
    for name in ("ann", "bob"):
        done(f"found card --org acme -n acme --dir {name} -o {name}.card")
    done(
        "found card --org acme -n acme --dir cyd -o acme.card --keys-needed 2"
        " --keeper ann.card --keeper bob.card"
    )
    done("found propose --name world --threshold 1 acme.card -o proposal")
    for name in ("ann", "cyd"):
        done(f"found sign proposal --dir {name} -o {name}.sig")
    done("found combine proposal ann.sig cyd.sig -o federation.root")
    done(f"init --home acme-1 --name acme-1 {PLACE} --founder cyd --federation federation.root")
    done("agent issue scribe --home acme-1")
    done("remember otters --home acme-1 --agent scribe --namespace acme")
    return folder


def test_two_of_three_keepers_revoke_an_agent_and_its_writes_stay_valid(
    kept_by_three: Path,
) -> None:
    done("org revoke scribe --home acme-1 --reason retired -o ends")
    again = done("org revoke scribe --home acme-1 --reason retired -o ends")
    assert "already exists" in again.stderr
    shown = done("org sign ends --dir ann -o ann.ends").stderr
    assert "the agent scribe of acme" in shown
    assert "2 of 3 of the org acme" in shown
    done("org sign ends --dir bob -o bob.ends")
    refused("org combine ends ann.ends -o alone", "1 of 2 required signatures from the org")
    done("org combine ends ann.ends bob.ends -o ends.revocation")
    assert "1 of 5 records were new" in done("org admit ends.revocation --home acme-1").stdout
    assert "0 of 5 records were new" in done("org admit ends.revocation --home acme-1").stdout
    assert "agent scribe" in done("found show ends.revocation").stdout
    refused("remember more --home acme-1 --agent scribe --namespace acme", "revoked", code=3)
    assert "otters" in done("log --home acme-1 --namespace acme").stdout


def test_verify_applies_a_revocation_file_that_the_bundle_lacks(kept_by_three: Path) -> None:
    """A bundle's sender can omit a revocation. Here the exporting node had not received it yet."""
    done("org revoke scribe --home acme-1 -o ends")
    for name in ("ann", "bob"):
        done(f"org sign ends --dir {name} -o {name}.ends")
    done("org combine ends ann.ends bob.ends -o ends.revocation")
    done("remember forged --home acme-1 --agent scribe --namespace acme")
    done("export --home acme-1 --namespace acme -o acme.bundle")
    line = "verify acme.bundle --federation federation.root"
    assert "2 valid" in done(line).stdout
    told = typed(f"{line} --revocation ends.revocation --json")
    verdicts = [(each["verdict"], each["reason"]) for each in json.loads(told.stdout)["deltas"]]
    assert (told.exit_code, verdicts) == (1, [("valid", ""), ("refused", "revoked")])
    assert "had been retired" in told.stderr
    done(f"init --home other {PLACE}")
    done("remember seals --home other")
    done("export --home other --namespace home -o other.bundle")
    refused("verify other.bundle --revocation ends.revocation", "belongs to the same federation")


def test_two_signatures_of_one_keeper_count_once(kept_by_three: Path) -> None:
    done("org revoke scribe --home acme-1 -o ends")
    done("org sign ends --dir ann -o one")
    done("org sign ends --dir ann -o two")
    refused("org combine ends one two -o twice", "1 of 2 required signatures from the org")


def test_revoking_an_issuer_disables_the_identities_it_issued(kept_by_three: Path) -> None:
    done("org revoke acme --kind issuer --home acme-1 -o ends")
    for name in ("bob", "cyd"):
        done(f"org sign ends --dir {name} -o {name}.ends")
    done("org combine ends bob.ends cyd.ends -o ends.revocation")
    done("org admit ends.revocation --home acme-1")
    assert typed("remember more --home acme-1 --namespace acme").exit_code != 0
    assert "otters" in done("log --home acme-1 --namespace acme").stdout
    refused(
        "org revoke acme --kind issuer --home acme-1 -o again",
        "cannot revoke any identity named 'acme'",
    )


def test_a_revoked_issuer_cannot_be_renewed_and_doctor_gives_the_remedy(
    folder: Path,
) -> None:
    done("found card --org acme --namespace acme --dir founder -o card")
    done("found propose --name world --threshold 1 card -o founding")
    done("found sign founding --dir founder -o signature")
    done("found combine founding signature -o world.root")
    done("init --home one --name one --founder founder --federation world.root")
    done("org revoke acme --kind issuer --home one -o ends")
    done("org sign ends --dir founder -o end")
    done("org combine ends end -o ends.revocation")
    done("org admit ends.revocation --home one")
    refused("org renew --dir founder --home one", "this issuer was revoked", code=3)
    refused("keys rotate node --home one", "was revoked", code=3)
    told = typed("doctor --home one")
    assert told.exit_code == 3
    assert "`hive found card" in told.stdout


def test_a_revocation_is_signed_only_with_evidence_of_its_subject(kept_by_three: Path) -> None:
    done("org revoke scribe --home acme-1 -o ends")
    proposal = Path("ends").read_bytes()
    revocation = read_ceremony(proposal)[0]
    assert isinstance(revocation, RevocationRecord)
    evidence = read_evidence(proposal, now_ms())
    assert evidence is not None
    org = evidence.orgs[0].record
    path = [org.to_bytes() for org in (evidence.root, *evidence.orgs)]
    Path("bare").write_bytes(propose_revocation(revocation, org.keys, path))
    refused("org sign bare --dir ann -o bare.sig", "does not prove which identity it revokes")
    Path("empty").write_bytes(propose_revocation(revocation, org.keys, ()))
    refused("org sign empty --dir ann -o empty.sig", "does not prove which identity it revokes")


@pytest.fixture
def three_orgs(folder: Path) -> Path:
    """Three organisations under a 2-of-3 root, and a node of acme."""
    cards = []
    for name in ("acme", "bell", "corp"):
        done(f"found card --org {name} -n {name} --dir {name} -o {name}.card")
        cards.append(f"{name}.card")
    done(f"found propose --name world --threshold 2 {' '.join(cards)} -o proposal")
    for name in ("acme", "bell", "corp"):
        done(f"found sign proposal --dir {name} -o {name}.sig")
    done("found combine proposal acme.sig bell.sig corp.sig -o federation.root")
    done(f"init --home acme-1 --name acme-1 {PLACE} --founder acme --federation federation.root")
    return folder


def test_revoking_an_organisation_needs_a_threshold_of_root_holders(three_orgs: Path) -> None:
    refused("org revoke corp --kind org --home acme-1 -o ends", "only within their own", code=3)
    refused("org revoke acme-1 --by holders --home acme-1 -o ends", "whole organisations", code=3)
    done("org revoke corp --kind org --by holders --home acme-1 -o ends")
    assert "the whole organisation corp" in done("org sign ends --dir acme -o a.ends").stderr
    done("org sign ends --dir bell -o b.ends")
    refused("org combine ends a.ends -o alone", "1 of 2 required signatures from the root")
    done("org combine ends a.ends b.ends -o ends.revocation")
    done("org admit ends.revocation --home acme-1")
    founded, revocation = read_revocation(Path("ends.revocation").read_bytes(), now_ms())
    corp = next(org for org in founded.orgs if org.record.name == "corp")
    assert revocation.record.subject == corp.record.inception
    chain = founded.state.chain_of(corp.id)
    assert chain is not None
    assert founded.state.is_revoked(chain)
    assert done("remember otters --home acme-1 --namespace acme").exit_code == 0


def test_a_new_root_can_remove_a_holder(three_orgs: Path) -> None:
    for name in ("acme", "bell", "corp"):
        done(f"found succeed --dir {name} --federation federation.root -o {name}.next")
    renew = "found renew acme.next bell.next --federation federation.root"
    refused(f"{renew} --without dora -o s", "'dora' holds no root key")
    refused(f"{renew} --without bell -o s", "is being removed")
    refused(f"{renew} --without corp --without acme -o s", "is being removed")
    done(f"{renew} --without corp -o successor")
    for name in ("acme", "bell"):
        done(f"org sign successor --dir {name} -o {name}.s")
    done("org combine successor acme.s bell.s --federation federation.root -o next.root")
    root = read_federation(Path("next.root").read_bytes(), now_ms()).root.record
    assert [entry.holder for entry in root.keys] == ["acme", "bell"]
    assert (len(root.freshness_issuers), len(root.next_digests)) == (2, 2)
    done("org admit next.root --home acme-1")
    done("org propose --renew bell --federation next.root -o renewal")
    refused("org sign renewal --dir corp -o corp.r", "has no key that can sign")
    shown = json.loads(done("found show next.root --json").stdout)
    assert shown["holders"] == ["acme", "bell"]


def test_combining_a_renewal_requires_the_federation_file(three_orgs: Path) -> None:
    done("org propose --renew bell --federation federation.root -o renewal")
    done("org sign renewal --dir acme -o a.r")
    refused("org combine renewal a.r -o f", "an existing federation", code=2)


def test_a_revocation_cannot_be_hidden_among_other_records(three_orgs: Path) -> None:
    done("org revoke corp --kind org --by holders --home acme-1 -o ends")
    proposal = Path("ends").read_bytes()
    evidence = read_evidence(proposal, now_ms())
    assert evidence is not None
    records = [*(org.record for org in evidence.orgs), *read_ceremony(proposal)]
    assert isinstance(records[0], OrgRecord)
    hidden = Ceremony(
        holders=tuple(entry.key.digest for entry in evidence.root.record.keys),
        bodies=tuple(record.to_body() for record in records),
        evidence=evidence.envelopes,
    )
    Path("hidden").write_bytes(armour(PROPOSAL, hidden.to_body()))
    refused("org sign hidden --dir acme -o hidden.sig", "mixes a revocation")
