"""Hosts without systemd, and the links between them."""
