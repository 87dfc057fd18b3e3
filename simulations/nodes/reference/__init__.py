"""The reference model of what a node must answer, and what feeds it."""
