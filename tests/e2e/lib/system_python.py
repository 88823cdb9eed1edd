"""Names the Python interpreter that can import the packages of the distribution, such as pytest and the Redis libraries."""

PYTHON = "/usr/bin/python3"
