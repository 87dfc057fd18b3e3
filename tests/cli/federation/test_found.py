"""`hive found`: its steps are idempotent, and signers refuse altered proposals."""

from __future__ import annotations

import json
from dataclasses import replace
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest
from click.testing import Result

from hive.federation.cards import read_card, write_card
from hive.federation.ceremony import read_ceremony, write_proposal
from hive.federation.file import issuer_of
from hive.trust.crypto.armour import armour
from hive.trust.envelope import sign_record
from hive.trust.records import OrgRecord, RootKey, RootRecord
from tests.support.cli.shell import done, typed

pytestmark = pytest.mark.usefixtures("folder")


def card(name: str, namespaces: str = "", output: str = "") -> Result:
    owned = namespaces or f"-n {name}"
    return typed(f"found card --org {name} {owned} --dir {name}-founder -o {output or name}.card")


PROPOSE = "found propose --name world --threshold 2 acme.card bell.card -o proposal"


@pytest.fixture
def proposal() -> Path:
    for name in ("acme", "bell"):
        assert card(name).exit_code == 0
    assert typed(PROPOSE).exit_code == 0
    return Path("proposal")


def test_the_same_steps_again_change_nothing(proposal: Path) -> None:
    before = (Path("acme.card").read_bytes(), proposal.read_bytes())
    for again in (card("acme"), typed(PROPOSE)):
        assert (again.exit_code, "unchanged" in again.stderr) == (0, True)
    assert (Path("acme.card").read_bytes(), proposal.read_bytes()) == before


def test_an_existing_file_is_not_overwritten_with_different_content(proposal: Path) -> None:
    before = proposal.read_bytes()
    done = typed(PROPOSE.replace("world", "moon"))
    assert (done.exit_code, "never overwritten" in done.stderr) == (1, True)
    changed = card("acme", "-n acme -n more", "other")
    assert (changed.exit_code, "founder.card already exists" in changed.stderr) == (1, True)
    assert proposal.read_bytes() == before


def test_a_holder_refuses_a_proposal_that_differs_from_its_card(proposal: Path) -> None:
    assert card("acme", "-n acme -n more", "acme-more").exit_code == 1
    Path("acme-founder/founder.card").unlink()
    assert card("acme", "-n acme -n more", "acme-more").exit_code == 0
    done = typed("found sign proposal --dir acme-founder -o acme.sig")
    assert (done.exit_code, "does not match your card" in done.stderr) == (1, True)
    assert not Path("acme.sig").exists()


@pytest.mark.parametrize(
    "change", ["root", "issuer", "keeper", "keeper first", "commitment", "threshold"]
)
def test_a_holder_does_not_sign_keys_that_its_card_does_not_name(change: str, folder: Path) -> None:
    """Bell's proposal adds its own keys to acme's record, which would let it act as acme.

    Threat (hostile organisation): Misleading proposals.
    Defence: Signers check their own card and the evidence for the subject.
    """
    assert card("acme").exit_code == card("bell").exit_code == card("more").exit_code == 0
    acme, more = (read_card(Path(f"{name}.card").read_bytes()) for name in ("acme", "more"))
    one_more = {"keeper_keys": (more.org_key,), "keeper_nexts": (more.org_next,)}
    before = {"keeper_keys": (acme.org_key,), "keeper_nexts": (acme.org_next,)}
    changes: dict[str, dict[str, Any]] = {
        "root": {"root_key": more.root_key, "root_next": more.root_next},
        "issuer": {"issuer_key": more.issuer_key, "issuer_next": more.issuer_next},
        "keeper": one_more,
        "keeper first": {"org_key": more.org_key, "org_next": more.org_next, **before},
        "commitment": {"org_next": more.org_next},
        "threshold": {"org_threshold": 2, **one_more},
    }
    forged = replace(acme, **changes[change])
    Path("acme.card").write_bytes(write_card(forged))
    assert typed(PROPOSE).exit_code == 0
    done = typed("found sign proposal --dir acme-founder -o acme.sig")
    assert (done.exit_code, "does not match your card" in done.stderr) == (1, True)
    assert typed("found sign proposal --dir bell-founder -o bell.sig").exit_code == 0


