"""The default embedder: the static table in the `wordllama` wheel, in integer arithmetic.

Words are split at camel case, lower-cased and tokenised by byte-pair merging. A token that occurs n
times weighs 256·√n. Table rows are scaled by 16 and rounded to 8 bits, and the weighted sum is
normalised to length 512 in integers, so every machine computes the same vector. The exception is
text with characters that only newer versions of Unicode assign: word splitting follows Python's.

The two files are checked by hash. Neither wordllama (its loader uses the network) nor `tokenizers`
(20 MB resident) is imported.
"""

from __future__ import annotations

import functools
import hashlib
import importlib.util
import itertools
import json
import math
import re
import threading
from collections import Counter
from collections.abc import Mapping, Sequence
from functools import lru_cache
from pathlib import Path
from typing import Protocol

import numpy as np
from numpy.typing import NDArray

from hive.batches import batched
from hive.errors import ConfigError

WEIGHTS_FILE = "weights/l2_supercat_256.safetensors"
WEIGHTS_SHA256 = "64b47a2dc493cb8e85944076601189739852d7b64e0e1eedcb1937a251cd9fd5"
VOCABULARY_FILE = "tokenizers/l2_supercat_tokenizer_config.json"
VOCABULARY_SHA256 = "bf467c9e0f536bda271283c6ef85eb1a943e3196b621c8a912d64953b205df83"
PIECES_COUNT = 32_000
DIMENSIONS = 256
TABLE_SCALE = 16
VECTOR_LENGTH = 512
COMPONENT_MAX = 127
WORD_CHARACTERS_MAX = 40
WORDS_CACHED_MAX = 65_536
LOAD_ROWS = 100
SUM_BITS_MAX = 24
SHORT_PIECES_MAX = 512
"""The weighted sum of so many pieces is below 2^24, and therefore exact in single precision."""

_WORD = re.compile(r"[^\W_]+")
_CAMEL = re.compile(r"[A-Z](?<=[a-z].)")
_PUNCTUATION_TO_SPACES = bytes(octet if chr(octet).isalnum() else ord(" ") for octet in range(256))
_HINT = "install the default embedder: pip install 'wordllama==0.2.2.post0'"


class Embedder(Protocol):
    """Turns texts into integer vectors; equal texts give equal vectors on one machine."""

    @property
    def name(self) -> str:
        """Names model and method; a projection made under another name is rebuilt."""
        ...

    @property
    def dimensions(self) -> int: ...

    @property
    def is_reproducible(self) -> bool:
        """Whether vectors are equal on all machines: without that no answer is called exact."""
        ...

    def embed(self, texts: Sequence[str]) -> NDArray[np.int8]:
        """One row a text; a text without words gives zeros."""
        ...


class StaticEmbedder:
    """The default embedder; loads its 8 MB table on first use, safe from several threads."""

    name = "wordllama-l2-supercat-256/int8/1"
    dimensions = DIMENSIONS
    is_reproducible = True
    languages = frozenset({"en"})

    def __init__(self, directory: Path | None = None) -> None:
        self._directory = directory
        self._loading = threading.Lock()
        self._loaded: tuple[NDArray[np.int8], Vocabulary] | None = None

    @property
    def is_loaded(self) -> bool:
        return self._loaded is not None

    def embed(self, texts: Sequence[str]) -> NDArray[np.int8]:
        """One row a text, of length 512, components clipped to ±127."""
        table, vocabulary = self._loaded or self._load()
        if len(texts) == 1:
            total = _weighted_sum(table, Counter(vocabulary.pieces(texts[0])))
            return _normalised_one(total.astype(np.int64))[None]
        totals = np.zeros((len(texts), DIMENSIONS), dtype=np.int64)
        short: dict[int, list[int]] = {}
        for row, text in enumerate(texts):
            if len(pieces := vocabulary.pieces(text)) <= SHORT_PIECES_MAX:
                short[row] = pieces
            else:
                totals[row] = _weighted_sum(table, Counter(pieces))
        totals[list(short)] = _short_sums(table, list(short.values()))
        return normalised(totals).astype(np.int8)

    def embed_weighted(self, weights: Mapping[str, int]) -> NDArray[np.int8]:
        """The vector of these words, each multiplied by its weight."""
        table, vocabulary = self._loaded or self._load()
        ids: list[int] = []
        factors: list[int] = []
        for word, weight in weights.items():
            ids += (pieces := vocabulary.word_pieces(word))
            factors += [weight] * len(pieces)
        rows = table.take(np.array(ids, dtype=np.intp), axis=0)
        return _normalised_one(np.array(factors, dtype=np.int64).dot(rows))

    def piece_count(self, word: str) -> int:
        _, vocabulary = self._loaded or self._load()
        return len(vocabulary.word_pieces(word))

    def recognises(self, text: str) -> bool:
        """False if the text falls apart into tiny pieces, as ids and random letters do."""
        _, vocabulary = self._loaded or self._load()
        characters = sum(map(len, _WORD.findall(text)))
        return characters > 2 * len(vocabulary.pieces(text))

    def _load(self) -> tuple[NDArray[np.int8], Vocabulary]:
        with self._loading:
            if self._loaded is None:
                table, ids = _read_model(self._directory) if self._directory else _installed_model()
                self._loaded = table, Vocabulary(ids)
            return self._loaded


