"""Records and compares the public API of a Python package: names, parameters and defaults."""
import ast
import collections.abc
import pathlib
import re

import griffe


def stub(source: str) -> str:
    """Strips the function bodies and docstrings from a module."""
    tree = ast.parse(source)
    nothing = ast.Expr(ast.Constant(...))
    for node in ast.walk(tree):
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            node.body = [nothing]
        elif isinstance(node, (ast.ClassDef, ast.Module)):
            kept = [one for one in node.body if not (isinstance(one, ast.Expr) and isinstance(one.value, ast.Constant))]
            node.body = kept or [nothing]
    return ast.unparse(tree) + "\n"


def write_stubs(package: pathlib.Path, folder: pathlib.Path) -> None:
    """Writes stubs for a package to a subdirectory of `folder`."""
    (folder / package.name).mkdir(parents=True, exist_ok=True)
    for module in package.glob("*.py"):
        (folder / package.name / f"{module.name}i").write_text(stub(module.read_text()))


def constants(module: griffe.Module) -> collections.abc.Iterator[tuple[str, str]]:
    """Yields the value of each literal constant, and whether each function is async."""
    for member in module.members.values():
        if member.is_alias or member.name.startswith("__"):
            continue
        if member.is_module or member.is_class:
            yield from constants(member)
        elif member.is_function:
            yield member.path, "async" if "async" in member.labels else "not async"
        elif member.is_attribute and re.fullmatch(r"""(['"]).*\1|-?[\d.]+""", str(member.value)):
            yield member.path, str(member.value)


def broken(name: str, before: pathlib.Path, now: pathlib.Path) -> collections.abc.Iterator[str]:
    """Yields the breaking changes between two versions of a package."""
    old, new = (griffe.load(name, search_paths=[folder]) for folder in (before, now))
    earlier, today = dict(constants(old)), dict(constants(new))
    for breakage in griffe.find_breaking_changes(old, new):
        if breakage.kind is griffe.BreakageKind.PARAMETER_CHANGED_DEFAULT:
            # A default may name another constant that has the same value.
            was = earlier.get(getattr(breakage.old_value.default, "canonical_path", ""))
            if was and was == today.get(getattr(breakage.new_value.default, "canonical_path", "")):
                continue
        message = re.sub("\x1b\\[\\d*m", "", breakage.explain(griffe.ExplanationStyle.ONE_LINE))
        yield f"{breakage.obj.module.path}: {message.split(': ', 1)[-1]}"
    for path, value in earlier.items():
        if today.get(path, value) != value:
            yield f"{path}: was {value}, is {today[path]}"
