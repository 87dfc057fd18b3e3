"""Reads scenario files (TOML), reporting errors by line. `template` explains every key."""

from __future__ import annotations

import hashlib
import json
import math
import tomllib
from collections.abc import Collection, Iterable, Mapping
from dataclasses import asdict, dataclass, field, fields, replace
from pathlib import Path
from typing import Any, Final

from hive.decoding import decode_text
from hive.errors import ConfigError
from hive.importers.text import decode
from hive.memory.namespaces import is_namespace
from hive.paths import read_path
from hive.trust.capability import NAME_BYTES_MAX
from hive.trust.records import KEY_COUNT_MAX

from ..engine.protocol_settings import ProtocolSettings
from ..engine.randomness import MILLION
from ..engine.topology import REGIONS, matrix_of_clusters
from ..fleet.settings import WHOLE_RUN_HINT, is_modelled, selects_single_nodes
from ..nodes.features import FAULTS, OTHER_FAULTS, ClientSettings
from ..nodes.script import EXITS, NODES, REVOCATION_VERBS, SHARING_VERBS
from ..peers.faults.byzantine import LIES
from ..peers.faults.planned import EVENT_FAULTS, PlannedEvent
from ..peers.faults.swarm import DRAWS
from ..peers.governance.policies import RACE_PHASE_S_MIN
from ..peers.governance.settings import GOVERNANCE_SITUATIONS, GovernanceSettings
from ..peers.invariants.coverage import SITUATIONS
from ..peers.invariants.guarantees import PROMISES
from ..peers.world.federation import COMMONS
from ..peers.world.workload import UserConfig
from ..peers.years.settings import ROLE_COUNT, YEAR_SITUATIONS, YearSettings
from .agents import AGENT_SITUATIONS, AgentSettings
from .clones import CLONE_SITUATIONS
from .collection import COLLECTION_SITUATIONS, CollectionSettings
from .durability import DURABILITY_SITUATIONS, DurabilitySettings
from .line_numbers import line_of
from .repairs import REPAIR_SITUATIONS
from .revocations import REVOCATION_SITUATIONS

