from __future__ import annotations

import pytest

from hive.errors import NotPermitted
from hive.trust.capability import RECALL
from hive.trust.identity.issuing import narrowed
from tests.support.trust.trust_federation import capability


def test_narrowing_inherits_unset_regions_and_refuses_excess_rights() -> None:
    held = (capability(),)
    open_ended = capability("acme/x", RECALL, regions=(), assertions=())
    assert narrowed(held, [open_ended])[0].regions == ("eu", "us")
    for wanted in (capability("bell"), capability(regions=("cn",)), capability(assertions=("x",))):
        with pytest.raises(NotPermitted) as caught:
            narrowed(held, [wanted])
        assert "acme" in caught.value.hint
