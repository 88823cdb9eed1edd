"""The parts of stall.py, which runs the tests as on a machine that stalls."""
