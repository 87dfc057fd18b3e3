"""Commands that write, find and forget memories and links."""
