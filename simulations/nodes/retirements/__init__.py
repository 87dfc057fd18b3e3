"""The scenario `retirements`."""
