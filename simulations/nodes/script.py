"""The steps of a whole-node run, as lines of text that a case file stores.

    4 acme-1 put in=acme/shared key=door ttl=2
    9 acme-2 tag of=4 tag=red

A line has a number, a node, a verb and its options. `of=4` is the id that step 4 wrote. A step
whose target was never written is skipped, so every subset of a script is a script.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import permutations
from typing import Final

from hive.errors import ConfigError

NODES: Final = ("acme-1", "acme-2", "bell-1", "cora-1")
"""The nodes of a script without a `deploy` step."""
ALL_NODES: Final = (*NODES, "acme-3", "acme-4")
MEMBERS_SECOND: Final = "bell-2"
"""It joins in the step `second-machine` of a sharing script."""
FOUNDER: Final = NODES[0]
BACKED_UP: Final = NODES[1]
"""acme's second node, which is the writer of a script without a `deploy` step."""
COMMON: Final = "commons/notes"
"""All three organisations own and hold it. It starts without a policy."""
GRANTED: Final = "acme/shared"
"""acme writes, bell holds a copy, and cora reads it only with federation reach."""
RESTRICTED: Final = "acme/eu"
"""A policy keeps it in one region. The first step that needs the policy adopts it."""
REGIONAL: Final = f"{RESTRICTED}/notes"

CHOICES: Final[Mapping[str, tuple[str, ...]]] = {
    "in": (COMMON, GRANTED, REGIONAL),
    "scope": ("ann", "bo"),
    "key": ("door", "gate"),
    "tag": ("red", "blue"),
    "about": ("Mara", "Ivor"),
    "if": ("absent", "current", "stale"),
    "by": ("temp",),
    "as": ("weak", "outsider"),
    "secret": ("token",),
    "queue": ("yes",),
    "via": ("batch",),
    "size": ("over-quota",),
    "then": ("renew", "release", "end"),
    "mode": ("overwrite",),
    "deny": ("supersede",),
    "audit": ("reads",),
    "with": ("task", "must-see"),
    "approval": ("forget", "supersede", "write"),
    "clock": ("+730", "+45", "+2", "-30"),
    "at": ("start",),
    "first": ("newest",),
    "cut": ("network",),
    "project": ("shop", "diary"),
    "prefix": ("acme", "acme/shop", "acme/conversations", "acme/conversations/diary"),
    "role": ("holders", "readers", "owner"),
    "load": ("lines", "documents", "metadata", "links", "namespaces"),
    "order": tuple(map("-".join, permutations(("retire", "restore", "return")))),
    "lost": ("writer", "standby"),
    "method": ("reset", "resume", "revert"),
    "cause": ("region", "outage"),
    "confirm": ("peer", "operator"),
    "to": ("acme", "bell", "cora"),
    "id": ("first", "middle", "last"),
    "proof": ("yes",),
    "apart": ("yes",),
    "outage": ("crash", "partition", "cut", "stop", "full-disk", "hung-disk"),
    "strike": ("crash", "partition", "cut-and-crash", "full-disk", "hung-disk"),
    "files": ("sqlite", "store"),
    "shape": ("lone", "standby", "remote", "pool"),
    "writer": ("yes",),
    "partners": ("follow", "vote", "share"),
    "area": ("regional",),
    "durability": ("quorum",),
    "route": ("balancer",),
    "crowd": ("yes",),
    "change": ("edit", "drop", "erase"),
    "after": ("stays", "returns"),
    "victim": ("primary", "follower", "both"),
    "post": ("first", "standby", "writer", "partner"),
    "kill": ("nobody", "old", "new", "disk", "stopped"),
    "flow": ("join", "enrol", "grant", "holders", "renew"),
    "topic": (
        *("agent", "token", "rule", "invite", "request"),
        *("subject", "capture", "import", "project"),
    ),
    "how": ("crash", "partition", "heal", "backup", "restore", "new-disk"),
    "fault": ("crash", "partition"),
    "obstacle": ("full-disk", "hung-disk", "over-quota", "backlog", "narrow-interest"),
    "peer": ALL_NODES,
    "match": ("text",),
    "amid": ("crash", "partition"),
    "rule": ("residency",),
    "regional": ("in-use",),
    "end": ("agent", "token", "text"),
    "way": ("regions", "holders", "residency", "peer-residency", "interest"),
    "state": ("freed-disk", "mistyped-rule", "reverted"),
    "copy": ("remount",),
}
"""The values of each option. The others (`of`, `ttl`, `seconds`, `days`) are numbers.

A call runs as the node's default agent, unless it names another. `by=temp` has the same rights, and
can be revoked. `as=weak` may only remember and recall, and `as=outsider` has no right in these
namespaces. `secret` puts a credential into the text or the reason, which every node refuses.
`strike` is a fault during the call.
"""