SCENARIOS: Final = Path(__file__).parents[1] / "scenarios"
NODE_COUNT_MAX: Final = 1_000
"""The most nodes at the level `peers`."""
FLEET_NODE_COUNT_MAX: Final = 1_000_000
LEVELS: Final = ("peers", "fleet")
SKEW_MAX: Final = 3
COST_US_MAX: Final = 1_000_000
LINK_MBIT_S_MIN: Final = 0.001
REGION_LINKS: Final = "region_link_mbit_s"
"""The table of the regions whose links differ from `world.link_mbit_s`."""
NETWORKS: Final = ("lan", "internet")
UNDRAWN: Final = (
    "lying disk",
    "partial-view revocation",
    "cloned node",
    "damaged entries",
    "store rollback",
    "long partition",
    "long outage",
    "overload",
    "full restart",
    "write burst",
)
"""The faults that `all` does not enable.

No guarantee covers the first, the last five need a long inject phase, and the others need an
operator's action.
"""
OCCURRENCES: Final = (
    *SITUATIONS,
    *GOVERNANCE_SITUATIONS,
    *DURABILITY_SITUATIONS,
    *AGENT_SITUATIONS,
    *REVOCATION_SITUATIONS,
    *REPAIR_SITUATIONS,
    *CLONE_SITUATIONS,
    *COLLECTION_SITUATIONS,
    *YEAR_SITUATIONS,
    *(name for name in (*FAULTS, *EXITS, *OTHER_FAULTS) if name not in SITUATIONS),
    *REVOCATION_VERBS,
    *SHARING_VERBS,
    *(name for name in EVENT_FAULTS if name not in SITUATIONS),
)
"""The names that `occurs` accepts."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorldConfig:
    """The `[world]` section of a scenario: the nodes and their network."""

    level: str = "peers"
    """The simulator that runs the scenario, unless `[clients]` asks for whole nodes."""
    nodes: int = 5
    """The number of nodes. Each organisation's first node is its issuer. Runs are slow above 60."""
    orgs: tuple[str, ...] = ("acme", "bell")
    """The names of the organisations, which are assigned to the nodes in turn."""
    org_sizes: tuple[int, ...] = ()
    """The number of nodes of each organisation. If empty, `org_skew` decides."""
    regions: tuple[str, ...] = REGIONS
    clusters: int = 3
    zones: int = 3
    """The total number of clusters, assigned to the regions in turn, and the zones per cluster."""
    cells: int = 1
    """Cells per cluster. Each cell gets one node from every zone before the next cell gets any."""
    whole_cells: int = 0
    """If above 0, a fleet runs this many cells of each kind whole, and a few nodes of the rest."""
    network: str = "internet"
    """Which presets the peers use: `lan` or `internet`."""
    loss: float = 0.0
    """The fraction of packets lost throughout the run, even after healing. Typically 0 to 0.1."""
    link_mbit_s: float = math.inf
    """The speed of each node's link, in each direction."""
    matrix: str = ""
    """Round trips in ms: a file relative to the scenario, or the table itself. Empty: generated."""
    org_skew: int = 0
    cluster_skew: int = 0
    """If above 0, the sizes of organisations or clusters follow Zipf's law with this exponent."""
    root_holders: int = 1
    """The first organisations, up to this many, hold a root key and attest freshness."""
    small_dht: bool = False
    """Shrinks the DHT's buckets, so that a node meets only some others, as in a larger network."""
    frame_cost_us: int = 0
    """The CPU time that a node takes for each frame that it receives."""
    delta_cost_us: int = 0
    """The CPU time that a node takes for each new delta or trust record."""

    def __post_init__(self) -> None:
        if self.level not in LEVELS:
            hint = "whole nodes run only scenarios with [clients]"
            raise ConfigError(f"level must be {' or '.join(LEVELS)}", hint=hint)
        if self.org_sizes:
            self._check_org_sizes()
        if not 1 <= len(self.orgs) <= self.nodes <= FLEET_NODE_COUNT_MAX:
            raise ConfigError(
                f"nodes must be between the number of orgs and {FLEET_NODE_COUNT_MAX}",
                hint="each org's issuer needs its own node",
            )
        for name in ("orgs", "regions"):
            if len(set(getattr(self, name))) < len(getattr(self, name)):
                raise ConfigError(f"{name}: duplicate name")
            if not all(0 < len(each.encode()) <= NAME_BYTES_MAX for each in getattr(self, name)):
                raise ConfigError(f"{name}: a name must have 1 to {NAME_BYTES_MAX} bytes")
        for org in self.orgs:
            if "/" in org or org == COMMONS or not is_namespace(org):
                hint = "the name is also a namespace: use lower-case letters, digits and dashes"
                raise ConfigError(f"orgs: {org!r} is not a valid organisation name", hint=hint)
        if not 1 <= len(self.regions) <= self.clusters:
            raise ConfigError(
                "regions must be at least 1 and no more than clusters",
                hint="every region needs a cluster",
            )
        if self.zones < 1:
            raise ConfigError("zones must be at least 1", hint="every node needs a zone")
        if self.cells < 1:
            raise ConfigError("cells must be at least 1", hint="every node needs a cell")
        if self.whole_cells < 0:
            raise ConfigError("whole_cells must not be negative", hint="0 runs every node")
        if self.whole_cells and self.level != "fleet":
            hint = "set world.level to fleet, or world.whole_cells to 0"
            raise ConfigError("whole_cells needs the level fleet", hint=hint)
        if self.network not in NETWORKS:
            raise ConfigError("network must be lan or internet")
        if not 0 <= self.loss < 1:
            raise ConfigError(
                "loss must be at least 0 and below 1", hint="use a fraction, not a percentage"
            )
        if not self.link_mbit_s >= LINK_MBIT_S_MIN:
            hint = "remove the key for unlimited links"
            raise ConfigError(f"link_mbit_s must be at least {LINK_MBIT_S_MIN}", hint=hint)
        _require_between(self, "org_skew", 0, SKEW_MAX)
        _require_between(self, "cluster_skew", 0, SKEW_MAX)
        _require_between(self, "root_holders", 1, KEY_COUNT_MAX)
        _require_between(self, "frame_cost_us", 0, COST_US_MAX)
        _require_between(self, "delta_cost_us", 0, COST_US_MAX)

    @property
    def partial_cell_count(self) -> int:
        """The most cells of which only some nodes run. Each further kind of cell lowers it."""
        return max(0, self.clusters * self.cells - self.whole_cells) if self.whole_cells else 0

    def _check_org_sizes(self) -> None:
        sizes = self.org_sizes
        if len(sizes) != len(self.orgs):
            raise ConfigError(f"org_sizes has {len(sizes)} sizes for {len(self.orgs)} orgs")
        if min(sizes) < 1:
            raise ConfigError("org_sizes must each be at least 1", hint="an issuer needs a node")
        if sum(sizes) != self.nodes:
            said = f"org_sizes add up to {sum(sizes)}, but nodes is {self.nodes}"
            raise ConfigError(said, hint="remove the key nodes")
        if self.org_skew:
            raise ConfigError("org_skew cannot be combined with org_sizes")


