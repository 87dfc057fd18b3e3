"""Writes that wait on this node until it can admit them."""
