"""The services that maintain and search the store, and how a call reads from them."""
