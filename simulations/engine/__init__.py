"""The discrete-event engine and the network model."""