@dataclass(frozen=True, slots=True, kw_only=True)
class ShapeConfig:
    """The `[shape]` section of a scenario: the limits within which each seed draws its world."""

    nodes_min: int = 3
    nodes_max: int = 0
    """0 disables the draw, so that every seed has the world of `[world]`."""
    orgs_max: int = 20
    clusters_max: int = 6
    governed_percent: int = 100
    """The share of seeds to which `[governance]` applies."""

    def __post_init__(self) -> None:
        _require_between(self, "nodes_max", 0, NODE_COUNT_MAX)
        _require_between(self, "nodes_min", 1, self.nodes_max or NODE_COUNT_MAX)
        _require_between(self, "orgs_max", 1, NODE_COUNT_MAX)
        _require_between(self, "clusters_max", 1, 255)  # a cluster's number is part of an address
        _require_between(self, "governed_percent", 0, 100)


def _require_between(section: object, key: str, low: int, high: int) -> None:
    if not low <= getattr(section, key) <= high:
        raise ConfigError(f"{key} must be between {low} and {high}")


@dataclass(frozen=True, slots=True, kw_only=True)
class PhaseConfig:
    """The `[phases]` section of a scenario: durations in virtual seconds."""

    warm_s: int = 15
    """The nodes join, without faults. One node needs about 2 s, and fifty need 30 s."""
    inject_s: int = 45
    """Faults are injected while users work. A longer phase covers more and costs more."""
    converge_s: int = 180
    """The time limit for the nodes to converge after the faults end."""
    idle_s: int = 0
    """The time limit for traffic to become idle after that. 0 disables the checks of H1 and H2."""

    def __post_init__(self) -> None:
        if self.idle_s < 0:
            raise ConfigError("idle_s must not be negative", hint="seconds of virtual time")
        for name in ("warm_s", "inject_s", "converge_s"):
            if getattr(self, name) < 1:
                raise ConfigError(f"{name} must be at least 1", hint="seconds of virtual time")


@dataclass(frozen=True, slots=True, kw_only=True)
class LiarConfig:
    """The `[liars]` section of a scenario: Byzantine nodes."""

    count: int = 0
    """The number of Byzantine nodes. Issuers are always honest."""
    kinds: tuple[str, ...] = ()
    """The attacks, of which each Byzantine node draws up to three.

    Empty means all but `ASKED_FOR`.
    """

    def __post_init__(self) -> None:
        if self.count < 0:
            raise ConfigError(
                "count must not be negative", hint="this is the number of Byzantine nodes"
            )
        for kind in self.kinds:
            if kind not in LIES:
                hint = f"one of: {', '.join(LIES)}"
                raise ConfigError(f"kinds: unknown Byzantine behaviour {kind}", hint=hint)


@dataclass(frozen=True, slots=True, kw_only=True)
class Scenario:
    """A parsed scenario file. A scenario and a seed determine one run."""

    name: str
    about: str = ""
    world: WorldConfig = field(default_factory=WorldConfig)
    shape: ShapeConfig = field(default_factory=ShapeConfig)
    phases: PhaseConfig = field(default_factory=PhaseConfig)
    users: UserConfig = field(default_factory=UserConfig)
    faults: tuple[tuple[str, float], ...] = ()
    events: tuple[PlannedEvent, ...] = ()
    protocol: ProtocolSettings = field(default_factory=ProtocolSettings)
    liars: LiarConfig = field(default_factory=LiarConfig)
    governance: GovernanceSettings = field(default_factory=GovernanceSettings)
    durability: DurabilitySettings = field(default_factory=DurabilitySettings)
    agents: AgentSettings = field(default_factory=AgentSettings)
    collection: CollectionSettings = field(default_factory=CollectionSettings)
    years: YearSettings = field(default_factory=YearSettings)
    clients: ClientSettings = field(default_factory=ClientSettings)
    exercises: tuple[str, ...] = ()
    occurs: tuple[str, ...] = ()
    residency: tuple[tuple[str, tuple[str, ...]], ...] = ()
    region_links: tuple[tuple[str, float], ...] = ()
    matrix_text: str = ""

    def __post_init__(self) -> None:
        if self.liars.count > self.world.nodes - len(self.world.orgs):
            raise ConfigError(
                "count: more Byzantine nodes than eligible peers",
                hint="the issuer nodes (one per org) are always honest",
            )

    def link_mbit_s_in(self, region: str) -> float:
        """The speed of the links of a region's nodes. Unlimited links have an infinite one."""
        return dict(self.region_links).get(region, self.world.link_mbit_s)

    @property
    def chances_ppm(self) -> dict[str, int]:
        """The probability of each fault class, in parts per million."""
        given = dict(self.faults)
        every = given.pop("all", 0.0)
        chances = {name: every for name in DRAWS if name not in UNDRAWN}
        return {name: int(share * MILLION) for name, share in {**chances, **given}.items()}


