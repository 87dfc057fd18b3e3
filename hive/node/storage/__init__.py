"""The store's services, its restore from a backup, and the SQLite files beside it."""
