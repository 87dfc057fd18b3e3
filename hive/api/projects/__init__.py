"""What the API knows about projects. On a node without any, each function is trivial.

A project is a repository whose memories a person can share. Sharing, or stopping, copies them to
another namespace under new ids, so one memory can have several *copies*. A handler need not know
when or why. It asks these questions:

- Which namespaces does a name stand for? `project_named`, `present_name`, `names_in_project`,
  `is_in_project`, `statement_namespace`, `describe` and `exists`.
- Where is this memory now? `find`, `to_change`, `follow_key`, `has_current_value` and `history`.
- Which entries are copies? `has_copies`, `hidden_copies`, `is_hidden_copy` and `other_copies`.

`Api` calls `after_write` once for every handler. Erasing and restoring must reach or write the
copies themselves. Only that code may import `erasure`, `withdrawals`, `subjects` and `recovery`.
"""

from hive.api.projects.copies import (
    after_write,
    has_copies,
    hidden_copies,
    is_hidden_copy,
    other_copies,
)
from hive.api.projects.following import find, follow_key, has_current_value, history, to_change
from hive.api.projects.namespaces import (
    describe,
    exists,
    is_in_project,
    names_in_project,
    present_name,
    project_named,
    statement_namespace,
)

__all__ = [
    "after_write",
    "describe",
    "exists",
    "find",
    "follow_key",
    "has_copies",
    "has_current_value",
    "hidden_copies",
    "history",
    "is_hidden_copy",
    "is_in_project",
    "names_in_project",
    "other_copies",
    "present_name",
    "project_named",
    "statement_namespace",
    "to_change",
]
