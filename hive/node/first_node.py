"""Creates an organisation's first node in a founded federation.

The node gets only the issuer key. Root and organisation keys stay in the founder's keyring.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from hive.custody.device import require_ready
from hive.custody.file import FileKeyring
from hive.custody.passphrase import Passphrase, from_unlock_file
from hive.custody.signer import MissingPassphrase
from hive.errors import ConfigError
from hive.federation.cards import ISSUER_KEY
from hive.federation.file import Founded, issuer_for, newest, read_federation
from hive.federation.rotation import follow_rotations
from hive.node import clocks
from hive.node.config import NodeConfig
from hive.node.home import (
    AGENT_PREFIX,
    ISSUER,
    NODE,
    Home,
    Made,
    first_settings,
    make_datagram_key,
    make_pair,
    new_folder,
    require_agent_name,
    settle,
    with_keys_on_disk,
)
from hive.node.placement import CELL, ZONE, require_place, require_region
from hive.paths import read_path
from hive.protocol.ports import PutMeta
from hive.trust.capability import without_assertions
from hive.trust.envelope import Signed
from hive.trust.identity.issuing import NodePlace, issue_agent, issue_node
from hive.trust.records import AgentRecord, IssuerRecord, NodeRecord


def open_founder(founder: Path, passphrase: Passphrase | None) -> FileKeyring:
    """The founder's keyring. Without a passphrase, it is opened with its unlock file."""
    found = passphrase or from_unlock_file(founder)
    if found is None:
        raise MissingPassphrase(
            "the founder's keyring needs its passphrase",
            hint="enter it at the prompt, or set HIVE_PASSPHRASE_FD to an open file descriptor",
        )
    return FileKeyring(founder, found, clocks.entropy)


def initialise_member(
    path: Path,
    *,
    founder: Path,
    federation_file: Path,
    name: str,
    region: str,
    zone: str = ZONE,
    cell: str = CELL,
    agent_name: str = "me",
    listen: str = "127.0.0.1:7440",
    advertise: str = "",
    bootstrap: tuple[str, ...] = (),
    founder_passphrase: Passphrase | None = None,
    passphrase: Passphrase | None = None,
    org_name: str = "",
    custody: str = "",
) -> Made:
    """Makes a home whose node holds the organisation's issuer key; verifies everything first."""
    path = read_path(path).absolute()
    founder, federation_file = map(read_path, (founder, federation_file))
    require_agent_name(agent_name)
    place = NodePlace(region, zone, cell)
    require_place(place)
    settings = first_settings(name, agent_name, listen, advertise, bootstrap)
    now_ms = clocks.read().wall_us // 1_000
    founder_keys = open_founder(founder, founder_passphrase)
    founded = read_federation(federation_file.read_bytes(), now_ms)
    follow_rotations(founder_keys, founded.state)
    org = founded.org_of(founder_keys)
    if org_name not in ("", org.record.name):
        hint = "omit --org, or use that organisation's keyring"
        raise ConfigError(f"{founder} belongs to {org.record.name}, not {org_name}", hint=hint)
    require_region(region, org.record.regions)
    issuer = issuer_for(founded, founder_keys, now_ms)
    require_ready(custody)
    with new_folder(path, passphrase) as keyring:
        keep = keyring.supplant if ISSUER in keyring.names() else keyring.create  # when repeated
        keep(ISSUER, *founder_keys.material(ISSUER_KEY))
        keyring.ensure(AGENT_PREFIX + agent_name, custody)
        return settle_first_node(path, keyring, founded, issuer, settings, place)


def settle_first_node(
    path: Path,
    keyring: FileKeyring,
    founded: Founded,
    issuer: Signed[IssuerRecord],
    settings: NodeConfig,
    place: NodePlace,
    meta: Sequence[PutMeta] = (),
) -> Made:
    """Completes a home whose keyring holds the issuer key. It can be repeated after a crash."""
    org = next(org for org in newest(founded.orgs) if org.record.inception == issuer.record.org)
    name, agent_name = settings.name, settings.agent
    node, agent = _first_records(keyring, issuer, name, agent_name, place)
    federation = founded.state.federation.hex()
    settings = replace(settings, federation=federation, namespace=org.record.namespaces[0])
    records = dict.fromkeys((*founded.envelopes, issuer.to_bytes()))
    settle(Home(path), settings, (*records, node.to_bytes(), agent.to_bytes()), meta)
    return Made(
        path=path,
        federation=settings.federation,
        name=name,
        org=org.record.name,
        place=place,
        agent=agent_name,
        namespaces=org.record.namespaces,
        custody_class=keyring.custody_class,
    )


def _first_records(
    keyring: FileKeyring,
    issuer: Signed[IssuerRecord],
    name: str,
    agent_name: str,
    place: NodePlace,
) -> tuple[Signed[NodeRecord], Signed[AgentRecord]]:
    """The node's and the first agent's record, signed by the issuer."""
    now_ms, signer = clocks.read().wall_us // 1_000, keyring.signer(ISSUER)
    pair = make_pair(keyring, NODE)
    node = issue_node(
        issuer,
        signer,
        name=name,
        key=pair.key.public,
        datagram_key=make_datagram_key(keyring),
        next_key_digest=pair.next_key_digest,
        place=with_keys_on_disk(place, keyring),
        custody_class=keyring.custody_class,
        not_before_ms=now_ms,
    )
    first = make_pair(keyring, AGENT_PREFIX + agent_name)
    agent = issue_agent(
        issuer,
        signer,
        name=agent_name,
        key=first.key.public,
        next_key_digest=first.next_key_digest,
        custody_class=keyring.signer(AGENT_PREFIX + agent_name).custody_class,
        capabilities=without_assertions(issuer.record.capabilities),
        not_before_ms=now_ms,
    )
    return node, agent
