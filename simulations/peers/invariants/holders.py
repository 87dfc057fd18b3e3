"""P15: searches all traffic for traces of another organisation's private namespaces.

In a simulated world each organisation alone owns the prefix of its name. As soon as a delta there
is durable, its traces are known. Every message of an honest peer, decrypted, is searched for the
traces that its receiver's organisation may not see.
"""

from __future__ import annotations

from collections.abc import Iterable

from hive.memory.deltas.delta import Delta
from hive.protocol.connections.providers import name_digest
from hive.protocol.discovery.records import provider_key
from hive.protocol.dissemination.messages import ID_BYTES
from hive.wire import merkle

from .substrings import Substrings


class Ownership:
    """The true owner of each namespace, and the traces of private deltas."""

    def __init__(self, orgs: Iterable[str]) -> None:
        self._orgs = frozenset(orgs)
        self._with_data: set[str] = set()
        self._traces: Substrings[tuple[str, str]] = Substrings()

    def owner(self, namespace: str) -> str | None:
        """The only organisation that may hold a namespace; None if all may."""
        top = namespace.partition("/")[0]
        return top if top in self._orgs else None

    def may_hold(self, org: str, namespace: str) -> bool:
        """Whether the organisation's nodes may hold the namespace."""
        return self.owner(namespace) in (None, org)

    def learn(self, delta: Delta) -> None:
        """Records the byte strings, such as its id and body, that would reveal a private delta."""
        header, namespace = delta.header, delta.header.namespace
        owner = self.owner(namespace)
        if owner is None:
            return
        traces = {
            delta.id[:ID_BYTES]: "an id",
            merkle.root([delta.id]): "a receipt path",
            header.chain: "a log",
            header.commitment: "a header",
            name_digest(namespace): "a provider record",
            provider_key(name_digest(namespace)): "a DHT key",
        }
        if delta.body:
            traces[delta.body] = "a body"
        if namespace != owner:
            traces[namespace.encode()] = "the name"
        self._with_data.add(owner)
        for trace, kind in traces.items():
            self._traces.add(trace, (kind, namespace))

    def is_at_stake(self, org: str) -> bool:
        """Whether anything exists yet that the organisation may not see."""
        return not self._with_data <= {org}

    def leak(self, org: str, payload: bytes) -> str:
        """Describes the first forbidden trace in a message; empty if there is none."""
        for kind, namespace in self._traces.found_in(payload):
            if not self.may_hold(org, namespace):
                return f"{kind} of {namespace}"
        return ""
