"""Lets an agent keep its own key, so that its node cannot sign in its name."""
