"""The demo's federation: founded by a ceremony, joined by invites, six processes on loopback."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import field, replace
from pathlib import Path
from typing import Final

from hive.custody.file import FileKeyring, create_keyring
from hive.custody.passphrase import make_unlock_file
from hive.federation.cards import make_card, make_keys
from hive.federation.ceremony import combine_ceremony, propose_founding, sign_ceremony
from hive.federation.file import Founded, read_federation
from hive.federation.governance_files import CharterFile
from hive.lazy_dataclass import dataclass
from hive.node import clocks, config
from hive.node.first_node import initialise_member, open_founder
from hive.node.home import Home
from hive.node.issuer.enrolment import join
from hive.testbed.loopback import free_addresses
from hive.testbed.member import POLL_S, DemoFailed, Member

ORGS: Final = ("acme", "bell", "corp")
REGIONS: Final = ("eu-west", "us-east", "ap-south")
COMMONS: Final = "commons"
GOVERNANCE_WAIT_S: Final = 60.0
GOVERNANCE_POLL_S: Final = 0.2
THRESHOLD: Final = 2
VOTER_COUNT: Final = 3


def placement(orgs: Sequence[str], number: int) -> tuple[tuple[str, str], ...]:
    """Each organisation with the region of its first (1) or second (2) node."""
    return tuple((org, REGIONS[(at + number - 1) % len(REGIONS)]) for at, org in enumerate(orgs))


def complete_founding(proposal: bytes, keyrings: Sequence[FileKeyring], now_ms: int) -> bytes:
    """Signs a founding proposal with every founder's keyring, and returns the federation file."""
    signatures = [sign_ceremony(proposal, keyring) for keyring in keyrings]
    return combine_ceremony(proposal, signatures, now_ms)


