"""Validates arguments before anything is opened or written. Errors describe the expected form."""

from __future__ import annotations

import re
import sys
import unicodedata
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from hive.errors import ConfigError, DeltaTooLarge
from hive.memory.namespaces import GRAMMAR_HINT, is_namespace
from hive.paths import read_path
from hive.trust.capability import ACTIONS

if TYPE_CHECKING:
    _ParamType = click.ParamType[Any]
else:  # `ParamType` is generic only in newer versions of click
    _ParamType = click.ParamType

TEXT_BYTES_MAX: Final = 64 * 1_024
SOURCE_BYTES_MAX: Final = 1_024
TAG_BYTES_MAX: Final = 128
INVITE_BYTES_MAX: Final = 65_536
TAG_COUNT_MAX: Final = 32
ID_CHARACTERS: Final = (6, 64)
CAPABILITY_HINT: Final = (
    "use PREFIX=ACTION,ACTION such as acme/research=remember,recall; actions are "
    + ", ".join(ACTIONS)
    + ", or all"
)


class _Checked(_ParamType):
    """The base class of validated string parameters."""

    def _refuse(self, value: str, hint: str, param: Any, ctx: Any) -> None:
        self.fail(f"{value!r}: {hint}", param, ctx)


class Namespace(_Checked):
    """A namespace's full name."""

    name = "namespace"

    def convert(self, value: str, param: Any, ctx: Any) -> str:
        """Validates the name and returns it unchanged."""
        if not is_namespace(value):
            self._refuse(value, GRAMMAR_HINT, param, ctx)
        return value


class Name(Namespace):
    """The name of a federation, organisation, node or agent, which has the same syntax."""

    name = "name"


class DeltaIdPrefix(_Checked):
    """The first hexadecimal digits of an id, at least six."""

    name = "id"

    def convert(self, value: str, param: Any, ctx: Any) -> str:
        """Validates the prefix and returns it in lower case."""
        lowered = value.lower()
        low, high = ID_CHARACTERS
        if not re.fullmatch(rf"[0-9a-f]{{{low},{high}}}", lowered):
            self._refuse(value, f"an id is {low} to {high} hexadecimal digits", param, ctx)
        return lowered


class Moment(_Checked):
    """An ISO 8601 date or time, in UTC unless it has an offset."""

    name = "moment"

    def convert(self, value: str | int, param: Any, ctx: Any) -> int:
        """Returns milliseconds since the Unix epoch."""
        from hive.graph.model import parse_time

        if isinstance(value, int):
            return value
        try:
            moment_ms = parse_time(value, "time")
        except ConfigError:
            self.fail(
                f"{value!r}: use the form 2026-05-17 or 2026-05-17T10:30:00+02:00", param, ctx
            )
        if moment_ms < 0:
            self._refuse(value, "times before 1970 cannot be stored", param, ctx)
        return moment_ms


class Allow(_Checked):
    """`PREFIX=ACTION,ACTION`: one narrowed capability."""

    name = "capability"

    def convert(self, value: str | dict[str, Any], param: Any, ctx: Any) -> dict[str, Any]:
        """Returns the namespace prefix and the action names."""
        if isinstance(value, dict):
            return value
        prefix, separator, names = value.partition("=")
        actions = list(ACTIONS) if names == "all" else [name for name in names.split(",") if name]
        if not separator or not actions or not set(actions) <= set(ACTIONS):
            self._refuse(value, CAPABILITY_HINT, param, ctx)
        if prefix and not is_namespace(prefix):
            self._refuse(value, GRAMMAR_HINT, param, ctx)
        return {"prefix": prefix, "actions": actions}


class Seed(_Checked):
    """`host:port`, numeric or a DNS name."""

    name = "host:port"

    def convert(self, value: str, param: Any, ctx: Any) -> str:
        """Validates the address and returns it unchanged."""
        from hive.addresses import parse_seed

        try:
            parse_seed(value)
        except ConfigError as error:
            self._refuse(value, error.hint, param, ctx)
        return value


class NodeRoute(Seed):
    """A `Seed`, or a relay's address followed by `/` and a peer id."""

    def convert(self, value: str, param: Any, ctx: Any) -> str:
        """Validates the route and returns it unchanged."""
        from hive.node.relay.routes import Route

        try:
            route = Route.parse(value)
        except ConfigError as error:
            self._refuse(value, error.hint, param, ctx)
        if route.address or not route.target:
            super().convert(route.address, param, ctx)
        return value


class Address(_Checked):
    """`host:port`, numeric."""

    name = "host:port"

    def convert(self, value: str, param: Any, ctx: Any) -> str:
        """Validates the address and returns it unchanged."""
        from hive.addresses import parse_address

        try:
            parse_address(value)
        except ConfigError as error:
            self._refuse(value, error.hint, param, ctx)
        return value


class Cell(_Checked):
    """`cluster/cell`, or the name of a cluster of one cell."""

    name = "cluster/cell"

    def convert(self, value: str, param: Any, ctx: Any) -> str:
        """Validates the cell name and returns it unchanged."""
        from hive.node.placement import require_cell

        try:
            require_cell(value)
        except ConfigError as error:
            self._refuse(value, error.hint, param, ctx)
        return value


