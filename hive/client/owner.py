"""The owner of an embedded store: one for each home and process, shared by its clients.

The owner runs the node in a thread of its own. Each client holds a `Lease`. The node stops when the
last lease is released, or after the program's last exit handler.

    opening -> serving -> stopping -> ended

Other threads never touch the owner's state. They post messages, which wait in the inbox while it
opens or stops. Posting takes no lock, so a signal handler or a finaliser can do it at any point.
Once the owner has ended, whoever posts a message also handles it, and gets a refusal. A client that
is refused a lease then starts a new owner.

A forked child has no owners. It inherits their LMDB and SQLite handles, which it may neither use
nor close, and which would be mistaken for its own. So it cannot open those homes.
"""

from __future__ import annotations

import atexit
import os
import sys
import threading
import weakref
from collections import deque
from collections.abc import Callable, Mapping
from contextvars import Context, ContextVar
from enum import Enum, auto
from queue import SimpleQueue
from typing import Any, Final

import trio

from hive.api.service import Api
from hive.api.tasks import start_tasks
from hive.client.faults import closed, closed_early
from hive.client.operations import READS
from hive.client.requests import Credentials
from hive.custody.passphrase import Passphrase
from hive.errors import HiveError, StateError, StoreError, innermost
from hive.memory.stored_text import plain
from hive.node.config import NodeConfig
from hive.node.home import Home
from hive.node.node import running
from hive.node.reporting.logs import Log

LAST_CALLS_S: Final = 2
"""How long a stopping node keeps working on the calls that it has begun."""
IS_NODE_THREAD: Final = ContextVar("is_node_thread", default=False)
"""True where waiting for the node would deadlock. The program's finalisers can run there."""

type Outcome = dict[str, Any] | BaseException
type Reply[T] = Callable[[T], object]
"""Called once, in any thread. It must neither block nor raise."""

_OWNERS: Final[dict[object, Owner]] = {}
"""By the real path of the home, or by a key of its own for an owner that is not shared."""
_INHERITED: Final[list[Owner]] = []


class Lease:
    """One client's share in an owner."""

    def __init__(self, credentials: Credentials) -> None:
        self.credentials = credentials
        self.calls: set[Call] = set()


class Call:
    """One operation for the node. Only a long poll can be cancelled, as on the control socket."""

    def __init__(
        self, lease: Lease, verb: str, arguments: Mapping[str, Any], reply: Reply[Outcome]
    ) -> None:
        self.lease = lease
        self.verb = verb
        self.arguments = arguments
        self.reply = reply
        self.long_poll: trio.CancelScope | None = None

    def finish(self, outcome: Outcome) -> None:
        if self in self.lease.calls:
            self.lease.calls.remove(self)
            self.reply(outcome)

    def abandon(self) -> None:
        if self.long_poll is not None and self in self.lease.calls:
            self.long_poll.cancel()
        self.finish(closed_early())


class _State(Enum):
    OPENING = auto()
    SERVING = auto()
    STOPPING = auto()
    ENDED = auto()


class _Pipe:
    """Wakes the node. Trio's own `run_sync_soon` takes a lock, which the node's threads need too.

    It closes when it is collected, so that no thread can write to a descriptor that was reused.
    """

    _ends: tuple[int, ...] = ()

    def __init__(self) -> None:
        self._ends = os.pipe()
        for end in self._ends:
            os.set_blocking(end, False)

    def __del__(self, close: Callable[[int], None] = os.close) -> None:
        for end in self._ends:
            close(end)

    def notify(self) -> None:
        try:
            os.write(self._ends[1], b".")
        except BlockingIOError:  # it is full, so the node will wake up anyway
            return

    async def wait(self) -> None:
        await trio.lowlevel.wait_readable(self._ends[0])
        os.read(self._ends[0], 65_536)


