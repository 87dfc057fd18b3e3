"""Many whole peers in cells that start formed.

`world` runs scenario files. `simulation` runs the fixed workload of `hive simulate fleet`, with
less memory for each peer and over several processes.
"""
