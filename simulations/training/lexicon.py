"""Makes the table of `hive.search.answers.lexicon` from the multilingual MiniLM.

The words are those in the model's vocabulary, and those that two subjects of the facts use.
Requiring two makes an unknown word about as common in training as in a recall.
"""

from __future__ import annotations

import json
import unicodedata
from collections import Counter, defaultdict
from pathlib import Path
from typing import Final

import click
import numpy as np
import torch
from transformers import AutoModel, AutoTokenizer

from hive.decoding import decode_text
from hive.search.answers import lexicon
from hive.search.answers.features import Floats, normalised, runs
from hive.search.embedders.hub import MULTILINGUAL_MODEL, TOKENIZER
from hive.search.text.languages import OTHER, script_of

from .examples import BY_SUBJECT

UNSPACED_SCRIPTS: Final = ("ja", "th", "zh")
TYPICAL_COSINE: Final = 0.8
"""The model knows little of a word that is this close to the mean of all words."""
WHITENING: Final = 0.7
STEP: Final = 0.335
"""In standard deviations. It gives 16 levels of a normal distribution the least error."""
BATCH_SIZE: Final = 256


def model_words() -> dict[str, str]:
    """The whole words of the vocabulary in lower case, each with its most frequent spelling."""
    file = MULTILINGUAL_MODEL.locate(None) / TOKENIZER
    found: dict[str, str] = {}
    for piece, _ in sorted(json.loads(file.read_bytes())["model"]["vocab"], key=lambda x: -x[1]):
        word = piece.lstrip("\u2581")  # marks the start of a word
        if _is_word(word) and (script := script_of(word[0])) not in (OTHER, "ta"):
            is_whole = word != piece and (len(word) > 1 or script == "ko")
            if is_whole or script in UNSPACED_SCRIPTS:
                found.setdefault(normalised(word).lower(), word)
    return found


def fact_words(facts: Path) -> dict[str, str]:
    """The same for the facts. Words in scripts without spaces come only from the model."""
    counts, spellings = Counter[str](), dict[str, str]()
    for file in sorted(facts.rglob("*.txt")):
        separator = "\n\n" if file.parent.name in BY_SUBJECT else "\n"
        for subject in decode_text(file.read_bytes()).replace("\r\n", "\n").split(separator):
            words = [word for _, word in runs(subject) if len(word) > 1 and _is_word(word)]
            counts.update({word.lower() for word in words})
            for word in words:
                if word.islower() or word.lower() not in spellings:
                    spellings[word.lower()] = word
    return {word: spellings[word] for word, count in sorted(counts.items()) if count > 1}


def embed(words: list[str]) -> Floats:
    """The model's vector of each word."""
    name, revision = MULTILINGUAL_MODEL.repository, MULTILINGUAL_MODEL.revision
    tokens = AutoTokenizer.from_pretrained(name, revision=revision)(words)["input_ids"]
    model = AutoModel.from_pretrained(name, revision=revision).eval()
    vectors = np.zeros((len(words), model.config.hidden_size), dtype=np.float32)
    by_length = defaultdict(list)
    for row, each in enumerate(tokens):
        by_length[len(each)].append(row)
    with torch.inference_mode():
        for rows in by_length.values():
            for batch in (rows[at : at + BATCH_SIZE] for at in range(0, len(rows), BATCH_SIZE)):
                states = model(torch.tensor([tokens[row] for row in batch])).last_hidden_state
                vectors[batch] = states.mean(1).numpy()
    return vectors


def _is_word(text: str) -> bool:
    return bool(text) and all(unicodedata.category(each)[0] in "LM" for each in text)


def _unit(vectors: Floats) -> Floats:
    scaled: Floats = vectors / np.linalg.norm(vectors, axis=-1, keepdims=True)
    return scaled


@click.command()
@click.argument("facts", type=click.Path(exists=True, file_okay=False, path_type=Path))
@click.option("--output", type=click.Path(path_type=Path), default=lexicon.TABLE)
def main(facts: Path, output: Path) -> None:
    """Write the lexicon. The classifier must then be trained again."""
    used = fact_words(facts)
    words = used | model_words()
    vectors = _unit(embed(list(words.values())))
    is_kept = vectors @ _unit(vectors.mean(axis=0)) < TYPICAL_COSINE
    is_kept |= [x in used or script_of(x[0]) in (*UNSPACED_SCRIPTS, "ko") for x in words]
    vectors -= vectors[: len(used)].mean(axis=0)
    _, sizes, axes = np.linalg.svd(vectors[: len(used)], full_matrices=False)
    projection = (axes.T / sizes**WHITENING)[:, : lexicon.DIMENSIONS].astype(np.float32)
    reduced = _unit(vectors @ projection)
    steps = np.floor(reduced * lexicon.DIMENSIONS**0.5 / STEP) + lexicon.LEVELS // 2
    levels = steps.clip(0, lexicon.LEVELS - 1).astype(np.uint8)[is_kept]
    hashes = np.array(list(map(lexicon.word_hash, words)), dtype="<u4")[is_kept]
    keys, rows = np.unique(hashes, return_index=True)
    packed = levels[rows, ::2] * lexicon.LEVELS + levels[rows, 1::2]
    np.savez_compressed(output, keys=keys, vectors=packed)
    click.echo(f"{len(keys)} words")


if __name__ == "__main__":
    main()
