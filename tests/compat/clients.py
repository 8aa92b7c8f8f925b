"""Records and compares the interfaces of the Go module and the TypeScript package.

An interface is a list of facts, each `PLACE: STATEMENT`. A later release must keep every place and every fact. The
exceptions are the obligations, which a program must meet or handle: a place may lose them, but not gain any.
"""
import pathlib
import subprocess
from collections.abc import Iterator

HERE = pathlib.Path(__file__).resolve().parent
NODE = "bindings/node"
OBLIGATIONS = ("requires ", "yields ", "is read-only")


def facts(*command: str | pathlib.Path) -> list[str]:
    return sorted(set(subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()))


def interfaces(sources: pathlib.Path) -> dict[str, list[str]]:
    """Returns the facts of a source tree whose TypeScript package is built, keyed by golden file."""
    return {
        "go.txt": facts("go", "run", "-C", HERE / "go_names", ".", sources / "bindings/go"),
        "typescript.txt": facts("node", HERE / "typescript_names.mjs", sources / NODE),
    }


def record(sources: pathlib.Path, folder: pathlib.Path) -> None:
    """Builds the TypeScript package of a release with this checkout's compiler, and writes the golden files."""
    modules = sources / NODE / "node_modules"
    modules.symlink_to(HERE.parents[1] / NODE / "node_modules")
    subprocess.run([modules / ".bin/tsc", "--project", sources / NODE / "tsconfig.build.json"], check=True)
    for name, lines in interfaces(sources).items():
        (folder / name).write_text("\n".join(lines) + "\n")


def by_place(lines: list[str]) -> dict[str, set[str]]:
    places: dict[str, set[str]] = {}
    for line in lines:
        place, statement = line.split(": ", 1)
        places.setdefault(place, set()).add(statement)
    return places


def broken(folder: pathlib.Path, today: dict[str, list[str]]) -> Iterator[str]:
    """Yields the breaking changes since the release in `folder`. Releases before 0.4 have neither client."""
    for name, lines in today.items():
        if not (folder / name).exists():
            continue
        now = by_place(lines)
        for place, before in by_place((folder / name).read_text().splitlines()).items():
            if place not in now:
                yield f"{name}: {place} was removed"
                continue
            lost, gained = sorted(before - now[place]), sorted(now[place] - before)
            yield from (f"{name}: {place} no longer {fact}" for fact in lost if not fact.startswith(OBLIGATIONS))
            yield from (f"{name}: {place} now {fact}" for fact in gained if fact.startswith(OBLIGATIONS))
