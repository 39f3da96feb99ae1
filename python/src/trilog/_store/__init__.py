"""The key-value store, with its watches and locks."""
