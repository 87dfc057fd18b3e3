"""The invite of `hive mcp share`. It describes a project, and grants nothing by itself."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated

from hive.errors import MalformedFrame
from hive.federation.invites import ORG, PROJECT, OrgInvite, read_token, write_token
from hive.memory.namespaces import is_namespace
from hive.trust.capability import NAME_BYTES_MAX
from hive.trust.identity.invite import SECRET_BYTES
from hive.trust.roles import FRESHNESS_SIGNER
from hive.wire.codec import Array, Octets, Text
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX
from hive.wire.schema import Record, record

_Name = Annotated[str, Text(NAME_BYTES_MAX)]


@record("project-invite", 1, bytes_max=2**18, kw_only=True)
class ProjectInvite(Record):
    """Where a repository's project is shared, and with whom."""

    federation: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    namespace: Annotated[str, Text(NAMESPACE_BYTES_MAX)]
    repository: _Name
    origin: _Name
    """The digest of the repository's origin; empty if it has none."""
    invitee: _Name
    partners: Annotated[tuple[str, ...], Array(Text(NAME_BYTES_MAX), 1_024)]
    """The other organisations that hold or read the namespace, the inviter's first."""
    founder: _Name
    """The person whose organisation is called `home`; may be empty."""
    org_invite: Annotated[str, Text(2**17)]
    """For a member, it only carries addresses, and may be empty."""

    @property
    def _inner(self) -> OrgInvite:
        return OrgInvite.from_body_untrusted(read_token(self.org_invite, (ORG,))[1])

    @property
    def addresses(self) -> tuple[str, ...]:
        """Those of the inviter's node."""
        return self._inner.addresses if self.org_invite else ()

    @property
    def is_for_member(self) -> bool:
        return not (self.org_invite and self._inner.not_after_ms)

    @property
    def signs_freshness(self) -> bool:
        """Whether the invitee joins as a member signer."""
        return bool(self.org_invite) and FRESHNESS_SIGNER in self._inner.assertions

    def for_member(self, addresses: tuple[str, ...]) -> ProjectInvite:
        """The addresses travel in an inner invite that was never valid."""
        inner = OrgInvite(
            federation=self.federation,
            addresses=addresses,
            name=self.invitee,
            namespaces=(),
            shared=(self.namespace,),
            regions=(),
            assertions=(),
            node_quota=1,
            secret=bytes(SECRET_BYTES),
            not_after_ms=0,
        )
        return replace(self, org_invite=write_token(ORG, inner.to_body()))

    def to_token(self) -> str:
        return write_token(PROJECT, self.to_body())

    @classmethod
    def from_token(cls, untrusted: str) -> ProjectInvite:
        """Raises `MalformedFrame`, also if the inner invite shares anything else."""
        kind, body = read_token(untrusted, (PROJECT,))
        hint = "copy the whole line from `hive mcp share NAME`: it starts with hive:project:"
        if not kind:
            raise MalformedFrame("this is not a project's invite", hint=hint)
        found = cls.from_body_untrusted(body)
        names = found.namespace, found.repository, found.invitee, *found.partners
        is_valid = all(map(is_namespace, (*names, found.founder or found.invitee)))
        if found.org_invite:
            inner = found._inner
            terms = inner.federation, inner.name, inner.shared
            is_valid &= terms == (found.federation, found.invitee, (found.namespace,))
        if not (is_valid and found.partners):
            raise MalformedFrame("the project's invite is inconsistent", hint=hint)
        return found
