"""Kernels: twins of shipped machines that give the same history, to the bit, many times faster.

A twin covers a stated configuration (`settled` and `trees` say which) and is held to it by tests
that compare the digests of both. Only this package imports numba; nothing else of hive needs it.

`membership`  the twin of `settled`: cells of SWIM with Lifeguard, one after another
`layout`      how a cell lies in memory
`machine`     the door of a member, and the run of a cell
`probing`     probes and pings for others
`exchange`    anti-entropy
`judging`     statements heard: what is news, what holds, what it changes
`authoring`   statements made
`statements`  what waits to be said, suspicions that run, flapping
`views`       views, picks and digests
`events`      events, messages, marks
`streams`     SHA-256 streams and the engine's hash
`compiled`    the compiler, and how a full table ends a run

`dissemination`  the twin of `trees`: a cell of PlumTree over views at rest
`plumtree`       payloads that arrive
`missing`        digests heard, grafts asked and answered
`edges`          payloads, digests and prunes that go out
`tree_frames`    frames, events and marks of that cell
`tree_tables`    how it lies in memory
"""
