"""The issuer service, which enrols and renews nodes and agents, and its client."""
