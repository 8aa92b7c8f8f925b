"""Hosts in network namespaces, and reports, for the tests that are written in Python."""
