"""The benchmark that tests/bench/busy-hosts runs."""
