"""How users create, end and observe each kind of shared state."""

from __future__ import annotations

import base64
import json
from abc import ABC, abstractmethod
from pathlib import Path
from typing import Any, Final

import trio

from hive.client.client import Client
from hive.errors import NotFound, NotPermitted, Refused, Unauthenticated
from hive.importers.earlier import Marks, marks_file
from hive.importers.files import read_all
from hive.importers.writing import Importer
from hive.node.projects.repositories import digest_of
from hive.trust.crypto.keys import Ed25519Key

from .. import operators
from ..session import Session
from ..world_link import WorldLink

DAY_MS: Final = 86_400_000
RIGHTS: Final = [{"prefix": "acme", "actions": ["remember", "recall"]}]


class Topic(ABC):
    """`name` is a new word for each thing that is added."""

    kinds: tuple[str, ...]
    """The kinds of the inventory that it checks."""
    is_reverted_by_restore = False

    def __init__(self, session: Session) -> None:
        self.world = session.world
        self.session = session
        self.call = session.call
        self.made: dict[str, Any] = {}
        """What the user has kept from each addition, by name."""

    @abstractmethod
    async def add(self, node: str, name: str) -> None: ...

    @abstractmethod
    async def end(self, node: str, name: str) -> None:
        """Raises `NotFound` if it has not reached the node."""

    @abstractmethod
    async def is_live(self, node: str, name: str) -> bool:
        """Tries to use it, or to bring it back."""

    async def listing(self, node: str) -> object:
        """What must be equal on every issuer node."""
        return None

    def has_expired(self, name: str) -> bool:
        return False

    async def accepts(self, node: str, token: str) -> bool:
        try:
            await self.call(node, "remember", bearer=token, text="Hello", namespace="acme/probe")
        except Unauthenticated, NotPermitted, Refused:
            return False
        return True

    async def ids_with(self, node: str, text: str) -> list[str]:
        listed = await self.call(node, "list", prefix="acme", count=500)
        return [memory["id"] for memory in listed["memories"] if text in memory["text"]]

    async def forget(self, node: str, text: str) -> None:
        if not (ids := await self.ids_with(node, text)):
            raise NotFound(f"no memory has {text}")
        await self.call(node, "forget", ids=ids)


class Agents(Topic):
    """One with a key file and one with a derived key."""

    kinds = ("agents", "agent-keys", "agent-seeds", "agent-records", "agent-rights", "agent-uses")

    async def add(self, node: str, name: str) -> None:
        agent = {"name": name, "capabilities": RIGHTS}
        if len(self.made) % 2:
            await self.call(node, "agent_issue", **agent)
        else:
            await self.call(node, "agent_issue_many", items=[agent])
        created = await self.world.machines[node].call("token_create", None, {"agent": name})
        self.made[name] = created["token"]

    async def end(self, node: str, name: str) -> None:
        if name not in dict(await self.listing(node)):
            raise NotFound(f"no agent {name}")
        await self.call(node, "revoke", name=name, wait_s=1)

    async def is_live(self, node: str, name: str) -> bool:
        return await self.accepts(node, self.made[name])

    async def listing(self, node: str) -> list[tuple[str, str]]:
        agents = (await self.call(node, "agents", prefix="zs"))["agents"]
        return [(agent["name"], agent["inception"]) for agent in agents]


class Tokens(Topic):
    """Each with a task token, which ends with it."""

    kinds = ("tokens",)

    async def add(self, node: str, name: str) -> None:
        token = await self.call(node, "token_create", label=name)
        task = await self.call(
            node, "task_token", bearer=token["token"], task=name, expires_in_s=86_400
        )
        self.made[name] = token | {
            "task": task["token"],
            "task_expires_at_ms": task["expires_at_ms"],
            "machine": node,
            "key_changes": self.session.key_changes[node],
        }

    async def end(self, node: str, name: str) -> None:
        await self.call(node, "token_revoke", id=self.made[name]["id"])

    async def is_live(self, node: str, name: str) -> bool:
        works = await self.accepts(node, self.made[name]["token"])
        task_works = await self.accepts(node, self.made[name]["task"])
        is_valid = works and self.world.now_ms < self.made[name]["task_expires_at_ms"]
        if not (is_valid and self._has_new_key(name)):
            self.session.expect("S1", node, f"task token works: {name}", task_works, is_valid)
        return works

    def _has_new_key(self, name: str) -> bool:
        """A rotation of a node's key ends its task tokens, but there only at its next start."""
        made = self.made[name]
        return bool(self.session.key_changes[made["machine"]] > made["key_changes"])

    async def listing(self, node: str) -> object:
        return (await self.call(node, "token_list"))["tokens"]


class Rules(Topic):
    kinds = ("workload-rules",)

    async def add(self, node: str, name: str) -> None:
        public = base64.urlsafe_b64encode(Ed25519Key(bytes(32)).public.octets).decode()
        keys = {"keys": [{"kty": "OKP", "crv": "Ed25519", "x": public.rstrip("=")}]}
        self.world.machines[node].home.path.with_name("jwks.json").write_text(json.dumps(keys))
        rule = {"issuer": name, "audiences": ["hive"], "subject": "*", "keys": "../jwks.json"}
        await self.call(node, "workload_add", name=name, capabilities=RIGHTS, **rule)

    async def end(self, node: str, name: str) -> None:
        await self.call(node, "workload_remove", name=name)

    async def is_live(self, node: str, name: str) -> bool:
        rules = self.world.node(node).workloads.rules.active.values()
        return any(rule.name == name for rule in rules)

    async def listing(self, node: str) -> object:
        """With the identity that each rule's workload would get."""
        rules = (await self.call(node, "workload_list"))["rules"]
        store = self.world.node(node).workloads.rules
        return [(rule["name"], store.inception_of(rule["name"]).hex()) for rule in rules]