class UserPath(click.Path):
    """A path that may start with `~/`. `HiveCommand` uses it in place of any `click.Path`."""

    @classmethod
    def like(cls, plain: click.Path) -> UserPath:
        """The type with the same checks."""
        made = cls()
        vars(made).update(vars(plain))
        return made

    def convert(self, value: Any, param: Any, ctx: Any) -> Any:
        """Expands the path before it is checked."""
        try:
            expanded = read_path(value) if "~" in str(value) else value
        except ConfigError as error:
            self.fail(f"{error}; {error.hint}", param, ctx)
        return super().convert(expanded, param, ctx)


class NamedPath(UserPath):
    """A non-empty path, so that an unset shell variable does not select the current directory."""

    def convert(self, value: Any, param: Any, ctx: Any) -> Any:
        """Rejects an empty path."""
        if value == "":
            self.fail("the path is empty; check for an unset shell variable", param, ctx)
        return super().convert(value, param, ctx)


CELL: Final = Cell()
NAMESPACE: Final = Namespace()
NAME: Final = Name()
DELTA_ID: Final = DeltaIdPrefix()
MOMENT: Final = Moment()
ALLOW: Final = Allow()
ADDRESS: Final = Address()
SEED: Final = Seed()
NEW_FILE: Final = NamedPath(path_type=Path, dir_okay=False)
OLD_FILE: Final = click.Path(path_type=Path, dir_okay=False, exists=True, readable=True)


def read_text(argument: str, *, verbatim: bool = False) -> str:
    """The text to remember: the argument, or stdin where it is `-`; checked."""
    if argument != "-":
        return argument if verbatim else checked_text(argument, "the text")
    untrusted = sys.stdin.buffer.read(TEXT_BYTES_MAX + 1)
    if len(untrusted) > TEXT_BYTES_MAX:
        raise too_large("the text on stdin")
    try:
        text = untrusted.decode("utf-8")
        return text if verbatim else checked_text(text, "the text on stdin")
    except UnicodeDecodeError as error:
        raise ConfigError(
            f"the text on stdin is not UTF-8 at byte {error.start}",
            hint="convert it to UTF-8 first",
        ) from None


def checked_text(text: str, what: str) -> str:
    """The text in normal form C; `ConfigError` where empty, `DeltaTooLarge` where too long."""
    try:
        normal = unicodedata.normalize("NFC", text)
        size = len(normal.encode("utf-8"))
    except UnicodeEncodeError:
        raise ConfigError(f"{what} is not valid text", hint="use UTF-8 text") from None
    if not normal.strip():
        raise ConfigError(f"{what} is empty", hint="provide some text")
    if size > TEXT_BYTES_MAX:
        raise too_large(what, size)
    return normal


def too_large(what: str, size: int = 0) -> DeltaTooLarge:
    """The error for a text that exceeds `TEXT_BYTES_MAX`."""
    found = f"{size:,} bytes" if size else f"more than {TEXT_BYTES_MAX:,} bytes"
    return DeltaTooLarge(
        f"{what} is {found}; the limit is {TEXT_BYTES_MAX:,}",
        hint="split the text, or save it to a file and use `hive import`",
    )


def checked_prefix(prefix: str) -> str:
    """Validates a namespace prefix. An empty one means all namespaces."""
    if prefix and not is_namespace(prefix):
        raise ConfigError(f"{prefix!r} is not a valid namespace", hint=GRAMMAR_HINT)
    return prefix


def checked_label(text: str, what: str, bytes_max: int) -> str:
    """A short text such as a source or a tag, in normal form C."""
    normal = unicodedata.normalize("NFC", text)
    try:
        size = len(normal.encode("utf-8"))
    except UnicodeEncodeError:
        raise ConfigError(f"{what} is not valid text", hint="use UTF-8 text") from None
    if size > bytes_max:
        raise ConfigError(f"{what} exceeds {bytes_max} bytes", hint="shorten it")
    return normal


def checked_tags(tags: tuple[str, ...]) -> list[str]:
    """Tags, bounded in number and size."""
    if len(tags) > TAG_COUNT_MAX:
        raise ConfigError(f"{len(tags)} tags; the limit is {TAG_COUNT_MAX}", hint="use fewer tags")
    return [checked_label(tag, "a tag", TAG_BYTES_MAX) for tag in tags]


def read_file_bounded(path: Path, bytes_max: int) -> bytes:
    """A file's bytes, `-` being stdin; `ConfigError` where it cannot be read or is too long."""
    try:
        if str(path) == "-":
            content = sys.stdin.buffer.read(bytes_max + 1)
        else:
            with path.open("rb") as file:
                content = file.read(bytes_max + 1)
    except OSError as error:
        raise ConfigError(
            f"{path} cannot be read: {error.strerror}", hint="check the path and its permissions"
        ) from None
    if len(content) > bytes_max:
        raise ConfigError(
            f"{path} exceeds {bytes_max:,} bytes", hint="check that this is the right file"
        )
    return content


_UNIT_S: Final = {"s": 1, "m": 60, "h": 3_600, "d": 86_400, "w": 7 * 86_400}


class Duration(_ParamType):
    """Seconds, from a text such as `12h`. A number without a unit needs the type `plain`."""

    name = "duration"

    def __init__(self, plain: _ParamType | None = None) -> None:
        self._plain = plain

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        if found := re.fullmatch("([1-9][0-9]{0,9})([smhdw])", str(value)):
            return int(found[1]) * _UNIT_S[found[2]]
        if self._plain is None or str(value)[-1:].isalpha():
            self.fail("write a number and a unit, such as 90s, 15m, 12h, 30d or 4w", param, ctx)
        return self._plain.convert(value, param, ctx)
