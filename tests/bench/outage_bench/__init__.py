"""The benchmark that tests/bench/outages runs."""