class Invites(Topic):
    kinds: tuple[str, ...] = ("invites",)
    is_reverted_by_restore = True
    lifetime_ms = DAY_MS

    async def add(self, node: str, name: str) -> None:
        await self.call(node, "invite", name=name, uses=2)
        self.made[name] = self.world.now_ms

    def has_expired(self, name: str) -> bool:
        return bool(self.world.now_ms > self.made[name] + self.lifetime_ms)

    async def end(self, node: str, name: str) -> None:
        await self.call(node, "invite_cancel", name=name)

    async def is_live(self, node: str, name: str) -> bool:
        return any(invite["name"] == name for invite in await self.listing(node))

    async def listing(self, node: str) -> Any:
        return (await self.call(node, "invite_list"))["invites"]


class JoinRequests(Invites):
    kinds = ("org-requests",)
    lifetime_ms = 7 * DAY_MS

    async def add(self, node: str, name: str) -> None:
        invited = await self.call(node, "org_invite", name=name)
        machine = self.world.add(f"{name}-1")
        await self.world.remove(machine.name)
        self.world.put_beside(machine.name, node)
        with machine.command():
            await operators.org_join(machine, invited["invite"]).ask()
        self.made[name] = self.world.now_ms

    async def end(self, node: str, name: str) -> None:
        await self.call(node, "org_reject", name=name)

    async def listing(self, node: str) -> Any:
        requests = (await self.call(node, "org_requests"))["requests"]
        requests.sort(key=lambda request: request["name"])
        shown = "name", "state", "fingerprint"
        return [{field: request.get(field) for field in shown} for request in requests]


class Subjects(Topic):
    kinds = ("subject-cases", "erasure-receipts")
    is_reverted_by_restore = True

    async def add(self, node: str, name: str) -> None:
        await self.call(node, "remember", text=f"Call {name}", namespace="acme/people")

    async def end(self, node: str, name: str) -> None:
        if not await self.is_live(node, name):
            raise NotFound(f"no memory has {name}")
        await self.call(node, "subject_erase", term=name, prefix="acme/people", allow_broad=True)

    async def is_live(self, node: str, name: str) -> bool:
        return bool(await self.ids_with(node, name))

    async def listing(self, node: str) -> object:
        cases = (await self.call(node, "subject_cases"))["cases"]
        for case in cases:
            made = await self.call(node, "subject_certificate", case=case["id"])
            for field in ("is_complete", "entries", "nodes", "retired_nodes"):
                case[field] = made["certificate"].get(field)
        return cases


class Captures(Topic):
    kinds: tuple[str, ...] = ("captures",)
    is_reverted_by_restore = True

    async def add(self, node: str, name: str) -> None:
        await self.call(node, "capture", items=[{"text": f"We spoke of {name}"}])

    async def end(self, node: str, name: str) -> None:
        await self.forget(node, name)

    async def is_live(self, node: str, name: str) -> bool:
        await self.add(node, name)
        return bool(await self.ids_with(node, name))


class Imports(Captures):
    kinds = ("imports",)

    async def add(self, node: str, name: str) -> None:
        file = self.world.machines[node].home.path.with_name(f"{name}.md")
        file.write_text(f"A page on {name}")
        client = Client(WorldLink(self.session, node))

        def run() -> None:
            (document,), _ = read_all({file: file.name})
            # The shared history has a digest of the path, so a replay needs the same one.
            document.path = Path("/notes", file.name)
            with Marks(marks_file(self.world.machines[node].home.path)) as marks:
                Importer(client, marks, [document], namespace="acme/notes").run()

        await trio.to_thread.run_sync(run)


class Projects(Topic):
    """Shared in `commons`. The end stops that, and turns hive off."""

    kinds = ("projects",)

    async def add(self, node: str, name: str) -> None:
        self.made[name] = await self._call(node, "project_bind", name, namespace=f"commons/{name}")

    async def end(self, node: str, name: str) -> None:
        await self._call(node, "project_unshare", name)
        await self._call(node, "project_switch", name, is_off=True)

    async def is_live(self, node: str, name: str) -> bool:
        project = await self._call(node, "project", name)
        is_shared = project["namespace"] == f"commons/{name}" or project["is_paused"]
        self.session.expect("S1", node, f"hive is on: {name}", not project["is_off"], is_shared)
        return bool(is_shared)

    async def listing(self, node: str) -> object:
        projects = [await self._call(node, "project", name) for name in self.made]
        return [(project["name"], project["left"], project["is_off"]) for project in projects]

    async def _call(self, node: str, operation: str, name: str, **arguments: Any) -> Any:
        digests = {"path": digest_of(f"{node}/{name}"), "origin": digest_of(name)}
        repository = {"name": name, "folder": name, **digests}
        return await self.call(node, operation, repository=repository, **arguments)


TOPICS: Final[dict[str, type[Topic]]] = {
    "agent": Agents,
    "token": Tokens,
    "rule": Rules,
    "invite": Invites,
    "request": JoinRequests,
    "subject": Subjects,
    "capture": Captures,
    "import": Imports,
    "project": Projects,
}
WITHOUT_TOPIC: Final = {
    "default-namespaces": "only an agent that cannot use the setting has one",
    "former-nodes": "each restore retires an identity, and certificates name it",
    "former-holders": "only a move writes it",
    "former-trees": "only the promotion of a person's machine writes it",
    "legacy-captures": "only a home of release 0.5 has any",
    "issuer-schedule": "it needs an organisation whose key is offline",
}
"""The kinds of which a run only compares the rows, with the reasons."""
