"""Rights that an organisation gains after it has joined, including shared namespaces."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Annotated, Final

from hive.errors import ConfigError
from hive.trust.capability import (
    ALL_ACTIONS,
    ASSERTION_COUNT_MAX,
    CAPABILITY_COUNT_MAX,
    FOREVER_MS,
    NAME_BYTES_MAX,
    REGION_COUNT_MAX,
    Capability,
    covers_namespace,
)
from hive.trust.envelope import Signed
from hive.trust.records import RECORD_BYTES_MAX, IssuerRecord, OrgRecord
from hive.trust.roles import SERVER_PREFIX
from hive.wire.codec import Array, Integer, Text
from hive.wire.ids import NAMESPACE_BYTES_MAX
from hive.wire.schema import Record, label_of_untrusted, record

NODE_QUOTA_MAX: Final = 1_000_000


@record("org-rights", 1, bytes_max=RECORD_BYTES_MAX)
class Rights(Record):
    """What a grant adds. It never removes a right, because valid records depend on those."""

    assertions: Annotated[tuple[str, ...], Array(Text(NAME_BYTES_MAX), ASSERTION_COUNT_MAX)] = ()
    regions: Annotated[tuple[str, ...], Array(Text(NAME_BYTES_MAX), REGION_COUNT_MAX)] = ()
    node_quota: Annotated[int, Integer(0, NODE_QUOTA_MAX)] = 0

    def added_to(self, org: OrgRecord) -> OrgRecord:
        """The record with these rights too. Raises `ConfigError` if they do not fit."""
        # A server's last address counts, so one that is granted again moves to the end.
        addresses = [name for name in self.assertions if name.startswith(SERVER_PREFIX)]
        others = (name for name in _union(org.assertions, self.assertions) if name not in addresses)
        assertions = _union(tuple(others), addresses)
        regions = _more_regions(org.regions, self.regions)
        if len(assertions) > ASSERTION_COUNT_MAX or len(regions) > REGION_COUNT_MAX:
            raise ConfigError(
                f"{org.name} would have {len(assertions)} assertions and {len(regions)} regions",
                hint=f"the limits are {ASSERTION_COUNT_MAX} and {REGION_COUNT_MAX}",
            )
        quota = max(org.node_quota, self.node_quota)
        return replace(org, assertions=assertions, regions=regions, node_quota=quota)


@record("org-co-ownership", 1, bytes_max=RECORD_BYTES_MAX)
class CoOwnership(Record):
    """A grant of a namespace. Only one of its owners may ask for it."""

    namespace: Annotated[str, Text(NAMESPACE_BYTES_MAX)]

    def added_to(self, org: OrgRecord) -> OrgRecord:
        """The record with this namespace too. Raises `ConfigError` if it does not fit."""
        if any(covers_namespace(each, self.namespace) for each in org.namespaces):
            return org
        if len(org.namespaces) >= CAPABILITY_COUNT_MAX:
            raise ConfigError(
                f"{org.name} already owns {CAPABILITY_COUNT_MAX} namespaces, which is the limit",
                hint="bind the project below a namespace that you share, with --namespace",
            )
        return replace(org, namespaces=(*org.namespaces, self.namespace))


def read_grant(untrusted: bytes) -> Rights | CoOwnership:
    """The terms of a request for a grant. Raises `MalformedFrame`."""
    if label_of_untrusted(untrusted) == CoOwnership.LABEL:
        return CoOwnership.from_body_untrusted(untrusted)
    return Rights.from_body_untrusted(untrusted)


def with_gains(
    issuer: Signed[IssuerRecord], org: OrgRecord, known: Iterable[Signed[OrgRecord]]
) -> Signed[IssuerRecord]:
    """The template for an issuer's renewal under `org`, with the rights that `org` has gained.

    A right was gained if one of the organisation's `known` records lacks it. An issuer that was
    deliberately given fewer of the original rights keeps that restriction.
    """
    history = [each.record for each in known if each.record.inception == org.inception]
    assertions = [a for a in org.assertions if any(a not in each.assertions for each in history)]
    bound = [each.regions for each in history if each.regions]
    regions = [name for name in org.regions if any(name not in each for each in bound)]
    capabilities = tuple(
        replace(
            each,
            assertions=_union(each.assertions, assertions),
            regions=_more_regions(each.regions, regions),
        )
        for each in issuer.record.capabilities
    )
    wider = _more_regions(issuer.record.regions, regions)
    asserted = _union((), [name for each in capabilities for name in each.assertions])
    capabilities += tuple(
        Capability(name, ALL_ACTIONS, wider, asserted, FOREVER_MS)
        for name in org.namespaces
        if any(name not in each.namespaces for each in history)
        if not any(covers_namespace(each.prefix, name) for each in capabilities)
    )[: CAPABILITY_COUNT_MAX - len(capabilities)]
    return replace(issuer, record=replace(issuer.record, regions=wider, capabilities=capabilities))


def lacks_gains(
    issuer: Signed[IssuerRecord], org: OrgRecord, known: Sequence[Signed[OrgRecord]]
) -> bool:
    """Whether the issuer must be renewed under `org` before it can use all of its rights."""
    quotas = (each.record.node_quota for each in known if each.id == issuer.record.org_record)
    is_capped = any(quota < org.node_quota for quota in quotas)
    return is_capped or with_gains(issuer, org, known).record != issuer.record


def _union(held: tuple[str, ...], added: Sequence[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys((*held, *added)))


def _more_regions(held: tuple[str, ...], added: Sequence[str]) -> tuple[str, ...]:
    """Adds regions. An empty tuple allows every region, so it stays empty."""
    return _union(held, added) if held else ()
