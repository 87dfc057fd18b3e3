"""A client for an OpenAI-compatible embeddings endpoint.

No error quotes the URL or a response, because servers repeat the key and the input in theirs.
Redirects and proxy variables are not followed, so text goes only to the configured address.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from typing import Final

import httpx2
import numpy as np

from hive.authorities import accepting_private_authorities
from hive.retry_after import retry_after_s
from hive.search.embedders.calibration import Floats
from hive.search.embedders.errors import InputRejected, ModelUnavailable, RateLimited
from hive.wire.clock import SECOND_US

REQUEST_S: Final = 30
DIMENSIONS_MAX: Final = 16_384
VECTOR_BYTES_MAX: Final = 40 * DIMENSIONS_MAX
MAGNITUDE_MAX: Final = 1e9
_CHECK_URL: Final = "`embedder_url`, which usually ends in /v1"
_ADVICE: Final = {
    400: "check that `embedder_model` is an embedding model; llama-server also needs a "
    "`--pooling` other than `none`",
    404: f"check `embedder_model`, and {_CHECK_URL}",
    405: f"check {_CHECK_URL}",
    501: "the server has embeddings turned off; start llama-server with `--embeddings`",
}
"""By HTTP status. It is part of the message, because a recall's warning has no hint."""


class Endpoint:
    """A `Source`. Thread-safe."""

    def __init__(self, url: str, model: str, key: str, monotonic_us: Callable[[], int]) -> None:
        self.identity = model
        """Without the URL: a model that moves to another server keeps its vectors."""
        base, mark, parameters = url.partition("?")
        self._url = f"{base.rstrip('/').removesuffix('/embeddings')}/embeddings{mark}{parameters}"
        self._monotonic_us = monotonic_us
        headers = {"Accept-Encoding": "identity"}
        if key:
            headers["Authorization"] = f"Bearer {key}"
        context = accepting_private_authorities(httpx2.create_ssl_context())
        self._http = httpx2.Client(
            headers=headers, timeout=REQUEST_S, trust_env=False, verify=context
        )

    def encode(self, texts: Sequence[str]) -> Floats:
        """One row for each text. Raises `ModelUnavailable`."""
        clean = [text.encode("utf-8", "replace").decode() for text in texts]
        request = {"model": self.identity, "input": clean}
        body, ends_us = bytearray(), self._monotonic_us() + REQUEST_S * SECOND_US
        try:
            with self._http.stream("POST", self._url, json=request) as response:
                _require_success(response)
                for chunk in response.iter_raw():
                    body += chunk
                    if len(body) > len(texts) * VECTOR_BYTES_MAX:
                        raise ModelUnavailable("the endpoint's response is too large")
                    if self._monotonic_us() > ends_us:
                        raise ModelUnavailable(f"the endpoint took more than {REQUEST_S} s")
        except (httpx2.HTTPError, httpx2.InvalidURL, UnicodeError) as error:
            # A failed connection has sent and received nothing that its message could quote.
            reason = error if isinstance(error, httpx2.ConnectError) else type(error).__name__
            raise ModelUnavailable(f"the endpoint did not answer ({reason})") from None
        return parse_vectors(bytes(body), len(texts))

    def close(self) -> None:
        """Closes the connections."""
        self._http.close()


def parse_vectors(untrusted: bytes, count: int) -> Floats:
    """The vectors of a response, in the order of the request. Raises `ModelUnavailable`."""
    try:
        data = json.loads(untrusted)["data"]
        if len(data) != count:
            raise ModelUnavailable(f"the endpoint returned {len(data)} vectors for {count} texts")
        by_index = {each.get("index", at): each["embedding"] for at, each in enumerate(data)}
        if None in by_index.values():
            raise InputRejected("the endpoint returned null for a vector")
        vectors = np.array([by_index[at] for at in range(count)], dtype=np.float64)
    except ValueError, LookupError, TypeError, AttributeError, OverflowError, RecursionError:
        raise ModelUnavailable(
            "the endpoint did not return a list of equally long vectors in OpenAI's format; "
            f"check {_CHECK_URL}"
        ) from None
    is_matrix = vectors.ndim == 2 and vectors.shape[1] <= DIMENSIONS_MAX
    if not (is_matrix and (np.abs(vectors) < MAGNITUDE_MAX).all() and vectors.any(axis=1).all()):
        # A 16-bit model overflows on some texts, and servers then send nulls with status 200.
        raise InputRejected("the endpoint returned a vector that is empty or out of range")
    return vectors.astype(np.float32)


def _require_success(response: httpx2.Response) -> None:
    if (status := response.status_code) == 200:
        return
    message = f"the endpoint returned HTTP {status}"
    if status in _ADVICE:
        message += f"; {_ADVICE[status]}"
    elif response.is_redirect:
        message += f"; redirects are not followed, so check {_CHECK_URL}"
    if status in (400, 413, 422, 500):  # some servers answer a long text with 500
        rejected = InputRejected(message)
        rejected.may_be_transient = status == 500
        raise rejected
    if status in (401, 403):
        raise ModelUnavailable(
            message, hint="check HIVE_EMBEDDER_KEY or `embedder_key_file`, then restart the node"
        )
    error = RateLimited(message) if status == 429 else ModelUnavailable(message)
    if (pause_s := retry_after_s(response.headers)) is not None:
        error.retry_after_s = pause_s
    raise error
