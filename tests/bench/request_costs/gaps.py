"""Finds the gaps of a case: the costs at the large site that its answer does not explain."""

GROWTH_TOLERANCE = 1.6  # A larger store misses the CPU's caches more often, and has a deeper tree.
COST_MIN = 0.1  # Idle servers use about this many milliseconds, so a lower figure predicts nothing.
# Each cost has its figure, the noise that is allowed beyond the tolerance, and its weight in milliseconds for the ranking.
COSTS = {
    "raftctl's CPU ms": ("client_ms", 3, 1),
    "servers' CPU ms": ("server_ms", 0.4, 1),
    "raftctl's MiB": ("client_mib", 2, 1),
    "servers' MiB": ("server_mib", 16, 1),
    "round trips": ("round_trips", 2, 2),
}
# Growth does not reveal a request that works in small steps at every size, so round trips also have an absolute limit.
ROUND_TRIPS_FIXED, ITEMS_PER_ROUND_TRIP = 12, 250


def find_gaps(size, n_items, usual, large):
    """Returns the gaps. `excess` is the weighted part of a cost that is beyond the expected one. `n_items` is the count of `size` at the large site."""
    gaps = []
    for name, (figure, noise, weight) in COSTS.items():
        before, after = usual[figure], large[figure]
        expected = max(before, COST_MIN) * size.expected_growth
        if after > expected * GROWTH_TOLERANCE + noise:
            text = f"{name} grow from {before:,.1f} to {after:,.1f}, with {'ten times the' if size.is_answer else 'the same'} answer"
            gaps.append({"cost": name, "text": text, "excess": (after - expected) * weight})
    round_trips = large["round_trips"]
    limit = ROUND_TRIPS_FIXED + (n_items // ITEMS_PER_ROUND_TRIP if size.is_answer else 0)
    if round_trips > limit and not any(gap["cost"] == "round trips" for gap in gaps):
        text = f"it takes {round_trips:,} round trips, where {limit:,} should suffice"
        gaps.append({"cost": "small steps", "text": text, "excess": (round_trips - limit) * COSTS["round trips"][2]})
    return gaps


def rank(results):
    """Returns the names of the cases that have gaps, the worst first."""
    excess = {name: sum(gap["excess"] for gap in result["gaps"]) for name, result in results.items() if result["gaps"]}
    return sorted(excess, key=excess.get, reverse=True)
