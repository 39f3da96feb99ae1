"""A Django application, and the program that runs it under each web server."""
