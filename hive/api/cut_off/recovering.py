"""Takes the deltas that this node lacks from a backup or a Postgres copy.

Each passes ingress like a peer's. If a lost node was revoked before its copy was read, its last
writes are beyond the seal. Those are kept as cut-off entries, so the order loses nothing.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import NamedTuple, TypeAlias

from hive.api.calls.call import Call
from hive.api.calls.drafts import refused
from hive.protocol.commands import Import, Imported, KeepSealed

Missing: TypeAlias = Callable[[], AsyncGenerator[tuple[bytes, ...], None]]
"""Lists pages of the untrusted envelopes that the logs lack now."""


class Recovered(NamedTuple):
    admitted_count: int
    cut_off_count: int
    refused_count: int


async def recover(call: Call, missing: Missing) -> Recovered:
    """The trust records of the deltas must have been admitted."""
    first_count = await _submit(call, missing, Import)
    absent_count = first_count
    while absent_count and (left := await _submit(call, missing, Import)) < absent_count:
        absent_count = left  # a delta may depend on one that comes later
    cut_off_count = await _submit(call, missing, KeepSealed) if absent_count else 0
    if cut_off_count:
        call.warnings.append(cut_off_warning(cut_off_count))
    return Recovered(first_count - absent_count, cut_off_count, absent_count - cut_off_count)


def cut_off_warning(count: int) -> str:
    return (
        f"a revocation, a fork or a reset cut off {count:,} of the deltas, which this node now "
        "keeps for a limited time: read them with `hive cut-off list`, and run `hive cut-off "
        "restore --all`"
    )


async def _submit(call: Call, missing: Missing, command: type[Import | KeepSealed]) -> int:
    """Passes every page to a command, and returns the sum of its counts."""
    count = 0
    async with aclosing(missing()) as pages:
        async for page in pages:
            answer = await call.node.driver.ask(command(page))
            if not isinstance(answer, Imported):
                raise refused(answer)
            count += answer.count
    return count
