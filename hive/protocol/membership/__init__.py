"""SWIM membership with Lifeguard (`swim`), and the super-peer rings above cells (`hierarchy`)."""
