"""Hosts that boot systemd, with the packages installed."""