class Owner:
    """Its public methods may be called from anywhere, and do not wait."""

    def __init__(
        self, home: Home, passphrase: Passphrase | None, online: NodeConfig | None
    ) -> None:
        self.home = home
        self.real_path = os.path.realpath(home.path)
        self.key = object() if online else self.real_path
        self.passphrase = passphrase
        self.failure: BaseException | None = None
        """What kept the node from starting, or ended it."""
        self._online = online
        self._state = _State.OPENING
        self._inbox: deque[tuple[Callable[..., None], tuple[Any, ...]]] = deque()
        self._pipe: _Pipe | None = None
        self._claim = threading.Lock()
        self._api: Api | None = None
        self._nursery: trio.Nursery
        self._leases: set[Lease] = set()
        self._on_end: list[Reply[BaseException | None]] = []
        self._moved: StoreError | None = None

    @property
    def has_started(self) -> bool:
        return self._claim.locked()

    def start(self) -> None:
        """Any client may call it, in case the first one was interrupted. Only one thread runs."""
        if not self.has_started:
            # A daemon, because Python waits for other threads before it runs the exit handlers.
            name = "hive-embedded"
            threading.Thread(target=self._run, name=name, daemon=True, context=Context()).start()

    def join(self, lease: Lease, reply: Reply[bool]) -> None:
        """Replies True once the node serves the lease, or False once the owner has ended."""
        self._post(self._join, lease, reply)

    def release(self, lease: Lease, reply: Reply[BaseException | None] | None = None) -> None:
        """Replies with the node's failure, if any. For the last lease, that is after its end."""
        self._post(self._release, lease, reply)

    def begin(self, call: Call) -> None:
        self._post(self._begin, call)

    def abandon(self, call: Call) -> None:
        """For a caller that waits no longer. A write still completes."""
        self._post(call.abandon)

    def stop(self, reply: Reply[BaseException | None]) -> None:
        """Ends the node whatever leases it has."""
        self._post(self._stop, reply)

    def _post(self, handler: Callable[..., None], *arguments: Any) -> None:
        self._inbox.append((handler, arguments))
        if self._state is _State.ENDED:
            self._handle_messages()
        elif pipe := self._pipe:
            pipe.notify()

    def _handle_messages(self) -> None:
        while self._inbox and self._state is not _State.STOPPING:
            try:
                handler, arguments = self._inbox.popleft()
            except IndexError:  # after the end, another thread may take it
                return
            handler(*arguments)

    # The node's thread.

    def _run(self) -> None:
        if not self._claim.acquire(blocking=False):
            return
        IS_NODE_THREAD.set(True)
        try:
            trio.run(self._serve)
        except BaseException as error:  # noqa: BLE001 (raised by `connect` or `close`)
            self.failure = innermost(error)
        has_served = self._state is not _State.OPENING
        is_unreported = has_served and not (self._leases or self._on_end)
        self._api = None
        self._pipe = None
        del _OWNERS[self.key]
        self._state = _State.ENDED
        for reply in self._on_end:
            reply(self.failure)
        self._on_end.clear()
        self._handle_messages()
        if self.failure and is_unreported:
            raise self.failure  # for `threading.excepthook`

    async def _serve(self) -> None:
        settings = self._online or self.home.settings()
        is_online = self._online is not None
        log = Log(sys.stderr, "error")
        async with (
            running(self.home, settings, self.passphrase, is_online=is_online, log=log) as node,
            trio.open_nursery() as self._nursery,
        ):
            if is_online:
                start_tasks(node)
            self._api = Api(node)
            self._pipe = _Pipe()
            self._state = _State.SERVING
            self._handle_messages()
            while self._state is _State.SERVING:
                await self._pipe.wait()
                self._handle_messages()
            for lease in self._leases:
                for call in lease.calls.copy():
                    call.abandon()
            self._nursery.cancel_scope.deadline = trio.current_time() + LAST_CALLS_S

    def _join(self, lease: Lease, reply: Reply[bool]) -> None:
        if self._api is None:
            reply(False)
            return
        try:
            self._api.require_home()
        except StoreError as error:  # the new client means the home that is there now
            self._moved = error
            self._stop(lambda _: reply(False))
        else:
            self._leases.add(lease)
            reply(True)

    def _release(self, lease: Lease, reply: Reply[BaseException | None] | None) -> None:
        is_held = lease in self._leases
        self._leases.discard(lease)
        for call in lease.calls.copy():
            call.abandon()
        if self._state is _State.SERVING and not self._leases:
            self._stop(reply)
        elif reply:
            reply(self.failure if is_held else None)

    def _stop(self, reply: Reply[BaseException | None] | None) -> None:
        if self._state is _State.SERVING:
            self._state = _State.STOPPING
            self._on_end += filter(None, [reply])
        elif reply:
            reply(None)

    def _begin(self, call: Call) -> None:
        if self._api is None or call.lease not in self._leases:
            call.reply(self._refusal())
            return
        call.lease.calls.add(call)
        if "wait_s" in call.arguments and isinstance(call.verb, str) and call.verb in READS:
            call.long_poll = trio.CancelScope()
        self._nursery.start_soon(_answer, self._api, call, name="embedded call")

    def _refusal(self) -> HiveError:
        if self._moved:
            return type(self._moved)(str(self._moved), hint=self._moved.hint)
        if self.failure is None:
            return closed()
        hint = "close the client and connect again"
        refusal = StateError(f"the embedded node has stopped: {self.failure}", hint=hint)
        refusal.__cause__ = self.failure
        return refusal


