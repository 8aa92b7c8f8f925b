"""The benchmark that tests/bench/killed-peer runs."""
