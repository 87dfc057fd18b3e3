"""The synchronous client: talks to the running node, else opens the store itself.

with connect(Path("~/.hive").expanduser()) as hive:
    hive.remember("otters hold hands")
    print(hive.recall("otters")["hits"])
"""

from __future__ import annotations

import contextlib
import json
import os
import select
import socket
import struct
import threading
from collections.abc import Mapping, Sequence
from contextlib import closing
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Any, Final, Self, Unpack, cast

from hive.api.errors import from_plain
from hive.client.faults import closed, closed_early, forked
from hive.client.shapes import (
    ForgetOptions,
    Forgotten,
    MemoryOptions,
    Place,
    RecallOptions,
    Recollection,
    Written,
)
from hive.errors import ConfigError, HiveError, TransportError
from hive.node import clocks
from hive.node.config import absent
from hive.node.home import Home
from hive.wire.clock import SECOND_US

if TYPE_CHECKING:
    from hive.client.embedded import Embedded
    from hive.custody.passphrase import Passphrase

CONNECT_S: Final = 5
SILENCE_S = 20.0
"""A node that is this long about an answer is asked whether it lives."""
PATIENCE_S_MAX: Final = 10**8
"""Three years; the system takes no time that is much longer."""
CHUNK_BYTES: Final = 256 * 1024


class Client:
    """One connection to a hive; use it in a `with` block."""

    def __init__(self, link: Remote | Embedded) -> None:
        self._link = link
        self._process = os.getpid()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    def close(self) -> None:
        """Ends the connection; an embedded node puts everything on disk first.

        Other threads that wait for an answer hear `TransportError`.
        """
        if os.getpid() == self._process:  # else it is the connection of whoever forked
            self._link.close()

    @property
    def is_embedded(self) -> bool:
        """Whether this process holds the store itself."""
        return not isinstance(self._link, Remote)

    def call(self, verb: str, **arguments: Any) -> dict[str, Any]:
        """Any verb of `hive.api.service`; raises the error family."""
        if os.getpid() != self._process:
            raise forked()
        return self._link.call(verb, arguments)

    def remember(self, text: str, **more: Unpack[MemoryOptions]) -> Written:
        """Remembers a text; durable, and on its way to the others, when this returns."""
        return cast("Written", self.call("remember", text=text, **more))

    def remember_many(self, items: Sequence[Mapping[str, Any]], **more: Unpack[Place]) -> list[str]:
        """Remembers up to 4,096 items (`text`, `source`, `tags`); gives their ids in order.

        After `TransportError` some of them may be written: the verb `remembered` tells which.
        """
        ids: list[str] = self.call("remember_many", items=list(items), **more)["ids"]
        return ids

    def recall(self, text: str, **more: Unpack[RecallOptions]) -> Recollection:
        """What the hive remembers about a text of at most 64 KiB, by words and meaning."""
        return cast("Recollection", self.call("recall", text=text, **more))

    def forget(self, ids: Sequence[str], **more: Unpack[ForgetOptions]) -> Forgotten:
        """Forgets memories, everywhere and for ever."""
        wanted = ids if isinstance(ids, str) else list(ids)  # one id is no list: it is refused
        return cast("Forgotten", self.call("forget", ids=wanted, **more))

    def __getattr__(self, verb: str) -> Any:
        """Any other operation as a method with keyword arguments."""
        if verb.startswith("_"):
            raise AttributeError(verb)
        return lambda **arguments: self.call(verb, **arguments)

    def status(self) -> dict[str, Any]:
        """How the node is."""
        return self.call("status")