class Vocabulary:
    """Cuts words into pieces by byte-pair merging and caches recent words."""

    def __init__(self, ids: dict[str, int]) -> None:
        self._ids = ids
        self._bytes = [ids[f"<0x{octet:02X}>"] for octet in range(256)]
        self._cached: dict[str, tuple[int, ...]] = {}

    def pieces(self, text: str) -> list[int]:
        """The piece ids of every word of `text`, in order."""
        cached, cut = self._cached.get, self._cut
        return list(itertools.chain(*[cached(word) or cut(word) for word in _words(text)]))

    def word_pieces(self, word: str) -> Sequence[int]:
        """`pieces`, faster for one recent word in lower case."""
        return self._cached.get(word) or self.pieces(word)

    def _cut(self, word: str) -> tuple[int, ...]:
        pieces: list[int] = []
        for number, part in enumerate(batched(word, WORD_CHARACTERS_MAX)):
            pieces.extend(self._merge("▁" + part if number == 0 else part))
        if len(word) <= WORD_CHARACTERS_MAX:
            if len(self._cached) >= WORDS_CACHED_MAX:
                self._cached.clear()
            self._cached[word] = tuple(pieces)
        return tuple(pieces)

    def _merge(self, word: str) -> list[int]:
        ids = self._ids
        parts = list(word)
        unions = [ids.get(a + b, PIECES_COUNT) for a, b in itertools.pairwise(parts)]
        unions.append(PIECES_COUNT)  # the last part has nobody to join
        while (lowest := min(unions)) != PIECES_COUNT:
            at = unions.index(lowest)
            parts[at] += parts.pop(at + 1)
            del unions[at]
            if at > 0:
                unions[at - 1] = ids.get(parts[at - 1] + parts[at], PIECES_COUNT)
            if at + 1 < len(parts):
                unions[at] = ids.get(parts[at] + parts[at + 1], PIECES_COUNT)
        pieces: list[int] = []
        for part in parts:
            known = ids.get(part)
            pieces.extend([known] if known is not None else self._fallback(part))
        return pieces

    def _fallback(self, character: str) -> list[int]:
        return [self._bytes[octet] for octet in character.encode("utf-8", "replace")]


def _words(text: str) -> list[str]:
    if not text[1:].islower():
        text = _CAMEL.sub(lambda capital: " " + capital[0], text)
    text = text.lower()
    if text.isascii():  # several times faster than the expression
        return text.encode().translate(_PUNCTUATION_TO_SPACES).decode().split()
    return _WORD.findall(text)


def _weighted_sum(table: NDArray[np.int8], counts: Counter[int]) -> NDArray[np.floating]:
    """Exact, because every term and sum is an integer that the float type can hold.

    Floats get to use BLAS. Single precision is enough for a text of a few hundred words.
    """
    weights = [math.isqrt(count << 16) for count in counts.values()]
    kind = np.float32 if sum(weights) * COMPONENT_MAX < 2**24 else np.float64
    rows = table.take(np.fromiter(counts, np.intp, len(counts)), axis=0)
    total: NDArray[np.floating] = np.array(weights, kind).dot(rows.astype(kind))
    return total


def _short_sums(table: NDArray[np.int8], texts: list[list[int]]) -> NDArray[np.float32]:
    """`_weighted_sum` of each short text. One sort counts the pieces of all, which is faster."""
    starts = np.arange(len(texts) + 1, dtype=np.int64) * PIECES_COUNT
    keys = starts[:-1].repeat(np.fromiter(map(len, texts), np.intp))
    keys += np.fromiter(itertools.chain(*texts), np.int64, len(keys))
    keys, counts = np.unique(keys, return_counts=True)
    ids, weights = keys % PIECES_COUNT, np.floor(np.sqrt(counts << 16)).astype(np.float32)
    totals = np.zeros((len(texts), DIMENSIONS), dtype=np.float32)
    for row, (start, end) in enumerate(itertools.pairwise(keys.searchsorted(starts).tolist())):
        totals[row] = weights[start:end].dot(table.take(ids[start:end], axis=0).astype(np.float32))
    return totals


