"""Keeps a forget by a project's former private name from taking less than a list shows.

Such a list also reads the project's present namespace. The forget does not go there, because that
namespace can have other projects' and colleagues' memories.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import aclosing

from hive.api.calls.call import Call
from hive.api.erasure.filtering import ForgetFilter
from hive.api.erasure.rights import may_forget
from hive.api.projects.erasure import all_copies
from hive.errors import ConfigError
from hive.memory.deltas.log import Held
from hive.wire.ids import DeltaId


async def matches_in_present(call: Call, selector: ForgetFilter, count_max: int) -> list[DeltaId]:
    """The last version of each match that the caller could forget. It needs no lock.

    `selector` is the filter in the present namespace.
    """
    found: list[DeltaId] = []
    async with aclosing(selector.groups(call.memories)) as groups:
        async for group in groups:
            if may_forget(call, group):
                found.append(group[-1].delta.id)
            if len(found) == count_max:
                break
    return found


async def require_nothing_left(
    call: Call, present: str, matches: Iterable[DeltaId], erased: Sequence[Held]
) -> None:
    """Raises `ConfigError` unless each of `matches_in_present` is a copy of one of `erased`."""
    reached = {id for copies in await all_copies(call, erased) for id in copies.deltas}
    left = (call.get(id) for id in matches if id not in reached)
    if any(held and held.delta.body and held.delta.id not in reached for held in left):
        raise ConfigError(
            f"{call.scope.name} is a former name of {present}, where more memories match; "
            "nothing was erased",
            hint=f"forget with the namespace {present}, and then repeat this call",
        )
