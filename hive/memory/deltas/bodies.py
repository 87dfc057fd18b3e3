"""The body schema of each delta kind.

A body starts with a random 32-byte salt, so an erased text cannot be guessed from its commitment.
Validity bounds are Unix milliseconds of *valid time* (when the fact was true); 0 means unbounded.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Annotated, Any, Final, TypeVar

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.attributes import ATTRIBUTES
from hive.memory.deltas.audit import ReadsBody
from hive.memory.deltas.delta import BODY_BYTES_MAX, SALT_BYTES, Kind
from hive.memory.deltas.metadata import METADATA_BYTES_MAX, PRIORITY_MAX
from hive.wire.codec import Array, Flag, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, DeltaId
from hive.wire.schema import Part, Record, record, version_of_untrusted

TEXT_BYTES_MAX: Final = 64 * 1_024
NAME_TEXT_BYTES_MAX: Final = 1_024
KEY_BYTES_MAX: Final = 16 * 1_024
TAG_COUNT_MAX: Final = 32
TAG_BYTES_MAX: Final = 128
ALIAS_COUNT_MAX: Final = 64
TARGET_COUNT_MAX: Final = 256
PPM: Final = 1_000_000
REMOVED: Final = "[removed]"
"""An update with this text withdraws a memory but keeps its history."""

_Salt = Annotated[bytes, Octets(SALT_BYTES, SALT_BYTES)]
_Name = Annotated[str, Text(NAME_TEXT_BYTES_MAX)]
_Id = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
_Ms = Annotated[int, Integer()]
_Key = Annotated[tuple[str, ...], Array(Text(KEY_BYTES_MAX), 1)]
_Targets = Annotated[tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), TARGET_COUNT_MAX)]
C = TypeVar("C", bound=type)


def _with_attributes(version: int | None = None) -> Callable[[C], C]:
    """Appends the attributes that a body version introduced, or all, to a dataclass's fields."""

    def append(cls: C) -> C:
        for name, each in ATTRIBUTES.items():
            if version in (None, each.version):
                kind = type(each.default)
                shape = {bool: Flag(), int: Integer(0, each.limit), str: Text(each.limit)}[kind]
                cls.__annotations__[name] = Annotated[kind, shape]
                setattr(cls, name, each.default)
        return cls

    return append


@record("memory-body", 1, bytes_max=BODY_BYTES_MAX)
class MemoryBody(Record):
    """The text of a memory. `source` tells the reader where it came from."""

    salt: _Salt
    text: Annotated[str, Text(TEXT_BYTES_MAX)]
    source: _Name
    tags: Annotated[tuple[str, ...], Array(Text(TAG_BYTES_MAX), TAG_COUNT_MAX)]
    valid_from_ms: _Ms
    valid_until_ms: _Ms


@record("link-body", 1, bytes_max=BODY_BYTES_MAX)
class LinkBody(Record):
    """A subject-relation-object triple, with its validity interval and its observer."""

    salt: _Salt
    subject: _Name
    relation: _Name
    object: _Name
    observed_by: _Name
    valid_from_ms: _Ms
    valid_until_ms: _Ms


@record("link-body", 2, bytes_max=BODY_BYTES_MAX)
class LinkBodyV2(Record):
    """A link whose interval may precede 1970: a bound is one signed number, or empty if open."""

    salt: _Salt
    subject: _Name
    relation: _Name
    object: _Name
    observed_by: _Name
    valid_from_ms: Annotated[tuple[int, ...], Array(Integer(-(2**63)), 1)]
    valid_until_ms: Annotated[tuple[int, ...], Array(Integer(-(2**63)), 1)]


@record("invalidate-body", 1, bytes_max=BODY_BYTES_MAX)
class InvalidateBody(Record):
    """Records when the target stopped being true. The target is not erased."""

    salt: _Salt
    target: _Id
    valid_until_ms: _Ms
    reason: _Name


@record("entity-body", 1, bytes_max=BODY_BYTES_MAX)
class EntityBody(Record):
    """Defines, merges or splits an entity: `operation` is "define", "merge" or "split"."""

    salt: _Salt
    operation: _Name
    name: _Name
    aliases: Annotated[tuple[str, ...], Array(Text(NAME_TEXT_BYTES_MAX), ALIAS_COUNT_MAX)]


@record("supersede-body", 1, bytes_max=BODY_BYTES_MAX)
class SupersedeBody(Record):
    """A newer text in place of the target's."""

    salt: _Salt
    target: _Id
    text: Annotated[str, Text(TEXT_BYTES_MAX)]
    source: _Name