_CALL: Final = "by as secret queue strike"

DEPLOYMENT_VERBS: Final[Mapping[str, tuple[str, str]]] = {
    "deploy": ("shape", "writer partners regional"),
    "order": ("", "area durability strike victim route files us crowd"),
    "erase-order": ("", ""),
    "token": ("", ""),
    "token-revoke": ("", ""),
    "residency": ("", ""),
    "rotate-issuer": ("", "amid"),
    "roll-setting": ("", "rule"),
    "disrupt": ("outage victim ms seconds", "files"),
    "obstructed-forget": ("obstacle peer", "files match"),
    "obstructed-revoke": ("obstacle peer", "files"),
    "interrupt-reads": ("end peer ms", ""),
    "lose-namespace": ("way peer", ""),
    "revert-beside": ("peer", ""),
    "misreport": ("state peer", ""),
    "revoke-apart": ("peer", ""),
}
ADDED_OPTIONS: Final = ("amid", "rule", "regional", "crowd")
"""Only `simulations.nodes.deployments.generator` draws these."""

RECOVERY_VERBS: Final[Mapping[str, tuple[str, str]]] = {
    "copy-home": ("", "copy"),
    "fork-log": ("count", ""),
    "forget-after-restore": ("", ""),
    "import-after-restore": ("", ""),
    "import-backup": ("", "first"),
}

SHARING_VERBS: Final[Mapping[str, tuple[str, str]]] = {
    "host-store": ("", "project key ttl about"),
    "host-update": ("of", "id apart"),
    "host-dispute": ("of", "id"),
    "host-forget": ("of", "id proof"),
    "host-import": ("project", "about"),
    "host-capture": ("project", ""),
    "project-offer": ("project to", "apart"),
    "project-accept": ("project", "strike ms"),
    "project-publish": ("project", "strike ms apart"),
    "project-resume": ("project", "strike ms"),
    "project-transfer": ("project", ""),
    "project-undo": ("project", "strike ms apart"),
    "project-withdraw": ("project", ""),
    "project-off": ("project", "strike ms"),
    "project-on": ("project", "strike ms"),
    "new-disk": ("", ""),
    "new-machine": ("", "cut"),
    "second-machine": ("", ""),
    "second-lost": ("", ""),
    "home-move": ("", ""),
    "person-leaves": ("", ""),
    "person-expelled": ("", ""),
    "person-cut-off": ("project", ""),
    "server-undo": ("project", ""),
    "server-resume": ("project", ""),
}
"""A script with one of these is a sharing script. Its other verbs must be `GENERAL_VERBS`."""
GENERAL_VERBS: Final = (
    *("erase-subject", "read", "wait", "settle", "crash", "partition", "offline"),
    *("backup", "restore-backup", "hand-over", *DEPLOYMENT_VERBS),
)

