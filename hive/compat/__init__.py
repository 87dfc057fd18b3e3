"""Everything that is kept only so that programs written against earlier releases still run.

`hive/__init__.py` installs the import hook in `finder`. Nothing else imports this package.

`Shortlist.best` in Postgres now scans its namespaces; `PostgresIndex.query` is the fast route. Two
ways to use the inside of a peer have changed:

- Results cannot be routed by the name of a built-in part. `Tokens.resolve` returns the component
  that waits, or `None` in its place, and only an `Extension` has a name that `Core.sign` and
  `Tokens.route` accept. Call the component's `signed` or `verified` instead.
- A program can still replace `Peer.handle` with its own calls to each part, or assign
  `peer.neighbours`. But the parts added since, such as healing after a revert, then receive no
  events. Send events to `Peer.handle` instead.

Released constructors, methods and keywords work too. A `Peer` or `Driver` still answers `Recall`,
and the `denial` of a program's own `LawPort` still voids a write. A test compares every public
class and function of each release with the current one.
"""
