import pytest

from hive.errors import StateError
from simulations.benchmarks.single_node import startup
from tests.simulations.benchmarks.helpers import script


@pytest.mark.slow
@pytest.mark.release
def test_a_baseline_that_recalls_nothing_gets_no_figure(tmp_path):
    with pytest.raises(StateError, match="old did not recall"):
        startup.measure(1, baseline=script(tmp_path / "old", "#!/bin/sh\necho recall\n"))
