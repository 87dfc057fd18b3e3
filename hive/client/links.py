"""What the clients need from a way to reach a node, and the rules that every such link follows.

- Any thread, event loop, signal handler or exit handler may call a link. What cannot work is
  refused with a `StateError` before anything is sent.
- A call that times out, is cancelled or is interrupted is never sent again. A write may still
  complete, a long poll ends, and the link stays usable.
- The program's own exceptions pass through unchanged.
- Closing fails the calls that wait with a `TransportError`, and later ones with a `StateError`.
- A link serves only the process that opened it.

`tests/client/test_links.py` checks these rules on every link.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from importlib.util import find_spec
from typing import Any, Final, NoReturn, Protocol, Self

from hive.client.faults import NotPicklable
from hive.errors import ConfigError, StateError

_PATCHERS: Final = {"gevent.monkey": "is_module_patched", "eventlet.patcher": "is_monkey_patched"}
_NEEDED_MODULES: Final = ("select", "socket", "thread", "threading")


class Link(Protocol):
    """For the synchronous client."""

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]: ...

    def close(self) -> None: ...


class AsyncLink(Protocol):
    """For asyncio and trio."""

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]: ...

    def close(self) -> None:
        """Begins to close, without waiting. It needs no event loop."""

    async def aclose(self) -> None: ...


class ProcessBound:
    """A client, which cannot leave its process."""

    def __reduce__(self) -> NoReturn:
        raise NotPicklable(
            "a client cannot be pickled or deep-copied, because it holds connections",
            hint="pass the home or URL instead, and connect in each process; processes that share "
            "a home need a node, so run `hive up` first",
        )

    def __copy__(self) -> Self:
        return self


def require_real_threads() -> None:
    """Raises `StateError` if green threads have replaced what an embedded node runs on."""
    for name in _PATCHERS:
        if name in sys.modules and any(
            map(getattr(sys.modules[name], _PATCHERS[name]), _NEEDED_MODULES)
        ):
            raise StateError(
                f"the store cannot run inside a program that {name.partition('.')[0]} has patched",
                hint="start a node with `hive up` first; the client then connects to it",
            )


def require_signable(target: object) -> None:
    """Raises `ConfigError` if a client of this target cannot sign with its own key."""
    if find_spec(".signing", __package__) is None:
        raise ConfigError(
            "hive-client cannot sign",
            hint="to use `key`, run `pip install .` in hive's source directory",
        )
    if isinstance(target, Mapping):
        hint = "pass the URL of the node that issued it"
        raise ConfigError("an agent with its own key cannot fail over", hint=hint)
