"""The deadline of every wait for a condition, a reply or a process."""

# This deadline only ends a test that has failed, so it leaves room for an overloaded machine. It is shorter than the product's timeouts
# of two minutes, so that a test still fails if only such a timeout ends its wait.
DEADLINE_S = 90
