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
_TIME_HINT: Final = "use the form 2026-05-17, 2026-05-17T10:30:00+02:00, today or 2h"
_DURATION_HINT: Final = "write a number and a unit, such as 90s, 15m, 12h, 30d or 4w"
_ADDRESS_HINT: Final = "use a numeric address and a port, such as 127.0.0.1:7440 or [::1]:7440"
_TIMES_IN_WORDS: Final = "times in words"
"""In a context's `meta`: the exact time for each option that was given in words."""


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


class Time(_Checked):
    """An ISO 8601 date or time, or a time in words such as `yesterday` or `2 hours ago`.

    The parameter's name decides whether a period such as `yesterday` means its start or its end.
    """

    name = "time"

    def convert(self, value: Any, param: Any, ctx: Any) -> Any:
        """Returns ISO 8601 for words. The node checks numbers, which may be Unix seconds."""
        from hive.api.values import time_from_words

        if not re.search("[A-Za-z]", value) or value == "now":
            return value
        try:
            exact = time_from_words(param.name, value)
        except ConfigError as error:
            self.fail(f"{value!r} is ambiguous: {error.hint}", param, ctx)
        if exact is None:
            self._milliseconds(value, param, ctx)
            return value
        ctx.meta.setdefault(_TIMES_IN_WORDS, {})[param.opts[-1]] = exact
        return exact

    def _milliseconds(self, text: str, param: Any, ctx: Any) -> int:
        from hive.api.calls.times import time_of

        try:
            return time_of(text, "time") or 0
        except ConfigError:
            self.fail(f"{text!r} is not a valid time: {_TIME_HINT}", param, ctx)


class Moment(Time):
    """A `Time` for an operation that takes a number."""

    def convert(self, value: Any, param: Any, ctx: Any) -> int | str:
        """Returns milliseconds since the Unix epoch, or ISO 8601 for a time in early 1970."""
        from hive.api.calls.times import time_argument

        if isinstance(value, int):
            return value
        moment_ms = self._milliseconds(super().convert(value, param, ctx), param, ctx)
        if moment_ms < 0:
            self._refuse(value, "times before 1970 cannot be stored", param, ctx)
        return time_argument(moment_ms)


def next_page_options(cursor: str) -> str:
    """The options that continue a listing. A time such as `2h` will have moved by then."""
    times = click.get_current_context().meta.get(_TIMES_IN_WORDS, {})
    exact = " ".join(f"{flag} {time}" for flag, time in times.items())
    return f"--cursor {cursor}" + (f" (and use {exact})" if exact else "")


class Allow(_Checked):
    """`PREFIX=ACTION,ACTION`: one narrowed capability."""

    name = "capability"

    def convert(self, value: str | dict[str, Any], param: Any, ctx: Any) -> dict[str, Any]:
        """Returns the namespace prefix and the action names."""
        from hive.api.values import comma_separated

        if isinstance(value, dict):
            return value
        prefix, separator, names = value.partition("=")
        actions = list(ACTIONS) if names == "all" else comma_separated(names)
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
    """`host:port` to listen on. The host is numeric, or `localhost`."""

    name = "host:port"

    def __init__(self, *, may_be_empty: bool = False) -> None:
        self._may_be_empty = may_be_empty

    def convert(self, value: str, param: Any, ctx: Any) -> str:
        """Validates the address and returns it with a numeric host."""
        from hive.addresses import parse_address

        if not value and self._may_be_empty:
            return value
        numeric = re.sub("^localhost:", "127.0.0.1:", value)
        try:
            parse_address(numeric)
        except ConfigError:
            self._refuse(value, _ADDRESS_HINT, param, ctx)
        return numeric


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
TIME: Final = Time()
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


def _counted_in(unit_s: int, value: Any, param: Any, ctx: Any) -> Any:
    """A duration such as `12h` as a number of units of `unit_s` seconds. A number is unchanged."""
    if not (isinstance(value, str) and value[-1:].isalpha()) or value == "inf":
        return value
    from hive.api.values import duration_s

    try:
        seconds = duration_s("duration", value)
    except ConfigError as error:
        raise click.BadParameter(f"{value!r} is ambiguous: {error.hint}", ctx, param) from None
    if seconds is None:
        raise click.BadParameter(f"{value!r}: {_DURATION_HINT}", ctx, param)
    return round(seconds, 3) / unit_s


class Seconds(click.FloatRange):
    """A number of seconds, or a duration such as `5m`."""

    def convert(self, value: Any, param: Any, ctx: Any) -> Any:
        """Returns seconds, within the range."""
        return super().convert(_counted_in(1, value, param, ctx), param, ctx)


class WholeSeconds(click.IntRange):
    """A whole number of seconds, or a duration such as `5m`."""

    unit_s = 1
    unit_hint = "use whole seconds, such as 90s"

    def convert(self, value: Any, param: Any, ctx: Any) -> Any:
        """Returns a number of units, within the range."""
        count = _counted_in(self.unit_s, value, param, ctx)
        if isinstance(count, float) and not count.is_integer():
            self.fail(f"{value!r}: {self.unit_hint}", param, ctx)
        return super().convert(count, param, ctx)


class WholeHours(WholeSeconds):
    """A whole number of hours, or a duration such as `1d`."""

    unit_s = 3_600
    unit_hint = "use whole hours, such as 1h"


class Duration(_ParamType):
    """Seconds, from a text such as `12h`. A number without a unit needs the type `plain`."""

    name = "duration"

    def __init__(self, plain: _ParamType | None = None) -> None:
        self._plain = plain

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Returns seconds. Without `plain`, zero is refused: operations read it as no limit."""
        if self._plain is None and not str(value)[-1:].isalpha():
            self.fail(f"{value!r}: {_DURATION_HINT}", param, ctx)
        return (self._plain or WholeSeconds(min=1)).convert(value, param, ctx)
