import pytest

from hive.errors import ConfigError
from simulations.benchmarks.search.quality import measure


@pytest.mark.parametrize(
    "text",
    [
        "",
        "[]",
        '{"links": [], "sets": {}}',
        '{"links": [], "sets": {"a": [{"text": "", "paths": []}]}}',
    ],
)
def test_a_file_without_usable_questions_is_refused(tmp_path, text):
    (file := tmp_path / "bad.graph.json").write_text(text)
    with pytest.raises(ConfigError, match=file.name):
        measure(graphs=file)
