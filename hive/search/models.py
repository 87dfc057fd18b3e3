"""Creates the models that the settings name. Every command imports this, so it stays light."""

from __future__ import annotations

import importlib.util
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

from hive.errors import ConfigError, extra_hint
from hive.paths import read_path, user_folder
from hive.search.embedders.hub import ENGLISH_MODEL, MULTILINGUAL_MODEL, RERANKING_MODEL, weights_in

if TYPE_CHECKING:
    from hive.search.embedders.custom import Source
    from hive.search.embedders.static import Embedder
    from hive.search.index import SearchIndexConfig
    from hive.search.ranking.reranking import Reranker

WORDLLAMA: Final = "wordllama"
MINILM: Final = "minilm"
MULTILINGUAL: Final = "multilingual"
TRANSFORMERS: Final = {MINILM: ENGLISH_MODEL, MULTILINGUAL: MULTILINGUAL_MODEL}
ENDPOINT: Final = "endpoint"
FOLDER: Final = "folder"
CUSTOM: Final = (ENDPOINT, FOLDER)
EMBEDDERS: Final = (WORDLLAMA, *TRANSFORMERS, *CUSTOM)
RERANK_COUNT_MAX: Final = 100
MINILM_PACKAGES: Final = ("huggingface_hub", "onnx", "onnxruntime", "tokenizers")
MINILM_HINT: Final = extra_hint("minilm")
MINILM_VECTORS_WEIGHT: Final = 14
"""Against 10 for words."""
VECTORS_WEIGHT: Final = 10
"""For the other optional models."""
MINILM_SIMILARITY_PERCENT_MIN: Final = 20


def require_installed(name: str, folder: Path | None = None, *, reranks: bool = False) -> None:
    """Raises `ConfigError` if the models need a missing package, or are not in `folder`."""
    models = [TRANSFORMERS[name]] if name in TRANSFORMERS else []
    for model in [*models, RERANKING_MODEL] if reranks else models:
        _require_packages(model.name)
        if folder is not None:
            model.locate(folder)


def require_folder(folder: Path) -> None:
    """Raises `ConfigError` if a user's own model lacks a file or a package."""
    _require_packages(folder.name)
    weights_in(folder)


def _require_packages(model: str) -> None:
    if missing := [each for each in MINILM_PACKAGES if not importlib.util.find_spec(each)]:
        message = f"{model} needs packages that are not installed: {', '.join(missing)}"
        raise ConfigError(message, hint=MINILM_HINT)


def cache_directory(environment: Mapping[str, str]) -> Path:
    """The user's cache for hive."""
    named = environment.get("XDG_CACHE_HOME", "")
    # a relative path is to be ignored (XDG base directories)
    base = read_path(named) if named.startswith(("/", "~/")) else user_folder() / ".cache"
    return base / "hive"


def make_embedder(
    name: str, cache: Path, folder: Path | None = None
) -> tuple[Embedder, SearchIndexConfig]:
    """The named embedder and the index settings that suit it. `folder` replaces the hub."""
    from hive.memory.queries.ranking import RankingConfig
    from hive.search.index import SearchIndexConfig

    if name in TRANSFORMERS:
        from hive.search.embedders.minilm import MiniLmEmbedder

        ranking = RankingConfig(
            vectors_weight=MINILM_VECTORS_WEIGHT if name == MINILM else VECTORS_WEIGHT,
            similarity_percent_min=MINILM_SIMILARITY_PERCENT_MIN,
        )
        embedder = MiniLmEmbedder(folder, cache, TRANSFORMERS[name])
        return embedder, SearchIndexConfig(ranking=ranking)
    from hive.search.embedders.static import StaticEmbedder

    return StaticEmbedder(), SearchIndexConfig()


def make_custom(
    source: Source, calibration: Path | None, prefixes: tuple[str, str]
) -> tuple[Embedder, SearchIndexConfig]:
    """`make_embedder` for a user's own model, which is calibrated to MiniLM's thresholds."""
    from hive.memory.queries.ranking import RankingConfig
    from hive.search.embedders.custom import CustomEmbedder
    from hive.search.index import SearchIndexConfig

    ranking = RankingConfig(
        vectors_weight=VECTORS_WEIGHT, similarity_percent_min=MINILM_SIMILARITY_PERCENT_MIN
    )
    return CustomEmbedder(source, calibration, prefixes), SearchIndexConfig(ranking=ranking)


def make_reranker(count: int, cache: Path, folder: Path | None = None) -> Reranker | None:
    """A cross-encoder for the best `count` candidates; None if `count` is 0."""
    if not count:
        return None
    from hive.search.embedders.minilm import CrossEncoder

    return CrossEncoder(folder, cache, count)
