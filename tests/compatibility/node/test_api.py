import pytest

from hive.compat.node.api import memory, require_fitting, require_items
from hive.errors import ConfigError


@pytest.mark.parametrize("arguments", [{}, {"text": 1}, {"text": "a", "colour": "red"}])
def test_arguments_are_checked_against_a_signature(arguments):
    def recall(text: str, count: int = 10): ...

    require_fitting("recall", recall, {"text": "a"})
    with pytest.raises(ConfigError, match="recall: "):
        require_fitting("recall", recall, arguments)


def test_the_released_helpers_build_and_validate_memories():
    body = memory("Otters live here.", "notes.md", ["river"], 0, 0)
    assert (body.text, body.source, body.tags) == ("Otters live here.", "notes.md", ("river",))
    with pytest.raises(ConfigError):
        require_items([{"text": 1}])
