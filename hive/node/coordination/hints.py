"""Says how to make a namespace coordinated without stopping its plain writes."""

from __future__ import annotations

from hive.protocol.ports import StoreReader
from hive.protocol.state.access_policy import AccessPolicy


def how_to_coordinate(access: AccessPolicy, store: StoreReader, namespace: str) -> str:
    """Writes under a policy need the voters. Only a private namespace can opt out of that."""
    propose = "and run `hive policy propose FILE --approve`"
    if namespace in access.policies.prefixes:  # a new file would replace its rules
        return f"add `coordinated = true` to its policy (`hive policy show {namespace}`), {propose}"
    if access.is_private(namespace):
        return (
            f'write the lines `namespace = "{namespace}"`, `coordinated = true` and '
            f"`keep_without_voters = true` to a file, {propose}"
        )
    lines = "and `coordinated = true` to a file"
    if access.policies.of(namespace):  # its writes need the voters already
        return f'write the lines `namespace = "{namespace}"` {lines}, {propose}'
    has_other_use = "/" not in namespace or store.namespaces(namespace, "", 1)
    separate = f"{namespace}/coordinated" if has_other_use else namespace
    return (
        f"keep such keys and claims alone in {separate}, because every write there will need the "
        f'voters: write the lines `namespace = "{separate}"` {lines}, {propose}'
    )
