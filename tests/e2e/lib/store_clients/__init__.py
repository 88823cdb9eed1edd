"""Clients that are built on the line protocol, Redis and HTTP."""