def normalised(total: NDArray[np.int64]) -> NDArray[np.int64]:
    """A vector, or each row of a matrix, at length 512 and clipped to ±127, by integers alone."""
    largest = np.abs(total).max(axis=-1, keepdims=True)
    # keeps the sum of squares below 2^63 whatever the text
    shifts = [max(0, int(each).bit_length() - SUM_BITS_MAX) for each in largest.flat]
    total = total >> np.array(shifts, dtype=np.int64).reshape(largest.shape)
    lengths = [max(1, math.isqrt(each)) for each in (total * total).sum(axis=-1).flat]
    length = np.array(lengths, dtype=np.int64).reshape(largest.shape)
    scaled: NDArray[np.int64] = (total * (2 * VECTOR_LENGTH) + length) // (2 * length)
    return np.minimum(np.maximum(scaled, -COMPONENT_MAX), COMPONENT_MAX)


def _normalised_one(total: NDArray[np.int64]) -> NDArray[np.int8]:
    """`normalised` for one vector, in a third of the time."""
    largest = int(np.maximum.reduce(np.abs(total)))
    if (shift := largest.bit_length() - SUM_BITS_MAX) > 0:
        total, largest = total >> shift, largest >> shift
    length = max(1, math.isqrt(total.dot(total)))
    scaled = (total * (2 * VECTOR_LENGTH) + length) // (2 * length)
    if (largest + 1) * VECTOR_LENGTH > COMPONENT_MAX * length:  # rarely
        scaled = np.minimum(np.maximum(scaled, -COMPONENT_MAX), COMPONENT_MAX)
    return scaled.astype(np.int8)


@functools.cache
def _installed_model() -> tuple[NDArray[np.int8], dict[str, int]]:
    """One copy for all embedders of a process."""
    return _read_model(installed_directory())


def installed_directory() -> Path:
    """The folder of the `wordllama` package, which has the model's files."""
    # `find_spec` of a top-level name does not import the package
    spec = importlib.util.find_spec("wordllama")
    if spec is None or spec.origin is None:
        raise ConfigError("the default embedder's table is not installed", hint=_HINT)
    return Path(spec.origin).parent


@lru_cache(maxsize=1)
def _read_model(directory: Path) -> tuple[NDArray[np.int8], dict[str, int]]:
    """The table and the piece ids. All homes that one process opens share them."""
    ids = _read_vocabulary(directory / VOCABULARY_FILE)
    table = _read_table(directory / WEIGHTS_FILE)
    table.flags.writeable = False
    return table, ids


def _checked(path: Path, expected_sha256: str) -> Path:
    try:
        with path.open("rb") as file:
            found = hashlib.file_digest(file, "sha256").hexdigest()
    except OSError as error:
        raise ConfigError(f"cannot read {path.name}: {error.strerror}", hint=_HINT) from None
    if found != expected_sha256:
        raise ConfigError(f"{path.name} is not the file hive expects", hint=_HINT)
    return path


def _read_vocabulary(path: Path) -> dict[str, int]:
    # The hash fixes the layout, so the list of merges, two thirds of the file, need not be parsed.
    document = _checked(path, VOCABULARY_SHA256).read_bytes()
    start = document.index(b"{", document.index(b'"vocab":'))
    text = document[start : document.index(b'"merges":', start)].decode()
    ids: dict[str, int] = json.JSONDecoder().raw_decode(text)[0]
    return ids


def _read_table(path: Path) -> NDArray[np.int8]:
    _checked(path, WEIGHTS_SHA256)
    # Quantises each of the 2^16 half floats once. Scaling by 2^4 is exact, and rint is portable.
    halves = np.nan_to_num(np.arange(2**16, dtype=np.uint16).view(np.float16))
    scaled = np.rint(halves.astype(np.float32) * TABLE_SCALE)
    quantised = np.clip(scaled, -COMPONENT_MAX, COMPONENT_MAX).astype(np.int8)
    table = np.empty((PIECES_COUNT, DIMENSIONS), dtype=np.int8)
    with path.open("rb") as file:
        file.seek(8 + int.from_bytes(file.read(8), "little"))
        for block in table.reshape(-1, LOAD_ROWS * DIMENSIONS):
            block[:] = quantised.take(np.frombuffer(file.read(2 * len(block)), dtype="<u2"))
    return table