_SECTIONS: Final[dict[str, type]] = {
    "world": WorldConfig,
    "shape": ShapeConfig,
    "phases": PhaseConfig,
    "users": UserConfig,
    "protocol": ProtocolSettings,
    "liars": LiarConfig,
    "governance": GovernanceSettings,
    "durability": DurabilitySettings,
    "agents": AgentSettings,
    "collection": CollectionSettings,
    "years": YearSettings,
    "clients": ClientSettings,
}
_OTHERS: Final = ("about", "exercises", "occurs", "faults", "events", "residency", REGION_LINKS)
_SWITCHES: Final = {
    "shape": "nodes_max",
    "governance": "voters",
    "durability": "writes",
    "liars": "count",
    "years": "count",
    "clients": "length",
}
"""For each table, the key that enables it. While that key is 0, the others have no effect."""
_NOT_DRAWN: Final = ("level", "regions", "zones", "loss", "link_mbit_s")
_RETIRED_KEYS: Final = (("world", "upgraded_percent"), ("governance", "pruned_percent"))
_RETIRED_OCCURRENCE: Final = "current formats"
"""Stored scenarios and cases can have these keys and this occurrence, which are ignored."""
"""The keys of `[world]` that also apply to a drawn shape."""
_KINDS: Final = {
    bool: "true or false",
    int: "an integer",
    float: "a number",
    str: "a string",
    tuple: "a list of strings",
}
_USERS: Final = {
    f"{name}s": f"{name}_count" for name in ("write", "forget", "recall", "revoke", "question")
}
_USER_KEYS: Final = {field_name: key for key, field_name in _USERS.items()}


def names() -> list[str]:
    """The names of the built-in scenarios."""
    return sorted(path.stem for path in SCENARIOS.glob("*.toml"))


def load(name: str) -> Scenario:
    """Loads a scenario by name or path. Raises `ConfigError` if it is missing or invalid."""
    path = SCENARIOS / f"{name}.toml" if name in names() else read_path(name)
    try:
        text = decode_text(path.read_bytes())
    except OSError, UnicodeDecodeError:
        hint = "pass a TOML file (see `hive simulate template`), or one of: " + ", ".join(names())
        raise ConfigError(f"unknown scenario {name}", hint=hint) from None
    return parse(text, path.stem, path.parent)


def parse(text: str, name: str, folder: Path = SCENARIOS) -> Scenario:
    """Parses a scenario from TOML. File names in it are relative to `folder`."""
    try:
        data = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise ConfigError(f"{name}: {error}", hint="the file is not valid TOML") from None
    return of_plain(data, name, folder, text)


def of_plain(data: Mapping[str, Any], name: str, folder: Path, text: str = "") -> Scenario:
    """Builds a scenario from parsed TOML or JSON. `text` supplies line numbers for errors."""
    file = _File(name, text)
    file.refuse_unknown(data, {*_SECTIONS, *_OTHERS}, "")
    parts = {
        section: _build_section(file, cls, file.table(data, section), section)
        for section, cls in _SECTIONS.items()
    }
    events = _events(file, data, parts["world"], parts["phases"])
    about, faults = data.get("about", ""), _fault_probabilities(file, data)
    exercises = _names(file, data, "exercises", PROMISES)
    occurs = _names(file, data, "occurs", OCCURRENCES, ignored=_RETIRED_OCCURRENCE)
    residency = _residency(file, data, parts["world"].regions)
    region_links = _region_links(file, data, parts["world"].regions)
    if parts["governance"].voters > parts["world"].nodes:
        raise file.wrong("voters must not exceed the number of nodes", "governance", "voters")
    if parts["governance"].aggregates and min(len(parts["world"].orgs), parts["world"].nodes) < 2:
        raise file.wrong("aggregates need nodes of two organisations", "governance", "aggregates")
    if parts["governance"].races and parts["phases"].inject_s < RACE_PHASE_S_MIN:
        said = f"a policy race needs inject_s of at least {RACE_PHASE_S_MIN}"
        raise file.wrong(said, "phases", "inject_s")
    if parts["years"].count and (problem := _years_problem(parts, faults, events, residency)):
        raise file.wrong(problem, "years", "count")
    if parts["shape"].nodes_max and (problem := _shape_problem(parts, events, residency)):
        raise file.wrong(problem, "shape", "nodes_max")
    if not isinstance(about, str):
        raise file.wrong("about must be a string", "", "about")
    try:
        scenario = Scenario(
            name=name,
            about=about,
            faults=faults,
            events=events,
            exercises=exercises,
            occurs=occurs,
            residency=residency,
            region_links=region_links,
            **parts,
        )
    except ConfigError as error:
        raise file.wrong(str(error), "liars", "count", hint=error.hint) from None
    scenario = _with_matrix(file, scenario, folder)
    if scenario.clients.length:
        _check_whole_nodes(file, scenario)
    if scenario.world.level == "fleet":
        _check_fleet(file, scenario)
    return scenario


