"""The discrete-event engine and the network model.

`runs` has the worker pools and result rows that all kinds of run share.
"""
