"""The opening requests of MCP 2026-07-28, answered without the SDK.

That revision has no handshake: each request names its version in `_meta`. A host first sends
`server/discover`, and falls back to `initialize` on the same pipe if the answer is late or an
error. The SDK takes seconds to load, and refuses `initialize` once it has seen such a request.
So it never gets `server/discover` as the first request, not even a malformed one.
"""

from __future__ import annotations

from typing import Any, Final

from hive.system import version

VERSIONS: Final = ("2026-07-28",)
CAPABILITIES: Final = {"tools": {"listChanged": False}}
INVALID_PARAMS: Final = -32_602
UNSUPPORTED_VERSION: Final = -32_022
_VERSION_KEY: Final = "io.modelcontextprotocol/protocolVersion"
_CAPABILITIES_KEY: Final = "io.modelcontextprotocol/clientCapabilities"


def discover(params: object, instructions: str) -> dict[str, Any]:
    """The `result` or the `error` of the response to `server/discover`."""
    if error := version_error(params):
        return {"error": error}
    about = {"supportedVersions": list(VERSIONS), "capabilities": CAPABILITIES}
    return {"result": complete(about | {"instructions": instructions})}


def version_error(params: object) -> dict[str, Any] | None:
    """Why these are not the parameters of a request in one of `VERSIONS`; None if they are."""
    meta = _meta_of(params)
    asked = meta.get(_VERSION_KEY)
    if not (isinstance(asked, str) and isinstance(meta.get(_CAPABILITIES_KEY), dict)):
        message = f"params._meta needs {_VERSION_KEY} and {_CAPABILITIES_KEY}"
        return {"code": INVALID_PARAMS, "message": message}
    if asked not in VERSIONS:
        data = {"supported": list(VERSIONS), "requested": asked}
        message = "Unsupported protocol version"
        return {"code": UNSUPPORTED_VERSION, "message": message, "data": data}
    return None


def offers_roots(params: object) -> bool:
    """Whether a request of this revision says that its host can list roots."""
    capabilities = _meta_of(params).get(_CAPABILITIES_KEY)
    return isinstance(capabilities, dict) and isinstance(capabilities.get("roots"), dict)


def complete(result: dict[str, Any]) -> dict[str, Any]:
    """The result of a discovery or a listing, with the fields that this revision adds."""
    meta = {"io.modelcontextprotocol/serverInfo": server_info()}
    return result | {"resultType": "complete", "cacheScope": "private", "ttlMs": 0, "_meta": meta}


def server_info() -> dict[str, str]:
    """The server's name and version, in every revision."""
    return {"name": "hive", "version": version()}


def _meta_of(params: object) -> dict[str, Any]:
    meta = params.get("_meta") if isinstance(params, dict) else None
    return meta if isinstance(meta, dict) else {}
