"""An `Embedder` for a model that the user chose: behind an endpoint, or in a folder.

The probes' vectors are saved, so a model is calibrated once. After a start or a failure, one probe
is embedded again. If it differs, another model has taken the name: its vectors are refused, and
the next start rebuilds the index under a new *generation*.
"""

from __future__ import annotations

import hashlib
import json
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from copy import copy
from pathlib import Path
from typing import Final, Protocol

import numpy as np
from numpy.typing import NDArray

from hive.search.embedders.calibration import (
    DIMENSIONS,
    QUESTIONS,
    TEXTS,
    Calibration,
    Floats,
    unit,
)
from hive.search.embedders.errors import InputRejected, ModelUnavailable, RateLimited
from hive.search.storage.snapshots import SnapshotBroken, read_checked, write_checked
from hive.search.text.languages import detect

VERSION: Final = 1
"""Of the probes and the calibration."""
CHARACTERS_MAX: Final = 4_096
SHORTENED_CHARACTERS_MIN: Final = 256
RETRY_COUNT: Final = 5
PROBE_BATCH_COUNT: Final = 16
SAME_MODEL_SIMILARITY: Final = 0.95


class Source(Protocol):
    """A model that gives raw vectors."""

    @property
    def identity(self) -> str:
        """Differs between models."""

    def encode(self, texts: Sequence[str]) -> Floats:
        """One finite row for each text. Raises `HiveError`."""


