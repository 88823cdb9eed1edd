"""Finds the Python that has the distribution's Redis libraries."""

PYTHON = "/usr/bin/python3"  # Debian's interpreter, which can import the package python3-redis