def test_a_founder_signs_no_issuer_but_its_own(proposal: Path) -> None:
    """With a single key holder, this one signature would authorise an attacker's issuer."""
    acme, bell = (read_card(Path(f"{name}.card").read_bytes()) for name in ("acme", "bell"))
    root, org, *_ = read_ceremony(proposal.read_bytes())
    assert isinstance(root, RootRecord)
    assert isinstance(org, OrgRecord)
    theirs = issuer_of(sign_record(org), (), bell.issuer_key, bell.issuer_next, org.not_before_ms)
    asked = write_proposal(root, [theirs.record], [acme.org_key])
    Path("renewal").write_bytes(asked)
    done = typed("org sign renewal --dir acme-founder -o renewal.sig")
    assert (done.exit_code, "does not match your card" in done.stderr) == (1, True)


@pytest.mark.parametrize("is_key_changed", [False, True])
def test_a_holder_refuses_a_new_root_with_a_substituted_key_commitment(
    is_key_changed: bool, proposal: Path
) -> None:
    """Signers are not shown commitments, so the proposer could take over the following root."""
    for name in ("acme", "bell"):
        done(f"found sign proposal --dir {name}-founder -o {name}.sig")
    done("found combine proposal acme.sig bell.sig -o federation.root")
    for name in ("acme", "bell"):
        done(f"found succeed --dir {name}-founder --federation federation.root -o {name}.next")
    done("found renew acme.next bell.next --federation federation.root -o successor")
    honest = read_ceremony(Path("successor").read_bytes())[0]
    assert isinstance(honest, RootRecord)
    own = honest.next_digests[0]
    changed = replace(honest, next_digests=(own, sha256(own).digest()))
    if is_key_changed:
        theirs = RootKey("bell", read_card(Path("acme.card").read_bytes()).org_key)
        changed = replace(honest, keys=(honest.keys[0], theirs))
    before = read_ceremony(proposal.read_bytes())[0]
    assert isinstance(before, RootRecord)
    revealed = [entry.key for entry in honest.keys]
    Path("forged").write_bytes(write_proposal(before, [changed], revealed))
    result = typed("org sign forged --dir bell-founder -o forged.sig")
    assert (result.exit_code, "lists a different root key" in result.stderr) == (1, True)
    done("org sign successor --dir bell-founder -o successor.sig")


def test_damaged_files_are_named(proposal: Path) -> None:
    for name in ("acme", "bell"):
        assert typed(f"found sign proposal --dir {name}-founder -o {name}.sig").exit_code == 0
    whole = Path("bell.sig").read_bytes()
    Path("bell.sig").write_bytes(whole[:200])
    done = typed("found combine proposal acme.sig bell.sig -o federation.root")
    assert (done.exit_code, "signature file 2: the file is truncated" in done.stderr) == (1, True)
    assert "2: bell.sig" in done.stderr
    Path("bell.sig").write_bytes(whole)
    assert typed("found combine proposal acme.sig bell.sig -o federation.root").exit_code == 0
    shown = typed("found show federation.root")
    assert "version 0; 2 of 2 holders must sign" in shown.stdout
    assert typed("found show acme.sig").exit_code == 1


def test_secrets_stay_private_on_disk(proposal: Path) -> None:
    modes = {path.stat().st_mode & 0o777 for path in Path("acme-founder").glob("*.key")}
    assert modes == {0o600}
    assert Path("acme-founder").stat().st_mode & 0o777 == 0o700


def test_signing_with_the_wrong_keyring_is_an_error(proposal: Path) -> None:
    assert card("corp").exit_code == 0
    done = typed("found sign proposal --dir corp-founder -o corp.sig")
    assert (done.exit_code, "has no key that can sign" in done.stderr) == (1, True)
    empty = typed("found sign proposal --dir nobody -o nobody.sig")
    assert (empty.exit_code, "is not a keyring" in empty.stderr) == (6, True)


def test_an_upgrade_block_in_the_federation_file_is_accepted() -> None:
    for name in ("acme", "bell"):
        card(name)
    assert typed(PROPOSE).exit_code == 0
    block = armour("HIVE UPGRADE", b"a signed charter")
    Path("proposal").write_bytes(Path("proposal").read_bytes() + block)
    for name in ("acme", "bell"):
        assert typed(f"found sign proposal --dir {name}-founder -o {name}.sig").exit_code == 0
    Path("bell.sig").write_bytes(Path("bell.sig").read_bytes() + block)
    assert typed("found combine proposal acme.sig bell.sig -o f").exit_code == 0

    Path("f").write_bytes(Path("f").read_bytes() + block)
    assert typed("init --home b --founder bell-founder --federation f").exit_code == 0
    assert json.loads(typed("upgrade --dry-run --json --home b").stdout)["upgraded"]
