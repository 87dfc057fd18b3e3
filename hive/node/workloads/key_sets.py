"""The public keys of one JWT issuer, from a JWKS file, a JWKS URL or an OIDC discovery document.

Keys are read again every five minutes, and sooner when a token names an unknown key. While their
source fails, the last keys stay in use for a day, also across a restart. Only a token with an
unknown key waits for the source, and the pause between attempts bounds what such tokens cost.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final, NamedTuple

import httpx2
import jwt
import trio

from hive.authorities import client_context
from hive.errors import ResourceError
from hive.node import clocks
from hive.node.reporting.logs import Log
from hive.node.workloads.rules import Rule, is_protected_url
from hive.paths import read_path
from hive.protocol.ports import PutMeta
from hive.store.lmdb.store import LmdbStore

REFRESH_MS: Final = 300_000
RETRY_MS: Final = 5_000
"""A limit on reads that callers cause, also after a success, so it has no backoff."""
STALE_MS_MAX: Final = 86_400_000
FETCH_S: Final = 20
WAIT_S: Final = 3
"""How long a request waits for a fetch, which then goes on without it."""
DOCUMENT_BYTES_MAX: Final = 256 * 1_024
KEY_COUNT_MAX: Final = 64
REDIRECT_COUNT_MAX: Final = 3
RSA_BITS_MIN: Final = 2_048
_KEY_FIELDS: Final = frozenset(("kty", "crv", "x", "y", "n", "e"))


class Key(NamedTuple):
    """A public key from a JWKS. `id` and `algorithm` are None if the JWK omits them."""

    id: object
    algorithm: object
    jwk: dict[str, Any]
    """Only the fields of the public key."""


class KeySet:
    """The keys of one rule."""

    def __init__(
        self, rule: Rule, home: Path, store: LmdbStore, log: Log, spawn: Callable[..., None]
    ) -> None:
        """`spawn` starts a background task."""
        self._rule, self._home, self._store, self._log, self._spawn = rule, home, store, log, spawn
        self._meta = f"workload-keys/{rule.id}"
        self._keys: list[Key] = []
        self._read_at_ms = self._tried_at_ms = 0
        self._reading: trio.Event | None = None
        self.has_login = False
        """Whether the discovery document named an authorisation endpoint."""
        self.failure = ""
        """Why the last attempt to read the keys failed."""
        if stored := store.meta(self._meta):
            try:
                self._keys, self._read_at_ms = parse_keys(stored[8:]), int.from_bytes(stored[:8])
            except ValueError as error:
                self.failure = f"the stored copy is damaged: {error}"

    @property
    def keys(self) -> list[Key]:
        return self._keys if _age_ms(self._read_at_ms) < STALE_MS_MAX else []

    async def find(self, id: object) -> list[Key]:
        """The keys with this id, or all keys if `id` is None.

        Raises `ResourceError` if none matches and the source of the keys is unavailable.
        """

        def known() -> list[Key]:
            return [each for each in self.keys if id is None or each.id == id]

        if found := known():
            self.refresh_if_due()
            return found
        with trio.move_on_after(WAIT_S) as waiting:
            await self.refresh()
        if not (found := known()) and (self.failure or waiting.cancelled_caught):
            raise ResourceError(
                f"the keys of {self._rule.issuer} are unavailable",
                hint="retry; the operator sees the cause with `hive workload list`",
            )
        return found

    def refresh_if_due(self) -> None:
        if not self._tried_at_ms or _age_ms(self._read_at_ms) >= REFRESH_MS:
            self._start_reading()

    async def refresh(self) -> None:
        """Reads the keys now, unless that was just tried. Concurrent callers share one attempt."""
        self._start_reading()
        if self._reading is not None:
            await self._reading.wait()

    def _start_reading(self) -> None:
        if self._reading is None and _age_ms(self._tried_at_ms) >= RETRY_MS:
            self._reading = trio.Event()
            self._spawn(self._read, self._reading)

    async def _read(self, done: trio.Event) -> None:
        try:
            with trio.fail_after(FETCH_S):
                document = await self._document()
            self._keys, self._read_at_ms, self.failure = parse_keys(document), clocks.now_ms(), ""
            copy = PutMeta(self._meta, self._read_at_ms.to_bytes(8) + document)
            self._store.submit([copy], lambda error: None)  # the next refresh stores it again
        except (
            trio.TooSlowError,
            OSError,
            ValueError,
            httpx2.HTTPError,
            httpx2.InvalidURL,
        ) as error:
            is_slow = isinstance(error, trio.TooSlowError | httpx2.TimeoutException)
            self.failure = f"no answer in {FETCH_S} s" if is_slow else _cause_of(error)
            self._log.write(
                "warning", "workload_keys_failed", rule=self._rule.name, reason=self.failure
            )
        finally:
            self._reading, self._tried_at_ms = None, clocks.now_ms()
            done.set()

    async def _document(self) -> bytes:
        rule = self._rule
        if rule.keys and "://" not in rule.keys:
            return await trio.to_thread.run_sync(_read_file, read_path(rule.keys, self._home))
        url = rule.keys or rule.issuer.rstrip("/") + "/.well-known/openid-configuration"
        is_plain = url.startswith("http:")
        context = await trio.to_thread.run_sync(client_context, rule.ca_file, self._home)
        # A proxy from the environment could replace the keys of a plain HTTP response.
        async with httpx2.AsyncClient(
            verify=context, trust_env=not is_plain, timeout=FETCH_S
        ) as http:
            if not rule.keys:
                discovered = _json_object(await _get(http, url))
                if discovered.get("issuer") != rule.issuer:
                    named = str(discovered.get("issuer"))[:200]
                    raise ValueError(f"the discovery document names the issuer {named!r}")
                self.has_login = "authorization_endpoint" in discovered
                url = str(discovered.get("jwks_uri"))
                if not is_protected_url(url, allow_loopback=is_plain):
                    raise ValueError("the discovery document has no https jwks_uri")
            return await _get(http, url)


def _cause_of(error: BaseException) -> str:
    """The first message in a chain of exceptions. The HTTP client wraps TLS errors without one."""
    while not str(error) and (cause := error.__cause__ or error.__context__):
        error = cause
    return str(error) or repr(error)


def _read_file(path: Path) -> bytes:
    if not path.is_file():  # opening a pipe would block
        raise ValueError(f"{path} is not a file")
    with path.open("rb") as file:
        return file.read(DOCUMENT_BYTES_MAX + 1)


async def _get(http: httpx2.AsyncClient, url: str, redirect_count: int = 0) -> bytes:
    """Fetches a URL up to the size limit. A redirect from HTTPS must lead to HTTPS."""
    body = bytearray()
    async with http.stream("GET", url, headers={"Accept-Encoding": "identity"}) as response:
        if response.next_request and redirect_count < REDIRECT_COUNT_MAX:
            target = str(response.next_request.url)
            if not is_protected_url(target, allow_loopback=url.startswith("http:")):
                raise ValueError(f"{url[:200]!r} redirects to a URL that is not https")
            return await _get(http, target, redirect_count + 1)
        if response.status_code != 200:
            raise ValueError(f"{url[:200]!r} returned HTTP {response.status_code}")
        async for chunk in response.aiter_raw():
            body += chunk
            if len(body) > DOCUMENT_BYTES_MAX:
                await response.aclose()
                break
    return bytes(body)


def _json_object(untrusted: bytes) -> dict[str, Any]:
    if len(untrusted) > DOCUMENT_BYTES_MAX:
        raise ValueError(f"the document exceeds {DOCUMENT_BYTES_MAX} bytes")
    try:
        found = json.loads(untrusted)
    except ValueError, RecursionError:
        found = None
    if not isinstance(found, dict):
        raise ValueError("the document is not a JSON object")
    return found


def parse_keys(untrusted: bytes) -> list[Key]:
    """The usable keys of a JWKS or SPIFFE bundle; raises `ValueError` if it is neither.

    An empty set is valid: that is how an issuer withdraws its last key.
    """
    listed = _json_object(untrusted).get("keys")
    if not isinstance(listed, list) or len(listed) > KEY_COUNT_MAX:
        raise ValueError(f"the document needs `keys`, a list of up to {KEY_COUNT_MAX} keys")
    return [key for each in listed if isinstance(each, dict) and (key := _signing_key(each))]


def _signing_key(jwk: dict[str, Any]) -> Key | None:
    """The JWK as a signature key; None if it is unusable, which RFC 7517 §5 says to ignore."""
    is_public = jwk.get("kty") in ("RSA", "EC", "OKP") and "d" not in jwk
    if not is_public or jwk.get("use", "sig") not in ("sig", "jwt-svid"):
        return None
    fields = {name: jwk[name] for name in jwk.keys() & _KEY_FIELDS}
    try:
        public = jwt.PyJWK(fields).key
    except jwt.PyJWTError, ValueError, TypeError, KeyError:
        return None
    is_weak = jwk["kty"] == "RSA" and public.key_size < RSA_BITS_MIN
    return None if is_weak else Key(jwk.get("kid"), jwk.get("alg"), fields)


def _age_ms(since_ms: int) -> int:
    """The time since `since_ms`, never negative, so that a clock set back does not stop
    refreshes."""
    return abs(clocks.now_ms() - since_ms)
