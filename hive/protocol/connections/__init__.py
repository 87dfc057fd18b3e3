"""Finds peers, authenticates them and meters their traffic."""
