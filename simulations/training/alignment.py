"""Trains the network of `hive.search.answers.alignment`, and writes its weights."""

from __future__ import annotations

import multiprocessing
from itertools import pairwise
from pathlib import Path
from typing import Final

import click
import numpy as np
import torch
from torch import Tensor, nn
from torch.nn.functional import binary_cross_entropy_with_logits, embedding, pad, relu6

from hive.search.answers import alignment
from hive.search.answers.features import (
    ENGLISH_PART,
    ONE,
    SIMILARITY_COUNT,
    TEXT_COUNT,
    best_matches,
    padded,
    similarities,
)

from .examples import Corpus, Example, Word, as_columns
from .inputs import Inputs, dropout, prepare_torch, restore, rounded

MATCH_COUNT: Final = SIMILARITY_COUNT * TEXT_COUNT + 1
WIDTH: Final = 64
KEY_WIDTH: Final = 32
BATCH_SIZE: Final = 128
LEARNING_RATE: Final = 3e-3
RESUMING_RATE: Final = 1e-3
FOREIGN_SHARE: Final = 0.5
"""The share of English examples that hide their English features, to train for all languages."""
ROUNDING_ERROR_MAX: Final = 0.5


class Network(Inputs):
    """`alignment.Alignment` with dropout and without rounding."""

    def __init__(self, words: list[Word]) -> None:
        super().__init__(words)
        self.word = nn.Linear(self.input_width, WIDTH)
        self.matches = nn.Linear(TEXT_COUNT * MATCH_COUNT, WIDTH)
        self.first, self.aligned, self.second = (nn.Linear(3 * WIDTH, WIDTH) for _ in range(3))
        self.keys = nn.Linear(WIDTH, KEY_WIDTH)
        self.affinity = nn.Parameter(torch.full([SIMILARITY_COUNT], 2.0))
        self.context = nn.Linear(TEXT_COUNT * WIDTH, TEXT_COUNT * WIDTH)
        self.hidden, self.output = nn.Linear(5 * WIDTH, 2 * WIDTH), nn.Linear(2 * WIDTH, 1)

    def forward(self, batch: list[Example]) -> Tensor:
        """The log odds of each example."""
        numbers, starts = padded([each.texts for each in batch])
        lengths = [end - start for start, end in pairwise([*starts, numbers.shape[1]])]
        is_foreign = torch.rand(len(batch)) < FOREIGN_SHARE * self.training
        is_foreign &= torch.tensor([each.is_english for each in batch])
        vectors = self.vectors[numbers]
        vectors[is_foreign.numpy(), :, ENGLISH_PART] = 0
        pairs = similarities(self.terms[numbers], vectors.astype(np.float32))
        matches = torch.from_numpy(best_matches(pairs, starts)) * (2 / ONE)
        texts = torch.eye(TEXT_COUNT).repeat_interleave(torch.tensor(lengths), 0)
        is_word = torch.from_numpy(numbers > 0)[..., None].float()

        def maxima(x: Tensor) -> list[Tensor]:
            return [text.max(1)[0] for text in x.split(lengths, 1)]

        x = self.matches((texts[..., None] * matches[:, :, None]).flatten(2))
        x = relu6(x + self._embedded(torch.from_numpy(numbers), is_foreign)) * is_word
        x = x + relu6(self.first(_windows(x))) * is_word
        aligned = self._attend(x, torch.from_numpy(pairs), is_word, starts[-1])
        x = x + relu6(self.aligned(torch.cat([x, aligned, (x - aligned).abs()], 2))) * is_word
        context = self.context(torch.cat(maxima(x), 1)).view(-1, TEXT_COUNT, WIDTH)
        asked, old, new = maxima(x + relu6(self.second(_windows(x)) + texts @ context) * is_word)
        summary = torch.cat([asked, old, new, (asked - new).abs(), (old - new).abs()], 1)
        summary = summary * dropout(0.2 * self.training, *summary.shape)
        return self.output(relu6(self.hidden(summary)))[:, 0]

    def _embedded(self, numbers: Tensor, is_foreign: Tensor) -> Tensor:
        distinct, places = (2 * numbers + is_foreign[:, None]).unique(return_inverse=True)
        features = self.inputs(distinct // 2, 1 - distinct[:, None] % 2, 0.2, 0.1, 0.5)
        return embedding(places, self.word(features))

    def _attend(self, x: Tensor, pairs: Tensor, is_word: Tensor, split: int) -> Tensor:
        sizes = [split, x.shape[1] - split]
        keys = self.keys(x).clamp(-alignment.KEY_MAX, alignment.KEY_MAX).split(sizes, 1)
        scores = keys[1] @ keys[0].mT / alignment.KEY_SCALE
        scores = scores + torch.tensordot(self.affinity, pairs[:, :, split:, :split] / ONE, 1)
        hidden, values = ((1 - is_word.mT) * 1e4).split(sizes, 2), x.split(sizes, 1)
        of_last = (scores.mT - hidden[1]).softmax(2) @ values[1]
        return torch.cat([of_last, (scores - hidden[0]).softmax(2) @ values[0]], 1)


def _windows(x: Tensor) -> Tensor:
    wider = pad(x, (0, 0, 1, 1))
    return torch.cat([wider[:, :-2], x, wider[:, 2:]], 2)


def fit(network: Network, corpus: Corpus, epochs: int, rate: float, seed: int) -> None:
    """One worker. The learning rate rises briefly, then falls to zero."""
    torch.manual_seed(seed)
    corpus.reseed(seed)
    optimiser = torch.optim.AdamW(network.parameters(), weight_decay=0.07, fused=True)
    for epoch in range(epochs):
        batches, total = corpus.batches(BATCH_SIZE), 0.0
        for step, batch in enumerate(batches):
            done = (epoch + step / len(batches)) / epochs
            optimiser.param_groups[0]["lr"] = rate * min(20 * done, 1 - done)
            labels = torch.tensor([0.98 if each.is_answer else 0.02 for each in batch])
            loss = binary_cross_entropy_with_logits(network(batch), labels)
            optimiser.zero_grad()
            loss.backward()
            optimiser.step()
            total += loss.item()
        click.echo(f"epoch {epoch + 1}: loss {total / len(batches):.3f}")


def save(network: Network, corpus: Corpus, output: Path) -> None:
    """Writes the rounded weights, and checks that the product computes the same scores."""
    weights = rounded(network)
    np.savez_compressed(output, allow_pickle=False, **weights)
    shipped, words = alignment.Alignment(weights), corpus.words
    for batch in corpus.batches(BATCH_SIZE)[:4]:
        used = sorted({x for each in batch for text in each.texts for x in text})
        texts = [[[used.index(x) + 1 for x in text] for text in each.texts] for each in batch]
        found = shipped.scores(shipped.encode(as_columns([words[x] for x in used])), texts)
        if (
            error := (network.eval()(batch) - torch.tensor(found)).abs().max()
        ) > ROUNDING_ERROR_MAX:
            raise click.ClickException(f"the scores of the two networks differ by {error:.2f}")


@click.command()
@click.argument("facts", type=click.Path(exists=True, file_okay=False, path_type=Path))
@click.option("--epochs", type=click.IntRange(1), default=8, help="For each worker.")
@click.option("--workers", type=click.IntRange(1), default=2)
@click.option("--resume", is_flag=True, help="Start from the shipped weights, at a lower rate.")
@click.option("--seed", default=0)
@click.option("--output", type=click.Path(path_type=Path), default=alignment.WEIGHTS)
def main(facts: Path, epochs: int, workers: int, resume: bool, seed: int, output: Path) -> None:
    """Train the alignment network. The workers share weights without locks, so runs differ."""
    prepare_torch(seed)
    corpus = Corpus(facts, seed)
    network = Network(corpus.words).share_memory()
    if resume:
        restore(network, alignment.WEIGHTS)
    arguments = network, corpus, epochs, RESUMING_RATE if resume else LEARNING_RATE
    processes = [
        multiprocessing.get_context("fork").Process(target=fit, args=(*arguments, x))
        for x in range(seed, seed + workers)
    ]
    for each in processes:
        each.start()
    for each in processes:
        each.join()
    if any(each.exitcode for each in processes):
        raise click.ClickException("a worker failed")
    save(network, corpus, output)


if __name__ == "__main__":
    main()
