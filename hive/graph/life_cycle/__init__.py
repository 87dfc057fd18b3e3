"""Reads the versions of memories from the index, for `hive.memory.life_cycle`."""