def changed_settings(scenario: Scenario, base: Scenario | None = None) -> list[str]:
    """The settings that differ from `base` or the defaults, so that a level can refuse them.

    Examples: `governance.voters`, `faults.crash`, `events.outage`, `residency.commons/eu`.
    """
    usual = tables_of(base or Scenario(name=""))
    found = [
        f"{section}.{key}"
        for section, values in tables_of(scenario).items()
        for key, value in values.items()
        if value != usual[section][key]
    ]
    found += ["world.matrix"] if scenario.matrix_text else []
    found += [f"faults.{name}" for name, share in scenario.faults if share]
    found += dict.fromkeys(f"events.{event.fault}" for event in scenario.events)
    found += [f"{REGION_LINKS}.{region}" for region, _ in scenario.region_links]
    return found + [f"residency.{prefix}" for prefix, _ in scenario.residency]


def _check_fleet(file: _File, scenario: Scenario) -> None:
    if refused := [each for each in changed_settings(scenario) if not is_modelled(each)]:
        said = f"a fleet cannot model {', '.join(refused)}"
        hint = "remove these settings, or use the level peers"
        raise file.wrong(said, *refused[0].split(".", 1), hint=hint)
    if scenario.world.partial_cell_count:
        _check_whole_cells(file, scenario)


def _check_whole_cells(file: _File, scenario: Scenario) -> None:
    """Refuses what selects single nodes, also for the seeds that would draw only running ones."""
    reason = "selects single nodes, and most nodes are not run"
    for number, event in enumerate(scenario.events, 1):
        is_single = event.per_hour or event.share < 1
        if event.share and (is_single or selects_single_nodes(f"events.{event.fault}")):
            said = f"whole_cells cannot answer event {number} ({event.fault}): it {reason}"
            raise file.wrong(said, f"events.{number}", "fault", hint=WHOLE_RUN_HINT)
    for setting in filter(selects_single_nodes, changed_settings(replace(scenario, events=()))):
        said = f"whole_cells cannot answer {setting}: it {reason}"
        raise file.wrong(said, *setting.split(".", 1), hint=WHOLE_RUN_HINT)


def _check_whole_nodes(file: _File, scenario: Scenario) -> None:
    orgs = tuple(dict.fromkeys(name.partition("-")[0] for name in NODES))
    # The built-in scenarios and saved cases of whole nodes name the highest number of root holders.
    holder_count = KEY_COUNT_MAX if scenario.world.root_holders == KEY_COUNT_MAX else 1
    world = WorldConfig(nodes=len(NODES), orgs=orgs, root_holders=holder_count)
    fixed = Scenario(name="", world=world, clients=scenario.clients)
    if refused := changed_settings(scenario, fixed):
        said = f"clients run on a fixed federation: whole nodes cannot model {', '.join(refused)}"
        hint = "start from `hive simulate template life-cycle`, and change only [clients]"
        raise file.wrong(said, "clients", "length", hint=hint)


def _events(
    file: _File, data: Mapping[str, Any], world: WorldConfig, phases: PhaseConfig
) -> tuple[PlannedEvent, ...]:
    given = data.get("events", [])
    if not isinstance(given, list) or not all(isinstance(each, dict) for each in given):
        hint = "start each event with [[events]]"
        raise file.wrong("events must be a list of tables", "", "events", hint=hint)
    events = []
    for number, table in enumerate(given, 1):
        section = f"events.{number}"
        event: PlannedEvent = _build_section(file, PlannedEvent, table, section)
        for key, known in (("region", world.regions), ("org", world.orgs)):
            if (name := getattr(event, key)) and name not in known:
                hint = f"one of: {', '.join(known)}"
                raise file.wrong(f"unknown {key} {name!r}", section, key, hint=hint)
        if (end_s := event.at_s + max(1, event.for_s)) > phases.inject_s:
            said = f"the {event.fault} does not end within the {phases.inject_s} s of inject_s"
            hint = f"set phases.inject_s to at least {end_s}"
            raise file.wrong(said, section, "at_s", "for_s", hint=hint)
        events.append(event)
    return tuple(events)


def _shape_problem(
    parts: Mapping[str, Any], events: Iterable[PlannedEvent], residency: object
) -> str:
    if parts["world"].org_sizes or any(event.region or event.org for event in events):
        return "a drawn shape cannot be combined with org_sizes, or an event's region or org"
    governance = parts["governance"]
    if parts["shape"].nodes_min < max(governance.voters, parts["liars"].count + 1):
        return "nodes_min must be at least the number of voters, and above that of liars"
    if residency or parts["world"].matrix or parts["years"].count or governance.aggregates:
        return "a drawn shape cannot be combined with residency, a matrix, years or aggregates"
    return ""


