"""The lifetime of TLS contexts."""

from __future__ import annotations

import weakref

from hive.transport.tls.contexts import TlsContexts


def test_a_context_is_shared_and_freed_with_its_last_reference() -> None:
    contexts = TlsContexts(None, ())
    first, second = contexts.client(), contexts.client()
    assert first is second
    gone = weakref.ref(first)
    del first, second
    assert gone() is None
    assert contexts.client() is not None
