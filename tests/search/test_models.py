import subprocess
import sys

import pytest

from hive.errors import ConfigError
from hive.search import models


def test_a_missing_extra_is_named(monkeypatch):
    monkeypatch.setattr(models, "MINILM_PACKAGES", ("no_such_wheel",))
    models.require_installed("wordllama")
    for name, reranks in (("minilm", False), ("multilingual", False), ("wordllama", True)):
        with pytest.raises(ConfigError, match="no_such_wheel"):
            models.require_installed(name, reranks=reranks)


def test_reading_settings_imports_nothing_heavy():
    code = (
        "import sys; from hive.search.models import require_installed;"
        "require_installed('wordllama');"
        "assert not {'numpy', 'onnx', 'onnxruntime', 'huggingface_hub'} & set(sys.modules)"
    )
    subprocess.run([sys.executable, "-c", code], check=True)


def test_the_cache_follows_xdg(tmp_path):
    assert models.cache_directory({"XDG_CACHE_HOME": str(tmp_path)}) == tmp_path / "hive"
    assert models.cache_directory({}) == models.cache_directory({"XDG_CACHE_HOME": "relative"})
