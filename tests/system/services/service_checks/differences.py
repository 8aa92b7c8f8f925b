"""Compares Muster's responses with Consul's, and fails on every difference that no rule allows."""

import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from testbed.report import check, table

# The fields that identify an element of a list, whose order is not specified.
IDENTITY = ["Node", "Service", "ServiceID", "CheckID"]
ABSENT: Any = object()


@dataclass(frozen=True)
class Difference:
    path: str
    muster: Any
    consul: Any

    @property
    def kind(self) -> str:
        if self.muster is ABSENT:
            return "missing"
        if self.consul is ABSENT:
            return "extra"
        return "value" if type(self.muster) is type(self.consul) else "type"

    def __str__(self) -> str:
        muster, consul = ("nothing" if v is ABSENT else json.dumps(v)[:200] for v in (self.muster, self.consul))
        return f"{self.path}: Muster has {muster}, Consul has {consul}"


@dataclass(frozen=True)
class Match:
    # `missing` from Muster's response, `extra` in it, or of another `value` but the same type.
    kind: str
    # Searched in a path such as `health/service/web .body[h1,web].Service.Port`.
    pattern: str
    # Searched in Muster's value, as JSON.
    muster: str = ""

    def allows(self, difference: Difference) -> bool:
        if difference.kind != self.kind or not re.search(self.pattern, difference.path):
            return False
        return not self.muster or re.search(self.muster, json.dumps(difference.muster)) is not None


class Rule:
    """An intended difference, and the fields in which it shows."""

    def __init__(self, what: str, why: str, *matches: Match) -> None:
        self.what, self.why, self.matches = what, why, matches


def identity(element: dict[str, Any]) -> str:
    if isinstance(element.get("Service"), str):
        return str(element["ID"])
    values = (element.get(key, "") for key in IDENTITY)
    found = ",".join(v.get("Node") or v["ID"] if isinstance(v, dict) else v for v in values if v)
    return found or str(element.get("Name", ""))


def children(value: Any) -> dict[str, Any] | None:
    if isinstance(value, dict):
        return {f".{key}": child for key, child in value.items()}
    if isinstance(value, list) and all(isinstance(element, dict) for element in value):
        keyed = {f"[{identity(element)}]": element for element in value}
        # A list with duplicates is compared as a whole.
        return keyed if len(keyed) == len(value) else None
    return None


def compare(path: str, muster: Any, consul: Any) -> Iterator[Difference | None]:
    """Yields one item for each field: None if it is equal."""
    ours, theirs = children(muster), children(consul)
    if type(muster) is not type(consul):
        yield Difference(path, muster, consul)
    elif ours is not None and theirs is not None and (ours or theirs):
        for key in sorted(ours | theirs):
            yield from compare(path + key, ours.get(key, ABSENT), theirs.get(key, ABSENT))
    else:
        yield None if muster == consul else Difference(path, muster, consul)


def report(title: str, note: str, muster: dict[str, Any], consul: dict[str, Any], rules: list[Rule]) -> None:
    """Compares the responses, which are keyed by request. A rule that allows nothing is a failure too."""
    rows = []
    counts = {match: 0 for rule in rules for match in rule.matches}
    for request in muster:
        results = list(compare(f"{request} ", muster[request], consul[request]))
        differences = [result for result in results if result]
        unexpected = 0
        for difference in differences:
            match = next((match for match in counts if match.allows(difference)), None)
            if match:
                counts[match] += 1
            else:
                unexpected += 1
                check(False, f"{title.lower()}: {difference}")
        rows.append([f"`{request}`", len(results) - len(differences), len(differences) - unexpected, unexpected])
    for match, count in counts.items():
        check(count, f"{title.lower()}: the intended difference does not occur: {match}")
    table(title, note, ["Request", "Equal", "Intended differences", "Unexpected"], rows)
    explained = [[rule.what, rule.why, sum(counts[match] for match in rule.matches)] for rule in rules]
    header = ["Difference", "Reason", "Fields"]
    table(f"{title}: intended differences", "Any other difference fails.", header, explained)
