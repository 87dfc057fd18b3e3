from __future__ import annotations

from pathlib import Path

import pytest

from hive.errors import ConfigError
from simulations.sweeps.scenario import parse


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("[world]\nnodes = 5\nspeed = 3\n", "line 3: unknown key speed"),
        ("[wurld]\n", "line 1: unknown key wurld"),
        ("[faults]\ncrash = -0.1\n", "line 2: crash must be between 0 and 1"),
        ("[world]\nloss = -0.5\n", "line 2: loss must be"),
        ("[users]\nrecalls = 1\nwrites = -1\n", "line 3: writes must not be negative"),
        ("[users]\nwrite_count = -1\n", "line 2: writes must not be negative"),
        ("[users]\nbatch_count_max = 0\n", "line 2: batch_count_max must be at least 1"),
        ("[phases]\nwarm_s = 4\ninject_s = 0\n", "line 3: inject_s must be at least 1"),
        ("[liars]\ncount = -1\n", "line 2: count must not be negative"),
        ('[world]\norgs = ["acme", "acme"]\n', "line 2: orgs: duplicate name"),
        ("world = { nodes = 5, speed = 3 }\n", "line 1: unknown key speed"),
        ("about = ''\nworld.speed = 3\n", "line 2: unknown key speed"),
        ("about = ''\nworld = 3\n", "line 2: world must be a table"),
        ("about = 3\n", "line 1: about must be a string"),
        ("[faults]\ncrash = true\n", "line 2: crash must be between 0 and 1"),
        ("[faults]\nloss = nan\n", "line 2: loss must be between 0 and 1"),
        ('exercises = "P1"\n', "line 1: exercises must be a list"),
        ("exercises = [[1]]\n", "line 1: exercises has an unknown value"),
        ("residency = 3\n", "line 1: residency must be a table"),
        ("[residency]\n'commons/b' = [[1]]\n", "line 2: commons/b must be restricted"),
        ('[world]\nnodes = "many"\n', "line 2: nodes must be an integer"),
        (
            "[world]\nnodes = 3\n[liars]\ncount = 3\n",
            "line 4: count: more Byzantine nodes than eligible peers",
        ),
        (
            '[liars]\ncount = 1\nkinds = ["rude"]\n',
            "line 3: kinds: unknown Byzantine behaviour rude",
        ),
        ('[world]\nmatrix = "gone.tsv"\n', "line 2: no matrix file gone.tsv"),
        ("[world\n", "Expected"),
        (
            '[residency]\nx = 1\n"commons/b" = ["mars"]\n',
            "line 2: x must be restricted to one or more of",
        ),
        (
            '[residency]\n"commons/b" = ["mars"]\n',
            "line 2: commons/b must be restricted to one or more of",
        ),
        ('[residency]\n"Commons//b" = ["eu"]\n', "line 2: Commons//b is not a valid namespace"),
        ('exercises = ["P99"]\n', "line 1: exercises has an unknown value P99"),
        ('about = ""\noccurs = ["bad luck"]\n', "line 2: occurs has an unknown value bad luck"),
    ],
)
def test_a_wrong_scenario_is_refused_with_its_line(text: str, said: str, tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=said):
        parse(text, "wrong", tmp_path)


def test_an_invalid_matrix_is_refused_with_the_line_that_names_it(tmp_path: Path) -> None:
    (tmp_path / "round.tsv").write_text("0 1\n1 zero\n", encoding="utf-8")
    with pytest.raises(
        ConfigError, match=r"line 2: round\.tsv: not a round-trip time in milliseconds: zero"
    ):
        parse('[world]\nmatrix = "round.tsv"\n', "wrong", tmp_path)
    (tmp_path / "round.tsv").write_text("0 1\n1 0\n", encoding="utf-8")
    with pytest.raises(ConfigError, match=r"line 2: .* 2 sites for 3 clusters"):
        parse('[world]\nmatrix = "round.tsv"\n', "wrong", tmp_path)
