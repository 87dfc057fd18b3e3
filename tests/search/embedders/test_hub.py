import pytest

from hive.errors import ConfigError
from hive.search.embedders.hub import ENGLISH_MODEL, TOKENIZER, WEIGHTS
from hive.search.embedders.minilm import MiniLmEmbedder


def test_missing_and_wrong_files_are_refused(tmp_path, offline):
    offline()
    with pytest.raises(ConfigError, match="cannot download"):
        MiniLmEmbedder(None, tmp_path, variant=ENGLISH_MODEL).embed(["x"])
    with pytest.raises(ConfigError, match="is not in"):
        MiniLmEmbedder(tmp_path, tmp_path, variant=ENGLISH_MODEL).embed(["x"])
    for name in (WEIGHTS, TOKENIZER):
        (tmp_path / name).write_text("{}")
    with pytest.raises(ConfigError, match="not the published"):
        MiniLmEmbedder(tmp_path, tmp_path, variant=ENGLISH_MODEL).embed(["x"])
