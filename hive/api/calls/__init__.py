"""What every operation shares: its declaration, its caller, its arguments and their checks."""
