"""A federation that shares its root and votes, in which retirements need approval."""
