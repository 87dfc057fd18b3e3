"""What `hive bench` measures: each figure beside its calibration, in one run.

Benchmarks:

`ingest`          every step of ingress and the store behind it
`storage`         acknowledged durable writes, bytes on disk a memory
`recall`          hybrid latency, vectors against bare hnswlib, restart
`quality`         known-item search against BM25
`node`            a node at rest
`network`         every figure of the network in one table
`discovery`       lookups: latency under loss, exactness, cost
`datagrams`       datagrams a CPU second, bare and sealed
`reconciliation`  bytes and time of comparing 10^6 deltas
`peers`           a thousand peers in one process
`flood`           one organisation floods, another writes
`fuzz`            fuzzed datagrams and frames at a live node

What they stand on:

`calibration`     libsodium's verify and fdatasync, bare
`damage`          bad bytes of good ones
`nonsense`        well-formed messages of every type that no honest peer would say
`docstrings`      real text that every machine has
`realm`           a small federation with every key at hand
`homes`           homes of a small federation on loopback
`pace`            a slower life for many peers that share one processor
`resident`        a whole peer with sockets of its own, among many in one process
`station`         a whole peer on an LMDB store
`street`          discovery on real sockets
`upstream`        the anchor of discovery: servers of `kademlia` itself
`village`         discovery under virtual time
"""
