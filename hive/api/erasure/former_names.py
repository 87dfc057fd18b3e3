"""Keeps a forget by a project's former private name from taking less than a list shows.

Such a list also reads the project's present namespace. The forget does not go there, because that
namespace can have other projects' and colleagues' memories.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import aclosing

from hive.api.calls.call import Call
from hive.api.erasure.filtering import ForgetFilter
from hive.api.erasure.rights import forgettable
from hive.api.projects.erasure import all_copies
from hive.errors import ConfigError, NotPermitted
from hive.memory.deltas.log import Held


async def require_nothing_left(
    call: Call, present: str, selector: ForgetFilter, erased: Sequence[Held]
) -> None:
    """Raises `ConfigError` if the caller could forget a match in `present` that would stay.

    `selector` is the filter in that namespace. The copies of `erased` go with them.
    """
    reached = {id for copies in await all_copies(call, erased) for id in copies.deltas}
    async with aclosing(selector.groups(call.memories)) as groups:
        async for group in groups:
            if group[-1].delta.id not in reached and _may_forget(call, group):
                raise ConfigError(
                    f"{call.scope.name} is a former name of {present}, where more memories match; "
                    "nothing was erased",
                    hint=f"forget with the namespace {present}, and then repeat this call",
                )


def _may_forget(call: Call, group: list[Held]) -> bool:
    try:
        forgettable(call, group)
    except NotPermitted:
        return False
    return True
