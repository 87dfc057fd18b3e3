"""One valid call of every operation, for the tests that must run them all.

    async def scenario(world):
        samples = await furnish(world)
        for name in VALID_CALLS:
            request = await prepare(samples, name)
            result = await samples.send(request)

    in_world(scenario, names=NAMES)

Keep the table's order, because its last calls end members. Each call can be prepared and sent
again, except those in `FINAL`. A new operation needs a row here.
"""

import base64
import json
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import count
from typing import NamedTuple

from cryptography.hazmat.primitives.asymmetric import ec
from jwt.algorithms import ECAlgorithm

from hive.client.signing.key_file import AgentKey
from hive.errors import Refused
from hive.memory.deltas.authoring import recompose
from hive.memory.deltas.delta import parse_delta_untrusted
from hive.memory.proofs.bundle import parse_bundle_untrusted, write_bundle
from hive.node.home import ISSUER, ORIGINALS
from simulations.nodes import operators
from simulations.nodes.world import World

NAMES = ("acme-1", "bell-1")
NODE, PARTNER = NAMES
LAPTOP = "acme-2"
BASE = "acme/users"
SCOPE = "alice"
NAMESPACE = f"{BASE}/{SCOPE}"
"""The calls work here. Its siblings are other users' scopes."""
GUARDED = "acme/guarded"
"""A write here needs the operator's approval."""
AUDITED = "acme/audited"
PAGE_COUNT = 5
"""The size of each page that a call asks for."""
TERM = "Marlowe"
HERE = {"namespace": NAMESPACE}
PAGE = {"count": PAGE_COUNT}
REPOSITORY = {"name": "pumps", "folder": "pumps", "path": "0123456789abcdef"}
GRANTS = [{"prefix": "acme", "actions": ["recall", "remember"]}]


class Request(NamedTuple):
    operation: str
    arguments: dict
    node: str = NODE
    agent: str | None = None


@dataclass
class Samples:
    """A furnished federation. `text` is in every memory and link that the calls write."""

    world: World
    text: str
    id: str = ""
    """A memory with the key `sample`, a parent, a child, an earlier version and a dispute."""
    audited_id: str = ""
    signing_key: AgentKey | None = None
    numbers: count = field(default_factory=count)

    async def call(self, operation, /, **arguments):
        return await self.world.call(NODE, operation, **arguments)

    async def send(self, request):
        machine = self.world.machines[request.node]
        return await machine.call(request.operation, request.agent, request.arguments)

    def name(self, stem):
        """A name that no call has used."""
        return f"{stem}{next(self.numbers)}"

    def sentence(self):
        return f"{self.text} {self.name('note')}"

    def fact(self):
        return {"subject": self.name("valve"), "relation": "has", "object": self.sentence()}

    async def memory(self, **options):
        return (await self.call("remember", **{"text": self.sentence(), **HERE, **options}))["id"]

    async def link(self):
        return (await self.call("link", **self.fact(), **HERE))["id"]

    async def agent(self):
        """A new agent that has written one memory."""
        name = self.name("agent")
        await self.call("agent_issue_many", items=[{"name": name}])
        await self.memory(agent=name)
        return name


async def furnish(world, text="Pump seven leaks"):
    """Writes what the calls refer to."""
    samples = Samples(world, text)
    call = samples.call
    aggregates = '[[aggregates]]\norg = "bell"\nrho = 1000\nunit = "memory"'
    approval = '[approval]\napprovers = ["acme"]\nthreshold = 1\nactions = ["write"]'
    policies = {NAMESPACE: aggregates, GUARDED: approval, AUDITED: "audit_reads = true"}
    for namespace, rules in policies.items():
        source = f'namespace = "{namespace}"\n{rules}'
        await call("policy_propose", source=source, approve=True, wait_s=60)
    await world.settle()
    parent = await samples.memory()
    await samples.memory(key="sample")
    samples.id = await samples.memory(key="sample", parents=[parent], priority=5)
    await samples.memory(parents=[samples.id])
    await samples.memory(text=f"{text}, says {TERM}")
    await call("dispute", id=samples.id, because=samples.sentence())
    await call("entity_register", name="pump", aliases=["P7"], **HERE)
    for place in ("hall", "cellar", text):
        await call("link", subject="pump", relation="in", object=place, **HERE)
    samples.audited_id = await samples.memory(namespace=AUDITED)
    await call("get", id=samples.audited_id)
    return samples


