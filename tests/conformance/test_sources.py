"""A driver or an example that needs a route, or handles a missing agent, does work that belongs in its library."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SOURCES = {".c", ".cc", ".cpp", ".h", ".hpp", ".go", ".js", ".mjs", ".mts", ".ts", ".py", ".rs"}
FORBIDDEN = re.compile(rb"/v1/|except .*muster\.(NoAgent|Broken)")


def test_no_driver_and_no_example_contains_a_route_or_reconnects():
    with_routes = []
    for folder in ROOT / "tests/conformance/drivers", *ROOT.glob("bindings/*/examples"):
        sources = [path for path in folder.rglob("*") if path.suffix in SOURCES]
        assert sources, f"{folder} has no known source files: add their suffix to SOURCES"
        with_routes += [str(path.relative_to(ROOT)) for path in sources if FORBIDDEN.search(path.read_bytes())]
    assert not with_routes
