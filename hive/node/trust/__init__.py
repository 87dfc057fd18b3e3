"""The keys that the node signs with, and the seals that it builds for revocations."""