async def prepare(samples, name):
    """Makes what a call of this operation uses up, and returns the call."""
    row = VALID_CALLS[name]
    made = row(samples) if callable(row) else row
    if hasattr(made, "__await__"):
        made = await made
    return made if isinstance(made, Request) else Request(name, made)


def _with(argument, make, **others):
    """A row whose `argument` is made by `await make(samples)`."""

    async def row(samples):
        return {argument: await make(samples), **others}

    return row


def _on_sample(**others):
    return lambda samples: {"id": samples.id, **others}


def _base64(octets):
    return base64.b64encode(octets).decode()


async def _new_ids(samples):
    return [await samples.memory()]


async def _stance(samples):
    return {"id": await samples.memory(), "because": samples.sentence()}


async def _update(samples):
    return {"id": await samples.memory(), "text": samples.sentence()}


async def _updates(samples):
    return [await _update(samples)]


async def _invalidations(samples):
    return [{"id": await samples.link()}]


async def _tagged(samples):
    tags = [samples.name("tag")]
    await samples.memory(tags=tags)
    return tags


async def _forgotten(samples):
    id = await samples.memory()
    await samples.call("forget", ids=[id])
    return id


async def _entity(samples):
    name = samples.name("entity")
    await samples.call("entity_register", name=name, **HERE)
    return name


async def _merge(samples):
    return {"name": await _entity(samples), "into": await _entity(samples), **HERE}


async def _restricted_agent(samples):
    name = samples.name("agent")
    rights = [{"prefix": "acme/own", "actions": ["remember"]}]
    await samples.call("agent_issue_many", items=[{"name": name, "capabilities": rights}])
    return {"name": name, "namespace": "acme/own/notes"}


async def _split(samples):
    merge = await _merge(samples)
    await samples.call("entity_merge", **merge)
    return {"name": merge["name"], **HERE}


async def _claimed(samples, *, with_fence=True):
    place = {"name": samples.name("task"), **HERE}
    claim = await samples.call("claim", **place)
    return {**place, "fence": claim["fence"]} if with_fence else place


def _policy(samples):
    return f'namespace = "acme/{samples.name("topic")}"\naudit_reads = true'


async def _pending_write(samples):
    with suppress(Refused):
        await samples.memory(namespace=GUARDED)
    actions = (await samples.call("policy_pending"))["actions"]
    return max(actions, key=lambda action: action["proposed_at_ms"])["id"]


async def _signing_agent(samples):
    if samples.signing_key is None:
        path = samples.world.machines[NODE].home.path.with_name("signer.key")
        with AgentKey.create(path) as samples.signing_key:
            public_key = samples.signing_key.public_key
        await samples.call("agent_issue", name="signer", public_key=public_key)
    return "signer"


async def _signing_prepare(samples):
    arguments = {"operation": "remember", "arguments": {"text": samples.sentence(), **HERE}}
    return Request("signing_prepare", arguments, agent=await _signing_agent(samples))


async def _signing_commit(samples):
    request = await _signing_prepare(samples)
    (batch,) = (await samples.send(request))["batches"]
    unsigned = recompose([parse_delta_untrusted(base64.b64decode(x)) for x in batch["deltas"]])
    signature = samples.signing_key.signer.sign(unsigned.label, unsigned.subject)
    signed = {"deltas": batch["deltas"], "ticket": batch["ticket"], "signature": _base64(signature)}
    return Request("signing_commit", {"batches": [signed]}, agent=request.agent)


async def _signing_renew(samples):
    return Request("signing_renew", {}, agent=await _signing_agent(samples))


async def _bundle(samples):
    return (await samples.call("bundle", ids=[samples.id]))["bundle"]


def _backup(samples):
    return {"path": str(samples.world.machines[NODE].home.path.with_name(samples.name("backup")))}


async def _token(samples):
    return (await samples.call("token_create"))["id"]


async def _invited(samples):
    name = samples.name("node")
    await samples.call("invite", name=name)
    return name


async def _agent_invite(samples):
    return (await samples.call("invite", name=samples.name("agent"), kind="agent"))["invite"]


async def _own_records(samples):
    node = samples.world.node(NODE)
    return [_base64(node.trust.signed(node.own.record).to_bytes())]


