"""How acme runs its nodes, and the steps, faults and checks that every deployment has."""
