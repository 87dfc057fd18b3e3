"""What the demo, the benchmarks and the tests share: local node processes, a corpus, calibration.

A node never imports this package.
"""
