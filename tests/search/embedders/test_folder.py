"""A tiny model in the layouts of sentence-transformers is followed, or refused by name."""

import json

import numpy as np
import pytest
from tokenizers import Tokenizer, models, pre_tokenizers

from hive.search.embedders.errors import InputRejected, ModelUnavailable
from hive.search.embedders.folder import FolderModel

onnx = pytest.importorskip("onnx")

STATES = np.sin(np.arange(32, dtype="f4") ** 2).reshape(4, 8)
WEIGHT, BIAS = np.cos(np.arange(24, dtype="f4")).reshape(3, 8), np.float32([1, 0, -1])
MEAN = STATES.mean(0)


def pooling(**config):
    return {"1_Pooling/config.json": config}


def modules(*kinds, **dense):
    listed = [{"path": f"{n}_{x}", "type": f"st.models.{x}"} for n, x in enumerate(kinds, 1)]
    return {"modules.json": [{"path": "", "type": "st.Transformer"}, *listed]} | {
        "2_Dense/config.json": dense
    }


def model_in(folder, files):
    (folder / "1_Pooling").mkdir()
    (folder / "2_Dense").mkdir()
    for path, content in files.items():
        (folder / path).write_text(json.dumps(content))
    tensors = {
        "linear.weight": {"dtype": "F32", "shape": [3, 8], "data_offsets": [0, 96]},
        "linear.bias": {"dtype": "F32", "shape": [3], "data_offsets": [96, 108]},
    }
    header = json.dumps(tensors).encode().ljust(256)
    content = len(header).to_bytes(8, "little") + header + WEIGHT.tobytes() + BIAS.tobytes()
    (folder / "2_Dense/model.safetensors").write_bytes(content)
    tokenizer = Tokenizer(models.WordLevel({word: at for at, word in enumerate("abcde")}, "a"))
    tokenizer.pre_tokenizer = pre_tokenizers.Whitespace()
    tokenizer.save(str(folder / "tokenizer.json"))
    make, table = onnx.helper, np.vstack([STATES, np.full(8, np.nan, "f4")])
    graph = make.make_graph(
        [make.make_node("Gather", ["table", "input_ids"], ["states"])],
        "tiny",
        [make.make_tensor_value_info("input_ids", onnx.TensorProto.INT64, [1, "n"])],
        [make.make_tensor_value_info("states", onnx.TensorProto.FLOAT, [1, "n", 8])],
        [onnx.numpy_helper.from_array(table, "table")],
    )
    model = make.make_model(graph, opset_imports=[make.make_opsetid("", 17)], ir_version=9)
    onnx.save(model, folder / "model.onnx")
    return FolderModel(folder)


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, MEAN),
        (pooling(pooling_mode_cls_token=True), STATES[0]),
        (pooling(pooling_mode="lasttoken"), STATES[-1]),
        (pooling(pooling_mode_max_tokens=True), STATES.max(0)),
        (pooling(pooling_mode="weightedmean"), np.average(STATES, 0, [1, 2, 3, 4])),
        (pooling(pooling_mode=["mean", "cls"]), [*MEAN, *STATES[0]]),
        (modules("Pooling", "Dense"), np.tanh(WEIGHT @ MEAN + BIAS)),
        (modules("Pooling", "Dense", bias=False, activation_function="x.Identity"), WEIGHT @ MEAN),
        (modules("Pooling", "Normalize"), MEAN / np.linalg.norm(MEAN)),
        ({"sentence_bert_config.json": {"max_seq_length": 2}}, STATES[:2].mean(0)),
        ({"tokenizer_config.json": {"model_max_length": 3}}, STATES[:3].mean(0)),
        ({"tokenizer_config.json": {"model_max_length": 1e30}}, MEAN),
    ],
)
def test_the_folder_decides_the_vector(tmp_path, files, expected):
    assert np.allclose(model_in(tmp_path, files).encode(["a b c d"])[0], expected, atol=1e-5)


def test_a_folder_can_ask_for_lower_case(tmp_path):
    model = model_in(tmp_path, {"sentence_bert_config.json": {"do_lower_case": True}})
    assert np.allclose(model.encode(["B"])[0], STATES[1])


@pytest.mark.parametrize(
    ("files", "name"),
    [
        (pooling(pooling_mode="median"), "median"),
        (pooling(include_prompt=False), "include_prompt"),
        (modules("Pooling", "LayerNorm"), "LayerNorm"),
        (modules("Pooling", "Dense", activation_function="torch.nn.GELU"), "GELU"),
        (modules(), "no Pooling"),
    ],
)
def test_what_is_not_implemented_is_refused_by_name(tmp_path, files, name):
    with pytest.raises(ModelUnavailable, match=name):
        model_in(tmp_path, files).encode(["a b"])


def test_a_text_that_overflows_is_rejected_alone(tmp_path):
    with pytest.raises(InputRejected):
        model_in(tmp_path, {}).encode(["a e"])
