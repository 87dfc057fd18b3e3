from __future__ import annotations

import pytest

from hive.errors import ConfigError
from hive.policy.rules import CapabilityRules


def test_the_shortest_retention_of_nested_prefixes_applies() -> None:
    law = CapabilityRules(lives_ms={"acme": 50, "acme/chat": 20, "acme/chat/kept": 90})
    assert law.life_ms("acme/notes") == 50
    assert law.life_ms("acme/chat") == law.life_ms("acme/chat/kept") == 20
    assert law.life_ms("acmex") == law.life_ms("bell") == 0


@pytest.mark.parametrize(
    ("residency", "lives_ms"),
    [({"acme": ("eu",), "acme/x": ("us",)}, {}), ({"acme": ()}, {}), ({}, {"acme": 0})],
)
def test_empty_or_contradictory_settings_are_refused(
    residency: dict[str, tuple[str, ...]], lives_ms: dict[str, int]
) -> None:
    """Contradictory regions would otherwise mean that every region may hold the namespace."""
    with pytest.raises(ConfigError) as caught:
        CapabilityRules(residency, lives_ms)
    assert caught.value.hint
