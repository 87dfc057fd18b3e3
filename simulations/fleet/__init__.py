"""Large runs of whole peers, spread over worker processes."""