@record("forget-body", 1, bytes_max=BODY_BYTES_MAX)
class ForgetBody(Record):
    """The ids, all in one namespace, whose bodies every node must erase permanently."""

    salt: _Salt
    targets: _Targets
    reason: _Name


@dataclass(frozen=True, slots=True)
@_with_attributes()
class Content:
    """What a memory or supersede body of any version says; `metadata` is JSON text."""

    text: str
    source: str = ""
    tags: tuple[str, ...] = ()
    valid_from_ms: int = 0
    valid_until_ms: int = 0
    title: str = ""
    kind: str = ""
    priority: int = 0
    confidence: float | None = None
    metadata: str = ""
    created_at_ms: int = 0
    supersedes: DeltaId | None = None
    key: str | None = None
    expires_at_ms: int = 0

    if TYPE_CHECKING:  # the attributes on which hive itself acts
        indexed: bool = True
        verbatim: bool = False

    def attributes(self) -> dict[str, Any]:
        """The attributes that differ from their defaults."""
        return {
            name: value
            for name, attribute in ATTRIBUTES.items()
            if (value := getattr(self, name)) != attribute.default
        }

    @property
    def is_removal(self) -> bool:
        """Whether this version only records that the memory was withdrawn."""
        is_literal = self.verbatim or self.key is not None
        return self.supersedes is not None and self.text == REMOVED and not is_literal


@record("memory-body", 2, bytes_max=BODY_BYTES_MAX)
class MemoryBodyV2(Record):
    """A memory with optional attributes. Absent ones are empty or 0; an absent confidence is -1."""

    salt: _Salt
    text: Annotated[str, Text(TEXT_BYTES_MAX)]
    source: _Name
    tags: Annotated[tuple[str, ...], Array(Text(TAG_BYTES_MAX), TAG_COUNT_MAX)]
    valid_from_ms: _Ms
    valid_until_ms: _Ms
    title: _Name
    kind: Annotated[str, Text(TAG_BYTES_MAX)]
    priority: Annotated[int, Integer(0, PRIORITY_MAX)]
    confidence_ppm: Annotated[int, Integer(-1, PPM)]
    metadata: Annotated[str, Text(METADATA_BYTES_MAX)]
    created_at_ms: _Ms


@record("supersede-body", 2, bytes_max=BODY_BYTES_MAX)
class SupersedeBodyV2(Record):
    """A complete new version of the target; it inherits nothing."""

    salt: _Salt
    target: _Id
    text: Annotated[str, Text(TEXT_BYTES_MAX)]
    source: _Name
    tags: Annotated[tuple[str, ...], Array(Text(TAG_BYTES_MAX), TAG_COUNT_MAX)]
    valid_from_ms: _Ms
    valid_until_ms: _Ms
    title: _Name
    kind: Annotated[str, Text(TAG_BYTES_MAX)]
    priority: Annotated[int, Integer(0, PRIORITY_MAX)]
    confidence_ppm: Annotated[int, Integer(-1, PPM)]
    metadata: Annotated[str, Text(METADATA_BYTES_MAX)]
    created_at_ms: _Ms


@record("memory-body", 3, bytes_max=BODY_BYTES_MAX)
@_with_attributes(3)
class MemoryBodyV3(MemoryBodyV2):
    """Adds a key (one string, or empty for none), an expiry and attributes."""

    key: _Key
    expires_at_ms: _Ms


@record("supersede-body", 3, bytes_max=BODY_BYTES_MAX)
@_with_attributes(3)
class SupersedeBodyV3(SupersedeBodyV2):
    """Adds the same fields as `MemoryBodyV3`. Every version of a memory repeats its key."""

    key: _Key
    expires_at_ms: _Ms


Body = (
    MemoryBody
    | MemoryBodyV2
    | LinkBody
    | LinkBodyV2
    | InvalidateBody
    | EntityBody
    | SupersedeBody
    | SupersedeBodyV2
    | ForgetBody
    | ReadsBody
)

BODY_OF: Final[dict[int, type[Body]]] = {
    Kind.MEMORY: MemoryBody,
    Kind.LINK: LinkBody,
    Kind.INVALIDATE: InvalidateBody,
    Kind.ENTITY: EntityBody,
    Kind.SUPERSEDE: SupersedeBody,
    Kind.FORGET: ForgetBody,
    Kind.READS: ReadsBody,
}
BODY_V2_OF: Final[dict[int, type[Body]]] = {
    Kind.MEMORY: MemoryBodyV2,
    Kind.LINK: LinkBodyV2,
    Kind.SUPERSEDE: SupersedeBodyV2,
}
BODY_V3_OF: Final[dict[int, type[Body]]] = {
    Kind.MEMORY: MemoryBodyV3,
    Kind.SUPERSEDE: SupersedeBodyV3,
}
BODIES_BY_VERSION: Final[dict[int, dict[int, type[Body]]]] = {
    1: BODY_OF,
    2: BODY_V2_OF,
    3: BODY_V3_OF,
}
"""For each body version, the kinds that it introduced or changed."""


