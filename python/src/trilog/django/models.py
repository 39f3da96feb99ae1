"""The application has no models, but Django sends `post_migrate` only if this module exists."""
