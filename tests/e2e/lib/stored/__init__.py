"""The files that earlier releases have written (tests/data), and what their writers share with the tests that open them."""
