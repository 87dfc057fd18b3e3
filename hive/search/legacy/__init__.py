"""Released classes that the node no longer uses, kept for programs that import them."""
