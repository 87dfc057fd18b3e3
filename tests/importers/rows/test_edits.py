import pytest

from hive.importers.model import Edits, Item
from hive.importers.rows.edits import find_edits

FORM = "has the standard plan and pays by invoice every month"


@pytest.mark.parametrize(
    ("old", "new", "is_edit"),
    [
        ("The gate closes at nine", "The gate closes at ten", True),
        ("Deploy on Monday", "Deploy on Friday", True),
        (f"3. Notes\n\n{FORM}", f"4. My notes\n\n{FORM}", True),
        (f"{FORM}\n\ndogs bark", f"{FORM}\n\nsoup at noon", False),
        (f"Ann Weller {FORM}", f"Bob Weller {FORM}", False),
        (f"Patient 48213 {FORM}", f"Patient 59107 {FORM}", False),
        (f"{FORM} since 2026-01-05T10:00Z", f"{FORM} since 2026-02-07T11:30Z", True),
        (f"ann@example.org {FORM}", f"bob@example.org {FORM}", False),
        (f"Customer 17 > Plan\n\n{FORM}", f"Customer 18 > Plan\n\n{FORM}", False),
    ],
)
def test_a_new_version_has_similar_words_and_no_other_name(old, new, is_edit):
    assert bool(find_edits([Item(old, "a:1")], [Item(new, "a:1")], Edits.DOCUMENT)) == is_edit