class CustomEmbedder:
    """Thread-safe. Methods raise `HiveError` if the model fails."""

    dimensions = DIMENSIONS
    is_reproducible = False

    def __init__(self, source: Source, saved: Path | None, prefixes: tuple[str, str]) -> None:
        """`prefixes` go before questions and before texts. This does not run the model."""
        self._source, self._saved = source, saved
        self._question_prefix, self._text_prefix = prefixes
        named = json.dumps([VERSION, source.identity, prefixes])
        self._identity = hashlib.sha256(named.encode()).hexdigest()[:16]
        self._probes = [prefixes[0] + x for x in QUESTIONS] + [prefixes[1] + x for x in TEXTS]
        self._probed: list[Floats] = []
        """Kept across attempts, so that calibration finishes under a rate limit."""
        self._interrupted: tuple[int, list[Floats | InputRejected]] = (0, [])
        """The hash of a batch that met a rate limit, and the answers to its requests so far."""
        self._calibration: Calibration | None = None
        self._generation, self._is_replaced, self._is_checked = 0, False, False
        self._lock = threading.Lock()
        if saved is not None:
            with suppress(SnapshotBroken):  # missing or damaged: the model is calibrated again
                self._load(saved)
        self.name = f"custom/{self._identity}/{self._generation}"

    @property
    def languages(self) -> frozenset[str] | None:
        """None until the model is calibrated."""
        return self._calibration.languages if self._calibration else None

    def embed(self, texts: Sequence[str]) -> NDArray[np.int8]:
        """A row is zero if the model rejects the text or does not know its language."""
        return self._embed(texts, is_question=False)

    def embed_question(self, text: str) -> NDArray[np.int8]:
        """The vector to compare with those of `embed`."""
        return self._embed([text], is_question=True).ravel()

    def _embed(self, texts: Sequence[str], *, is_question: bool) -> NDArray[np.int8]:
        calibration = self._ready()
        codes = [detect(text).code for text in texts]
        rows = [
            n for n, code in enumerate(codes) if code in calibration.languages and texts[n].strip()
        ]
        prefix = self._question_prefix if is_question else self._text_prefix
        vectors = np.zeros((len(texts), DIMENSIONS), dtype=np.int8)
        try:
            found = self._encode([prefix + texts[n][:CHARACTERS_MAX] for n in rows]) if rows else []
            for row, raw in zip(rows, found, strict=True):
                if raw is not None:
                    _require_size(raw, calibration.probes[0])
                    vectors[row] = calibration.stored(raw, codes[row], is_question=is_question)
        except ModelUnavailable as error:
            self._is_checked &= isinstance(error, RateLimited)
            raise
        return vectors

    def _encode(self, texts: list[str]) -> list[Floats | None]:
        """One batch can need several requests. After a rate limit, it resumes where it stopped."""
        (batch, earlier), answers = self._interrupted, list[Floats | InputRejected]()
        replayed = iter(earlier if batch == hash(tuple(texts)) else ())

        def request(some: list[str]) -> Floats:
            try:
                answer = next(replayed, None)
                answers.append(self._source.encode(some) if answer is None else answer)
            except InputRejected as error:
                answers.append(copy(error))  # without the traceback, which holds the texts
            if isinstance(answers[-1], InputRejected):
                raise copy(answers[-1])
            return answers[-1]

        self._interrupted = (0, []) if batch == hash(tuple(texts)) else self._interrupted
        try:
            return self._isolating(request, texts)
        except RateLimited:
            self._interrupted = (hash(tuple(texts)), answers) if answers else self._interrupted
            raise

    def _isolating(
        self, request: Callable[[list[str]], Floats], texts: list[str]
    ) -> list[Floats | None]:
        """Splits a rejected batch and shortens a rejected text, so that none blocks the rest."""
        try:
            return list(request(texts))
        except InputRejected as error:
            request(self._probes[:1])  # raises if the input was not the cause
            if half := len(texts) // 2:
                return [
                    x for y in (texts[:half], texts[half:]) for x in self._isolating(request, y)
                ]
            if len(texts[0]) > SHORTENED_CHARACTERS_MIN:
                return self._isolating(request, [texts[0][: len(texts[0]) // 2]])
            for _ in range(RETRY_COUNT * error.may_be_transient):
                with suppress(InputRejected):
                    return list(request(texts))
            request(self._probes[:1])
            return [None]

    def _ready(self) -> Calibration:
        with self._lock:
            if self._calibration is None:
                self._calibration = self._calibrate()
            elif not self._is_checked:
                self._check(self._calibration)
            self._is_checked = True
            return self._calibration

    def _calibrate(self) -> Calibration:
        while batch := self._probes[len(self._probed) :][:PROBE_BATCH_COUNT]:
            found = [each for each in self._encode(batch) if each is not None]
            if len(found) < len(batch):
                raise ModelUnavailable("the model rejects the calibration texts")
            self._probed += found
        probed, self._probed = self._probed, []
        for each in probed:
            _require_size(each, probed[0])
        self._save(calibration := Calibration(np.array(probed)))
        return calibration

    def _check(self, calibration: Calibration) -> None:
        now, then = self._source.encode(self._probes[:1])[0], calibration.probes[0]
        is_replaced = len(now) != len(then) or float(unit(now) @ unit(then)) < SAME_MODEL_SIMILARITY
        if is_replaced != self._is_replaced:
            self._is_replaced = is_replaced
            self._save(calibration)
        if is_replaced:
            raise ModelUnavailable(
                f"the model returns other vectors than before ({len(now)} dimensions, "
                f"earlier {len(then)})",
                hint="restore the model, or restart the node to re-index with the new one",
            )

    def _load(self, saved: Path) -> None:
        header, _, probes = bytes(read_checked(saved)).partition(b"\n")
        identity, generation, is_replaced = json.loads(header)
        if identity == self._identity:
            self._generation = generation + is_replaced
            if not is_replaced:
                rows = np.frombuffer(probes, "<f4").reshape(len(self._probes), -1)
                self._calibration = Calibration(rows)

    def _save(self, calibration: Calibration) -> None:
        if self._saved is not None:
            header = json.dumps([self._identity, self._generation, self._is_replaced]) + "\n"
            write_checked(
                self._saved, [header.encode(), calibration.probes.astype("<f4").tobytes()]
            )


def _require_size(vector: Floats, expected: Floats) -> None:
    if len(vector) != len(expected):
        raise ModelUnavailable(f"the model returned {len(vector)} dimensions, not {len(expected)}")
