"""The durable log: LMDB and in-memory implementations of `hive.protocol.ports`, and backups."""
