"""The delivery times of the nodes that a run leaves out."""

from simulations.engine.partial_cells import PartialCell

CELL = PartialCell(running=[0, 1], model=[2, 3, 4], members=[3, 4], absent_count=10)


def test_a_write_spreads_from_its_first_arrival_as_in_the_whole_cell():
    times_us = {0: 105, 1: 100, 2: 40, 3: 41, 4: 43}
    assert list(CELL.absent_times(times_us)) == [(101, 5), (103, 5)]


def test_a_cell_that_was_cut_off_has_no_times():
    assert list(CELL.absent_times({2: 40, 3: 41, 4: 43})) == []
