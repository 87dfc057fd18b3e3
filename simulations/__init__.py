"""Deterministic simulation of the shipped state machines under virtual time and seeded faults.

Installed as `hive.simulations`. Start at `sweeps.trial`, which runs and checks one seed.
"""
