"""Checks of a node's place in the federation: its records, members, voters and policies."""