@dataclass(slots=True)
class Federation:
    """Who founded it and which nodes run."""

    folder: Path
    members: list[Member] = field(default_factory=list)
    file: bytes = b""
    bootstrap: str = ""
    orgs: tuple[str, ...] = ORGS

    # Founding.

    def found(self) -> Founded:
        """Each founder makes keys and a card, and all sign. Any two can act as the root."""
        rings = [self._founder(org) for org in self.orgs]
        cards = [
            make_card(ring, name=org, namespaces=(org, COMMONS))
            for org, ring in zip(self.orgs, rings, strict=True)
        ]
        now_ms = clocks.read().wall_us // 1_000
        threshold = min(THRESHOLD, len(cards))
        proposal = propose_founding(
            cards, name="demo", threshold=threshold, now_ms=now_ms, freshness_threshold=threshold
        )
        self.file = complete_founding(proposal, rings, now_ms)
        self.federation_file.write_bytes(self.file)
        return read_federation(self.file, now_ms)

    @property
    def federation_file(self) -> Path:
        """The records that everybody may have."""
        return self.folder / "federation"

    def founder(self, org: str) -> Path:
        """Where a founder keeps the keys of its organisation."""
        return self.folder / f"{org}-founder"

    def _founder(self, org: str) -> FileKeyring:
        folder = self.founder(org)
        folder.mkdir(mode=0o700)
        ring = create_keyring(folder, make_unlock_file(folder, clocks.entropy), clocks.entropy)
        make_keys(ring, clocks.entropy)
        return ring

    # Members.

    def enrol_first_nodes(self) -> list[Member]:
        """The first node of each organisation; all but one know one address."""
        addresses = free_addresses(len(self.orgs))
        self.bootstrap = addresses[0]
        added = []
        for number, (org, region) in enumerate(placement(self.orgs, 1)):
            member = self._member(org, f"{org}-1", region)
            initialise_member(
                member.home,
                founder=self.founder(org),
                federation_file=self.federation_file,
                name=member.name,
                region=region,
                listen=addresses[number],
                bootstrap=(self.bootstrap,) if number else (),
            )
            added.append(member)
        return added

    def enrol_second_nodes(self, rights: Callable[[str], object] = lambda org: []) -> list[Member]:
        """One more node each, with nothing but an invite of the organisation's first.

        An invite names the node that made it; here that is struck out, so that all start with the
        one address. `rights` gives the capabilities of an organisation's invite.
        """
        added, nodes = [], placement(self.orgs, 2)
        for (org, region), address in zip(nodes, free_addresses(len(nodes)), strict=True):
            member = self._member(org, f"{org}-2", region)
            wanted = {"name": member.name, "region": region, "capabilities": rights(org)}
            invite = self[f"{org}-1"].call("invite", **wanted)["invite"]
            join(member.home, invite, listen=address)
            home = Home(member.home)
            config.write(home.config_file, replace(home.settings(), bootstrap=(self.bootstrap,)))
            added.append(member)
        return added

    def _member(self, org: str, name: str, region: str) -> Member:
        member = Member(org, name, region, self.folder / name)
        self.members.append(member)
        return member

    def __getitem__(self, name: str) -> Member:
        return next(member for member in self.members if member.name == name)

    def __iter__(self) -> Iterator[Member]:
        return iter(self.members)

    @property
    def writers(self) -> list[Member]:
        """The nodes through which an agent of each organisation writes."""
        return [self[f"{org}-1"] for org in self.orgs]

    def others(self, member: Member) -> list[Member]:
        """Everybody else."""
        return [each for each in self.members if each is not member]

    def start(self, members: Sequence[Member]) -> None:
        """Starts processes side by side and waits until all answer."""
        for member in members:
            member.start()
        for member in members:
            member.await_ready()

    def stop(self) -> None:
        """Ends every process that the demo started, and no other."""
        for member in self.members:
            member.terminate()
        with ExitStack() as stack:
            for member in self.members:
                stack.callback(member.stop)

    # Waiting.

    def wait(
        self,
        is_done: Callable[[Member], bool],
        members: Sequence[Member],
        what: str,
        within_s: float,
        poll_s: float = POLL_S,
    ) -> dict[str, float]:
        """When, in seconds from now, each of these came to be so; fails after `within_s`."""
        began = time.perf_counter()
        waiting, done = list(members), {}
        while waiting:
            for member in list(waiting):
                if is_done(member):
                    done[member.name] = time.perf_counter() - began
                    waiting.remove(member)
            if waiting and time.perf_counter() - began > within_s:
                raise waiting[0].failure(f"took longer than {within_s:.0f} s: {what}")
            if waiting:
                time.sleep(poll_s)
        return done

    def wait_equal(self, what: str, within_s: float) -> float:
        """Seconds until all hold the same, as their replica digests say."""
        began = time.perf_counter()
        while len(digests := self.digests()) > 1:
            if time.perf_counter() - began > within_s:
                raise DemoFailed(f"{what}: after {within_s:.0f} s there are {len(digests)} digests")
            time.sleep(POLL_S)
        return time.perf_counter() - began

    def digests(self) -> set[str]:
        """The different replica digests."""
        return {member.call("status")["shared_digest"] for member in self.members}


def enable_governance(federation: Federation, within_s: float = GOVERNANCE_WAIT_S) -> None:
    """Makes three organisations' first nodes voters, and waits until every node has the log."""
    first, voters = federation.writers[0], [each.name for each in federation.writers[:VOTER_COUNT]]
    drafted = first.call("governance_draft", action="enable", voters=voters)
    file = CharterFile.read(drafted["charter"].encode())
    for org in federation.orgs[:THRESHOLD]:
        keyring = open_founder(federation.founder(org), None)
        file = file.signed_by(keyring, clocks.read().wall_us // 1_000) or file
    first.call("governance_apply", charter=file.to_text().decode())
    federation.wait(
        lambda each: each.call("governance_status")["available"],
        federation.members,
        "to reach the voters",
        within_s,
        GOVERNANCE_POLL_S,
    )
