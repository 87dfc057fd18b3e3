"""The steps and checks of the `life-cycle` scenario, which `nodes.runner` runs."""
