"""The measurements behind docs/benchmarks.md, and its tables. `tests/docs/figures` uses this package."""
