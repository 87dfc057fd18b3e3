"""A connection to the transit engine of Vault or OpenBao.

It follows no redirect and uses no proxy, so the token goes only to the host in the URI.

How it handles Vault's temporary errors:

- Vault's rate limit (429): hive keeps the connection. It waits out a `Retry-After` of up to half of
  `timeout`. Otherwise requests fail without being sent until that time has passed (3 s without the
  header, 5 minutes at most).
- A Vault standby that lags: a 412, or a new key that is not there yet, is retried for half of
  `timeout`.
"""

from __future__ import annotations

import base64
import json
import time
from contextlib import suppress
from typing import Any, Final

import httpx2

from hive.authorities import client_context
from hive.custody.location import Location
from hive.custody.signer import Lifetime, Throttled, WrongPin
from hive.errors import ConfigError, CustodyUnavailable
from hive.retry_after import retry_after_s
from hive.trust.crypto.keys import point_of_pem

_REPLY_BYTES_MAX: Final = 65_536
_LAG_PAUSE_S: Final = 0.2
_TYPES: Final = {"ed25519": "ed25519", "p256": "ecdsa-p256"}
_CHECK: Final = "check that the server is running, unsealed and reachable"
_HINTS: Final = {
    307: "use the address of the active server or of its load balancer",
    400: "check that the key exists",
    403: "check the URI's mount path; the token needs read and update on MOUNT/keys/+, and update "
    "on MOUNT/sign/hive-*",
    404: "check that a transit engine is mounted at the URI's path",
    412: "this standby lags behind; use the address of the active server",
    429: "raise Vault's rate limit quota for this mount; hive tries again by itself",
}
_RETIRED: Final = (
    "hive signs with version 1 of each key: on MOUNT/keys/LABEL/config, set "
    "min_decryption_version=1 and min_encryption_version=1"
)
_TLS_HINTS: Final = {
    "CERTIFICATE": "name its authority with ca-file",
    "WRONG_VERSION_NUMBER": "the server does not use TLS; on loopback, use vault+http://",
}


class _Declined(CustodyUnavailable):
    """The server works and the token is valid, but this request is not allowed or not served."""


