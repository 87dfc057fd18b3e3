"""What the trainers of both networks share: the features of words, dropout and rounding."""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import Final

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor, nn

from hive.search.answers.features import BUCKET_COUNT, ENGLISH_PART, LEXICON_PART
from hive.search.answers.layers import MEANING_SCALE, WEIGHT_SCALE

from .examples import Word

BUCKET_WIDTH: Final = 16
MASK_COUNT: Final = 8_000_000


class Inputs(nn.Module):
    """The base of a network, like `layers.Layers`. Word 0 is padding."""

    def __init__(self, words: list[Word]) -> None:
        super().__init__()
        self.terms, buckets, flags, self.vectors, _ = map(np.array, zip(*words, strict=True))
        self.terms[0], self.vectors[0] = -1, 0
        self._rows, self._flags = torch.tensor(buckets), torch.tensor(flags).float()
        self.buckets = nn.EmbeddingBag(BUCKET_COUNT, BUCKET_WIDTH, mode="sum")
        nn.init.zeros_(self.buckets.weight)
        self.input_width = LEXICON_PART.stop + BUCKET_WIDTH + flags.shape[1]

    def inputs(self, words: Tensor, is_shown: Tensor, *shares: float) -> Tensor:
        """One row for each word. Where `is_shown` is 0, only its multilingual features remain.

        In training, dropout removes the `shares` of the components, the meanings and the buckets.
        """
        of_components, of_meanings, of_buckets = (each * self.training for each in shares)
        meanings = torch.from_numpy(self.vectors[words.numpy(), : LEXICON_PART.stop]).float()
        meanings[:, ENGLISH_PART] *= is_shown
        meanings *= dropout(of_components, *meanings.shape)
        meanings *= dropout(of_meanings, len(words), 1) / MEANING_SCALE
        rows = self._rows[words]
        learned = self.buckets(rows, None, dropout(of_buckets, *rows.shape) * is_shown)
        return torch.cat([meanings, 2 * learned, self._flags[words]], 1)


def dropout(share: float, height: int, width: int) -> Tensor:
    """Factors of which this share is 0. A slice of a stored mask is faster than a new one."""
    if not share:
        return torch.ones(height, width)
    start = int(torch.randint(MASK_COUNT - height * width, ()))
    return _mask(share)[start : start + height * width].view(height, width)


@cache
def _mask(share: float) -> Tensor:
    return (torch.rand(MASK_COUNT) > share) / (1 - share)


def rounded(network: nn.Module) -> dict[str, NDArray[np.int16]]:
    """The weights as they are shipped."""
    return {
        name: np.rint(each.numpy() * WEIGHT_SCALE).astype("<i2")
        for name, each in network.state_dict().items()
    }


def restore(network: nn.Module, file: Path) -> None:
    """Sets the weights from a file of `rounded` ones."""
    with np.load(file) as weights:
        network.load_state_dict({x: torch.tensor(weights[x] / WEIGHT_SCALE) for x in weights})


def prepare_torch(seed: int) -> None:
    """These networks are too small to gain from threads."""
    torch.manual_seed(seed)
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
