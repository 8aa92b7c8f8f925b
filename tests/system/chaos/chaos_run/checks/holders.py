"""Mutual exclusion and fencing tokens."""

from collections.abc import Iterator
from dataclasses import dataclass

from ..history import Entry, having
from .base import Violation, is_void, windows


@dataclass
class Tenure:
    """The time in which one holder used a lock or shard."""

    resource: str
    host: str
    token: int
    first: float
    last: float

    @property
    def lease(self) -> tuple[str, str, int]:
        return self.resource, self.host, self.token

    def __str__(self) -> str:
        return f"{self.host} with token {self.token}"


def tenures(history: list[Entry]) -> list[Tenure]:
    """In the order of their first writes."""
    found: dict[object, Tenure] = {}
    for write in having("write", history):
        new = Tenure(write["resource"], write["host"], write["token"], write["t"], write["t"])
        found.setdefault((new.resource, new.host, write["holder"]), new).last = write["t"]
    return list(found.values())


def check_holders(history: list[Entry]) -> Iterator[Violation]:
    """A fenced register would reject every write of a holder whose token is not the highest so far."""
    faults = windows(history)
    latest: dict[str, Tenure] = {}
    highest: dict[str, Tenure] = {}
    leases: set[tuple[str, str, int]] = set()
    for new in tenures(history):
        is_split = is_void("one cluster", faults, new.first, new.first)
        if (old := latest.get(new.resource)) and new.first < old.last and not is_split:
            detail = f"{new.resource}: {old} and {new} overlap for {min(old.last, new.last) - new.first:.2f} s"
            yield Violation(new.first, "one holder", detail)
        top = highest.get(new.resource)
        if top and not is_split and new.token <= top.token:
            # A lease has several tenures if its work is long or restarts, and a merge does not end it.
            is_parallel = is_void("one cluster", faults, top.first, top.first) and new.lease in leases
            if new.lease != top.lease and not is_parallel:
                yield Violation(new.first, "tokens increase", f"{new.resource}: {new} follows {top}")
        leases.add(new.lease)
        latest[new.resource] = max(old or new, new, key=lambda one: one.last)
        highest[new.resource] = max(top or new, new, key=lambda one: one.token)
