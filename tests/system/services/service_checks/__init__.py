"""The parts of tests/system/services/run."""
