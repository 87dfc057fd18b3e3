"""Recoveries of a node or a home, after which every restriction must still hold."""
