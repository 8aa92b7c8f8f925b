"""Type-checks the previous release's examples that no test runs."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

from release import BUILT, MIXED, RELEASE, TODAY, blocks, fenced, run

CRATES = {"muster_client": "bindings/rust", "muster_sidecar": "sidecar", "muster_swim": "swim"}

#: What an excerpt in JavaScript takes for granted.
JAVASCRIPT_PRELUDE = """
import { connect } from "muster-cluster";
const client = await connect();
/** @type {(token: bigint, signal: AbortSignal) => Promise<void>} */
const schedule = async () => {};
"""


def front_page_examples() -> Iterator[str]:
    """The examples in the doc comment of each crate, with their hidden lines."""
    for folder in CRATES.values():
        page = "\n".join(re.findall(r"^//! ?(?:# )?(.*)", (RELEASE / folder / "src/lib.rs").read_text(), re.M))
        yield from (code for _, code in fenced(page))


def check_rust(source: Path, folder: Path) -> None:
    libraries = {crate: BUILT / f"lib{crate}.rlib" for crate in CRATES}
    libraries["tokio"] = max(BUILT.glob("deps/libtokio-*.rlib"), key=lambda path: path.stat().st_mtime)
    options = ["--edition=2024", "--emit=metadata", "--crate-type=lib", "--cap-lints=allow", f"--out-dir={folder}"]
    options += [f"-Ldependency={BUILT}/deps", *(f"--extern={crate}={path}" for crate, path in libraries.items())]
    # The directory may select the toolchain, which must be the one that built the libraries.
    run("rustc", *options, source, folder=TODAY)


def test_the_rust_code_blocks(tmp_path: Path) -> None:
    samples = [*(block.text for block in blocks("rust")), *front_page_examples()]
    functions = (
        f"fn sample_{number}() -> Result<(), Box<dyn std::error::Error>> {{ let _ = {{\n{code}}}; Ok(()) }}\n"
        for number, code in enumerate(samples)
    )
    (tmp_path / "samples.rs").write_text("".join(functions))
    check_rust(tmp_path / "samples.rs", tmp_path)


def test_the_examples_of_the_agent_and_the_core(tmp_path: Path) -> None:
    examples = [*RELEASE.glob("sidecar/examples/*.rs"), *RELEASE.glob("swim/examples/*.rs")]
    assert examples
    for example in examples:
        check_rust(example, tmp_path)


def test_the_javascript_examples_and_code_blocks() -> None:
    package = MIXED / "bindings/node"
    for number, block in enumerate(blocks("js")):
        prelude = "" if block.text.startswith("import ") else JAVASCRIPT_PRELUDE
        (package / f"examples/block_{number}.mjs").write_text(prelude + block.text)
    options = ["--noEmit", "--checkJs", "--skipLibCheck", "--module", "node16", "--target", "esnext", "--types", "node"]
    run(package / "node_modules/.bin/tsc", *options, *package.glob("examples/*.mjs"), folder=package)


def test_the_celery_example(tmp_path: Path) -> None:
    """`test_all_samples_pass_mypy_strict` checks the other Python examples."""
    options = ["--check-untyped-defs", "--ignore-missing-imports", "--follow-imports=silent", "--no-site-packages"]
    example, environment = RELEASE / "bindings/python/examples/celery_pool", {"MYPYPATH": f"{TODAY}/bindings/python/src"}
    run(sys.executable, "-m", "mypy", *options, example, folder=tmp_path, environment=environment)
