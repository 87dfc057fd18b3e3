"""Helpers that several test files of this package use."""

FOUNDER = "--founder acme-founder --federation federation"
BAD_EVERYWHERE = [
    "--advertise http://x",
    "--advertise 0.0.0.0",
    "--advertise host:0",
    "--agent a.b",
    "--custody nonsense",
    f"--name {'x' * 60}/{'y' * 60}",
    "--zone 'a b'",
    "--region A!",
]
