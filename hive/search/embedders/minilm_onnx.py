"""Converts MiniLM weights in safetensors format to an ONNX graph with 8-bit weights.

The graph is a BERT encoder followed by mean pooling, or by the classifier of a cross-encoder. It
takes one input at a time, so it needs no padding or mask. Weights are scaled per output column to
±63: the sum of two products then fits 16 bits, and CPUs without VNNI do not saturate.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

HEADS: Final = 12
WIDTH: Final = 384
EPSILON: Final = 1e-12
WEIGHT_MAX: Final = 63
ROW_MAX: Final = 127
OPSET: Final = 20
IR_VERSION: Final = 9
INPUT: Final = "ids"
SEGMENTS: Final = "segments"
OUTPUT: Final = "mean"

Floats = NDArray[np.float32]
Tensors = Callable[[str], Floats]


def build(weights: Path) -> bytes:
    """The serialised graph. Its input is `ids`, and for a cross-encoder also `segments`."""
    _, names = _header(weights)
    return _Graph(tensors(weights), "classifier.weight" in names).encoder(_layer_count(names))


def build_unpooled(weights: Path, head_count: int) -> bytes:
    """The graph of a BERT encoder of any size, whose output is the state of each token."""
    graph = _Graph(tensors(weights), is_cross_encoder=False, head_count=head_count)
    return graph.encoder(_layer_count(_header(weights)[1]), is_pooled=False)


def _layer_count(names: dict[str, Any]) -> int:
    return sum(name.endswith("intermediate.dense.bias") for name in names)


def _header(weights: Path) -> tuple[int, dict[str, Any]]:
    with weights.open("rb") as file:
        size = int.from_bytes(file.read(8), "little")
        entries = json.loads(file.read(min(size, weights.stat().st_size)))
    return size, {name.removeprefix("bert."): entry for name, entry in entries.items()}


def tensors(weights: Path) -> Tensors:
    """Looks tensors up by name in a safetensors file of 32-bit or 16-bit floats."""
    header_bytes, header = _header(weights)

    def tensor(name: str) -> Floats:
        entry = header[name]
        shape = tuple(entry["shape"])
        offset = 8 + header_bytes + entry["data_offsets"][0]
        if (kind := {"F32": "<f4", "F16": "<f2"}.get(entry["dtype"])) is None:
            raise ValueError(f"weights of type {entry['dtype']} are not supported")
        return np.asarray(np.memmap(weights, kind, "c", offset, shape), np.float32)

    return tensor


class _Graph:
    """Nodes and constants as they are added; every method names the value it made."""

    def __init__(self, tensor: Tensors, is_cross_encoder: bool, head_count: int = HEADS) -> None:
        import onnx

        self._onnx = onnx
        self._tensor = tensor
        self._head_count, self._width = head_count, len(tensor("embeddings.LayerNorm.bias"))
        self._is_cross_encoder = is_cross_encoder
        self._nodes: list[Any] = []
        self._constants: list[Any] = []

    def encoder(self, layer_count: int, *, is_pooled: bool = True) -> bytes:
        onnx = self._onnx
        state = self._embedding()
        for layer in range(layer_count):
            state = self._layer(state, f"encoder.layer.{layer}")
        axis = self._constant("axis", np.array([0], dtype=np.int64)) if is_pooled else ""
        inputs, width = [INPUT], self._width
        if self._is_cross_encoder:
            inputs, width = [INPUT, SEGMENTS], 1
            first = self._add("Gather", [state, axis], "first")
            pooled = self._add("Tanh", [self._linear(first, ["pooler.dense"])], "pooled")
            state = self._linear(pooled, ["classifier"])
        if is_pooled:
            state = self._add("ReduceMean", [state, axis], OUTPUT, keepdims=0)
        kinds, value = onnx.TensorProto, onnx.helper.make_tensor_value_info
        graph = onnx.helper.make_graph(
            self._nodes,
            "minilm",
            [value(name, kinds.INT64, ["pieces"]) for name in inputs],
            [value(state, kinds.FLOAT, [width] if is_pooled else ["pieces", width])],
            self._constants,
        )
        opset = onnx.helper.make_opsetid("", OPSET)
        model = onnx.helper.make_model(graph, opset_imports=[opset], ir_version=IR_VERSION)
        encoded: bytes = model.SerializeToString(deterministic=True)
        return encoded

    def _embedding(self) -> str:
        """The sum of token, position and segment embeddings."""
        rows, scales = quantised(self._tensor("embeddings.word_embeddings.weight"), 1, ROW_MAX)
        table = self._constant("words", rows)
        scale = self._constant("words.scale", scales)
        looked = self._add("Gather", [table, INPUT], "words.rows")
        floats = self._add("Cast", [looked], "words.floats", to=self._onnx.TensorProto.FLOAT)
        factors = self._add("Gather", [scale, INPUT], "words.factors")
        words = self._add("Mul", [floats, factors], "words.scaled")
        places = self._tensor("embeddings.position_embeddings.weight")
        segments = self._tensor("embeddings.token_type_embeddings.weight")
        if self._is_cross_encoder:
            table = self._constant("segments.table", segments)
            used = self._add("Gather", [table, SEGMENTS], "segments.used")
            words = self._add("Add", [words, used], "words.segmented")
        else:
            places = places + segments[0]
        zero = self._constant("zero", np.array([0], dtype=np.int64))
        length = self._add("Shape", [INPUT], "length")
        table = self._constant("places", places)
        near = self._add("Slice", [table, zero, length], "places.used")
        return self._normal(self._add("Add", [words, near], "embedded"), "embeddings.LayerNorm")

    def _layer(self, state: str, name: str) -> str:
        attended = self._attention(state, f"{name}.attention.self")
        out = f"{name}.attention.output"
        state = self._residual(state, self._linear(attended, [f"{out}.dense"]), out)
        wide = self._linear(state, [f"{name}.intermediate.dense"])
        active = self._add("Gelu", [wide], f"{name}.gelu")
        return self._residual(
            state, self._linear(active, [f"{name}.output.dense"]), f"{name}.output"
        )

    def _attention(self, state: str, name: str) -> str:
        parts = [f"{name}.{part}" for part in ("query", "key", "value")]
        joined = self._linear(state, parts)
        made = [f"{part}.out" for part in parts]
        self._nodes.append(
            self._onnx.helper.make_node("Split", [joined], made, axis=1, num_outputs=len(made))
        )
        heads, head_width = self._head_count, self._width // self._head_count
        shape = self._constant(f"{name}.heads", np.array([-1, heads, head_width], dtype=np.int64))
        query, key, value = (self._add("Reshape", [one, shape], f"{one}.heads") for one in made)
        query = self._add("Transpose", [query], f"{query}.turned", perm=[1, 0, 2])
        key = self._add("Transpose", [key], f"{key}.turned", perm=[1, 2, 0])
        value = self._add("Transpose", [value], f"{value}.turned", perm=[1, 0, 2])
        root = self._constant(f"{name}.root", np.array(head_width**0.5, dtype=np.float32))
        scores = self._add("Div", [self._add("MatMul", [query, key], f"{name}.dots"), root], name)
        weights = self._add("Softmax", [scores], f"{name}.weights", axis=-1)
        mixed = self._add("MatMul", [weights, value], f"{name}.mixed")
        turned = self._add("Transpose", [mixed], f"{name}.turned", perm=[1, 0, 2])
        flat = self._constant(f"{name}.flat", np.array([-1, self._width], dtype=np.int64))
        return self._add("Reshape", [turned, flat], f"{name}.states")

    def _linear(self, state: str, names: Sequence[str]) -> str:
        """Several dense parts side by side: 8-bit products, summed in 32 bits, scaled back."""
        name = names[0]
        weight = np.concatenate([self._tensor(f"{each}.weight") for each in names]).T
        bias = np.concatenate([self._tensor(f"{each}.bias") for each in names])
        columns, scales = quantised(weight, 0, WEIGHT_MAX)
        octets, step, zero = (f"{name}.{part}" for part in ("octets", "step", "zero"))
        self._nodes.append(
            self._onnx.helper.make_node("DynamicQuantizeLinear", [state], [octets, step, zero])
        )
        weights = self._constant(f"{name}.weight", columns)
        sums = self._add("MatMulInteger", [octets, weights, zero], f"{name}.sums")
        floats = self._add("Cast", [sums], f"{name}.floats", to=self._onnx.TensorProto.FLOAT)
        scale = self._constant(f"{name}.scale", scales[0])
        factor = self._add("Mul", [step, scale], f"{name}.factor")
        scaled = self._add("Mul", [floats, factor], f"{name}.scaled")
        return self._add("Add", [scaled, self._constant(f"{name}.bias", bias)], f"{name}.made")

    def _residual(self, state: str, change: str, name: str) -> str:
        return self._normal(self._add("Add", [state, change], f"{name}.sum"), f"{name}.LayerNorm")

    def _normal(self, state: str, name: str) -> str:
        parts = [
            self._constant(f"{name}.{part}", self._tensor(f"{name}.{part}"))
            for part in ("weight", "bias")
        ]
        return self._add("LayerNormalization", [state, *parts], name, epsilon=EPSILON)

    def _constant(self, name: str, value: NDArray[Any]) -> str:
        array = np.ascontiguousarray(value)
        self._constants.append(self._onnx.numpy_helper.from_array(array.reshape(value.shape), name))
        return name

    def _add(self, kind: str, inputs: list[str], output: str, **settings: Any) -> str:
        self._nodes.append(self._onnx.helper.make_node(kind, inputs, [output], **settings))
        return output


def quantised(matrix: Floats, axis: int, largest: int) -> tuple[NDArray[np.int8], Floats]:
    """8-bit integers and the factor of each row (axis 1) or column (axis 0)."""
    scales = np.abs(matrix).max(axis=axis, keepdims=True) / np.float32(largest)
    scales = np.where(scales == 0, np.float32(1), scales).astype(np.float32)
    scaled = matrix / scales
    return np.rint(scaled, out=scaled).astype(np.int8), scales
