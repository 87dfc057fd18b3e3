"""The prompt hook with MiniLM. The examples are model-labelled."""

import pytest

from tests.measurements.prompt_quality import measure


@pytest.mark.slow
def test_minilm_serves_a_task_that_shares_no_word_with_its_memory(tmp_path):
    pytest.importorskip("onnxruntime")
    pairs = [
        ("Pictures are resized before they are stored.", "shrink the images when saving them"),
        ("", "What is the capital of Peru?"),
    ]
    found = measure(tmp_path / "home", "minilm", pairs)
    assert (found["served_count"], found["noisy_count"]) == (1, 0)
