"""Reads state of transports that only tests ask for."""


def state_count(machine):
    """The number of contacts, handshakes and queued messages: the state an attacker can
    grow."""
    return len(machine._contacts) + len(machine._first._table) + machine._held_count


def accepted_count(streams):
    """Streams accepted and still open, handshakes included."""
    return streams._turnstile.count + len(streams._turnstile.greeting)
