"""The synchronous link to a node in this process, which opens the store and listens nowhere."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Mapping
from queue import Empty, SimpleQueue
from typing import Any

from hive.client.faults import LATE_HINT, closed, silent
from hive.client.links import require_real_threads
from hive.client.owner import IS_NODE_THREAD, Call, Lease, Outcome, Owner, Reply, acquire
from hive.client.remote import PATIENCE_S_MAX
from hive.client.requests import AS_OPERATOR, Credentials, with_plain_times
from hive.custody.passphrase import Passphrase
from hive.errors import StateError
from hive.node.config import NodeConfig
from hive.node.home import Home


class Embedded:
    """Holds a lease on the home's `Owner`, until it is closed or collected."""

    holds_store = True
    _owner: Owner | None = None

    def __init__(
        self,
        home: Home,
        passphrase: Passphrase | None,
        credentials: Credentials = AS_OPERATOR,
        patience_s: float | None = None,
        *,
        online: NodeConfig | None = None,
    ) -> None:
        """With `online` settings, the node also listens and connects to its peers."""
        if IS_NODE_THREAD.get():
            raise _in_node_thread()
        self._patience_s = patience_s and min(patience_s, PATIENCE_S_MAX)
        self._process = os.getpid()
        self._is_closed = False
        self._lease = Lease(credentials)
        self._owner = acquire(home, passphrase, self._lease, online)

    def __del__(self, is_finalizing: Callable[[], bool] = sys.is_finalizing) -> None:
        if self._owner and not is_finalizing() and os.getpid() == self._process:
            self._owner.release(self._lease)

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        return result_of(self._wait_for(verb, arguments))

    def _wait_for(self, verb: str, arguments: Mapping[str, Any]) -> Outcome:
        if IS_NODE_THREAD.get():
            raise _in_node_thread()
        outcomes: SimpleQueue[Outcome] = SimpleQueue()
        call = self.begin(verb, arguments, outcomes.put)
        try:
            return outcomes.get(timeout=self._patience_s)
        except Empty:
            self.abandon(call)
            raise silent(LATE_HINT) from None
        except BaseException:
            self.abandon(call)
            raise

    def begin(self, verb: str, arguments: Mapping[str, Any], reply: Reply[Outcome]) -> Call:
        """Starts an operation without waiting for it."""
        require_real_threads()
        owner = self._owner
        if owner is None or self._is_closed:
            raise closed()
        call = Call(self._lease, verb, with_plain_times(arguments), reply)
        owner.begin(call)
        return call

    def abandon(self, call: Call) -> None:
        if owner := self._owner:
            owner.abandon(call)

    def release(self, reply: Reply[BaseException | None] | None = None) -> None:
        """`close` without waiting for the reply."""
        self._is_closed = True
        if owner := self._owner:
            owner.release(self._lease, reply)
        elif reply:
            reply(None)

    def close(self) -> None:
        """The last client of a home waits until everything is on disk and the store is free."""
        if IS_NODE_THREAD.get():
            self.release()
            return
        failures: SimpleQueue[BaseException | None] = SimpleQueue()
        self.release(failures.put)
        self.finish_closing(failures.get())

    def finish_closing(self, failure: BaseException | None) -> None:
        """Takes the reply to `release`, and raises what ended the node, if anything did."""
        self._owner = None
        if failure is not None:
            raise failure


def result_of(outcome: Outcome) -> dict[str, Any]:
    """Returns a call's result, or raises its error.

    The caller must keep no reference to `outcome`. That would form a cycle through the traceback,
    and delay the client's collection.
    """
    if not isinstance(outcome, BaseException):
        return outcome
    try:
        raise outcome
    finally:
        del outcome


def _in_node_thread() -> StateError:
    return StateError(
        "a finaliser called hive in the embedded node's own thread",
        hint="call hive from ordinary code or an exit handler, not from `__del__`",
    )
