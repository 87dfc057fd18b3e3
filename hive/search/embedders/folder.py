"""Runs an embedding model from a folder in the layout of sentence-transformers.

The folder has `tokenizer.json`, and either an ONNX export or the safetensors weights of a BERT
encoder, which are converted as MiniLM's are. No code from the folder is run.
"""

from __future__ import annotations

import json
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

import numpy as np

from hive.search.embedders import minilm_onnx
from hive.search.embedders.calibration import Floats
from hive.search.embedders.errors import ModelUnavailable
from hive.search.embedders.hub import FOLDER_HINT, TOKENIZER, WEIGHTS, weights_in
from hive.search.embedders.minilm import open_session

TOKENS_MAX: Final = 512
SENTENCE_OUTPUT: Final = "sentence_embedding"


class FolderModel:
    """A `Source`, loaded on first use. Thread-safe."""

    def __init__(self, folder: Path) -> None:
        self._folder, self._weights = folder, weights_in(folder)
        found = self._weights.stat()  # hashing the weights would add a second to every start
        self.identity = f"{folder.name} {found.st_size} {int(found.st_mtime)}"
        self._loading = threading.Lock()
        self._loaded: tuple[Any, Any, slice] | None = None

    def encode(self, texts: Sequence[str]) -> Floats:
        """One row for each text. Raises `ModelUnavailable`."""
        try:
            with self._loading:
                loaded = self._loaded = self._loaded or self._load()
            return np.array([_run(*loaded, text) for text in texts])
        except Exception as error:  # tokenizers and onnxruntime raise nothing more specific
            message = f"cannot run the model {self._folder.name}: {str(error)[:200]}"
            raise ModelUnavailable(message, hint=FOLDER_HINT) from error

    def _load(self) -> tuple[Any, Any, slice]:
        """The tokenizer, the session, and the tokens whose states are averaged."""
        from tokenizers import Tokenizer

        config, pooling = self._json("config.json"), self._json("1_Pooling/config.json")
        tokenizer = Tokenizer.from_file(str(self._folder / TOKENIZER))
        tokenizer.no_padding()
        window = self._json("sentence_bert_config.json").get("max_seq_length")
        window = window or config.get("max_position_embeddings", TOKENS_MAX)
        tokenizer.enable_truncation(min(TOKENS_MAX, window))
        graph: str | bytes = str(self._weights)
        if self._weights.name == WEIGHTS:
            positions = config.get("position_embedding_type", "absolute")
            if (config.get("model_type"), config.get("hidden_act"), positions) != (
                "bert",
                "gelu",
                "absolute",
            ):
                raise ValueError("config.json does not describe a BERT encoder")
            graph = minilm_onnx.build_unpooled(self._weights, config["num_attention_heads"])
        pooled = slice(None)
        if pooling.get("pooling_mode_cls_token") or pooling.get("pooling_mode") == "cls":
            pooled = slice(1)
        elif pooling.get("pooling_mode_lasttoken") or pooling.get("pooling_mode") == "lasttoken":
            pooled = slice(-1, None)
        return tokenizer, open_session(graph), pooled

    def _json(self, name: str) -> dict[str, Any]:
        path = self._folder / name
        return dict(json.loads(path.read_bytes())) if path.is_file() else {}


def _run(tokenizer: Any, session: Any, pooled: slice, text: str) -> Floats:
    ids = np.array([tokenizer.encode(text.encode("utf-8", "replace").decode()).ids], np.int64)
    known = {
        minilm_onnx.INPUT: ids[0],
        "input_ids": ids,
        "attention_mask": np.ones_like(ids),
        "token_type_ids": np.zeros_like(ids),
        "position_ids": np.arange(ids.size)[None],
    }
    inputs = {each.name: known[each.name] for each in session.get_inputs() if each.name in known}
    names = [each.name for each in session.get_outputs()]
    (states,) = session.run([SENTENCE_OUTPUT if SENTENCE_OUTPUT in names else names[0]], inputs)
    vector: Floats = states.reshape(-1, states.shape[-1])[pooled].mean(axis=0, dtype=np.float32)
    if not np.isfinite(vector).all():
        raise ValueError("its output is not finite")
    return vector
