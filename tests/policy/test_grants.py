import math

import pytest

from hive.policy.document import check
from hive.policy.model import PolicyError
from tests.support.privacy.privacy_world import grant


@pytest.mark.parametrize(
    ("settings", "problem"),
    [
        (grant(0), "line 4: invalid `rho`"),
        (grant(math.nan), "invalid `rho`"),
        (grant(unit="tag:p*"), "line 5: invalid `unit`"),
        (grant(delta=0.5), "invalid `delta`"),
        (grant(max_count=2), "counts once"),
        (grant(epsilon=1), "unknown key"),
        (grant() * 2, "line 6: bell has two"),
        ('[[aggregates]]\norg = "bell"\nrho = 1', "`unit` is missing"),
    ],
)
def test_a_wrong_grant_is_refused_with_its_line(settings, problem):
    with pytest.raises(PolicyError, match=problem):
        check(f'namespace = "acme"\n{settings}')
