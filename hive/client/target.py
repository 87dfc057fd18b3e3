"""Checks the arguments of `connect` and `AsyncClient`, and opens the link that they name."""

from __future__ import annotations

import os
from collections.abc import Mapping
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

from hive.client.links import AsyncLink, Link, require_real_threads, require_signable
from hive.client.remote import Remote
from hive.client.requests import AS_OPERATOR, Credentials, Token, credentials_for, is_url
from hive.errors import ConfigError, TransportError
from hive.node.layout import CONFIG_FILE, absent, control_socket
from hive.node.starting import require_no_socket, wait_for_start
from hive.paths import read_path
from hive.system import exists

if TYPE_CHECKING:
    from hive.client.embedded import Embedded
    from hive.custody.passphrase import Passphrase


class Target:
    """Its paths are absolute, so they keep their meaning if the program changes its folder."""

    def __init__(
        self,
        home: Path | str | Mapping[str, Token],
        passphrase: Passphrase | None,
        patience_s: float | None,
        opens_store: bool,
        token: Token | None,
        agent: str | None,
        ca_file: Path | str | None,
        key: Path | str | None,
    ) -> None:
        if key is not None:
            require_signable(home)
        self._credentials = credentials_for(home, token, agent)
        self._place = _place(home)
        self._passphrase = passphrase
        self._patience_s = _checked_patience(patience_s)
        self._opens_store = opens_store
        self._token = token
        self._ca_file = read_path(ca_file).absolute() if ca_file else None
        self._key = None if key is None else read_path(key).absolute()

    @property
    def call_patience_s(self) -> float | None:
        """The timeout of a whole call. In a failover, each node has its own."""
        return None if isinstance(self._place, dict) else self._patience_s

    def open(self) -> Link:
        """Blocks while a node or the store starts."""
        link = self._open_unsigned()
        if self._key is None:
            return link
        from hive.client.signing.links import SigningLink

        return SigningLink(link, self._key, self._patience_s)

    def open_async(self) -> AsyncLink:
        """Blocks like `open`. The link belongs to no event loop."""
        link = self._open_unsigned_async()
        if self._key is None:
            return link
        from hive.client.signing.links import AsyncSigningLink

        return AsyncSigningLink(link, self._key)

    def _open_unsigned(self) -> Link:
        place = self._place
        patience_s = self._patience_s
        if isinstance(place, Path):
            return self._open_home(place)
        from hive.client.http import HttpLink, http_options

        if isinstance(place, str):
            return HttpLink(http_options(place, self._token, patience_s, self._ca_file), patience_s)
        from hive.client.failover import FailoverLink, failover_options

        nodes = failover_options(place, patience_s, self._ca_file)
        return FailoverLink([HttpLink(options, patience_s) for options in nodes], patience_s)

    def _open_unsigned_async(self) -> AsyncLink:
        place = self._place
        patience_s = self._patience_s
        if isinstance(place, Path):
            return self._as_async(self._open_home(place))
        from hive.client.http import AsyncHttpLink, http_options

        if isinstance(place, str):
            return AsyncHttpLink(http_options(place, self._token, patience_s, self._ca_file))
        from hive.client.failover import AsyncFailoverLink, failover_options

        nodes = failover_options(place, patience_s, self._ca_file)
        links = [AsyncHttpLink(options, patience_s) for options in nodes]
        return AsyncFailoverLink(links, patience_s)

    def _open_home(self, home: Path) -> Remote | Embedded:
        return open_home(
            home, self._passphrase, self._patience_s, self._credentials, self._opens_store
        )

    def _as_async(self, link: Remote | Embedded) -> AsyncLink:
        if isinstance(link, Remote):
            from hive.client.pool import SocketPool

            return SocketPool(link.connections, self._credentials)
        from hive.client.async_embedded import AsyncEmbedded

        return AsyncEmbedded(link)


def _place(home: Path | str | Mapping[str, Token]) -> Path | str | dict[str, Token]:
    """A home, a URL, or the tokens of several URLs."""
    if isinstance(home, Mapping):
        return dict(home)
    if isinstance(home, list | tuple):
        raise ConfigError("each node has its own tokens", hint="pass {URL: TOKEN, ...}, not a list")
    if not isinstance(home, str | os.PathLike):
        raise ConfigError(f"{home!r} is neither a home nor a URL", hint="pass a path or a URL")
    return str(home) if is_url(home) else read_path(home).absolute()


def _checked_patience(patience_s: float | None) -> float | None:
    try:
        if patience_s is None or patience_s >= 0:
            return None if patience_s is None else float(patience_s)
    except TypeError:
        pass
    hint = "pass a number of seconds that is not negative, or None"
    raise ConfigError(f"patience_s cannot be {patience_s!r}", hint=hint)


def open_home(
    home: Path,
    passphrase: Passphrase | None,
    patience_s: float | None,
    credentials: Credentials = AS_OPERATOR,
    opens_store: bool = True,
) -> Remote | Embedded:
    """A link to the home's running node, or else to its store in this process."""
    if not exists(home / CONFIG_FILE):
        raise absent(home / CONFIG_FILE)
    if remote := _running_node(home, patience_s, credentials):
        return remote
    # The client-only distribution has no embedded node.
    if not opens_store or find_spec(".embedded", __package__) is None:
        raise TransportError(f"no node is running in {home}", hint="start it with `hive up`")
    require_real_threads()  # before the imports, which would fail
    from hive.client.embedded import Embedded
    from hive.node.home import Home
    from hive.store.lock import StoreInUse

    try:
        return Embedded(Home(home), passphrase, credentials, patience_s)
    except StoreInUse:
        if remote := _running_node(home, patience_s, credentials):  # it has started meanwhile
            return remote
        raise


def _running_node(home: Path, patience_s: float | None, credentials: Credentials) -> Remote | None:
    """A connection to the home's node, after waiting for its start. None if it is stopped."""

    def attempt() -> Remote | None:
        try:
            return Remote(control_socket(home), patience_s, credentials)
        except ConnectionRefusedError, FileNotFoundError:  # a killed node leaves its socket
            return None
        except PermissionError as error:
            require_no_socket(home, error)
            return None

    if remote := attempt():
        return remote
    wait_for_start(home, patience_s)
    return attempt()
