import pytest

from hive.importers.rows.withholding.spellings import earlier_forms, later_forms


@pytest.mark.parametrize(
    ("erased", "saved", "is_same"),
    [
        *(("0970", saved, True) for saved in ("970", "970.00", "970,0", "'0970", '="0970"')),
        ("12000", "12,000", True),
        ("+4930123", "4930123", True),
        ("12E3", "1.20E+04", True),
        ("1234567890123456789", "1234567890123450000", True),
        ("1234567890123", "1.23457E+12", True),
        ("2024-01-05", "1/5/2024", True),
        ("3-12", "12-Mar", True),
        ("true", "TRUE", True),
        ("970", "9700", False),
        ("1234567890123456789", "1234567890123456788", False),
        ("2024-01-05", "2024-05-01", False),
    ],
)
def test_a_saved_id_is_recognised(erased, saved, is_same):
    assert bool(later_forms(erased).intersection(earlier_forms(saved))) == is_same
