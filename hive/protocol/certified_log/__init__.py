"""The governance log as a node stores it, and the state that its certified entries give.

Policy checks need only this package. `hive.protocol.consensus` adds entries to the log.

quorum, entries         who votes, and what is signed and stored
charter, certificates   offline verification, from the root keys to each entry
storage, ledger         the certified log on disk, and the state built from it
application             the interface of state machines on top of the log
reconfiguration         built in: voter changes
upgrades                built in: the oldest protocol that may take part
members                 built in: the list of nodes, for `hive.protocol.roster`
anchors/                built in: the anchored heads of author logs, and the frontier
stored_log              the ledger with its built-in applications
"""
