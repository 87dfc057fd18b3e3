"""Differentially private aggregates between organisations. `hive.privacy` computes the figures.

messages    the query, the agent's signed voucher for its cost, and the frames
budgets     the accounts on the governance log
asker       signs a voucher and tries the holders
holder      authorises a query, charges its voucher, and only then sends the figures
"""
