"""Keys in a *device*: a PKCS#11 token or a Vault transit engine.

A process has one `Device` per key store, shared by all keyrings, because a token counts wrong PINs
whoever sends them. It serves one request at a time, each with a deadline. A failure closes the
connection and the next request opens a new one, which is all that recovery needs.

A rejected PIN is not sent again unless the operator gives it again. If it came from a file, a
marker in the keyring's directory extends this to later processes, until the file is rewritten or
the device accepts that PIN from the operator.

URIs of one device can name different files. A missing or rejected secret affects only the URIs with
that source; any other failure affects them all.

A PIN whose first login gets no verdict is treated as wrong, because the token may have counted the
attempt. Every signature is verified before use, after normalising S for P-256. The name in a key's
label is shortened to 18 characters, so that the label fits the 40 bytes of a YubiHSM 2.
"""

from __future__ import annotations

import atexit
import hashlib
import math
import re
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import replace
from pathlib import Path
from typing import Final, Protocol, Self, TypeVar

from hive.custody import pins
from hive.custody.keyfile import DeviceKey, write_private
from hive.custody.location import PKCS11, Location, is_device, parse
from hive.custody.signer import Lifetime, Signer, Throttled, WrongPin, require_genuine
from hive.errors import ConfigError, CustodyUnavailable, HiveError, StoreError
from hive.lazy_dataclass import dataclass
from hive.trust.crypto.keys import ED25519, P256, PublicKey, from_point, low_s, signing_bytes
from hive.wire.ids import ZERO_DIGEST, Digest

ALGORITHMS: Final = {ED25519: "ed25519", P256: "p256"}
COOLDOWN_S: Final = 3.0
"""After a timeout, requests fail at once for this long, so that their waits do not add up."""
RENEWAL_INTERVAL_S_MAX: Final = 600
_NOT_RETRIED: Final = (
    "give the right one, in its file or with `hive keys unlock` if the node is running; hive does "
    "not retry a rejected one"
)

T = TypeVar("T")


class Connection(Protocol):
    """A session with a device. Calls may block indefinitely, and results are not trusted."""

    def open(self) -> list[str]:
        """Returns the names of the algorithms on offer, the preferred one first."""

    def login(self, secret: str) -> None:
        """Raises `WrongPin` if the device rejects the secret."""

    def generate(self, label: str, algorithm: str) -> bytes:
        """Returns the new key's public point."""

    def sign(self, label: str, algorithm: str, message: bytes) -> bytes:
        """Returns 64 bytes; S may be high."""

    def renew(self) -> Lifetime | None:
        """Extends the secret's lifetime if that is due. None if it has none, or does not say."""

    def close(self) -> None:
        """May be called while another thread is blocked in a call."""


