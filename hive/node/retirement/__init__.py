"""What each node of an organisation holds, and its part in the retirement of one of them."""
