"""Lazy and standard dataclasses behave alike, whichever method is used first."""

from __future__ import annotations

import copy
import dataclasses
import inspect
import pickle
from dataclasses import InitVar, field
from typing import ClassVar

import pytest

from hive import lazy_dataclass


def declare(decorator, options):
    @decorator(**options)
    class Point:
        LABEL: ClassVar[str] = "point"
        x: int
        scale: InitVar[int] = 2
        tags: tuple[str, ...] = field(default_factory=tuple)
        secret: str = field(default="", repr=False, compare=False)
        scaled: int = field(init=False)
        fixed: int = field(init=False, default=7)

        def __post_init__(self, scale):
            object.__setattr__(self, "scaled", self.x * scale)

    return Point


def inherited(cls, *, frozen):
    @dataclasses.dataclass(frozen=frozen)
    class Child(cls):
        y: int = 3

    return Child(x=1)


USES = {
    "keywords": lambda cls: cls(x=1, scale=3, secret="s"),
    "positions": lambda cls: cls(1),
    "missing argument": lambda cls: cls(),
    "equality": lambda cls: [cls(x=1) == other for other in (cls(x=1, secret="s"), cls(x=2), 1)],
    "order": lambda cls: cls(x=1) < cls(x=2),
    "hash": lambda cls: [hash(point) == hash(cls(x=1)) for point in [cls(x=1)]],
    "assignment": lambda cls: setattr(cls(x=1), "x", 2),
    "deletion": lambda cls: delattr(cls(x=1), "x"),
    "replace": lambda cls: dataclasses.replace(cls(x=1), x=2, scale=5),
    "fields": lambda cls: dataclasses.fields(cls),
    "asdict": lambda cls: dataclasses.asdict(cls(x=1)),
    "copy": lambda cls: copy.deepcopy(cls(x=1)),
    "signature": inspect.signature,
    "layout": lambda cls: (cls.__match_args__, cls.__dataclass_params__, cls.__slots__),
    "members": lambda cls: sorted(vars(cls)),
    "plain subclass": lambda cls: type("Child", (cls,), {})(x=1),
    "frozen subclass": lambda cls: inherited(cls, frozen=True),
    "mutable subclass": lambda cls: inherited(cls, frozen=False),
}


def outcome(use, cls):
    try:
        return repr(use(cls))
    except (TypeError, AttributeError) as error:
        return repr(error)


@pytest.mark.parametrize(
    "options",
    [
        {"slots": True},
        {"slots": True, "frozen": True},
        {"slots": True, "frozen": True, "kw_only": True},
        {"slots": True, "order": True},
        {"slots": True, "eq": False},
        {"slots": True, "eq": False, "frozen": True},
    ],
    ids=str,
)
def test_a_class_behaves_like_a_standard_dataclass(options):
    standard = declare(dataclasses.dataclass, options)
    for name, use in USES.items():
        lazy = declare(lazy_dataclass.dataclass, options)
        assert outcome(use, lazy) == outcome(use, declare(dataclasses.dataclass, options)), name
        assert repr(lazy(x=1)) == repr(standard(x=1))


@lazy_dataclass.dataclass(frozen=True, slots=True)
class Key:
    name: str


def test_a_method_is_generated_by_its_first_use():
    assert not inspect.isfunction(vars(Key)["__init__"])
    assert pickle.loads(pickle.dumps(Key("a"))) == Key("a")
    assert inspect.isfunction(vars(Key)["__init__"])
    assert not inspect.isfunction(vars(Key)["__repr__"])


def test_a_hand_written_method_is_kept():
    @lazy_dataclass.dataclass(frozen=True, slots=True)
    class Secret:
        value: str

        def __repr__(self):
            return "hidden"

    assert repr(Secret("s")) == "hidden"


def test_fields_are_read_on_first_use():
    made = declare(lazy_dataclass.dataclass, {"frozen": True, "slots": True})
    assert not isinstance(vars(made)["__dataclass_fields__"], dict)
    assert tuple(each.name for each in dataclasses.fields(made)) == made.__slots__