def _years_problem(parts: Mapping[str, Any], *excluded: object) -> str:
    world, governance = parts["world"], parts["governance"]
    if not governance.voters or world.nodes < max(governance.voters, len(world.orgs)) + ROLE_COUNT:
        return f"years need voters, and {ROLE_COUNT} nodes that are neither voters nor issuers"
    changes = parts["liars"].count, parts["users"].revoke_count, parts["durability"].writes
    races = governance.liars, governance.voter_changes, governance.races
    if any((*excluded, *changes, *races, governance.aggregates, governance.reads)):
        return "years cannot be combined with faults, liars, revokes, residency or other checks"
    return ""


@dataclass(frozen=True, slots=True)
class _File:
    """A scenario's name and source text, for errors that name the line."""

    name: str
    text: str

    def wrong(self, said: str, section: str, *keys: str, hint: str = "") -> ConfigError:
        line = line_of(self.text, section, *keys)
        place = f"{self.name} [{section}]" if section else self.name
        return ConfigError(
            f"{self.name}, line {line}: {said}" if line else f"{place}: {said}", hint=hint
        )

    def refuse_unknown(self, given: Mapping[str, Any], known: set[str], section: str) -> None:
        for key in given:
            if key not in known:
                hint = f"valid keys: {', '.join(sorted(known))}"
                raise self.wrong(f"unknown key {key}", section, key, hint=hint)

    def table(self, data: Mapping[str, Any], section: str) -> dict[str, Any]:
        held = data.get(section, {})
        if not isinstance(held, dict):
            raise self.wrong(f"{section} must be a table", "", section, hint=f"write [{section}]")
        return dict(held)


def _fault_probabilities(file: _File, data: Mapping[str, Any]) -> tuple[tuple[str, float], ...]:
    faults = file.table(data, "faults")
    file.refuse_unknown(faults, {*DRAWS, "all"}, "faults")
    for key, share in faults.items():
        is_number = isinstance(share, int | float) and not isinstance(share, bool)
        if not is_number or not 0 <= share <= 1:
            hint = "this is the probability that a seed includes it"
            raise file.wrong(f"{key} must be between 0 and 1", "faults", key, hint=hint)
    return tuple(faults.items())


def _names(
    file: _File,
    data: Mapping[str, Any],
    key: str,
    known: Collection[str],
    *,
    ignored: str | None = None,
) -> tuple[str, ...]:
    given = data.get(key, ())
    if not isinstance(given, list | tuple):
        raise file.wrong(f"{key} must be a list", "", key, hint=f'{key} = ["…"]')
    given = [each for each in given if each != ignored]
    wrong = [each for each in given if not isinstance(each, str) or each not in known]
    if wrong:
        hint = f"one of: {', '.join(known)}"
        raise file.wrong(f"{key} has an unknown value {wrong[0]}", "", key, hint=hint)
    return tuple(given)


def _residency(
    file: _File, data: Mapping[str, Any], known: tuple[str, ...]
) -> tuple[tuple[str, tuple[str, ...]], ...]:
    bounds = file.table(data, "residency")
    for prefix, regions in bounds.items():
        if not is_namespace(prefix):
            raise file.wrong(f"{prefix} is not a valid namespace", "residency", prefix)
        is_list = isinstance(regions, list | tuple) and bool(regions)
        if not is_list or any(region not in known for region in regions):
            said = f"{prefix} must be restricted to one or more of {', '.join(known)}"
            raise file.wrong(said, "residency", prefix)
    return tuple((prefix, tuple(regions)) for prefix, regions in bounds.items())


def _region_links(
    file: _File, data: Mapping[str, Any], known: tuple[str, ...]
) -> tuple[tuple[str, float], ...]:
    speeds = file.table(data, REGION_LINKS)
    for region, mbit_s in speeds.items():
        key = f"{REGION_LINKS}.{region}"
        if region not in known:
            hint = f"one of: {', '.join(known)}"
            raise file.wrong(f"{key}: unknown region", REGION_LINKS, region, hint=hint)
        if type(mbit_s) not in (int, float) or not LINK_MBIT_S_MIN <= mbit_s < math.inf:
            said = f"{key} must be a finite number of at least {LINK_MBIT_S_MIN}"
            hint = "remove the key to use world.link_mbit_s"
            raise file.wrong(said, REGION_LINKS, region, hint=hint)
    return tuple((region, float(mbit_s)) for region, mbit_s in speeds.items())


