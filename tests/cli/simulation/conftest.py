from tests.support.simulations.fixtures import tiny  # noqa: F401
