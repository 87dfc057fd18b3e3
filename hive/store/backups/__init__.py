"""Backs up a store, restores it, and salvages a damaged one."""
