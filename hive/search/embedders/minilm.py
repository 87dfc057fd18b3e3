"""Transformer embedders and the cross-encoder of the `[minilm]` extra, run by onnxruntime.

The publisher's weights are checked against a pinned hash, converted once to an 8-bit ONNX graph
and cached. No code from the hub is run. Floating-point results differ slightly between CPUs, so
answers that use these models are never marked exact.
"""

from __future__ import annotations

import hashlib
import os
import re
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from hive.errors import ConfigError, StoreError
from hive.files import replace_file
from hive.search.embedders import minilm_onnx
from hive.search.embedders.hub import ENGLISH_MODEL, RERANKING_MODEL, TOKENIZER, WEIGHTS, Model
from hive.search.embedders.static import normalised
from hive.search.storage.snapshots import SnapshotBroken, file_digest, read_checked

DIMENSIONS: Final = minilm_onnx.WIDTH
FRACTION_BITS: Final = 20
THREADS: Final = 1
"""One thread sums in a fixed order and leaves the other cores to the node."""
CHARACTERS_MAX: Final = 4_096
"""More than fills any model's window; the rest of a text is not tokenised."""
CACHE_HINT: Final = "free disk space, or set XDG_CACHE_HOME to another directory"

_WORD: Final = re.compile(r"[^\W_]")
_CAMEL: Final = re.compile(r"([a-z])([A-Z])")


class Encoder:
    """A model and its tokenizer, loaded on first use. Thread-safe."""

    def __init__(self, model: Model, folder: Path | None, cache: Path) -> None:
        self._model, self._folder, self._cache = model, folder, cache
        self._loading = threading.Lock()
        self._loaded: tuple[Any, Any] | None = None

    def __call__(self, *texts: str) -> NDArray[np.float32]:
        """An embedder's output for one text, or a cross-encoder's for two."""
        with self._loading:
            tokenizer, session = self._loaded = self._loaded or self._load()
        clean = (text[:CHARACTERS_MAX].encode("utf-8", "replace").decode() for text in texts)
        spaced = [_CAMEL.sub(r"\1 \2", text) for text in clean]
        tokens = tokenizer.encode(spaced if len(spaced) > 1 else spaced[0])
        inputs = {minilm_onnx.INPUT: np.array(tokens.ids, dtype=np.int64)}
        if len(texts) > 1:
            inputs[minilm_onnx.SEGMENTS] = np.array(tokens.type_ids, dtype=np.int64)
        output: NDArray[np.float32] = session.run(None, inputs)[0]
        return output

    def _load(self) -> tuple[Any, Any]:
        model, folder = self._model, self._model.locate(self._folder)
        graph = graph_bytes(folder / WEIGHTS, self._cache / f"{model.name}.int8-2", model)

        from tokenizers import Tokenizer, Truncation

        try:
            tokenizer = Tokenizer.from_file(folder / TOKENIZER)
            tokenizer.padding = None
            tokenizer.truncation = Truncation(model.tokens_max)
            compiled = tokenizer.compile()
        except (OSError, ValueError) as error:
            raise ConfigError(
                f"cannot read {folder / TOKENIZER}: {error}", hint=model.hint
            ) from error
        return compiled, open_session(graph)


def open_session(graph: bytes | str) -> Any:
    """An onnxruntime session for a serialised graph or a path."""
    import onnxruntime

    onnxruntime.disable_telemetry_events()
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = options.inter_op_num_threads = THREADS
    return onnxruntime.InferenceSession(graph, options, ["CPUExecutionProvider"])


class MiniLmEmbedder:
    """An `Embedder` that mean-pools a MiniLM encoder."""

    name = "all-minilm-l6-v2/int8/1"
    dimensions = DIMENSIONS
    is_reproducible = False

    def __init__(self, model: Path | None, cache: Path, variant: Model) -> None:
        """`model` is the folder with the files, or None for the hub. `cache` keeps the graph."""
        self.name = f"{variant.name.lower()}/int8/1"
        self.languages = variant.languages
        self._encode = Encoder(variant, model, cache)

    def embed(self, texts: Sequence[str]) -> NDArray[np.int8]:
        """One row per text, of length 512, with components clipped to ±127."""
        vectors = np.zeros((len(texts), DIMENSIONS), dtype=np.int8)
        for row, text in enumerate(texts):
            if _WORD.search(text):
                fixed = np.rint(self._encode(text).astype(np.float64) * (1 << FRACTION_BITS))
                vectors[row] = normalised(fixed.astype(np.int64))
        return vectors


class CrossEncoder:
    """A `Reranker` for English text."""

    def __init__(self, folder: Path | None, cache: Path, depth: int) -> None:
        self.depth = depth
        self._encode = Encoder(RERANKING_MODEL, folder, cache)

    def relevance(self, query: str, text: str) -> float:
        """The model's logit."""
        return float(self._encode(query, text).item())


def graph_bytes(weights: Path, kept: Path, model: Model = ENGLISH_MODEL) -> bytes:
    """The ONNX graph cached at `kept`. It is rebuilt if missing or damaged."""
    if file_digest(weights) != model.weights_sha256:
        raise ConfigError(f"{weights} is not the published {model.name}", hint=model.hint)
    try:
        return bytes(read_checked(kept))
    except SnapshotBroken:
        graph = minilm_onnx.build(weights)
    _keep(graph + hashlib.sha256(graph).digest(), kept)
    return graph


def _keep(graph: bytes, kept: Path) -> None:
    partial = kept.with_name(f"{kept.name}.{os.getpid()}.new")
    try:
        kept.parent.mkdir(parents=True, exist_ok=True)
        replace_file(kept, graph, temporary=partial)
    except OSError as error:
        raise StoreError(f"cannot save {kept}: {error.strerror}", hint=CACHE_HINT) from None