class Device:
    """The connection, secret and health of one key store. Thread-safe."""

    def __init__(self) -> None:
        self.secret = ""
        """Given by the operator; takes precedence over the URI's file."""
        self.request_count = self.failure_count = 0
        self.algorithms: list[str] = []
        self._lock = threading.Lock()
        self._connection: Connection | None = None
        self._accepted = ""
        self._rejected: dict[str, str] = {}
        self._deadline = self._retry_at = 0.0
        # By `secret_file`, and under None for the device itself.
        self._failures: dict[str | None, CustodyUnavailable] = {}
        self._failure_counts: Counter[str | None] = Counter()
        self._lifetimes: dict[str, tuple[float, Lifetime | None]] = {}
        """By `secret_file`: when the token was last looked up, and the answer."""
        self._secrets: dict[str, str] = {}

    def lifetime_at(self, location: Location) -> Lifetime | None:
        """The remaining lifetime of this URI's token, if it is known to expire."""
        at, known = self._lifetimes.get(location.secret_file, (0, None))
        return known and replace(known, left_s=max(0, known.left_s + at - time.perf_counter()))

    def is_renewal_due(self, location: Location) -> bool:
        """True for a new token, and then several times within its remaining lifetime."""
        at, known = self._lifetimes.get(location.secret_file, (-math.inf, None))
        interval_s = min(RENEWAL_INTERVAL_S_MAX, known.left_s / 4 if known else math.inf)
        return location.custody_class != PKCS11 and time.perf_counter() >= at + interval_s

    def renew(self, location: Location, directory: Path | None = None) -> None:
        """Keeps this URI's token alive. Raises `CustodyUnavailable`."""
        known = self.request(location, lambda connection: connection.renew(), directory)
        self._lifetimes[location.secret_file] = time.perf_counter(), known

    def failure_at(self, location: Location) -> CustodyUnavailable | None:
        """Why requests with this URI fail; None if the last one succeeded."""
        return self._failures.get(location.secret_file) or self._failures.get(None)

    def failure_count_at(self, location: Location) -> int:
        """How many failures have affected this URI."""
        return self._failure_counts[location.secret_file] + self._failure_counts[None]

    def request(
        self,
        location: Location,
        action: Callable[[Connection], T],
        directory: Path | None = None,
        *,
        new_secret: str = "",
        prefers_file: bool = False,
    ) -> T:
        """Runs `action` on a logged-in connection. Raises `CustodyUnavailable`.

        `prefers_file` uses the URI's file, if it names one, instead of the operator's secret.
        """
        if not new_secret and threading.current_thread() is threading.main_thread():
            ask_for_secrets([location])  # a node signs in worker threads, and must not prompt
        if not self._lock.acquire(timeout=location.timeout_s):
            raise CustodyUnavailable(f"{location.name} is busy", hint="try again")
        try:
            if time.perf_counter() < self._retry_at and (failure := self.failure_at(location)):
                raise CustodyUnavailable(str(failure), hint=failure.hint)
            self.request_count += 1
            self._deadline = time.perf_counter() + location.timeout_s
            self._rejected.pop(new_secret, None)
            secret, marker = new_secret, None
            try:
                if not secret:
                    secret, marker = self._secret_for(location, directory, prefers_file)
                if secret in self._rejected:
                    raise self._reject(secret, self._rejected[secret], marker)
            except (HiveError, OSError) as error:
                raise self._failed(location, error, location.secret_file) from None
            self._failures.pop(location.secret_file, None)
            if self._secrets.get(location.secret_file) != secret:
                self._secrets[location.secret_file] = secret
                self._lifetimes.pop(location.secret_file, None)
            try:
                result = self._request(location, action, secret)
            except WrongPin as error:
                self.close()
                rejected = self._reject(secret, str(error), marker)
                raise self._failed(location, rejected, location.secret_file) from None
            except Throttled as error:
                self._retry_at = time.perf_counter() + (error.retry_after_s or COOLDOWN_S)
                raise self._failed(location, error, None) from None
            except (HiveError, OSError) as error:
                self.close()
                raise self._failed(location, error, None) from None
            self._failures.pop(None, None)
            if new_secret:
                self.secret, self._failures = new_secret, {}
            return result
        finally:
            self._lock.release()

    def close(self) -> None:
        """Closes the connection; the next request opens another."""
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()

    def _failed(
        self, location: Location, error: Exception, source: str | None
    ) -> CustodyUnavailable:
        self.failure_count += 1
        self._failure_counts[source] += 1
        failure = self._failures[source] = _explained(location, error)
        return failure

    def _request(self, location: Location, action: Callable[[Connection], T], secret: str) -> T:
        if self._connection is not None and secret == self._accepted:
            try:
                return self._timed(action, self._connection)
            except CustodyUnavailable as error:  # the session may predate a reconnection
                if isinstance(error, WrongPin | Throttled):
                    raise
        return self._timed(action, self._connect(location, secret))

    def _reject(self, secret: str, reason: str, marker: Path | None) -> WrongPin:
        self._rejected[secret] = reason
        try:
            if marker is not None:
                write_private(marker, b"")
        except StoreError as failure:
            return WrongPin(f"{reason} (not remembered: {failure})")
        return WrongPin(reason)

    def _secret_for(
        self, location: Location, directory: Path | None, prefers_file: bool
    ) -> tuple[str, Path | None]:
        """The secret to use, and the marker to write if it is rejected."""
        what, path = location.secret_name, location.secret_file
        is_proven = self.secret == self._accepted and self.secret not in self._rejected
        if path and self.secret and is_proven:
            with suppress(ConfigError):  # the operator's secret may stand in for a missing file
                secret, marker = _from_file(location, directory)
                if marker is not None and secret == self.secret and marker.exists():
                    marker.unlink()
        if self.secret and not (path and (prefers_file or self.secret in self._rejected)):
            return self.secret, None
        if not path:
            raise CustodyUnavailable(
                f"no {what} was given",
                hint=f"enter it at the prompt or set {pins.VARIABLE} to an open file descriptor; "
                "for a running node, use `hive keys unlock`; in Python, hive.custody.device.unlock",
            )
        secret, marker = _from_file(location, directory)
        if marker is not None and marker.exists():
            raise WrongPin(f"the {what} in {path} was rejected")
        return secret, marker

    def _connect(self, location: Location, secret: str) -> Connection:
        self.close()
        connection = self._connection = _connection_to(location)
        self.algorithms = self._timed(lambda opened: opened.open(), connection)
        try:
            self._timed(lambda opened: opened.login(secret), connection)
        except (CustodyUnavailable, TimeoutError) as error:
            self.close()  # no later request may take it for logged in
            is_untested = location.custody_class == PKCS11 and secret != self._accepted
            if is_untested and not isinstance(error, WrongPin):  # the token may have counted it
                why = str(error) or "timed out"
                raise WrongPin(f"the first login with this PIN failed: {why}") from None
            raise
        self._accepted = secret
        return connection

    def _timed(self, action: Callable[[Connection], T], connection: Connection) -> T:
        outcome: Future[T] = Future()

        def run() -> None:
            try:
                outcome.set_result(action(connection))
            except Exception as error:  # noqa: BLE001 - raised again in the caller's thread
                outcome.set_exception(error)

        threading.Thread(target=run, name="hive-custody", daemon=True).start()
        try:
            return outcome.result(self._deadline - time.perf_counter())
        except TimeoutError:
            self._retry_at = time.perf_counter() + COOLDOWN_S
            raise
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
            problem = f"malformed response ({type(error).__name__})"
            raise CustodyUnavailable(problem, hint="check the URI") from None


