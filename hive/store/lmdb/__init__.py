"""The LMDB store. `store` is the entry point and `schema` describes the tables."""
