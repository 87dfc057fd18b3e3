import opendp.prelude as dp
import pytest

from hive.privacy.accounting import epsilon_of


@pytest.mark.parametrize("rho", [0.0001, 0.005, 0.1, 2, 100])
def test_epsilon_agrees_with_opendp(rho):
    space = dp.atom_domain(T=int), dp.absolute_distance(T=int)
    gaussian = dp.m.make_gaussian(*space, (2 * rho) ** -0.5)
    exact = dp.c.make_zCDP_to_approxDP(gaussian).map(1).epsilon(1e-6)
    assert exact <= epsilon_of(rho) <= exact * 1.001 + 0.001