VERBS: Final[Mapping[str, tuple[str, str]]] = {
    **SHARING_VERBS,
    **DEPLOYMENT_VERBS,
    **RECOVERY_VERBS,
    "sync": ("in", "scope about change amid"),
    "remember": ("in", f"scope about tag ttl via size {_CALL}"),
    "put": ("in key", f"scope about tag ttl if via size {_CALL}"),
    "update": ("of", f"about ttl {_CALL}"),
    "tag": ("of tag", "ttl by as queue"),
    "remove": ("of", "by as queue"),
    "invalidate": ("of", _CALL),
    "dispute": ("of", _CALL),
    "link": ("in", f"scope about via {_CALL}"),
    "forget": ("of", _CALL),
    "forget-key": ("in key", f"scope if {_CALL}"),
    "forget-tag": ("in tag", f"scope {_CALL}"),
    "forget-scope": ("in scope", _CALL),
    "erase-subject": ("about", ""),
    "answer-requests": ("", ""),
    "prove": ("", ""),
    "policy": ("in", "approval deny audit"),
    "approve": ("", "first"),
    "reject": ("", "first"),
    "read": ("", ""),
    "crash": ("", ""),
    "restart": ("", ""),
    "partition": ("", ""),
    "settle": ("", ""),
    "line": ("kbit ms", ""),
    "relayed": ("flow", "fault count ms"),
    "state-add": ("topic", ""),
    "state-end": ("topic", ""),
    "disturb": ("how", ""),
    "destroy": ("", ""),
    "limit-volume": ("mib", ""),
    "limit-index": ("mib", ""),
    "flood": ("load kib", ""),
    "hand-over": ("post kill ms", "after amid"),
    "forget-flood": ("", ""),
    "bulk": ("count bytes", ""),
    "capture": ("project about", ""),
    "share": ("prefix role", ""),
    "project-store": ("project", ""),
    "project-share": ("project", ""),
    "project-stop": ("project", ""),
    "snapshot": ("", ""),
    "revert": ("", ""),
    "revoke": ("", ""),
    "restore": ("", ""),
    "drop": ("", ""),
    "offline": ("", "at"),
    "outbox-retry": ("", "mode"),
    "outbox-discard": ("", ""),
    "coordinate": ("in", ""),
    "claim": ("in key", "scope as then"),
    "retire": ("in scope", ""),
    "export": ("", ""),
    "bundle": ("of", ""),
    "backup": ("", ""),
    "restore-backup": ("", ""),
    "join": ("", ""),
    "retire-node": ("", ""),
    "replace": ("", ""),
    "rotate": ("", ""),
    "move-org": ("", ""),
    "survey": ("of", ""),
    "snoop": ("of", "with"),
    "wait": ("seconds", ""),
    "skew": ("clock", "at"),
    "jump": ("days", ""),
    "away": ("seconds", "cut"),
    "leave": ("", ""),
    "expel": ("", "days"),
    "enrol": ("", ""),
    "back-up-issuer": ("", ""),
    "revoke-laptop": ("", ""),
    "revoke-laptop-agent": ("", ""),
    "lose-disk": ("days confirm", ""),
    "move": ("", ""),
    "remove-holder": ("days", ""),
    "expel-offline": ("", ""),
    "recover": ("order lost", ""),
    "recover-by": ("method order", ""),
    "erase-unseen": ("cause", ""),
    "become-standby": ("", ""),
}
"""The required options of each verb, and the optional ones."""

EXITS: Final = ("leave", "expel")
UNATTENDED_VERBS: Final = ("away", "jump", *EXITS)
"""The verbs of a scenario with `unattended_days`. The others have every verb but `EXITS`."""
REVOCATION_VERBS: Final = tuple(VERBS)[tuple(VERBS).index("enrol") :]
"""The verbs of a scenario with `revocations`, and of no other."""
DAY_S: Final = 86_400

_NUMBER: Final = re.compile(r"[0-9]{1,8}")


def drawn_options(verb: str) -> tuple[list[str], list[str]]:
    """The required and the optional ones, without `ADDED_OPTIONS`."""
    required, optional = (names.split() for names in VERBS[verb])
    return required, [name for name in optional if name not in ADDED_OPTIONS]


def agent_name(role: str, node: str) -> str:
    """`role` is a value of the option `by` or `as`."""
    return f"{role}-{node}"


