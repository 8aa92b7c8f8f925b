"""Prints Cargo's options that select the tests and examples with these source files. Reads `cargo metadata`."""

import json
import sys
from pathlib import Path

edited: list[Path] = [Path(path).resolve() for path in sys.argv[1:] if path.endswith(".rs")]
for package in json.load(sys.stdin)["packages"]:
    for target in package["targets"]:
        kind, root = target["kind"][0], Path(target["src_path"]).resolve()
        # Any file in the target's directory may be one of its modules.
        if kind in ("test", "example") and any(path.is_relative_to(root.parent) for path in edited):
            print(f"--{kind}={target['name']}")
