"""Faults and extreme inputs for a running cluster."""