def _workload(samples):
    keys = samples.world.machines[NODE].home.path.with_name("keys.json")
    public = ec.derive_private_key(1, ec.SECP256R1()).public_key()
    key = ECAlgorithm.to_jwk(public, as_dict=True) | {"kid": "one", "use": "jwt-svid"}
    keys.write_text(json.dumps({"keys": [key]}))
    return {
        "name": samples.name("rule"),
        "issuer": "spiffe://acme.test",
        "keys": str(keys),
        "audiences": ["hive"],
        "subject": "spiffe://acme.test/*",
        "capabilities": GRANTS,
    }


async def _added_workload(samples):
    rule = _workload(samples)
    await samples.call("workload_add", **rule)
    return rule["name"]


async def _charter(samples):
    return (await samples.call("governance_draft", action="voters", voters=[NODE]))["charter"]


async def _subject(samples):
    term = samples.name("Quillfeather")
    await samples.memory(text=f"{samples.text}, says {term}")
    return term


async def _case(samples):
    return (await samples.call("subject_erase", term=await _subject(samples)))["case"]


async def _incoming_request(samples):
    term = samples.name("Quillfeather")
    await samples.memory(text=f"{samples.text}, says {term}", namespace="commons")
    await samples.world.settle()
    erased = await samples.world.call(PARTNER, "subject_erase", term=term)
    await samples.world.settle()
    return erased["requests"][0]["id"]


async def _laptop(samples):
    """A second node of the same organisation. It is enrolled when a call first needs it."""
    world = samples.world
    if LAPTOP not in world.names:
        await operators.enrol_node(world.machines[NODE], world.add(LAPTOP))
    await world.settle()
    return LAPTOP


async def _steady_laptop(samples):
    """After a partition both nodes dial, and a request fails if its link is being replaced."""
    await _laptop(samples)
    await samples.world.advance(10)
    return LAPTOP


async def _cut_off(operation, samples):
    """A call that names a memory which its agent's revocation has cut off."""
    world, agent = samples.world, samples.name("agent")
    write = partial(world.call, await _laptop(samples), "remember", agent, **HERE)
    await world.call(LAPTOP, "agent_issue", name=agent)
    await write(text=samples.sentence())
    await world.settle()
    world.partition(LAPTOP)
    late = await write(text=samples.sentence())
    await world.revoke_agent(LAPTOP, agent)
    await world.settle()
    return Request(operation, {"ids": [late["id"]]}, LAPTOP)


async def _outbox_discard(samples):
    world = samples.world
    world.partition(await _laptop(samples))
    await world.jump(days=0.01)
    queued = await world.call(LAPTOP, "remember", text=samples.sentence(), queue=True, **HERE)
    return Request("outbox_discard", {"ids": [queued["id"]]}, LAPTOP)


async def _originals(samples):
    """A move leaves such a file, without the bodies, in the new home."""
    bundle = parse_bundle_untrusted(base64.b64decode(await _bundle(samples)))
    headers = [replace(delta, body=b"") for delta in bundle.deltas]
    path = samples.world.node(NODE).home.path / ORIGINALS.format(0)
    path.write_bytes(write_bundle([record.to_bytes() for record in bundle.records], headers))
    return {}


async def _applicant(samples):
    """An organisation whose request to join is pending."""
    name = samples.name("org")
    invited = await samples.call("org_invite", name=name)
    machine = samples.world.machines[NODE]
    home = machine.home.path.with_name(name)
    attempt = operators.org_join(machine, invited["invite"], home)
    await attempt.ask()
    return {"name": name, "fingerprint": attempt.fingerprint}


def _issuer_key(samples):
    return {"key": _base64(samples.world.node(NODE).keyring.material(ISSUER)[0])}


def _reconnect(samples):
    return {"org": "bell", "addresses": [samples.world.machines[PARTNER].listen]}


_PROJECT = {"repository": REPOSITORY}

