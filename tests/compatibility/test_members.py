"""The mechanism that applies the rows of `hive/compat/members.txt`."""

from dataclasses import dataclass
from types import SimpleNamespace

import pytest

from hive.compat import members
from hive.protocol.core import Core

doubled = property(lambda self: 2 * self.size)


@pytest.fixture
def module():
    @dataclass(slots=True)
    class Box:
        size: int
        inner: object = None

        def grow(self, by):
            return self.size + by

        @classmethod
        def of(cls, size):
            return cls(size)

    return SimpleNamespace(Box=Box)


def test_old_attribute_reads_and_writes_a_dotted_path(module):
    members.apply(module, "Box.depth", "inner.size")
    box = module.Box(1, module.Box(2))
    box.depth += 1
    assert (box.depth, box.inner.size, box.size) == (3, 3, 1)


def test_old_method_works_on_the_instance_and_on_the_class(module):
    members.apply(module, "Box.swell", "grow")
    box = module.Box(1)
    assert box.swell(2) == module.Box.swell(box, 2) == 3
    members.apply(module, "Box.swell(step)", "by")
    assert box.swell(step=2) == 3


def test_removed_member_is_served_from_another_module(module):
    members.apply(module, "Box.twice", f"{__name__}:doubled")
    assert module.Box(4).twice == 8


def test_old_keywords_are_accepted_beside_the_new_ones(module):
    members.apply(module, "Box.__init__(bulk)", "size")
    members.apply(module, "Box.of(bulk)", "size")
    assert module.Box(bulk=2) == module.Box(size=2) == module.Box.of(bulk=2)


def grow_twice(self, by, again):
    return self.grow(by + again)


def test_only_a_call_that_does_not_fit_goes_to_the_adapter(module):
    members.apply(module, "Box.grow(...)", f"{__name__}:grow_twice")
    assert (module.Box(1).grow(2), module.Box(1).grow(2, again=3)) == (3, 6)
    with pytest.raises(TypeError, match="unsupported operand"):
        module.Box(1).grow("2")


def test_a_call_that_fits_no_form_is_told_the_current_signature():
    with pytest.raises(TypeError, match=r"Core.__init__\(\) missing") as caught:
        Core()
    assert "'law'" not in str(caught.value)
