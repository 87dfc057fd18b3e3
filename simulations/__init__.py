"""Deterministic simulation of the shipped code under virtual time and seeded faults.

There are three levels, from the most detailed to the largest:

- `nodes`: whole nodes with their API, stores and indexes. Put new scenarios here.
- `peers`: the protocol state machines of a few dozen peers, with simulated disks and links.
- `fleet`: the same peers in cells that start formed. Most cells can run only their super-peers.

`engine` has the event queue, the network model and the worker pools. `sweeps` runs the files in
`scenarios` over many seeds, and reports on them. `benchmarks` measures real time, and `results`
holds saved measurements.

Installed as `hive.simulations`. Start at `sweeps.trial`, which runs and checks one seed.
"""
