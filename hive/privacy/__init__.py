"""Computes differentially private aggregates. `hive.protocol.aggregates` decides who gets them.

table       the records under one grant, and which of them match a query
bounding    counts in which each privacy unit has a bounded share
noise       OpenDP's discrete Gaussian, with a threshold for labels from the data
accounting  zCDP as (epsilon, delta)
"""
