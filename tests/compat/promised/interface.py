"""Reads the names that programs use from a source tree's generated files. Other tests keep those up to date."""

import json
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

#: A name, preceded by those of its owners: `("muster locks", "--take")`.
Name = tuple[str, ...]
Json = dict[str, Any]


def code_spans(text: str) -> list[str]:
    return re.findall(r"`([^`]+)`", text)


def rows(text: str) -> list[list[str]]:
    """The cells of the table rows that begin with a name in backticks."""
    lines = (line for line in text.splitlines() if line.startswith("| `"))
    return [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in lines]


def commands(root: Path) -> Iterator[Name]:
    """The commands, their flags, and the values and variables of those."""
    _, *parts = re.split(r"^##+ `(muster .*)`\n", (root / "docs/commands.md").read_text(), flags=re.M)
    for command, section in zip(parts[::2], parts[1::2]):
        yield (command,)
        for short, flag, text in re.findall(r"^  (?:(-\w), |    )(--[\w-]+)(.*(?:\n {8,}.*)*)", section, re.M):
            description = " ".join(text.split())
            yield command, flag
            if short:
                yield command, flag, short
            for values in re.findall(r"\[possible values: (.*?)\]", description):
                yield from ((command, flag, value) for value in values.split(", "))
            for variable in re.findall(r"\[(?:env: )?(MUSTER_\w+)", description):
                yield command, flag, variable


def settings(root: Path) -> Iterator[Name]:
    """The settings, and the flags that are not named after theirs."""
    for first, *_ in rows((root / "docs/settings.md").read_text()):
        setting, *flags = code_spans(first)
        yield (setting,)
        yield from ((setting, flag) for flag in flags)


def metrics(root: Path) -> Iterator[Name]:
    """The metrics, their types, their labels, and the values of those."""
    for first, kind, labels, _ in rows((root / "docs/metrics.md").read_text()):
        metric, label = first.strip("`"), ""
        yield (metric,)
        yield metric, kind
        for value, word in re.findall(r"`([^`]*)`|(\w+)", labels):
            label = word or label
            yield (metric, label, value) if value else (metric, label)


def alerts(root: Path) -> Iterator[Name]:
    rules = (root / "sidecar/deploy/prometheus/muster.rules.yaml").read_text()
    return ((alert,) for alert in re.findall(r"- alert: (\w+)", rules))


def c_symbols(root: Path) -> Iterator[Name]:
    """The exported functions with their signatures, the types, and the constants with their values."""
    exports = (root / "ffi/muster.map").read_text()
    for version, symbols in re.findall(r"^(MUSTER_\S+) \{(.*?)^\}", exports, re.S | re.M):
        yield from ((symbol, version) for symbol in re.findall(r"(muster_\w+);", symbols))
    header = re.sub(r"/\*.*?\*/|//[^\n]*", "", (root / "ffi/include/muster.h").read_text(), flags=re.S)
    for result, function, parameters in re.findall(r"^(\w[\w *]*?)\s*\b(muster_\w+)\(([^;]*)\);", header, re.M):
        types = re.sub(r"(?<=[ *])\w+(?=,|$)", "", " ".join(parameters.split()))
        yield function, f"{result} ({types})"
    yield from ((name,) for name in re.findall(r"\b(muster_\w+);", header))
    yield from re.findall(r"\b(MUSTER_\w+) = (-?\d+)", header)
    yield from re.findall(r"^#define (MUSTER_\w+) (.+)", header, re.M)


class Api:
    """The OpenAPI description. A field is named by its place in a body, because no program sees a schema's name."""

    def __init__(self, root: Path) -> None:
        self.description: Json = json.loads((root / "sidecar/src/api/openapi.json").read_text())

    def operations(self) -> Iterator[tuple[str, Json]]:
        for path, methods in self.description["paths"].items():
            yield from ((f"{method.upper()} {path}", operation) for method, operation in methods.items())

    def names(self) -> Iterator[Name]:
        """The routes, their parameters, statuses, headers and fields, and the types and values of those."""
        for route, operation in self.operations():
            yield (route,)
            for parameter in operation.get("parameters", []):
                yield from self.schema((route, parameter["in"], parameter["name"]), parameter["schema"])
            yield from self.message((route, "body"), operation.get("requestBody", {}))
            for status, response in operation["responses"].items():
                yield from self.message((route, status), self.resolve(response))

    def requirements(self) -> Iterator[Name]:
        """The parameters and fields that a request must have."""
        for route, operation in self.operations():
            yield from ((route, one["name"]) for one in operation.get("parameters", []) if one.get("required"))
            for content in operation.get("requestBody", {}).get("content", {}).values():
                yield from ((route, field) for field in self.resolve(content["schema"]).get("required", []))

    def message(self, place: Name, message: Json) -> Iterator[Name]:
        yield place
        yield from ((*place, header) for header in message.get("headers", {}))
        for media_type, content in message.get("content", {}).items():
            for key in content.keys() & {"schema", "x-line-schema", "x-data-schema"}:
                yield from self.schema((*place, media_type), content[key])

    def schema(self, place: Name, schema: Json) -> Iterator[Name]:
        schema = self.resolve(schema)
        yield place
        types = schema.get("type", [])
        yield from ((*place, f"of type {kind}") for kind in ([types] if isinstance(types, str) else types))
        values = [schema["const"]] if "const" in schema else schema.get("enum", [])
        yield from ((*place, str(value)) for value in values)
        for field, inner in schema.get("properties", {}).items():
            yield from self.schema((*place, field), inner)
        alternatives = [*schema.get("anyOf", []), *schema.get("oneOf", []), *schema.get("allOf", [])]
        for inner in *alternatives, schema.get("items"), schema.get("additionalProperties"):
            if isinstance(inner, dict):
                yield from self.schema(place, inner)

    def resolve(self, item: Json) -> Json:
        if "$ref" not in item:
            return item
        target = self.description
        for key in item["$ref"].split("/")[1:]:
            target = target[key]
        return self.resolve(target)


def routes(root: Path) -> Iterator[Name]:
    return Api(root).names()


Reader = Callable[[Path], Iterator[Name]]
READERS: list[Reader] = [routes, commands, settings, metrics, alerts, c_symbols]
