"""Trains the network of `hive.search.updates.classifier`, and writes its weights."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import click
import numpy as np
import torch
from torch import Tensor, nn
from torch.nn.functional import binary_cross_entropy_with_logits, dropout, embedding, pad

from hive.search.embedders.static import DIMENSIONS
from hive.search.updates import classifier
from hive.search.updates.features import BUCKET_COUNT, MATCH_COUNT, TEXT_COUNT, Word, compare

from .examples import FACTS, Corpus, Example

WIDTH: Final = 64
BUCKET_WIDTH: Final = 16
BATCH_SIZE: Final = 96
LEARNING_RATE: Final = 2e-3
TUNING_RATE: Final = 7e-4
TUNING_EPOCHS: Final = 6
ROUNDING_ERROR_MAX: Final = 0.5


class Network(nn.Module):
    """`classifier.Network` in batches, with dropout and without rounding."""

    def __init__(self, words: list[Word]) -> None:
        super().__init__()
        self._terms, buckets, flags, self._vectors = map(np.array, zip(*words, strict=True))
        self._buckets, self._flags = torch.tensor(buckets), torch.tensor(flags).float()
        self._meanings = torch.tensor(self._vectors[:, :DIMENSIONS]) / classifier.MEANING_SCALE
        self.buckets = nn.EmbeddingBag(BUCKET_COUNT, BUCKET_WIDTH, mode="sum")
        nn.init.zeros_(self.buckets.weight)
        self.word = nn.Linear(DIMENSIONS + BUCKET_WIDTH + flags.shape[1], WIDTH)
        self.matches = nn.Linear(TEXT_COUNT * MATCH_COUNT, WIDTH)
        self.first, self.aligned, self.second = (nn.Linear(3 * WIDTH, WIDTH) for _ in range(3))
        self.keys = nn.Linear(WIDTH, WIDTH)
        self.affinity = nn.Parameter(torch.tensor([2.0, 1.5, 2.0]))
        self.context = nn.Linear(TEXT_COUNT * WIDTH, TEXT_COUNT * WIDTH)
        self.hidden, self.output = nn.Linear(5 * WIDTH, 2 * WIDTH), nn.Linear(2 * WIDTH, 1)

    def forward(self, batch: list[Example]) -> Tensor:
        """The log odds of each example."""
        words, texts, pairs, matches = self._padded(batch)
        is_word, same = texts.sum(2, keepdim=True), texts @ texts.mT
        is_joined = same.diagonal(1, 1, 2)[..., None]

        def windows(x: Tensor) -> Tensor:
            before, after = x[:, :-1] * is_joined, x[:, 1:] * is_joined
            return torch.cat([pad(before, (0, 0, 1, 0)), x, pad(after, (0, 0, 0, 1))], 2)

        def pooled(x: Tensor) -> list[Tensor]:
            return [(x * texts[:, :, n, None]).max(1)[0] for n in range(TEXT_COUNT)]

        by_text = (texts[..., None] * matches[:, :, None]).flatten(2)
        x = (self._embedded(words) + self.matches(2 * by_text)).relu()
        x = x + self.first(windows(x)).relu()
        keys = self.keys(x)
        scores = keys @ keys.mT / classifier.KEY_SCALE + pairs @ self.affinity
        is_hidden = (texts[:, :, None, 2] == texts[:, None, :, 2]) | (is_word.mT == 0)
        aligned = scores.masked_fill(is_hidden, -1e4).softmax(2) @ x
        x = x + self.aligned(torch.cat([x, aligned, (x - aligned).abs()], 2)).relu()
        context = self.context(torch.cat(pooled(x), 1)).view(-1, TEXT_COUNT, WIDTH)
        question, old, new = pooled(x + (self.second(windows(x)) + texts @ context).relu())
        summary = torch.cat([question, old, new, (question - new).abs(), (old - new).abs()], 1)
        return self.output(self.hidden(dropout(summary, 0.2, self.training)).relu())[:, 0]

    def _embedded(self, words: Tensor) -> Tensor:
        distinct, places = words.unique(return_inverse=True)
        meanings = dropout(self._meanings[distinct], 0.2, self.training)
        meanings = meanings * dropout(torch.ones(len(distinct), 1), 0.1, self.training)
        rows = self._buckets[distinct]
        learned = self.buckets(rows, None, dropout(torch.ones(rows.shape), 0.5, self.training))
        features = torch.cat([meanings, 2 * learned, self._flags[distinct]], 1)
        return embedding(places, self.word(features))

    def _padded(self, batch: list[Example]) -> list[Tensor]:
        shape = len(batch), max(sum(map(len, each.texts)) for each in batch)
        words = np.zeros(shape, np.int64)
        texts, pairs, matches = (
            np.zeros((*shape, *rest), np.float32)
            for rest in ((TEXT_COUNT,), (shape[1], 3), (MATCH_COUNT,))
        )
        for row, each in enumerate(batch):
            own, lengths = np.concatenate(each.texts), list(map(len, each.texts))
            end = len(own)
            similar, matches[row, :end] = compare(self._terms[own], self._vectors[own], lengths)
            words[row, :end], pairs[row, :end, :end] = own, similar.T
            texts[row, :end] = np.eye(TEXT_COUNT).repeat(lengths, axis=0)
        return list(map(torch.from_numpy, (words, texts, pairs, matches)))


def fit(network: Network, corpus: Corpus, epochs: int, *, is_tuning: bool) -> None:
    """The learning rate rises briefly, then falls to zero."""
    rate = TUNING_RATE if is_tuning else LEARNING_RATE
    optimiser = torch.optim.AdamW(network.parameters(), weight_decay=0.07, fused=True)
    for epoch in range(epochs):
        batches, total = corpus.batches(BATCH_SIZE, is_tuning=is_tuning), 0.0
        for step, batch in enumerate(batches):
            done = (epoch + step / len(batches)) / epochs
            optimiser.param_groups[0]["lr"] = rate * min(20 * done, 1 - done)
            labels = torch.tensor([0.98 if each.is_update else 0.02 for each in batch])
            loss = binary_cross_entropy_with_logits(network(batch), labels)
            optimiser.zero_grad()
            loss.backward()
            optimiser.step()
            total += loss.item()
        click.echo(f"epoch {epoch + 1}: loss {total / len(batches):.3f}")


def save(network: Network, corpus: Corpus, output: Path) -> None:
    """Writes the rounded weights, if the product computes the same scores with them."""
    weights = {
        name: np.rint(each.numpy() * classifier.SCALE).astype("<i2")
        for name, each in network.state_dict().items()
    }
    shipped, batch = classifier.Network(weights), corpus.batches(BATCH_SIZE)[0]
    for example, expected in zip(batch, network.eval()(batch).tolist(), strict=True):
        texts = [[shipped.encode(corpus.words[x]) for x in text] for text in example.texts]
        if abs((found := shipped.score(*texts)) - expected) > ROUNDING_ERROR_MAX:
            raise click.ClickException(f"the two networks differ: {found} and {expected}")
    np.savez_compressed(output, **weights)


@click.command()
@click.option("--epochs", type=click.IntRange(1), multiple=True, default=(18, 10))
@click.option("--seed", default=0)
@click.option("--output", type=click.Path(path_type=Path), default=classifier.WEIGHTS)
def main(epochs: tuple[int, ...], seed: int, output: Path) -> None:
    """Train the classifier of later statements. Each --epochs is one learning-rate cycle."""
    torch.manual_seed(seed)
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    corpus = Corpus(FACTS, seed)
    network = Network(corpus.words)
    for count in epochs:
        fit(network, corpus, count, is_tuning=False)
    fit(network, corpus, TUNING_EPOCHS, is_tuning=True)
    save(network, corpus, output)


if __name__ == "__main__":
    main()
