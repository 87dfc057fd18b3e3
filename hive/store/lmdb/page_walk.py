# mypy: allow-untyped-calls
"""Walks the pages of an LMDB file without mapping it, with py-lmdb's verifier.

LMDB writes two states that look like damage, and both are accepted here:

- If a transaction overwrites its own large value with a smaller one, the value keeps all its
  overflow pages. The verifier expects the fewest pages that fit.
- If a transaction frees the last pages that it allocated, they are never written. The file then
  ends before the last page that its meta page names.
"""

from __future__ import annotations

import os
import struct
from typing import Any, BinaryIO, Final

from lmdb.verify import _cmp_int, _Verifier

_PAGE_NUMBER: Final = struct.Struct("=Q")
_OVERFLOW_PAGE_COUNT: Final = struct.Struct("=12xI")


class PageWalk(_Verifier):
    """One walk of a file. Its methods raise `VerifyError` if the meta pages are unreadable."""

    def __init__(self, file: BinaryIO) -> None:
        super().__init__(file, os.fstat(file.fileno()).st_size)

    def findings(self) -> list[str]:
        """What is wrong with the pages in use; some 50 MB a second."""
        return list(self.verify())

    def lacks_only_free_pages(self) -> bool:
        """Whether every page beyond the end of the file is free. Reads only the free list."""
        self.detect_engine()
        self.load_metas()
        self.live = bytearray(self.next_pgno)
        self.free = bytearray(self.next_pgno)
        self._verify_tree("freeDB", self.meta.free, _cmp_int, None, is_free=True)
        for transaction, pages in self.free_records:
            self._decode_idl(transaction, pages)
        return not self.errors and all(self.free[self.filesize // self.psize :])

    def _bigdata(
        self, ctx: Any, pgno: int, i: int, buf: bytes, doff: int, dsize: int, want_bytes: bool
    ) -> bytes | None:
        """Checks a large value as if it filled all the pages that its first page claims.

        A false claim is still found, because each page must have exactly one use.
        """
        size = dsize
        if doff + _PAGE_NUMBER.size <= len(buf):
            (first,) = _PAGE_NUMBER.unpack_from(buf, doff)
            if page := self.read_page(first):
                (page_count,) = _OVERFLOW_PAGE_COUNT.unpack_from(page)
                size = max(dsize, page_count * self.psize - self.hdrsz)
        value: bytes | None = super()._bigdata(ctx, pgno, i, buf, doff, size, want_bytes)
        return value and value[:dsize]
