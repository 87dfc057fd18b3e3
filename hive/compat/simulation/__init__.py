"""Released names of the simulator and the benchmarks."""
