"""Assembles the Python package from its sources and a libmuster.so, which is faster than building a wheel.

Usage: package.py LIBRARY DIRECTORY
"""

import compileall
import re
import shutil
import sys
from pathlib import Path

import cffi

ROOT = Path(__file__).resolve().parents[2]


def declarations() -> str:
    """The C header without what cffi cannot parse."""
    header = (ROOT / "ffi/include/muster.h").read_text()
    header = re.sub(r"/\*.*?\*/", "", header, flags=re.DOTALL)
    header = re.sub(r"^#if(def __cplusplus| defined\(__cplusplus\)).*?^#endif.*?$", "", header, flags=re.DOTALL | re.M)
    return re.sub(r"^#.*$", "", header, flags=re.MULTILINE)


def main(library: str, directory: str) -> None:
    package = Path(directory) / "muster"
    shutil.copytree(ROOT / "bindings/python/src/muster", package, dirs_exist_ok=True)
    shutil.copy(library, package / "libmuster.so")
    builder = cffi.FFI()
    builder.cdef(declarations())
    builder.set_source("_native", None)
    builder.compile(tmpdir=str(package))
    with (package / "_native.py").open("a") as module:
        module.write(f"lib = ffi.dlopen({str(package / 'libmuster.so')!r})\n")
    compileall.compile_dir(package, quiet=1)


if __name__ == "__main__":
    main(*sys.argv[1:])
