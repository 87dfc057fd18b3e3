"""The embedding model that a node's settings name, and which text it may be given."""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, cast

from hive.node import clocks
from hive.node.config import NodeConfig, cache_folder, embedder_key
from hive.paths import read_path
from hive.search import models
from hive.trust.capability import covers_namespace

if TYPE_CHECKING:
    from hive.search.deferred import Deferred
    from hive.search.embedders.custom import Source
    from hive.search.embedders.static import Embedder
    from hive.search.index import SearchIndexConfig


class Embedding:
    """Creates the model on first use, because its imports are slow."""

    def __init__(
        self,
        settings: NodeConfig,
        home: Path,
        calibration: Path | None,
        own_org: bytes,
        regions_of: Callable[[str], Sequence[str]],
    ) -> None:
        self._settings, self._home, self._calibration = settings, home, calibration
        self._own_org, self._regions_of = own_org, regions_of
        self.is_deferred = settings.embedder != models.WORDLLAMA
        """Whether vectors are computed in the background."""
        self.is_remote = settings.embedder == models.ENDPOINT
        self._made: tuple[Embedder, SearchIndexConfig] | None = None
        self._making, self._resources = threading.Lock(), ExitStack()

    def for_index(self) -> tuple[Embedder, SearchIndexConfig]:
        """The arguments of a search index. Call it in a worker thread."""
        with self._making:
            self._made = self._made or self._make()
            return self._made

    @property
    def deferred(self) -> Deferred:
        """The model, if `is_deferred`. Read it in a worker thread."""
        return cast("Deferred", self.for_index()[0])

    def may_read(
        self, namespace: str, org: bytes | None, signed_regions: Sequence[str] = ()
    ) -> bool:
        """Whether the model may get text of this organisation; None stands for the node's own."""
        if not self.is_remote:
            return True
        needed = []
        if org not in (None, self._own_org):
            needed.append(self._settings.embedder_allow_foreign)
        if signed_regions or self._regions_of(namespace):
            needed.append(self._settings.embedder_allow_residency)
        return all(any(covers_namespace(x, namespace) for x in prefixes) for prefixes in needed)

    def may_read_question(self, namespaces: Sequence[str], org: bytes | None) -> bool:
        """Another organisation's question needs permission for every namespace that it searches."""
        verdicts = (self.may_read(each, org) for each in namespaces)
        return any(verdicts) if org in (None, self._own_org) else all(verdicts)

    def close(self) -> None:
        """Closes the connections to an endpoint."""
        self._resources.close()

    def _make(self) -> tuple[Embedder, SearchIndexConfig]:
        settings = self._settings
        if settings.embedder in models.CUSTOM:
            prefixes = settings.embedder_query_prefix, settings.embedder_text_prefix
            embedder, config = models.make_custom(self._source(), self._calibration, prefixes)
        else:
            folder = settings.model_folder(self._home)
            embedder, config = models.make_embedder(settings.embedder, cache_folder(), folder)
        if self.is_deferred:
            from hive.search.deferred import Deferred

            embedder = Deferred(embedder)
        return embedder, replace(
            config,
            memory_mib_max=settings.search_ceiling_mib,
            graph_mib_max=settings.search_limit_mib // 2,
        )

    def _source(self) -> Source:
        settings = self._settings
        if not self.is_remote:
            from hive.search.embedders.folder import FolderModel

            return FolderModel(_own_folder(settings, self._home))
        from hive.search.embedders.endpoint import Endpoint

        url, model = settings.embedder_url, settings.embedder_model
        key = embedder_key(settings, self._home)
        endpoint = Endpoint(url, model, key, lambda: clocks.read().monotonic_us)
        self._resources.callback(endpoint.close)
        return endpoint


def require_models(settings: NodeConfig, home: Path) -> None:
    """Raises `ConfigError` if a package or a file that the settings need is missing."""
    reranks = settings.rerank_count > 0
    models.require_installed(settings.embedder, settings.model_folder(home), reranks=reranks)
    if settings.embedder == models.FOLDER:
        models.require_folder(_own_folder(settings, home))
    elif settings.embedder == models.ENDPOINT:
        embedder_key(settings, home)


def _own_folder(settings: NodeConfig, home: Path) -> Path:
    return read_path(settings.embedder_model, home)
