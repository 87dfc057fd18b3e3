"""Opaque pagination cursors.

A cursor is encrypted under a key derived from the node, the caller and the query. It is therefore
rejected anywhere else, and its position does not reveal how many unreadable rows were skipped. In a
pool, the key is derived from the pool's secret instead, so that every node accepts the cursor.
"""

from __future__ import annotations

import base64
import hmac
from collections.abc import Sequence
from typing import Final

import trio

from hive.errors import ConfigError, StoreError
from hive.memory.queries.cursor_form import cursor_form, tuple_form
from hive.memory.queries.filters import RecallFilter
from hive.node import clocks
from hive.node.home import NODE, software_key
from hive.node.node import Node
from hive.node.storage.pool_state import CURSOR_SECRET_META, FORMER_SECRET_META
from hive.protocol.ports import PutMeta
from hive.trust.crypto.secrets_at_rest import KEY_BYTES, NONCE_BYTES, open_secret, seal_secret
from hive.wire.ids import PeerId, digest, peer_id

SECRET_META: Final = CURSOR_SECRET_META
SAVE_WAIT_S: Final = 2
"""How long the first paged read waits for the disk to take the new secret."""


class Cursors:
    """Derives cursor keys from a secret in the store, so that cursors survive a restart."""

    def __init__(self) -> None:
        self._new_secret = b""
        """Serves reads until the store has taken it, which a full or hung disk delays."""
        self._saving: trio.Event | None = None
        """Exists while the new secret is being written, and is set when that ends."""

    async def key(self, node: Node, *scope: object) -> bytes:
        """The keys of one query, concatenated. The first seals a cursor, and any opens one."""
        own = await self.own_key(node, *scope)
        if node.pool is None or not (secret := node.pool.cursor_secret):
            former = node.store.meta(FORMER_SECRET_META)
            return own + _derive(former, b"", scope) if former else own
        return _derive(secret, b"", scope) + own + _founders_key(node, scope)

    async def own_key(self, node: Node, *scope: object) -> bytes:
        """This node's key of one query, described by built-in values and filters."""
        secret = node.store.meta(SECRET_META) or await self._create_secret(node)
        # A restored store has other rows under the same secret, but also a new identity.
        return _derive(secret, node.own.inception, scope)

    async def _create_secret(self, node: Node) -> bytes:
        if node.store.is_read_only:
            return digest("hive/cursor-secret", software_key(node.keyring.signer(NODE)).seed)
        self._new_secret = self._new_secret or clocks.entropy(KEY_BYTES)
        if self._saving is None:
            self._saving = saving = trio.Event()
            node.nursery.start_soon(self._save_secret, node, saving)
            with trio.move_on_after(SAVE_WAIT_S):
                await saving.wait()
        return self._new_secret

    async def _save_secret(self, node: Node, saving: trio.Event) -> None:
        writes = [PutMeta(SECRET_META, self._new_secret)]
        try:
            await trio.to_thread.run_sync(node.store.apply, writes)
        except StoreError as error:
            node.log.write("debug", "cursor_secret_not_stored", reason=str(error))
        finally:
            self._saving = None
            saving.set()


def _derive(secret: bytes, node: bytes, scope: Sequence[object]) -> bytes:
    return hmac.digest(secret, scope_text(node, scope).encode(), "sha256")


def _founders_key(node: Node, scope: Sequence[object]) -> bytes:
    founder = node.pool.founder if node.pool else None
    return _derive(founder.cursor_secret, founder.node, scope) if founder else b""


def issuing_founder(node: Node, untrusted: str, *scope: object) -> PeerId | None:
    """The founder of this node's pool, if it issued the cursor while it was a lone node."""
    founder = node.pool.founder if node.pool else None
    if founder is None or _open(_founders_key(node, scope), untrusted) is None:
        return None
    return peer_id(founder.node, node.own.org)


def scope_text(node: bytes, scope: Sequence[object]) -> str:
    """What a cursor is bound to. Changing this text invalidates the cursors that clients hold."""
    items = [cursor_form(x) if isinstance(x, RecallFilter) else ascii(x) for x in scope]
    return tuple_form([ascii(node), tuple_form(items)])


def seal_cursor(key: bytes, position: bytes) -> str:
    """The cursor of a position: letters and digits only, so it is safe in URLs and shells."""
    nonce = clocks.entropy(NONCE_BYTES)
    sealed = seal_secret(key[:KEY_BYTES], nonce, position)
    return base64.b32encode(nonce + sealed).decode().rstrip("=").lower()


def _open(key: bytes, untrusted: str) -> bytes | None:
    try:
        sealed = base64.b32decode(untrusted + "=" * (-len(untrusted) % 8), casefold=True)
    except ValueError:
        sealed = b""
    return open_secret(key, sealed[:NONCE_BYTES], sealed[NONCE_BYTES:])


def open_cursor(key: bytes, untrusted: str) -> bytes:
    """The position in a cursor; raises `ConfigError` for a foreign or damaged one."""
    position = _open(key[:KEY_BYTES], untrusted)
    if position is None and key[KEY_BYTES:]:
        return open_cursor(key[KEY_BYTES:], untrusted)
    if position is None:
        raise ConfigError(
            "the cursor is damaged, or belongs to another node, caller or query",
            hint="repeat the arguments of the call that returned it, or start without a cursor",
        )
    return position
