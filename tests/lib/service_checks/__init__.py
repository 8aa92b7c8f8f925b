"""The parts of tests/services."""