def _from_file(location: Location, directory: Path | None) -> tuple[str, Path | None]:
    """The secret in the URI's file, and the marker that records a rejection of this version."""
    secret, version = pins.from_file(location.secret_file)
    name = hashlib.sha256(f"{location.name} {version}".encode()).hexdigest()[:16]
    return secret, directory / f"{name}.rejected" if directory else None


def _connection_to(location: Location) -> Connection:
    if location.custody_class == PKCS11:
        from hive.custody.pkcs11 import TokenConnection

        return TokenConnection(location)
    from hive.custody.vault import VaultConnection

    return VaultConnection(location)


def _explained(location: Location, error: Exception) -> CustodyUnavailable:
    if isinstance(error, WrongPin):
        return WrongPin(f"{error} ({location.name})", hint=_NOT_RETRIED)
    is_late = isinstance(error, TimeoutError)
    problem = f"no response within {location.timeout_s} s" if is_late else error
    hint = getattr(error, "hint", "check the device; hive reconnects when it responds again")
    return CustodyUnavailable(f"{problem} ({location.name})", hint=hint)


_DEVICES: Final[dict[str, Device]] = {}


def device_at(location: Location) -> Device:
    """This process's `Device` for a key store. Does not connect."""
    return _DEVICES.setdefault(location.name, Device())


@atexit.register
def close_all() -> None:
    """Closes every connection and forgets every secret."""
    while _DEVICES:
        _DEVICES.popitem()[1].close()


def lacks_secret(location: Location) -> bool:
    """Whether the operator still has to give the PIN or token."""
    return not location.secret_file and not device_at(location).secret


def ask_for_secrets(locations: Iterable[Location]) -> None:
    """Gets the missing secrets from `HIVE_PIN_FD` or the prompt, if either is there."""
    for location, secret in read_secrets(filter(lacks_secret, locations)):
        device_at(location).secret = secret


def read_secrets(locations: Iterable[Location]) -> list[tuple[Location, str]]:
    """Asks once per device. A secret that was not given is empty."""
    wanted = {each.name: each for each in locations}
    if len(wanted) > 1 and pins.descriptor:
        raise ConfigError(
            f"{pins.VARIABLE} holds one secret, but these each need one: {', '.join(wanted)}",
            hint="start the node without it, then run `hive keys unlock URI` for each",
        )
    return [(each, pins.ask(f"{each.secret_name} for {name}")) for name, each in wanted.items()]


