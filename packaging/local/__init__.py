"""The modules behind `make run` and `make demo`, which run a cluster as local processes."""
