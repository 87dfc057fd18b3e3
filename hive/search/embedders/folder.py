"""Runs an embedding model from a folder in the layout of sentence-transformers.

The folder has `tokenizer.json`, and either an ONNX export or the safetensors weights of a BERT
encoder, which are converted as MiniLM's are. No code from the folder is run. A pooling mode or a
module that is not implemented here is refused by name, because ignoring it gives other vectors.
"""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

import numpy as np

from hive.search.embedders import minilm_onnx
from hive.search.embedders.calibration import Floats
from hive.search.embedders.errors import InputRejected, ModelUnavailable
from hive.search.embedders.hub import FOLDER_HINT, TOKENIZER, WEIGHTS, weights_in
from hive.search.embedders.minilm import open_session

TOKENS_MAX: Final = 512
SENTENCE_OUTPUT: Final = "sentence_embedding"

Step = Callable[[Floats], Floats]
_POOLINGS: Final[dict[str, tuple[str, Step]]] = {
    "cls": ("cls_token", lambda states: states[0]),
    "max": ("max_tokens", lambda states: states.max(axis=0)),
    "mean": ("mean_tokens", lambda states: states.mean(axis=0)),
    "mean_sqrt_len_tokens": ("mean_sqrt_len_tokens", lambda x: x.sum(axis=0) / len(x) ** 0.5),
    "weightedmean": ("weightedmean_tokens", lambda x: np.average(x, 0, np.arange(len(x)) + 1)),
    "lasttoken": ("lasttoken", lambda states: states[-1]),
}
"""Each mode with its flag in the older layout, in the order in which several are joined."""
_ACTIVATIONS: Final[dict[str, Step]] = {"Identity": np.asarray, "Tanh": np.tanh}


class FolderModel:
    """A `Source`, loaded on first use. Thread-safe."""

    def __init__(self, folder: Path) -> None:
        self._folder, self._weights = folder, weights_in(folder)
        found = self._weights.stat()  # hashing the weights would add a second to every start
        self.identity = f"{folder.name} {found.st_size} {int(found.st_mtime)}"
        self._loading = threading.Lock()
        self._loaded: tuple[Any, Any, list[Step]] | None = None

    def encode(self, texts: Sequence[str]) -> Floats:
        """One row for each text. Raises `ModelUnavailable`."""
        try:
            with self._loading:
                loaded = self._loaded = self._loaded or self._load()
            vectors = np.array([_run(*loaded, text) for text in texts], np.float32)
        except Exception as error:  # onnxruntime raises nothing more specific
            message = f"cannot run the model {self._folder.name}: {str(error)[:200]}"
            raise ModelUnavailable(message, hint=FOLDER_HINT) from error
        if not (np.isfinite(vectors).all() and vectors.any(axis=1).all()):
            raise InputRejected(f"the model {self._folder.name} gave a vector that is not finite")
        return vectors

    def _load(self) -> tuple[Any, Any, list[Step]]:
        """The tokenizer, the session, and the steps from the tokens' states to a vector."""
        from tokenizers import Tokenizer, Truncation, normalizers

        config, own = self._json("config.json"), self._json("sentence_bert_config.json")
        tokenizer = Tokenizer.from_file(self._folder / TOKENIZER)
        tokenizer.padding = None
        if own.get("do_lower_case"):
            both = normalizers.Lowercase(), tokenizer.normalizer
            tokenizer.normalizer = normalizers.Sequence([each for each in both if each is not None])
        window = own.get("max_seq_length") or min(
            self._json("tokenizer_config.json").get("model_max_length") or TOKENS_MAX,
            config.get("max_position_embeddings") or TOKENS_MAX,
        )
        tokenizer.truncation = Truncation(int(min(TOKENS_MAX, window)))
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
        session = open_session(graph)
        if any(each.name == SENTENCE_OUTPUT for each in session.get_outputs()):
            return tokenizer.compile(), session, [np.ravel]  # the export includes the later modules
        modules = [{"type": "Pooling", "path": "1_Pooling"}]
        if (listing := self._folder / "modules.json").is_file():
            modules = json.loads(listing.read_bytes())
        steps = [self._step(each["type"].rpartition(".")[2], each["path"]) for each in modules]
        return tokenizer.compile(), session, steps

    def _step(self, kind: str, path: str) -> Step:
        config = self._json(f"{path}/config.json") if kind in ("Pooling", "Dense") else {}
        match kind:
            case "Transformer":
                return np.asarray
            case "Pooling":
                return _pooling(config)
            case "Normalize":
                return lambda vector: vector / np.linalg.norm(vector)
            case "Dense":
                name = config.get("activation_function", "Tanh").rpartition(".")[2]
                if name not in _ACTIVATIONS:
                    raise ValueError(f"the activation {name} of {path} is not supported")
                tensor = minilm_onnx.tensors(self._folder / path / WEIGHTS)
                weight = tensor("linear.weight")
                bias = tensor("linear.bias") if config.get("bias", True) else 0
                return lambda vector: _ACTIVATIONS[name](weight @ vector + bias)
        raise ValueError(f"the module {kind} is not supported")

    def _json(self, name: str) -> dict[str, Any]:
        path = self._folder / name
        return dict(json.loads(path.read_bytes())) if path.is_file() else {}


def _pooling(config: dict[str, Any]) -> Step:
    flagged = [x for x, (flag, _) in _POOLINGS.items() if config.get(f"pooling_mode_{flag}")]
    modes = np.atleast_1d(config.get("pooling_mode") or flagged or "mean").tolist()
    if unknown := [each for each in modes if each not in _POOLINGS]:
        raise ValueError(f"the pooling mode {unknown[0]} is not supported")
    if not config.get("include_prompt", True):
        raise ValueError("pooling with include_prompt = false is not supported")
    return lambda states: np.concatenate([_POOLINGS[each][1](states) for each in modes])


def _run(tokenizer: Any, session: Any, steps: Sequence[Step], text: str) -> Floats:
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
    vector: Floats = states.reshape(-1, states.shape[-1]).astype(np.float32)
    for step in steps:
        vector = step(vector)
    if vector.ndim > 1:
        raise ValueError("modules.json has no Pooling module")
    return vector
