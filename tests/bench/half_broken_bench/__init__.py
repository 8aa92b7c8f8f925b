"""The benchmark that tests/bench/half-broken runs."""
