"""Parses runs as ingress does, for tests that have no peer."""

from hive.errors import MalformedFrame
from hive.memory.deltas.run import decode_run_typed


def parse_run_untrusted(untrusted):
    """Applies steps 1 to 3 of ingress; raises `MalformedFrame`."""
    undecoded = decode_run_typed(untrusted)
    if not undecoded.is_canonical or not undecoded.is_ours:
        raise MalformedFrame("a run is not canonically encoded, or has an unsupported version")
    return undecoded.run