def unlock(uri: str, secret: str) -> None:
    """Logs in with a PIN or token, and keeps it in this process's memory if it is accepted."""
    location, secret = parse(uri), pins.checked(secret, "the input")
    device_at(location).request(location, lambda _: None, new_secret=secret)


def require_ready(custody: str, directory: Path | None = None) -> None:
    """Raises unless keys can be generated there. Call it before writing anything.

    It tests the URI's file also if the device is unlocked, because a restart will depend on it.
    """
    if is_device(custody):
        _algorithm_at(parse(custody), directory, prefers_file=True)


def _algorithm_at(location: Location, directory: Path | None, *, prefers_file: bool = False) -> int:
    device = device_at(location)
    device.request(location, lambda _: None, directory, prefers_file=prefers_file)
    for algorithm, name in ALGORITHMS.items():
        if name in device.algorithms and location.options.get("algorithm", name) == name:
            return algorithm
    raise ConfigError(
        f"{location.name} cannot generate {location.options.get('algorithm', 'suitable')} keys",
        hint=f"it offers {', '.join(device.algorithms) or 'neither ed25519 nor p256'}",
    )


def check_label(label: str) -> str:
    """Raises `ConfigError` unless hive could have given a key this label."""
    if not re.fullmatch(r"hive-[a-z0-9_-]{1,120}", label):
        raise ConfigError("invalid key label", hint="`hive keys list` shows the labels")
    return label


def generate(uri: str, label: str, directory: Path | None = None) -> DeviceKey:
    """Generates a key in a device and checks that it signs."""
    location = parse(uri)
    algorithm = _algorithm_at(location, directory)

    def action(connection: Connection) -> PublicKey:
        return from_point(algorithm, connection.generate(label, ALGORITHMS[algorithm]))

    key = DeviceKey(uri, label, device_at(location).request(location, action, directory))
    DeviceSigner(key, directory).check()
    return key


INTERCEPT: Final[ContextVar[Callable[[DeviceSigner, bytes], bytes] | None]] = ContextVar(
    "intercept", default=None
)
"""Replaces blocking signatures in code that runs on an event loop.
See `hive.node.trust.signing`."""


@dataclass(frozen=True, slots=True)
class DeviceSigner:
    """A `Signer` whose key is in a device. Only signing contacts the device."""

    reference: DeviceKey
    directory: Path | None = None
    evidence: bytes = b""

    @property
    def key(self) -> Self:
        """Itself, where a `HeldKey` has its software key."""
        return self

    @property
    def public(self) -> PublicKey:
        """The public key."""
        return self.reference.public

    @property
    def algorithm(self) -> int:
        """`ED25519` or `P256`."""
        return self.public.algorithm

    @property
    def location(self) -> Location:
        """Where the key is."""
        return parse(self.reference.uri)

    @property
    def custody_class(self) -> str:
        """`pkcs11` or `vault`."""
        return self.location.custody_class

    def check(self) -> None:
        """Raises `CustodyUnavailable` unless the key can sign now."""
        self.sign("custody-check", ZERO_DIGEST)

    def sign(self, label: str, subject: Digest) -> bytes:
        """Blocks until the device answers or its deadline passes."""
        return self.sign_bytes(signing_bytes(label, subject))

    def sign_bytes(self, message: bytes) -> bytes:
        """A verified signature over raw bytes, with low S."""
        if intercept := INTERCEPT.get():
            return intercept(self, message)

        def action(connection: Connection) -> bytes:
            raw = connection.sign(self.reference.label, ALGORITHMS[self.algorithm], message)
            signature = low_s(raw) if self.algorithm == P256 else raw
            return require_genuine("the device", self.public, message, signature)

        location = self.location
        return device_at(location).request(location, action, self.directory)


def describe(name: str, signer: Signer) -> dict[str, str]:
    """The public facts about a key, in any custody."""
    reference = signer.reference if isinstance(signer, DeviceSigner) else None
    return {
        "name": name,
        "key": signer.public.digest.hex()[:16],
        "algorithm": ALGORITHMS[signer.algorithm],
        "custody_class": signer.custody_class,
        "uri": reference.uri if reference else "",
        "label": reference.label if reference else "",
    }
