"""The measurements behind docs/benchmarks.md, and its tables. `tests/figures` uses this package."""