async def _answer(api: Api, call: Call) -> None:
    credentials = call.lease.credentials
    try:
        caller = api.identify(credentials.token, credentials.agent)
        if call.long_poll is None:
            call.finish(plain(await api.call(call.verb, call.arguments, caller)))
            return
        with call.long_poll:
            call.finish(plain(await api.call(call.verb, call.arguments, caller)))
    except trio.Cancelled:
        call.finish(closed_early())
        raise
    except BaseException as error:  # noqa: BLE001 (raised in the caller's thread)
        call.finish(error)


def acquire(
    home: Home, passphrase: Passphrase | None, lease: Lease, online: NodeConfig | None
) -> Owner:
    """Waits until the home's owner serves the lease. Raises what kept a new one from starting.

    An `online` node has settings of its own, so it is not shared.
    """
    _require_not_inherited(home)
    _ExitHook.register()
    replies = SimpleQueue[bool]()
    while True:
        own = Owner(home, passphrase, online)
        owner = _OWNERS.setdefault(own.key, own)
        try:
            owner.join(lease, replies.put)
            owner.start()
            if replies.get():
                if passphrase != owner.passphrase:
                    home.open_keyring(passphrase)  # raises if it is wrong
                return owner
        except BaseException:
            owner.release(lease)
            raise
        if owner is own and owner.failure:
            raise owner.failure


def _require_not_inherited(home: Home) -> None:
    if any(owner.real_path == os.path.realpath(home.path) for owner in _INHERITED):
        raise StateError(
            f"this process was forked while its parent had the store in {home.path} open",
            hint="to share the home between processes, start a node with `hive up` first; "
            "otherwise close the parent's clients before the fork, or use the start method spawn",
        )


def _disown_after_fork() -> None:
    _INHERITED.extend(_OWNERS.values())
    _OWNERS.clear()


os.register_at_fork(after_in_child=_disown_after_fork)


class _ExitHook:
    """Stops the owners after the last exit handler, which may still use a client.

    Handlers run in reverse order of registration, so a handler of hive's would run too early.
    Python releases their arguments after the last one has run, and while threads still work.
    """

    _registered: Callable[[], _ExitHook | None] = staticmethod(lambda: None)

    @classmethod
    def register(cls) -> None:
        if cls._registered() is None:  # `multiprocessing` clears the handlers in its children
            hook = cls()
            cls._registered = weakref.ref(hook)
            atexit.register(id, hook)

    def __del__(self) -> None:
        replies = SimpleQueue[BaseException | None]()
        owners = [owner for owner in _OWNERS.copy().values() if owner.has_started]
        for owner in owners:
            owner.stop(replies.put)
        for failure in filter(None, [replies.get() for _ in owners]):
            sys.excepthook(type(failure), failure, failure.__traceback__)
