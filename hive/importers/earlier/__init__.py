"""Reads the import history of releases before 0.10, the *marks*.

Adopting them needs the user's file, so it happens in an import and not in `hive.node.migrations`.
This module is the only entry point; an import contract protects the others.

marks         the file
destinations  which marks belong to an import's destination
adoption      turns them into records of the present history, once for each file
restoring     keeps them correct after a restore
moves         keeps them correct after a move
"""

from hive.importers.earlier.adoption import MarksAdoption
from hive.importers.earlier.destinations import target_of
from hive.importers.earlier.marks import Marks
from hive.importers.earlier.moves import rename_destinations, share_renames
from hive.importers.earlier.restoring import allow_reimport
from hive.store.import_history import marks_file

__all__ = [
    "Marks",
    "MarksAdoption",
    "allow_reimport",
    "marks_file",
    "rename_destinations",
    "share_renames",
    "target_of",
]