AGENT_CALLS = {
    "capabilities": {},
    "destination": HERE,
    "project": _PROJECT,
    "task_token": {"task": "review", "prefix": NAMESPACE},
    # Memories.
    "remember": lambda samples: {"text": samples.sentence(), "key": samples.name("key"), **HERE},
    "remember_many": lambda samples: {"items": [{"text": samples.sentence()}], **HERE},
    "update": _update,
    "wait_durable": lambda samples: {"ids": [samples.id]},
    "get": {"key": "sample", **HERE},
    "get_many": {"keys": ["sample", "absent"], **HERE},
    "show": _on_sample(),
    "history": _on_sample(),
    "list": HERE | PAGE,
    "log": HERE | PAGE,
    "changes": {"from_start": True, **HERE, **PAGE},
    "key_prefixes": HERE | PAGE,
    "context": HERE | PAGE,
    "recall": lambda samples: {"text": samples.text, **HERE, **PAGE},
    "search": lambda samples: {"text": samples.text, **HERE, **PAGE},
    "taxonomy": {},
    "authored": HERE,
    "remembered": HERE,
    "forget": _with("ids", _new_ids),
    "forget_matching": _with("tags", _tagged, **HERE),
    # Imports.
    "import_history_add": lambda samples: {"blocks": [samples.name("block")], **HERE},
    "import_history": HERE,
    "import_rows": {"sources": ["notes"], "digests": ["0123"], **HERE},
    "import_links": {"subjects": ["pump"], **HERE},
    "import_erased": lambda samples: {"entries": [{"text": "The pump leaks"}], **HERE},
    "import_states": lambda samples: {"versions": [samples.id], **HERE},
    "import_updates": _with("items", _updates),
    "import_invalidations": _with("items", _invalidations),
    # The graph.
    "link": lambda samples: samples.fact() | HERE,
    "link_many": lambda samples: {"links": [samples.fact()], **HERE},
    "kg_invalidate": _with("id", Samples.link),
    "kg_links": HERE | PAGE,
    "kg_query": {"entity": "pump", **HERE, **PAGE},
    "kg_match": {"match": ["pump in+ ?place"], "proof": True, **HERE, **PAGE},
    "kg_timeline": {"entity": "pump", **HERE, **PAGE},
    "kg_contradictions": {"entity": "pump", **HERE, **PAGE},
    "find_paths": {"source": "hall", "target": "cellar", **HERE, **PAGE},
    "entity_register": lambda samples: {"name": samples.name("entity"), **HERE},
    "entity_register_many": lambda samples: {"entities": [{"name": samples.name("part")}], **HERE},
    "entity_get_by_alias": {"alias": "P7", **HERE},
    "entity_merge": _merge,
    "entity_split": _split,
    "confirm": _stance,
    "dispute": _stance,
    "lineage": _on_sample(),
    "lineage_bundle": _on_sample(),
    "dependents": _on_sample(),
    # Claims.
    "claim": lambda samples: {"name": samples.name("task"), **HERE},
    "claim_renew": _claimed,
    "claim_release": _claimed,
    "claim_end": partial(_claimed, with_fence=False),
    "claim_list": HERE,
    # Policies and aggregates.
    "policy_show": HERE,
    "policy_explain": HERE,
    "policy_history": HERE,
    "policy_diff": lambda samples: {"source": _policy(samples)},
    "policy_propose": lambda samples: {"source": _policy(samples)},
    "policy_pending": {},
    "policy_action": _with("id", _pending_write),
    "policy_approve": _with("id", _pending_write),
    "policy_reject": _with("id", _pending_write),
    "policy_withdraw": _with("id", _pending_write),
    "aggregate": Request("aggregate", {"rho": 1, **HERE}, node=PARTNER),
    "aggregate_budget": HERE,
    # An agent that keeps its own key.
    "signing_prepare": _signing_prepare,
    "signing_commit": _signing_commit,
    "signing_renew": _signing_renew,
}

