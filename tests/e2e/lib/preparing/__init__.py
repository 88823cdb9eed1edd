"""The recipes of prepare.py. Each makes one prerequisite at the path that it gets, or raises Skip if this host cannot."""
