"""The HTTP API: `listener` accepts connections, `guard` admits requests, `app` routes them."""