def _with_matrix(file: _File, scenario: Scenario, folder: Path) -> Scenario:
    world = scenario.world
    if not world.matrix:
        return scenario
    source, table = "matrix", world.matrix
    if "\n" not in world.matrix:
        try:
            source, table = world.matrix, decode(table, read_path(table, folder).read_bytes())
        except ConfigError as error:
            raise file.wrong(str(error), "world", "matrix", hint="save it as UTF-8 CSV") from None
        except OSError, ValueError:
            said, hint = f"no matrix file {table}", f"put it in {folder} or use an absolute path"
            raise file.wrong(said, "world", "matrix", hint=hint) from None
    try:
        matrix_of_clusters(table, world.regions, world.clusters)
    except ConfigError as error:
        hint = error.hint or "use rows of numbers, separated by commas or spaces"
        raise file.wrong(f"{source}: {error}", "world", "matrix", hint=hint) from None
    return replace(scenario, matrix_text=table)


def _build_section(file: _File, cls: type, given: dict[str, Any], section: str) -> Any:
    """Builds one section. Its class's error messages must start with the invalid key."""
    names = {_USERS.get(key, key): key for key in given} if section == "users" else {}
    given = {_USERS.get(key, key) if names else key: value for key, value in given.items()}
    given = {key: value for key, value in given.items() if (section, key) not in _RETIRED_KEYS}
    defaults = {each.name: each.default for each in fields(cls)}
    file.refuse_unknown(given, set(defaults), section)
    for key, value in given.items():
        given[key] = _converted(file, section, names.get(key, key), value, type(defaults[key]))
    implied = _implied_by(given) if section == "world" else {}
    try:
        return cls(**(implied | given))
    except ConfigError as error:
        said = str(error)
        wrong = next((key for key in given if said.startswith(_USER_KEYS.get(key, key))), "")
        raise file.wrong(said, section, names.get(wrong, wrong), hint=error.hint) from None


def _implied_by(world: Mapping[str, Any]) -> dict[str, Any]:
    """The defaults of `[world]` that follow from its other keys."""
    implied: dict[str, Any] = {"clusters": max(len(REGIONS), len(world.get("regions", ())))}
    if world.get("whole_cells"):
        implied["level"] = "fleet"
    if sizes := world.get("org_sizes"):
        implied["nodes"] = sum(sizes)
        implied["orgs"] = tuple(f"org-{number + 1}" for number in range(len(sizes)))
    return implied


def _converted(file: _File, section: str, key: str, value: Any, wanted: type) -> Any:
    """Converts a value to its field's type, or raises `ConfigError`."""
    item = int if key == "org_sizes" else str
    is_listed = isinstance(value, list | tuple) and all(type(each) is item for each in value)
    if wanted is tuple and is_listed:
        return tuple(value)
    if wanted is float and isinstance(value, int | float) and not isinstance(value, bool):
        return float(value)
    if wanted is not type(value):
        kind = "a list of integers" if item is int else _KINDS[wanted]
        hint = f"found {value!r}; `hive simulate template` shows an example of each key"
        raise file.wrong(f"{key} must be {kind}", section, key, hint=hint)
    return value


def with_settings(scenario: Scenario, settings: Mapping[str, str]) -> Scenario:
    """The scenario with single values replaced: `loss`, `faults.crash` or `events.1.for_s`.

    A relative matrix path starts at the current directory. ConfigError: an unknown key or an
    invalid value.
    """
    data: dict[str, Any] = to_plain(scenario) | tables_of(scenario)
    data.setdefault(REGION_LINKS, {})
    for key, value in settings.items():
        section, leaf = _place_of(key)
        _table_at(data, section)[leaf] = _value(value)
    for event, table in zip(scenario.events, data.get("events", ()), strict=True):
        if event.per_hour and table["per_hour"] == 0:
            table["share"] = 0  # without a rate, the event would hit all of its nodes at once
    if ("world", "org_sizes") not in map(_place_of, settings):
        data["world"]["org_sizes"] = _scaled(scenario.world.org_sizes, data["world"]["nodes"])
    changed = of_plain(data, scenario.name, Path())
    if ("world", "matrix") in map(_place_of, settings) or not scenario.matrix_text:
        return changed
    matrix_of_clusters(scenario.matrix_text, changed.world.regions, changed.world.clusters)
    return replace(changed, matrix_text=scenario.matrix_text)


def _table_at(data: dict[str, Any], section: str) -> dict[str, Any]:
    events = {f"events.{number}": each for number, each in enumerate(data.get("events", ()), 1)}
    tables: dict[str, dict[str, Any]] = data | events
    if section not in tables:
        hint = f"it has {len(events)}, numbered from 1"
        raise ConfigError(f"{section}: the scenario has no such event", hint=hint)
    return tables[section]