class VaultConnection:
    """Implements `device.Connection`."""

    def __init__(self, location: Location) -> None:
        try:
            context = client_context(location.options.get("ca-file"))
        except OSError as error:
            hint = "name a file of PEM certificates"
            raise ConfigError(f"ca-file cannot be used: {error.strerror}", hint=hint) from None
        self._client = httpx2.Client(
            base_url=location.selector["url"],
            verify=context,
            timeout=location.timeout_s + 1,  # ends a request that the caller has abandoned
            trust_env=False,
        )
        self._patience_s = location.timeout_s / 2
        self._token_url = f"{location.selector['url'].partition('/v1/')[0]}/v1/auth/token"
        self._newest = ""
        """The label of the key generated last, which a standby may not have yet."""
        if "namespace" in location.options:
            self._client.headers["X-Vault-Namespace"] = location.options["namespace"]

    def open(self) -> list[str]:
        """Every transit engine has both algorithms."""
        return list(_TYPES)

    def login(self, secret: str) -> None:
        """Checks the token and the mount by reading a key that does not exist."""
        if not secret.isascii() or " " in secret:
            raise WrongPin("the token is malformed")
        self._client.headers["X-Vault-Token"] = secret
        self._request("keys/hive-probe")

    def generate(self, label: str, algorithm: str) -> bytes:
        """Generates a key that can be neither exported nor backed up in plain text."""
        wanted = {"type": _TYPES[algorithm], "exportable": False, "allow_plaintext_backup": False}
        self._request(f"keys/{label}", wanted)
        self._newest = label
        if (key := self._request(f"keys/{label}", is_new=True)) is None:
            raise CustodyUnavailable(f"the new key {label} cannot be read yet", hint=_HINTS[412])
        if any(key[name] != value for name, value in wanted.items()):
            hint = "check the engine's configuration"
            raise CustodyUnavailable("the new key is exportable or of another type", hint=hint)
        public = key["keys"]["1"]["public_key"]
        return point_of_pem(public) if algorithm == "p256" else base64.b64decode(public)

    def sign(self, label: str, algorithm: str, message: bytes) -> bytes:
        """Signs with version 1, so that a rotation inside Vault does not change the key."""
        encoded = base64.b64encode(message).decode()
        request = {"input": encoded, "key_version": 1, "marshaling_algorithm": "jws"}
        is_new, self._newest = label == self._newest, ""
        signature = self._request(f"sign/{label}", request, is_new=is_new)["signature"]
        return base64.urlsafe_b64decode(signature.removeprefix("vault:v1:") + "==")

    def renew(self) -> Lifetime | None:
        """Renews the token if it can expire. Vault's default policy allows both requests."""
        lifetime = None
        with suppress(_Declined):  # a token without that policy can still sign
            token = self._request(f"{self._token_url}/lookup-self")
            if token and token.get("expire_time"):
                granted_s = float(token.get("period") or token["creation_ttl"])
                lifetime = Lifetime(float(token["ttl"]), is_renewed=False)
                if token["renewable"]:
                    renewed = self._reply(f"{self._token_url}/renew-self", {})
                    left_s = float(renewed["auth"]["lease_duration"])
                    lifetime = Lifetime(left_s, is_renewed=left_s >= granted_s)
        return lifetime

    def close(self) -> None:
        """Closes the sockets."""
        self._client.close()

    def _request(
        self, path: str, body: dict[str, Any] | None = None, *, is_new: bool = False
    ) -> Any:
        """The reply's data; None for a missing key. With `is_new`, waits for the key to appear."""
        return self._reply(path, body, is_new=is_new).get("data")

    def _reply(self, path: str, body: dict[str, Any] | None, *, is_new: bool = False) -> Any:
        give_up_at = time.perf_counter() + self._patience_s
        while True:
            status, reply, retry_after_s = self._exchange(path, body)
            text = " ".join(" ".join(reply.get("errors") or ()).split())[:200]
            is_missing = status == 404 or (status == 400 and "not found" in text)
            pause_s = _LAG_PAUSE_S if status == 412 or (is_new and is_missing) else 0.0
            if status == 429:
                pause_s = retry_after_s or (1 if is_new else 0)
            if not pause_s or time.perf_counter() + pause_s > give_up_at:
                break
            time.sleep(pause_s)
        if 200 <= status < 300 or (status == 404 and reply.get("errors") == []):
            return reply
        if status == 403 and "invalid token" in text:
            raise WrongPin("the token is wrong or has expired")
        problem, hint = f"HTTP {status} {text!r}", _HINTS.get(status, _CHECK)
        if status == 429:
            throttled = Throttled(problem, hint=hint)
            throttled.retry_after_s = retry_after_s
            raise throttled
        is_retired = "version" in text and "minimum" in text
        error = _Declined if status in (400, 403, 404, 405) else CustodyUnavailable
        raise error(problem, hint=_RETIRED if is_retired else hint)

    def _exchange(self, path: str, body: dict[str, Any] | None) -> tuple[int, Any, float]:
        """The status, the JSON body and the seconds in `Retry-After`."""
        content, method = b"", "GET" if body is None else "POST"
        try:
            with self._client.stream(method, path, json=body) as response:
                for chunk in response.iter_bytes():
                    content += chunk
                    if len(content) > _REPLY_BYTES_MAX:
                        raise CustodyUnavailable("the response is too large", hint=_CHECK)
        except httpx2.HTTPError as error:
            hint = next((hint for text, hint in _TLS_HINTS.items() if text in str(error)), _CHECK)
            raise CustodyUnavailable(f"cannot reach the server: {error}", hint=hint) from None
        asked_s = retry_after_s(response.headers)
        wait_s = 0 if asked_s is None else max(1, asked_s)
        return response.status_code, json.loads(content) if content[:1] == b"{" else {}, wait_s
