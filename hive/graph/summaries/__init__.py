"""The counts and leads on the first page of a query."""