def parse_body_untrusted(kind: int, untrusted: bytes) -> Body:
    """The body of a delta of this kind; raises `MalformedFrame`."""
    of_version = BODIES_BY_VERSION.get(version_of_untrusted(untrusted), BODY_OF)
    return of_version.get(kind, BODY_OF[kind]).from_body_untrusted(untrusted)


def may_have_key(encoded: bytes) -> bool:
    """Whether this version of a memory's body has the field `key`. The rest is not decoded."""
    return version_of_untrusted(encoded) >= MemoryBodyV3.VERSION


def content_of(body: Body | None) -> Content | None:
    """The content of a memory or supersede body; None for other kinds."""
    match body:
        case MemoryBody():
            return Content(
                body.text, body.source, body.tags, body.valid_from_ms, body.valid_until_ms
            )
        case SupersedeBody():
            return Content(body.text, body.source, supersedes=DeltaId(body.target))
        case MemoryBodyV2() | SupersedeBodyV2():
            return Content(
                body.text,
                body.source,
                body.tags,
                body.valid_from_ms,
                body.valid_until_ms,
                body.title,
                body.kind,
                body.priority,
                None if body.confidence_ppm < 0 else body.confidence_ppm / PPM,
                body.metadata,
                body.created_at_ms,
                DeltaId(body.target) if isinstance(body, SupersedeBodyV2) else None,
                **_version_3_fields(body),
            )
        case _:
            return None


def _version_3_fields(body: Body) -> dict[str, Any]:
    if not isinstance(body, MemoryBodyV3 | SupersedeBodyV3):
        return {}
    return {
        "key": body.key[0] if body.key else None,
        "expires_at_ms": body.expires_at_ms,
        **{name: getattr(body, name, each.default) for name, each in ATTRIBUTES.items()},
    }


def body_for(content: Content, salt: bytes) -> Body:
    """The body of the lowest version that holds the content."""
    c, target = content, content.supersedes
    basic = (c.text, c.source, c.tags, c.valid_from_ms, c.valid_until_ms)
    first = SupersedeBody(salt, target, c.text, c.source) if target else MemoryBody(salt, *basic)
    if content_of(first) == content:
        return first
    confidence_ppm = -1 if c.confidence is None else round(c.confidence * PPM)
    fields = (*basic, c.title, c.kind, c.priority, confidence_ppm, c.metadata, c.created_at_ms)
    if (attributes := c.attributes()) or c.key is not None or c.expires_at_ms:
        more = (*fields, () if c.key is None else (c.key,), c.expires_at_ms)
        version = max([MemoryBodyV3.VERSION, *(ATTRIBUTES[name].version for name in attributes)])
        declared: Mapping[int, Callable[..., Body]] = BODIES_BY_VERSION[version]
        if target:
            return declared[Kind.SUPERSEDE](salt, target, *more, **attributes)
        return declared[Kind.MEMORY](salt, *more, **attributes)
    return SupersedeBodyV2(salt, target, *fields) if target else MemoryBodyV2(salt, *fields)


def fields_of(body: Body) -> dict[str, object]:
    """The fields of a body, without its salt, as plain values; ids in hex."""
    names = [name for name in type(body)._NAMES if name != "salt"]
    return {name: _plain(getattr(body, name)) for name in names}


def _plain(value: object) -> object:
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, Part):
        return {name: _plain(getattr(value, name)) for name in type(value)._NAMES}
    if isinstance(value, tuple):
        return [_plain(item) for item in value]
    return value


def searchable_text(body: Body) -> str:
    """The text that recall indexes for a body; empty for kinds that are not searchable."""
    match body:
        case MemoryBody() | SupersedeBody():
            return body.text
        case MemoryBodyV2() | SupersedeBodyV2():
            return f"{body.title}\n{body.text}" if body.title else body.text
        case LinkBody() | LinkBodyV2():
            return f"{body.subject} {body.relation} {body.object}"
        case EntityBody():
            return " ".join((body.name, *body.aliases))
        case InvalidateBody() | ForgetBody() | ReadsBody():
            return ""
