"""Trains the network of `hive.search.answers.topics`, and writes its weights.

The loss is contrastive: each question must pick its statement among all those of the batch, and
each statement its question. The look-alikes of the batch are further wrong choices.
"""

from __future__ import annotations

from itertools import chain
from pathlib import Path
from typing import Final

import click
import numpy as np
import torch
from torch import Tensor, nn
from torch.nn.functional import (
    binary_cross_entropy_with_logits,
    cross_entropy,
    embedding,
    embedding_bag,
    normalize,
)

from hive.search.answers import topics
from hive.search.answers.topics import ACTIVATION_MAX, END, HIDDEN, PHRASE_WIDTH, WORD_WIDTH

from .examples import Contrast, Corpus, Word, as_columns
from .inputs import Inputs, dropout, prepare_torch, restore, rounded

INNER_WIDTH: Final = 256
VECTOR_WIDTH: Final = 128
OPEN_WIDTH: Final = 32
BATCH_SIZE: Final = 128
OPEN_WEIGHT: Final = 3.0
LEARNING_RATE: Final = 3e-3
FOREIGN_SHARE: Final = 0.4
"""The share of English batches that hide their English features, to train for all languages."""
ROUNDING_ERROR_MAX: Final = 0.05


class Block(nn.Module):
    """A linear layer over the input and over a hidden layer."""

    def __init__(self, width: int, inner: int, outer: int) -> None:
        super().__init__()
        self.inner, self.outer = nn.Linear(width, inner), nn.Linear(width + inner, outer)

    def forward(self, x: Tensor) -> Tensor:
        """One row for each row of the input."""
        inner = self.inner(x).clamp(0, ACTIVATION_MAX)
        inner = inner * dropout(0.1 * self.training, *inner.shape)
        return _bounded(self.outer(torch.cat([x, inner], 1)))


class Network(Inputs):
    """`topics.Topics` with dropout and without rounding."""

    def __init__(self, words: list[Word]) -> None:
        super().__init__(words)
        pooled, state = WORD_WIDTH + PHRASE_WIDTH, WORD_WIDTH + 3 * PHRASE_WIDTH
        self.word = Block(self.input_width, INNER_WIDTH, state)
        self.hidden = nn.Parameter(torch.zeros(state))
        self.asked = Block(2 * pooled, VECTOR_WIDTH, VECTOR_WIDTH)
        self.stated = Block(pooled, VECTOR_WIDTH, VECTOR_WIDTH)
        self.open = Block(pooled, OPEN_WIDTH, 1)

    def forward(self, batch: Contrast) -> tuple[Tensor, Tensor, Tensor]:
        """The unit vectors of questions and statements, and the log odds of an open question."""
        texts = [[*text, END] for text in chain(*batch.asked, batch.stated)]
        numbers, lengths = torch.tensor(list(chain(*texts))), torch.tensor(list(map(len, texts)))
        words, places = torch.cat([torch.tensor([HIDDEN, END]), numbers]).unique(
            return_inverse=True
        )
        is_foreign = self.training and batch.is_english and torch.rand(()) < FOREIGN_SHARE
        is_shown = torch.full((len(words) - 2, 1), 0 if is_foreign else 1)
        states = self.word(self.inputs(words[2:], is_shown, 0.15, 0, 0.4))
        states = torch.cat([self.hidden[None], torch.zeros(1, len(self.hidden)), states])
        own, parts = states.split([WORD_WIDTH, 3 * PHRASE_WIDTH], 1)
        first, middle, last = embedding(places[2:], parts).chunk(3, 1)
        phrases = (first.roll(1, 0) + middle + last.roll(-1, 0)).clamp(0, ACTIVATION_MAX)
        starts, is_word = lengths.cumsum(0) - lengths, (numbers != END).float()
        sums = [
            embedding_bag(rows, table, starts, mode="sum", per_sample_weights=is_word)
            for rows, table in ((places[2:], own), (torch.arange(len(numbers)), phrases))
        ]
        pooled = _bounded(torch.cat(sums, 1) / lengths[:, None].sqrt())
        asked, stated = pooled.split([2 * len(batch.asked), len(batch.stated)])
        vectors = self.asked(asked.view(len(batch.asked), -1)), self.stated(stated)
        return normalize(vectors[0]), normalize(vectors[1]), self.open(asked[::2])[:, 0]


def _bounded(x: Tensor) -> Tensor:
    return x.clamp(-ACTIVATION_MAX, ACTIVATION_MAX)


def fit(network: Network, corpus: Corpus, epochs: int) -> None:
    """The learning rate rises briefly, then falls to zero."""
    log_scale = nn.Parameter(torch.tensor(2.5))
    optimiser = torch.optim.AdamW([*network.parameters(), log_scale], weight_decay=0.05, fused=True)
    for epoch in range(epochs):
        batches, total = corpus.contrasts(BATCH_SIZE), 0.0
        for step, batch in enumerate(batches):
            done = (epoch + step / len(batches)) / epochs
            optimiser.param_groups[0]["lr"] = LEARNING_RATE * min(20 * done, 1 - done)
            asked, stated, openness = network(batch)
            right = torch.arange(len(asked) - batch.open_count)
            scores = asked[right] @ stated.T * log_scale.exp()
            loss = cross_entropy(scores, right) + cross_entropy(scores[:, right].T, right)
            is_open = (torch.arange(len(asked)) >= len(right)).float()
            loss += OPEN_WEIGHT * binary_cross_entropy_with_logits(openness, is_open)
            optimiser.zero_grad()
            loss.backward()
            optimiser.step()
            total += loss.item()
        click.echo(f"epoch {epoch + 1}: loss {total / len(batches):.3f}")


def save(network: Network, corpus: Corpus, output: Path) -> None:
    """Writes the rounded weights, and checks that the product computes the same scores."""
    weights = rounded(network)
    np.savez_compressed(output, allow_pickle=False, **weights)
    shipped = topics.Topics(weights)
    for batch in corpus.contrasts(BATCH_SIZE)[:4]:
        examples = [(*asked, text) for asked, text in zip(batch.asked, batch.stated, strict=False)]
        used = sorted({*chain(*chain(*examples))} - {HIDDEN})
        place = {HIDDEN: HIDDEN} | {x: at for at, x in enumerate(used, 1)}
        texts = [[[place[x] for x in text] for text in each] for each in examples]
        found = shipped.scores(shipped.encode(as_columns([corpus.words[x] for x in used])), texts)
        asked, stated, _ = network.eval()(batch)
        pairs = zip(found, asked, stated, strict=False)
        error = max(abs(cosine - (x @ y).item()) for cosine, x, y in pairs if cosine is not None)
        if error > ROUNDING_ERROR_MAX:
            raise click.ClickException(f"the scores of the two networks differ by {error:.2f}")


@click.command()
@click.argument("facts", type=click.Path(exists=True, file_okay=False, path_type=Path))
@click.option("--epochs", type=click.IntRange(1), default=45)
@click.option("--resume", is_flag=True, help="Start from the shipped weights.")
@click.option("--seed", default=0)
@click.option("--output", type=click.Path(path_type=Path), default=topics.WEIGHTS)
def main(facts: Path, epochs: int, resume: bool, seed: int, output: Path) -> None:
    """Train the topic network, on one core."""
    prepare_torch(seed)
    corpus = Corpus(facts, seed)
    network = Network(corpus.words)
    if resume:
        restore(network, topics.WEIGHTS)
    fit(network, corpus, epochs)
    save(network, corpus, output)


if __name__ == "__main__":
    main()
