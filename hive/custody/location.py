"""Parses the URI of a key store: a PKCS#11 token (RFC 7512) or a Vault transit engine.

URIs end up in shell history, key files and logs. One that contains a secret is refused, and errors
do not repeat its values.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping
from typing import Final
from urllib.parse import quote, unquote, urlsplit

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass

FILE: Final = "file"
PKCS11: Final = "pkcs11"
VAULT: Final = "vault"
URI_BYTES_MAX: Final = 512
TIMEOUT_S: Final = 10
_TOKEN_ATTRIBUTES: Final = (
    *("token", "serial", "manufacturer", "model"),
    *("slot-id", "slot-description", "slot-manufacturer"),
    *("library-description", "library-manufacturer"),
)
_COMMON: Final = ("algorithm", "timeout")
_SECRETS: Final = ("pin-value", "pin", "token", "token-value", "password", "secret")
_FORMS: Final = "use 'pkcs11:token=LABEL?module-path=/PATH.so' or 'vault://HOST:8200/MOUNT'"


@dataclass(frozen=True, slots=True)
class Location:
    """A parsed URI. `name` identifies the key store, whatever the other options are."""

    uri: str
    custody_class: str
    name: str
    selector: Mapping[str, str]
    """The attributes that a token must match, or a server's `url`."""
    options: Mapping[str, str]

    @property
    def secret_name(self) -> str:
        """What users call the secret that unlocks it."""
        return "PIN" if self.custody_class == PKCS11 else "token"

    @property
    def secret_file(self) -> str:
        """The path of the file with the PIN or token; empty if the URI names none."""
        source = self.options.get(f"{self.secret_name.lower()}-source", "")
        return source.removeprefix("file:").removeprefix("//")

    @property
    def timeout_s(self) -> int:
        """The deadline of one request."""
        return int(self.options.get("timeout", TIMEOUT_S))


def is_device(custody: str) -> bool:
    """Whether a `custody` argument names something other than the key files."""
    return custody not in ("", FILE)


def parse(uri: str) -> Location:
    """Raises `ConfigError` for a malformed URI, an unknown attribute or an embedded secret."""
    if not re.fullmatch(rf"[ -~]{{1,{URI_BYTES_MAX}}}", uri):
        raise _invalid(f"it must be 1 to {URI_BYTES_MAX} ASCII characters", "percent-encode others")
    scheme = uri.partition(":")[0].lower()
    if scheme not in (PKCS11, VAULT, "vault+http"):
        raise _invalid("unknown scheme")
    found = _pkcs11(uri) if scheme == PKCS11 else _vault(uri, is_plain=scheme != VAULT)
    if found.options.get("algorithm", "p256") not in ("ed25519", "p256"):
        raise _invalid("unknown algorithm", "use algorithm=ed25519 or algorithm=p256")
    if not re.fullmatch(r"[1-9][0-9]?", found.options.get("timeout", "1")):
        raise _invalid("invalid timeout", "give 1 to 99 seconds")
    paths = (found.secret_file, found.options.get("module-path"), found.options.get("ca-file"))
    if any(path and not path.startswith("/") for path in paths):
        raise _invalid("a path is relative", "give absolute paths; the URI is stored with the key")
    return found


def _pkcs11(uri: str) -> Location:
    path, _, query = uri.partition(":")[2].partition("?")
    selector = _attributes(path, ";", _TOKEN_ATTRIBUTES)
    options = _attributes(query, "&", ("module-path", "module-name", "pin-source", *_COMMON))
    modules = [key for key in ("module-path", "module-name") if key in options]
    if len(modules) != 1 or not re.fullmatch(r"[\w.-]*", options.get("module-name", "")):
        raise _invalid("it needs either module-path or module-name")
    if not selector.keys() & {"token", "serial"}:  # or the PIN could go to a different card
        raise _invalid("it must name the token by `token` or `serial`")
    shown = ";".join(f"{key}={quote(value)}" for key, value in sorted(selector.items()))
    name = f"pkcs11:{shown}?{modules[0]}={quote(options[modules[0]])}"
    return Location(uri, PKCS11, name, selector, options)


def _vault(uri: str, *, is_plain: bool) -> Location:
    try:
        parts = urlsplit(uri, allow_fragments=False)
        if "@" in parts.netloc:
            raise _secret()
        host, port = parts.hostname or "", parts.port or 8200
    except ValueError:
        raise _invalid("invalid host or port") from None
    options = _attributes(parts.query, "&", ("token-source", "ca-file", "namespace", *_COMMON))
    mount = parts.path.strip("/")
    if not re.fullmatch(r"[\w.:-]+", host) or not re.fullmatch(r"[\w-]+(/[\w-]+)*", mount):
        raise _invalid("it needs a host and the mount path of a transit engine")
    if is_plain and (not _is_loopback(host) or "ca-file" in options):
        raise _invalid("vault+http is only for loopback, without TLS", "use vault:// for HTTPS")
    authority = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    name = f"{parts.scheme}://{authority}/{mount}"
    if "namespace" in options:
        name += f"?namespace={quote(options['namespace'])}"
    url = f"{'http' if is_plain else 'https'}://{authority}/v1/{mount}/"
    return Location(uri, VAULT, name, {"url": url}, options)


def _is_loopback(host: str) -> bool:
    try:
        return host == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def _attributes(text: str, separator: str, known: tuple[str, ...]) -> dict[str, str]:
    found: dict[str, str] = {}
    for pair in filter(None, text.split(separator)):
        key, _, value = pair.partition("=")
        if (key in _SECRETS and key not in known) or "pin-value" in pair:
            raise _secret()
        if key not in known:
            shown = f" {key!r}" if value else ""
            raise _invalid(f"unsupported attribute{shown}", f"supported there: {', '.join(known)}")
        if key in found or not value or not unquote(value).isprintable():
            raise _invalid(f"{key} needs exactly one printable value")
        found[key] = unquote(value)
    return found


def _secret() -> ConfigError:
    return _invalid(
        "it contains a secret",
        "enter the secret at the prompt, set HIVE_PIN_FD to an open file descriptor, or name a "
        "file with pin-source (PKCS#11) or token-source (Vault)",
    )


def _invalid(problem: str, hint: str = _FORMS) -> ConfigError:
    return ConfigError(f"invalid custody URI: {problem}", hint=hint)
