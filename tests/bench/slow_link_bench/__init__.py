"""The benchmark that tests/bench/slow-links runs."""