class Remote:
    """A running node behind its control socket; threads that share it ask one after the other."""

    def __init__(self, path: Path, patience_s: float | None = None) -> None:
        """`patience_s` bounds each call, its turn included; None waits while the node lives."""
        self._path = path
        self._patience_s = patience_s
        self._buffer = bytearray()
        self._turn = threading.Lock()
        self._is_astray = False
        self._is_closed = False
        self._socket = self._connected()

    def _connected(self) -> socket.socket:
        made = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            # with a timeout of Python's a busy node's full queue is an error, and no reason to wait
            made.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", CONNECT_S, 0))
            made.connect(str(self._path))
        except BlockingIOError:
            made.close()
            raise _silent() from None
        except BaseException:
            made.close()
            raise
        return made

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Says one line and reads the answer."""
        try:
            request = json.dumps({"verb": verb, "arguments": dict(arguments)})
        except TypeError as error:
            raise ConfigError(
                f"{verb}: {error}", hint="pass only strings, numbers and lists"
            ) from None
        until_us = _in_us(self._patience_s)
        if not self._turn.acquire(timeout=-1 if until_us is None else _left_s(until_us)):
            raise _silent()
        try:
            line = self._exchange(request.encode() + b"\n", until_us)
        finally:
            self._turn.release()
        if not line:
            raise self._broken("the node closed the connection", "see the node's log")
        answer = json.loads(line)
        if "error" in answer:
            raise from_plain(answer["error"])
        found: dict[str, Any] = answer["ok"]
        return found

    def _exchange(self, request: bytes, until_us: int | None) -> bytes:
        """The answer's line; empty where the node closed."""
        if self._is_closed:
            raise closed()
        try:
            is_astray = self._is_astray or self._is_left()
            self._is_astray = True
            if is_astray:
                self._reconnect()
            self._socket.settimeout(_left_s(until_us))
            with contextlib.suppress(ConnectionError):  # whoever closed may have said why
                self._socket.sendall(request)
            line = self._line(until_us)
        except TimeoutError:
            raise _silent() from None
        except (OSError, ValueError) as error:  # the latter where another thread closed
            raise self._broken(
                f"lost the connection to the node: {error}", "check that the node is running"
            ) from None
        self._is_astray = not line
        return line

    def _is_left(self) -> bool:
        """Whether the node closed since the last answer: what is said now would reach nobody."""
        poll = select.poll()
        poll.register(self._socket, select.POLLIN)
        return bool(poll.poll(0))

    def _reconnect(self) -> None:
        """After a call that was given up its answer may still come: the next has its own place."""
        self._socket.close()
        self._buffer.clear()
        self._socket = self._connected()
        if self._is_closed:  # meanwhile, by another thread
            self._socket.close()

    def _line(self, until_us: int | None) -> bytes:
        """The next line, empty where the node closed; TimeoutError where it answers nobody."""
        searched = 0
        while (end := self._buffer.find(b"\n", searched)) < 0:
            searched = len(self._buffer)
            self._socket.settimeout(_left_s(until_us))
            try:
                chunk = self._socket.recv(CHUNK_BYTES)
            except TimeoutError:
                if until_us is None and _lives(self._path):
                    continue
                raise
            if not chunk:
                return b""
            self._buffer += chunk
        line = bytes(self._buffer[:end])
        del self._buffer[: end + 1]
        return line

    def _broken(self, why: str, hint: str) -> TransportError:
        if self._is_closed:
            return closed_early()
        return TransportError(why, hint=hint)

    def close(self) -> None:
        """Ends the connection, and the wait of whoever asked."""
        self._is_closed = True
        with contextlib.suppress(OSError):  # the node was first
            self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()


def _in_us(patience_s: float | None) -> int | None:
    """The moment when a patience ends."""
    if patience_s is None:
        return None
    return clocks.read().monotonic_us + round(min(patience_s, PATIENCE_S_MAX) * SECOND_US)


def _left_s(until_us: int | None) -> float:
    """How long to wait for the next bytes; never 0, which would mean not to wait for any."""
    if until_us is None:
        return SILENCE_S
    return max(until_us - clocks.read().monotonic_us, 1) / SECOND_US


def _silent() -> TransportError:
    return TransportError(
        "the node is not responding",
        hint="see node.log; if the node is hung, kill its process (node.pid): acknowledged writes "
        "are already on disk",
    )


def _lives(path: Path) -> bool:
    """Whether a node answers anybody: it does so at once where it is asked nothing."""
    try:
        with closing(Remote(path, SILENCE_S)) as link:
            link.call("", {})
    except (TransportError, OSError):
        return False
    except HiveError:
        pass
    return True


def connect(
    home: Path | str,
    passphrase: Passphrase | None = None,
    patience_s: float | None = None,
    *,
    opens_store: bool = True,
) -> Client:
    """The running node of a home, or the home's own store.

    Without `opens_store` only the former: an agent beside `hive up` that takes the store while the
    node restarts would keep it from starting. Then `TransportError` says that none runs.

    Raises `ConfigError` where no home is, `StateError` where another program has the store or a
    passphrase is missing, `StoreError`, `TransportError` where the node does not answer, and
    `OSError` where the system keeps this user or program from opening files.

    `patience_s` bounds each call of a running node, its turn among threads included; None waits
    while the node lives.
    """
    place = Home(Path(home))
    if not place.exists:
        raise absent(place.config_file)
    if place.socket.exists():
        try:
            return Client(Remote(place.socket, patience_s))
        except (ConnectionRefusedError, FileNotFoundError):
            pass
    if not opens_store:
        raise TransportError(f"no node is running in {home}", hint="start it with `hive up`")
    from hive.client.embedded import Embedded

    return Client(Embedded(place, passphrase))
