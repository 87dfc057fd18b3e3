"""Removes erased text from a node's files, and checks that nothing is left."""