OPERATOR_CALLS = {
    # Reports.
    "status": {},
    "doctor": {},
    "metrics": {},
    "exposition": {},
    "foreign_data": {},
    "peers": {},
    "peer_tree": {},
    "keys": {},
    "agents": {},
    "move_survey": {},
    "dashboard_summary": {},
    "dashboard_erasure": {},
    "dashboard_expiries": {},
    "dashboard_findings": {},
    "dashboard_scan": {},
    "dashboard_graph": {"entity": "pump", "prefix": NAMESPACE},
    "dashboard_match": {"match": ["pump in+ ?place"], "prefix": NAMESPACE},
    "dashboard_namespaces": {},
    "dashboard_replication": {},
    "dashboard_close": {},
    "dashboard_entries": lambda samples: {"ids": [samples.id]},
    "dashboard_poll": lambda samples: {
        "after_row": samples.world.node(NODE).store.last_row(),
        "ids": [samples.id],
    },
    "dashboard_subject_requests": {},
    "dashboard_search": lambda samples: {"text": samples.text, **PAGE},
    "arrivals": PAGE,
    "compare_settings": {"settings": {"http": ""}},
    "namesakes": {"name": NODE},
    "audit_access": HERE,
    "audit_log": PAGE,
    "audit_reads": lambda samples: {"id": samples.audited_id, **PAGE},
    "audit_export": {},
    "policy_from_settings": {},
    # Stored data.
    "bundle": HERE,
    "take_bundle": _with("bundle", _bundle),
    "originals_bundle": _originals,
    "backup": _backup,
    "repair": {},
    "forget_status": _with("id", _forgotten),
    "import_share": {"sources": ["notes"], **HERE},
    "outbox_list": PAGE,
    "outbox_retry": {},
    "postgres_detach": {},
    "confirm_clock": {},
    "confirm_revocations": {},
    "resume_writes": {},
    "subject_find": {"term": TERM},
    "subject_export": {"term": TERM},
    "subject_erase": _with("term", _subject),
    "subject_certificate": _with("case", _case),
    "subject_decline": _with("id", _incoming_request, reason="The law requires these records."),
    "subject_cases": {},
    "subject_requests": {},
    "compact": {},
    # Hosts.
    "capture": lambda samples: {"items": [{"text": samples.sentence()}]},
    "project_switch": {"is_off": False, **_PROJECT},
    "project_bind": _PROJECT,
    "project_status": _PROJECT,
    "project_copied": _PROJECT,
    "project_invite": lambda samples: {"name": samples.name("org"), **_PROJECT},
    "project_unshare": _PROJECT,
    "project_reconnect": _reconnect,
    # Agents and their credentials.
    "agent_issue": lambda samples: {"name": samples.name("agent")},
    "agent_issue_many": lambda samples: {"items": [{"name": samples.name("agent")}]},
    "agent_join": _with("invite", _agent_invite),
    "agent_renew": _with("name", Samples.agent),
    "agent_set_namespace": _restricted_agent,
    "agent_session": _with("name", Samples.agent),
    "rotate": _with("name", Samples.agent),
    "propose_revocation": _with("name", Samples.agent),
    "revoke": _with("name", Samples.agent),
    "keys_reseed": {},
    "token_create": {},
    "token_list": {},
    "token_revoke": _with("id", _token),
    "workload_add": _workload,
    "workload_list": {},
    "workload_remove": _with("name", _added_workload),
    # Nodes and organisations.
    "invite": lambda samples: {"name": samples.name("node")},
    "invite_list": {},
    "invite_cancel": _with("name", _invited),
    "admit_records": _with("records", _own_records),
    "issuer_schedule": {"records": []},
    "issuer_standby": _issuer_key,
    "governance_status": {},
    "governance_log": PAGE,
    "governance_export": {},
    "governance_probe": {},
    "governance_draft": {"action": "voters", "voters": [NODE]},
    "governance_apply": _with("charter", _charter),
    "governance_request": {"voters": [NODE]},
    "node_list": {},
    "governance_transfer": {"voter": NODE},
    "upgrade_status": {},
    "upgrade_draft": {},
    "upgrade": {},
    "org_list": {},
    "org_records": {},
    "org_invite": lambda samples: {"name": samples.name("org")},
    "org_request": _applicant,
    "org_requests": {},
    "org_reject": _applicant,
    "org_approve": _applicant,
    "org_extend": {"name": "bell"},
    "org_grant": lambda samples: {"name": "bell", "regions": [samples.name("region")]},
    "org_rotate": {"key": "issuer"},
    "org_holders": {"holders": ["acme"], "threshold": 1},
    # The laptop. The last call leaves it disconnected.
    "cut_off_restore": partial(_cut_off, "cut_off_restore"),
    "cut_off_list": Request("cut_off_list", PAGE, LAPTOP),
    "cut_off_drop": partial(_cut_off, "cut_off_drop"),
    "outbox_discard": _outbox_discard,
}

FINAL = {
    "retire": _with("name", _steady_laptop),
    "policy_retire": {"namespace": GUARDED},
    "org_leave": Request("org_leave", {"dry_run": True}, PARTNER),
    "org_expel": {"name": "bell"},
    "org_forget": {"name": "bell", "prefix": "commons"},
    "stop": {},
}
"""These end something that other calls need."""

VALID_CALLS = AGENT_CALLS | OPERATOR_CALLS | FINAL

NEEDS_A_SERVER = {
    "dashboard_open": "It listens on a real port.",
    "keys_unlock": "It logs in to a PKCS#11 token or to Vault.",
    "postgres_restore": "It reads a Postgres database.",
    "postgres_sync": "It writes a Postgres database.",
}
"""The operations that have no row, because a simulated node cannot reach a real server."""