def _scaled(sizes: tuple[int, ...], total: object) -> list[int]:
    """Sizes of at least 1 that add up to `total`, in about the same proportions."""
    if not sizes or not isinstance(total, int) or total < len(sizes):
        return []
    scaled = [max(1, size * total // sum(sizes)) for size in sizes]
    while sum(scaled) > total:
        scaled[scaled.index(max(scaled))] -= 1
    while sum(scaled) < total:
        scaled[min(range(len(sizes)), key=lambda org: scaled[org] / sizes[org])] += 1
    return scaled


def require_effect(keys: Iterable[str], scenarios: Collection[Scenario]) -> None:
    """Raises `ConfigError` if a key is overridden, or its table is disabled in all `scenarios`."""
    seen: dict[tuple[str, str], str] = {}
    for key in keys:
        section, leaf = place = _place_of(key)
        if seen.setdefault(place, key) != key:
            said = f"{seen[place]} and {key} are the same setting"
            raise ConfigError(said, hint="the last value is used")
        is_drawn = section == "world" and leaf not in _NOT_DRAWN
        if is_drawn and all(each.shape.nodes_max for each in scenarios):
            said = f"world.{leaf} has no effect while each seed draws its shape"
            raise ConfigError(said, hint="set the limits under [shape], or shape.nodes_max=0")
        if place == ("users", "writes") and all(each.users.write_rate for each in scenarios):
            said = "users.writes has no effect while users.write_rate is above 0"
            raise ConfigError(said, hint="set users.write_rate instead")
        switch = _SWITCHES.get(section, leaf)
        if leaf != switch and not any(tables_of(each)[section][switch] for each in scenarios):
            raise ConfigError(
                f"{section}.{leaf} has no effect while {section}.{switch} is 0",
                hint=f"add --set {section}.{switch}=N",
            )


def digest_of(scenario: Scenario) -> str:
    """A hash that distinguishes scenarios with the same name."""
    said = json.dumps([to_plain(scenario), scenario.matrix_text], sort_keys=True)
    return hashlib.sha256(said.encode()).hexdigest()


def _place_of(key: str) -> tuple[str, str]:
    """The table of a setting, and its key as `tables_of` spells it."""
    section, _, leaf = key.rpartition(".")
    leaf = _USER_KEYS.get(leaf, leaf)
    if section in (*_SECTIONS, "faults", "residency", REGION_LINKS) or section.startswith(
        "events."
    ):
        return section, leaf
    if not section:
        for name, values in tables_of(Scenario(name="")).items():
            if leaf in values:
                return name, leaf
        if leaf in DRAWS or leaf == "all":
            return "faults", leaf
    hint = "use the form table.key; `hive simulate template` lists the keys"
    raise ConfigError(f"unknown setting {key}", hint=hint)


def _value(text: str) -> Any:
    try:
        return tomllib.loads(f"value = {text}")["value"]
    except tomllib.TOMLDecodeError:
        return text


def tables_of(scenario: Scenario) -> dict[str, dict[str, Any]]:
    """Every table that has fixed keys, with all of them, spelled as in a scenario file."""
    return {
        section: {_USER_KEYS.get(name, name): value for name, value in values.items()}
        for section, values in _fields_of(scenario).items()
    }


def _fields_of(scenario: Scenario) -> dict[str, dict[str, Any]]:
    """The scenario's values, by TOML table.

    The path of the latency matrix is left blank, because `matrix_text` has the file's contents.
    """
    data = {
        section: {
            each.name: _listed(getattr(getattr(scenario, section), each.name))
            for each in fields(cls)
        }
        for section, cls in _SECTIONS.items()
    }
    data["world"]["matrix"] = ""
    return data


def to_plain(scenario: Scenario) -> dict[str, Any]:
    """The scenario for JSON, without its matrix and without disabled tables."""
    data: dict[str, Any] = _fields_of(scenario)
    if not scenario.world.whole_cells:
        del data["world"]["whole_cells"]  # keeps the fingerprints of recorded results
    if scenario.world.link_mbit_s == math.inf:
        del data["world"]["link_mbit_s"]  # JSON has no infinity
    if scenario.region_links:
        data[REGION_LINKS] = dict(scenario.region_links)
    if not scenario.governance.voters:
        del data["governance"]
    if not scenario.shape.nodes_max:
        del data["shape"]
    if not scenario.durability.writes:
        del data["durability"]
    if scenario.agents == AgentSettings():
        del data["agents"]
    if not scenario.collection.keep_s:
        del data["collection"]
    if not scenario.years.count:
        del data["years"]
    if not scenario.clients.length:
        del data["clients"]
    if scenario.protocol == ProtocolSettings():
        del data["protocol"]
    if scenario.events:
        data["events"] = [asdict(event) for event in scenario.events]
    data["faults"] = dict(scenario.faults)
    data["about"] = scenario.about
    data["exercises"] = list(scenario.exercises)
    data["occurs"] = list(scenario.occurs)
    data["residency"] = {prefix: list(at) for prefix, at in scenario.residency}
    return data


def _listed(value: Any) -> Any:
    return list(value) if isinstance(value, tuple) else value