@dataclass(frozen=True, slots=True)
class Step:
    number: int
    node: str
    verb: str
    options: Mapping[str, str] = field(default_factory=dict)

    def __str__(self) -> str:
        options = (f"{name}={value}" for name, value in self.options.items())
        return " ".join((str(self.number), self.node, self.verb, *options))

    @property
    def org(self) -> str:
        return self.node.partition("-")[0]

    @property
    def namespace(self) -> str:
        """The namespace, with the scope's segment."""
        return "/".join(self.options[name] for name in ("in", "scope") if name in self.options)

    @property
    def text(self) -> str:
        """What the step writes. Its second word is in no other step's text."""
        return self.text_about(self.options.get("about", "nobody"))

    def text_about(self, subject: str) -> str:
        return f"note zq{self.number:04}qz {subject}"

    @property
    def agent(self) -> str:
        """The name of the agent that makes the call; "" for the node's default agent."""
        role = self.options.get("as") or self.options.get("by")
        return agent_name(role, self.node) if role else ""

    @property
    def optional(self) -> list[str]:
        return [name for name in self.options if name in VERBS[self.verb][1].split()]


def is_sharing(script: Sequence[Step]) -> bool:
    return any(step.verb in SHARING_VERBS for step in script)


def without(script: Sequence[Step], removed: Sequence[Step]) -> tuple[Step, ...]:
    """The other steps. One that names a removed update gets that update's target instead."""
    steps = [step for step in script if step not in removed]
    for gone in reversed(removed):
        for at, step in enumerate(steps):
            if "of" in gone.options and step.options.get("of") == str(gone.number):
                steps[at] = replace(step, options={**step.options, "of": gone.options["of"]})
    return tuple(steps)


def parse_step(line: str) -> Step:
    """Raises `ConfigError`."""

    def wrong(problem: str, hint: str) -> ConfigError:
        return ConfigError(f"step {line[:100]!r}: {problem}", hint=hint)

    words = line.split()
    if len(words) < 3 or not _NUMBER.fullmatch(words[0]):
        raise wrong("not a step", "write NUMBER NODE VERB, then any OPTION=VALUE")
    number, node, verb, *rest = words
    if node not in (*ALL_NODES, MEMBERS_SECOND):
        raise wrong("unknown node", f"one of: {', '.join(ALL_NODES)}")
    if verb not in VERBS:
        raise wrong("unknown verb", f"one of: {', '.join(VERBS)}")
    options = {name: value for name, _, value in (each.partition("=") for each in rest)}
    required, optional = (each.split() for each in VERBS[verb])
    if len(options) < len(rest) or not set(required) <= set(options) <= {*required, *optional}:
        raise wrong("wrong options", f"{verb} needs {required} and also takes {optional}")
    for name, value in options.items():
        if not (value in CHOICES[name] if name in CHOICES else _NUMBER.fullmatch(value)):
            raise wrong(f"invalid {name}", f"use {' or '.join(CHOICES.get(name, ['a number']))}")
    return Step(int(number), node, verb, options)


def parse_script(
    lines: list[str], *, is_unattended: bool = False, has_revocations: bool = False
) -> tuple[Step, ...]:
    """Raises `ConfigError`."""
    steps = tuple(map(parse_step, lines))
    if len({step.number for step in steps}) < len(steps):
        raise ConfigError("two steps have the same number", hint="give each its own")
    if any(step.verb == "deploy" for step in steps[1:]):
        raise ConfigError("only the first step can be deploy", hint="move it to the top")
    for step in steps if is_sharing(steps) else ():
        if step.verb not in (*SHARING_VERBS, *GENERAL_VERBS):
            hint = f"use {', '.join((*SHARING_VERBS, *GENERAL_VERBS))}"
            raise ConfigError(f"step {step.number}: a sharing script has no {step.verb}", hint=hint)
    for step in steps:
        if (step.verb in REVOCATION_VERBS) != has_revocations:
            hint = f"{', '.join(REVOCATION_VERBS)} are the verbs of a scenario with revocations"
            raise ConfigError(f"step {step.number}: this scenario has no {step.verb}", hint=hint)
        if (step.verb not in UNATTENDED_VERBS) if is_unattended else (step.verb in EXITS):
            hint = f"with unattended_days, use {', '.join(UNATTENDED_VERBS)}; without it, no exit"
            raise ConfigError(f"step {step.number}: this scenario has no {step.verb}", hint=hint)
    return steps
