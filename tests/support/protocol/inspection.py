"""Reads state of protocol machines that only tests ask for."""


def account_count(budgets):
    """The total number of accounts, which is the only state here that peers can grow."""
    return sum(budgets.account_counts.values())


def cluster_peers(hierarchy):
    """The known super-peers of all cells in this node's cluster."""
    cells = (place for place in hierarchy.places() if place.shares_cluster(hierarchy.place))
    return tuple(peer for place in cells for peer in hierarchy.super_peers(place))


def in_standing(view, standing):
    """The peers in state `standing`, sorted by peer id."""
    return tuple(peer for peer in view._known if view._members[peer].standing == standing)
