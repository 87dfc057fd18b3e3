"""A connection to the transit engine of Vault or OpenBao.

It follows no redirect and uses no proxy, so the token goes only to the host in the URI.
"""

from __future__ import annotations

import base64
import json
import ssl
from typing import Any, Final

import httpx2

from hive.custody.location import Location
from hive.custody.signer import CustodyUnavailable, WrongPin
from hive.errors import ConfigError
from hive.trust.keys import point_of_pem

_REPLY_BYTES_MAX: Final = 65_536
_TYPES: Final = {"ed25519": "ed25519", "p256": "ecdsa-p256"}
_CHECK: Final = "check that the server is running, unsealed and reachable"
_HINTS: Final = {
    307: "use the address of the active server or of its load balancer",
    400: "check that the key exists and that its version 1 may still sign",
    403: "check the URI's mount path; the token needs read and update on MOUNT/keys/+, and update "
    "on MOUNT/sign/hive-*",
    404: "check that a transit engine is mounted at the URI's path",
}
_TLS_HINTS: Final = {
    "CERTIFICATE": "name its authority with ca-file",
    "WRONG_VERSION_NUMBER": "the server does not use TLS; on loopback, use vault+http://",
}


class VaultConnection:
    """Implements `device.Connection`."""

    def __init__(self, location: Location) -> None:
        try:
            context = ssl.create_default_context(cafile=location.options.get("ca-file"))
        except OSError as error:
            hint = "name a file of PEM certificates"
            raise ConfigError(f"ca-file cannot be used: {error.strerror}", hint=hint) from None
        self._client = httpx2.Client(
            base_url=location.selector["url"],
            verify=context,
            timeout=location.timeout_s + 1,  # ends a request that the caller has abandoned
            trust_env=False,
        )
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
        key = self._request(f"keys/{label}")
        if any(key[name] != value for name, value in wanted.items()):
            hint = "check the engine's configuration"
            raise CustodyUnavailable("the new key is exportable or of another type", hint=hint)
        public = key["keys"]["1"]["public_key"]
        return point_of_pem(public) if algorithm == "p256" else base64.b64decode(public)

    def sign(self, label: str, algorithm: str, message: bytes) -> bytes:
        """Signs with version 1, so that a rotation inside Vault does not change the key."""
        encoded = base64.b64encode(message).decode()
        request = {"input": encoded, "key_version": 1, "marshaling_algorithm": "jws"}
        signature = self._request(f"sign/{label}", request)["signature"]
        return base64.urlsafe_b64decode(signature.removeprefix("vault:v1:") + "==")

    def close(self) -> None:
        """Closes the sockets."""
        self._client.close()

    def _request(self, path: str, body: dict[str, Any] | None = None) -> Any:
        content = b""
        try:
            with self._client.stream("POST" if body else "GET", path, json=body) as response:
                for chunk in response.iter_bytes():
                    content += chunk
                    if len(content) > _REPLY_BYTES_MAX:
                        raise CustodyUnavailable("the response is too large", hint=_CHECK)
        except httpx2.HTTPError as error:
            hint = next((hint for text, hint in _TLS_HINTS.items() if text in str(error)), _CHECK)
            raise CustodyUnavailable(f"cannot reach the server: {error}", hint=hint) from None
        reply = json.loads(content) if content.startswith(b"{") else {}
        status, errors = response.status_code, reply.get("errors")
        if response.is_success or (status == 404 and errors == []):
            return reply.get("data")
        text = " ".join(" ".join(errors or ()).split())[:200]
        if status == 403 and "invalid token" in text:
            raise WrongPin("the token is wrong or has expired")
        raise CustodyUnavailable(f"HTTP {status} {text!r}", hint=_HINTS.get(status, _CHECK))
