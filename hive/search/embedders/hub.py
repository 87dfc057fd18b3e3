"""The optional models, and where their files come from: a folder or the Hugging Face hub."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass

WEIGHTS: Final = "model.safetensors"
TOKENIZER: Final = "tokenizer.json"
WEIGHT_FILES: Final = ("model.onnx", "onnx/model.onnx", WEIGHTS)
FOLDER_HINT: Final = (
    f"`embedder_model` must name a folder with {TOKENIZER} and model.onnx, "
    f"or for a BERT model config.json and {WEIGHTS}"
)
HUB_TIMEOUT_MAX_S: Final = 86_400
"""Users of a mirror may set `HF_HUB_ETAG_TIMEOUT` to years. httpcore2 2.19 fails above 24 days."""


def download(repository: str, name: str, revision: str) -> Path:
    """Fetches one file into the hub client's cache, unless it is there."""
    from huggingface_hub import constants, hf_hub_download

    constants.HF_HUB_ETAG_TIMEOUT = min(constants.HF_HUB_ETAG_TIMEOUT, HUB_TIMEOUT_MAX_S)
    return Path(hf_hub_download(repository, name, revision=revision))


def weights_in(folder: Path) -> Path:
    """The weights of a user's own model. Raises `ConfigError`."""
    for name in WEIGHT_FILES:
        if (folder / name).is_file() and (folder / TOKENIZER).is_file():
            return folder / name
    raise ConfigError(f"there is no model in {folder}", hint=FOLDER_HINT)


@dataclass(frozen=True, slots=True)
class Model:
    """A published model, pinned to one revision."""

    repository: str
    revision: str
    weights_sha256: str
    tokens_max: int
    languages: frozenset[str] | None = frozenset({"en"})
    """None stands for all."""

    @property
    def name(self) -> str:
        """The repository without its owner."""
        return self.repository.partition("/")[2]

    @property
    def hint(self) -> str:
        """How to supply the files by hand."""
        return (
            f"run `hf download {self.repository} {WEIGHTS} {TOKENIZER} --revision {self.revision} "
            f"--local-dir DIR/{self.name}` and set `model_directory` to DIR"
        )

    def locate(self, folder: Path | None) -> Path:
        """The directory with the model's files. Only without `folder` is anything downloaded."""
        if folder is None:
            return self._download()
        for each in (folder / self.name, folder, folder / "model"):
            if (each / WEIGHTS).is_file() and (each / TOKENIZER).is_file():
                return each
        raise ConfigError(f"the model {self.name} is not in {folder}", hint=self.hint)

    def _download(self) -> Path:
        """A pinned revision that is in the hub client's cache needs no network."""
        try:
            download(self.repository, TOKENIZER, self.revision)
            return download(self.repository, WEIGHTS, self.revision).parent
        except Exception as error:  # the client lets its HTTP libraries' own errors through
            message = f"cannot download {self.repository}: {error}"
            raise ConfigError(message, hint=self.hint) from error


ENGLISH_MODEL: Final = Model(
    "sentence-transformers/all-MiniLM-L6-v2",
    "1110a243fdf4706b3f48f1d95db1a4f5529b4d41",
    "53aa51172d142c89d9012cce15ae4d6cc0ca6895895114379cacb4fab128d9db",
    tokens_max=256,
)
MULTILINGUAL_MODEL: Final = Model(
    "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2",
    "e8f8c211226b894fcb81acc59f3b34ba3efd5f42",
    "eaa086f0ffee582aeb45b36e34cdd1fe2d6de2bef61f8a559a1bbc9bd955917b",
    tokens_max=128,
    languages=None,
)
RERANKING_MODEL: Final = Model(
    "cross-encoder/ms-marco-MiniLM-L6-v2",
    "233902d25c440f23af6f7d6e94d2946bac0bee0a",
    "821d1aa69520101d6e0737f78a042ae25b19e5cb9160701909d10434f4aeb0ae",
    tokens_max=256,
)
