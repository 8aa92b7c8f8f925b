"""Compares each generated page with a source that the generator does not read.

A page that is merely up to date can still be incomplete: a generator that misses an item misses it every time.

| Page     | Generated from             | Checked against                               |
|----------|----------------------------|-----------------------------------------------|
| commands | `muster COMMAND -h`        | the man pages                                 |
| settings | `muster agent -h`          | `muster settings --output json`, the man page |
| metrics  | the Prometheus text format | the OpenMetrics format                        |
| http-api | `openapi.json`             | the responses of a running agent              |

This module shares no parsing code with the generator, so that one mistake cannot affect both.
"""

import json
import re
import subprocess
import tempfile
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from testbed.agent import Agent


@dataclass
class Product:
    """The `muster` program, and a running agent that reports every metric."""

    program: str
    agent: Agent

    def run(self, *arguments: str) -> str:
        return subprocess.run([self.program, *arguments], check=True, capture_output=True, text=True, env={}).stdout

    def flags(self) -> dict[str, set[str]]:
        """The long flags of each command, from the synopsis of its man page."""
        with tempfile.TemporaryDirectory() as folder:
            self.run("manual", folder)
            pages = [page.read_text().replace("\\-", "-") for page in Path(folder).glob("muster-*.1")]
        synopses = (page.partition(".SH SYNOPSIS\n")[2].partition("\n.SH")[0] for page in pages)
        bold = (re.findall(r"\\fB(.*?)\\fR", synopsis) for synopsis in synopses)
        return {command: {word for word in words if word.startswith("--")} - {"--help"} for command, *words in bold}

    def settings(self) -> dict[str, dict[str, Any]]:
        """The default `value` of each setting, and its `source`."""
        return dict(json.loads(self.run("settings", "--output=json"))["settings"])


def flag_of(setting: str) -> str:
    return "--" + setting.replace("_", "-")


def rows(text: str) -> list[list[str]]:
    """The cells of the table rows that begin with a name in backticks."""
    lines = (line for line in text.splitlines() if line.startswith(("| `", "| [`")))
    return [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in lines]


def code(cell: str) -> list[str]:
    """The code spans of a cell."""
    return cell.split("`")[1::2]


def sections(text: str) -> dict[str, str]:
    """The text below each heading, by that heading without its backticks."""
    _, *parts = re.split(r"^##+ (.*)\n", text, flags=re.MULTILINE)
    return {heading.strip("`"): body for heading, body in zip(parts[::2], parts[1::2])}


def compare(what: str, documented: Iterable[str], actual: Iterable[str]) -> Iterator[str]:
    documented, actual = set(documented), set(actual)
    if missing := actual - documented:
        yield f"missing {what}: {', '.join(sorted(missing))}"
    if unknown := documented - actual:
        yield f"unknown {what}: {', '.join(sorted(unknown))}"


def commands(page: str, product: Product) -> Iterator[str]:
    flags, described = product.flags(), sections(page)
    top_level = (command for command in flags if command.count(" ") == 1)
    yield from compare("commands in the table", (code(row[0])[0] for row in rows(page)), top_level)
    yield from compare("sections", described, flags)
    for command in sorted(described.keys() & flags.keys()):
        listed = set(re.findall(r"^  (?:-\w, |    )(--[\w-]+)", described[command], re.MULTILINE))
        if "(settings.md)" in described[command]:
            listed |= flags["muster agent"] - {"--config"}
        if "`--preset` and the [settings of the protocol]" in described[command]:
            listed.add("--preset")
            listed |= {flag_of(name) for name, one in product.settings().items() if one["source"].startswith("preset")}
        yield from compare(f"flags of `{command}`", listed, flags[command])


def settings(page: str, product: Product) -> Iterator[str]:
    defaults, names, flags = product.settings(), [], []
    for first, description, default in rows(page):
        name, *flag = code(first)
        names.append(name)
        flags += flag or [flag_of(name)]
        if not re.fullmatch(r".+\. Values: .+", description):
            yield f"`{name}` lacks its description or its values"
        # A default of several words is a description, such as "the host name".
        if name in defaults and " " not in default:
            value = defaults[name]["value"]
            actual = "none" if value in (None, [], {}) else json.dumps(value).strip('"')
            if default != actual:
                yield f"the default of `{name}` is {actual}, not {default!r}"
    yield from compare("settings", names, defaults)
    yield from compare("flags", flags, product.flags()["muster agent"] - {"--config"})


def metrics(page: str, product: Product) -> Iterator[str]:
    # OpenMetrics omits these suffixes from the name of a family. The Prometheus format has no type `info`.
    suffixes = {"counter": "_total", "info": "_info"}
    kinds: dict[str, str] = {}
    labels: dict[str, set[str]] = {}
    name = ""
    for line in product.agent.api.request("GET", "/metrics", Accept="application/openmetrics-text").text.splitlines():
        if line.startswith("# TYPE "):
            family, kind = line.split()[2:]
            name = family + suffixes.get(kind, "")
            kinds[name], labels[name] = "gauge" if kind == "info" else kind, set()
        elif "{" in line and not line.startswith("#"):
            pairs = line.partition("{")[2].rpartition("}")[0].split('",')
            labels[name] |= {pair.partition("=")[0] for pair in pairs} - {"le", ""}
    yield from compare("metrics", (code(row[0])[0] for row in rows(page)), kinds)
    for first, kind, listed, description in rows(page):
        if (name := code(first)[0]) not in kinds:
            continue
        if kind != kinds[name]:
            yield f"`{name}` is a {kinds[name]}, not a {kind}"
        if not description:
            yield f"`{name}` lacks its description"
        yield from compare(f"labels of `{name}`", re.findall(r"\w+", re.sub(r"`.*?`", "", listed)), labels[name])


def served_routes(product: Product) -> Iterator[str]:
    """The agent lists its paths in response to an unknown path, and a path's methods in response to another method."""
    detail = json.loads(product.agent.api.request("GET", "/no-such-path").text)["detail"]
    for path in detail.partition("the paths are ")[2].split(", "):
        headers = product.agent.api.request("OPTIONS", re.sub(r"\{\w+\}", "x", path)).headers
        yield from (f"{method} {path}" for method in headers["Allow"].split(", ") if method != "HEAD")


def http_api(page: str, product: Product) -> Iterator[str]:
    served, described = set(served_routes(product)), sections(page)
    yield from compare("routes in the table", (code(row[0])[0] for row in rows(described.get("Routes", ""))), served)
    yield from compare("sections", (heading for heading in described if " /" in heading), served)
    for route in sorted(served & described.keys()):
        if not re.search(r"^\| 2\d\d \|", described[route], re.MULTILINE):
            yield f"`{route}` lacks a successful response"
        method, path = route.split()
        named_type = re.search(r"^\| 200 \| \[(\w+)\]\(#\w+\) \|", described[route], re.MULTILINE)
        if method != "GET" or "{" in path or not named_type:
            continue
        response = product.agent.api.request(method, path)
        # Without a key, for example, some routes return an error.
        if response.headers.get_content_type() == "application/json":
            fields = {code(row[0])[0] for row in rows(described.get(named_type[1], ""))}
            # A response may omit the optional fields.
            returned = set(json.loads(response.text))
            yield from compare(f"fields of {named_type[1]}", fields & returned, returned)


# Each function takes the generated part of its page, and yields the problems.
CHECKS: dict[str, Callable[[str, Product], Iterator[str]]] = {
    "commands": commands,
    "settings": settings,
    "metrics": metrics,
    "http-api": http_api,
}
