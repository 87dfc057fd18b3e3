"""Canonical encoding, identifiers, clocks and framing: the lowest layer.

Start at `schema`, which declares labelled, versioned records on top of the msgpack `codec`.
"""
