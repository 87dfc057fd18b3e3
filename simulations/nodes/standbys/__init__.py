"""The steps that change the state which standbys share."""
