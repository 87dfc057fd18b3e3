"""One contract for every custody: whatever holds a key, its signatures are hive's."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from hive.custody.agent import AgentSigner, list_keys
from hive.custody.device import close_all
from hive.custody.file import create_keyring, custody_of
from hive.custody.memory import MemoryKeyring
from hive.custody.signer import KeyExists, Keyring, MissingKey, Signer
from hive.errors import ConfigError, CustodyUnavailable, StateError
from hive.node import clocks
from hive.trust.crypto.keys import ED25519, P256, Ed25519Key, is_sound, verify
from hive.trust.crypto.secrets_at_rest import RANDOM_PASSPHRASE
from hive.wire.ids import digest
from tests.custody.custody_rings import PASSPHRASE, RING_KINDS, make_file_ring, make_ring
from tests.support.custody.key_stores import require
from tests.support.ssh_agents import ssh_agent

SEED, NEXT, LATER = b"1" * 32, b"2" * 32, b"3" * 32
SUBJECT = digest("test", b"subject")


@pytest.fixture(scope="module")
def agent_socket(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with ssh_agent(tmp_path_factory.mktemp("agent", numbered=True), {"key": SEED}) as path:
        yield path


CLASSES = {"softhsm": "pkcs11", "swtpm": "pkcs11"}
DEVICES = [
    pytest.param(name, marks=pytest.mark.slow)
    for name in ("softhsm:ed25519", "softhsm:p256", "swtpm:p256", "vault:ed25519", "vault:p256")
]


def custody_for(request: pytest.FixtureRequest, kind: str) -> str:
    store, _, algorithm = kind.partition(":")
    return f"{request.getfixturevalue(store)}&algorithm={algorithm}" if algorithm else "file"


@pytest.fixture
def signer(request: pytest.FixtureRequest, kind: str, tmp_path: Path) -> Signer:
    if kind == "ssh-agent":
        require(request.config, "ssh-agent")
        return AgentSigner(request.getfixturevalue("agent_socket"), Ed25519Key(SEED).public)
    if kind in RING_KINDS:
        ring = make_ring(kind, tmp_path)
        ring.create("key", SEED, NEXT)
    else:
        ring = create_keyring(tmp_path / "keys", PASSPHRASE, clocks.entropy, RANDOM_PASSPHRASE)
        ring.generate("key", custody_for(request, kind))
    return ring.signer("key")


@pytest.fixture(params=RING_KINDS)
def ring(request: pytest.FixtureRequest, tmp_path: Path) -> Keyring:
    return make_ring(request.param, tmp_path)


@pytest.mark.parametrize("kind", [*RING_KINDS, "ssh-agent", *DEVICES])
def test_signature_of_any_custody_verifies_under_its_public_key(signer: Signer, kind: str) -> None:
    store, _, algorithm = kind.partition(":")
    assert (signer.custody_class, signer.evidence) == (CLASSES.get(store, store), b"")
    assert signer.algorithm == (P256 if algorithm == "p256" else ED25519)
    assert algorithm or signer.public == Ed25519Key(SEED).public
    assert is_sound(signer.public)
    with ThreadPoolExecutor(2) as threads:  # half of a device's P-256 signatures have a high S
        for signature in threads.map(signer.sign, ["node"] * 24, [SUBJECT] * 24):
            assert verify(signer.public, "node", SUBJECT, signature)
            assert not verify(signer.public, "agent", SUBJECT, signature)


@pytest.mark.parametrize("kind", ["file", *DEVICES])
def test_keys_of_any_custody_rotate_and_are_recovered(request, kind: str, tmp_path: Path) -> None:
    ring, custody = (
        create_keyring(tmp_path / "keys", PASSPHRASE, clocks.entropy, RANDOM_PASSPHRASE),
        custody_for(request, kind),
    )
    ring.create("key", SEED, NEXT)
    key, following = (each.public for each in ring.prepare("key", custody, 2))
    assert [each.public for each in ring.prepare("key", custody, 2)] == [key, following]
    assert not ring.advance("key", [key], [bytes(32)])
    assert ring.advance("key", [key], [following.digest])
    ring.backup(tmp_path / "backup", b"secret", RANDOM_PASSPHRASE)
    close_all()
    recovered = make_file_ring(tmp_path / "recovered")
    recovered.recover(tmp_path / "backup", b"secret")
    assert [custody_of(each) for each in recovered.material("key")] == [custody, custody]
    for public, signer in zip((key, following), recovered.signers("key"), strict=True):
        assert verify(public, "node", SUBJECT, signer.sign("node", SUBJECT))


def test_keyring_keeps_keys_by_name_and_never_replaces_one(ring: Keyring) -> None:
    assert ring.names() == ()
    assert ring.create("node", SEED, NEXT) == Ed25519Key(SEED).public
    ring.create("tpm", SEED, NEXT, P256)
    assert ring.names() == ("node", "tpm")
    assert ring.signer("tpm").algorithm == P256
    with pytest.raises(KeyExists):
        ring.create("node", LATER, NEXT)
    assert ring.signer("node").public == Ed25519Key(SEED).public


def test_missing_key_is_named_with_those_that_are_there(ring: Keyring) -> None:
    ring.create("node", SEED, NEXT)
    for ask in (ring.signer, ring.next_signer, ring.promote):
        with pytest.raises(MissingKey) as caught:
            ask("agent")
        assert "node" in caught.value.hint


@pytest.mark.parametrize("name", ["", "../x", "UP", "a b", ".hidden", "x" * 64, "a/b", "a.key"])
def test_name_outside_the_grammar_is_refused(ring: Keyring, name: str) -> None:
    with pytest.raises(ConfigError):
        ring.create(name, SEED, NEXT)
    with pytest.raises((ConfigError, MissingKey)):
        ring.signer(name)


def test_rotation_is_staged_before_it_is_promoted(ring: Keyring) -> None:
    ring.create("node", SEED, NEXT)
    with pytest.raises(StateError):
        ring.promote("node")
    staged = ring.stage("node", LATER)
    assert staged == Ed25519Key(LATER).public
    assert ring.stage("node", b"9" * 32) == staged, "staged once, it stays: it may be published"
    assert ring.signer("node").public == Ed25519Key(SEED).public
    assert ring.promote("node") == Ed25519Key(NEXT).public
    assert ring.signer("node").public == Ed25519Key(NEXT).public
    assert ring.next_signer("node").public == staged
    with pytest.raises(StateError):
        ring.promote("node")


def test_agent_lists_its_keys_and_names_a_missing_one(agent_socket: Path) -> None:
    assert [key.public for key in list_keys(agent_socket)] == [Ed25519Key(SEED).public]
    with pytest.raises(MissingKey):
        AgentSigner(agent_socket, Ed25519Key(NEXT).public)


def test_agent_that_is_not_there_is_unavailable(tmp_path: Path) -> None:
    with pytest.raises(CustodyUnavailable) as caught:
        AgentSigner(tmp_path / "nobody", Ed25519Key(SEED).public)
    assert "SSH_AUTH_SOCK" in caught.value.hint


def test_memory_custody_is_called_memory() -> None:
    assert MemoryKeyring().custody_class == "memory"
