"""A driver or an example that needs a route does work that belongs in its library."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SOURCES = {".c", ".cc", ".cpp", ".h", ".hpp", ".go", ".js", ".mjs", ".mts", ".ts", ".py", ".rs"}


def test_no_driver_and_no_example_contains_a_route():
    with_routes = []
    for folder in ROOT / "tests/conformance/drivers", *ROOT.glob("bindings/*/examples"):
        sources = [path for path in folder.rglob("*") if path.suffix in SOURCES]
        assert sources, f"{folder} has no known source files: add their suffix to SOURCES"
        with_routes += [str(path.relative_to(ROOT)) for path in sources if b"/v1/" in path.read_bytes()]
    assert not with_routes
