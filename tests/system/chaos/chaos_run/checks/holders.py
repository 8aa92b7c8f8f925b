"""Mutual exclusion and fencing tokens."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace

from ..history import Entry, having, host_of
from .base import Violation, Window, is_void, windows
from .events import instances_up

# The seconds that a program may take from a grant to its first write.
FIRST_USE = 0.5


@dataclass
class Tenure:
    """The time in which one holder used a lock or shard."""

    resource: str
    host: str
    token: int
    first: float
    last: float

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
    faults, latest = windows(history), dict[str, Tenure]()
    for new in tenures(history):
        is_split = is_void("one cluster", faults, new.first, new.first)
        if (old := latest.get(new.resource)) and new.first < old.last and not is_split:
            detail = f"{new.resource}: {old} and {new} overlap for {min(old.last, new.last) - new.first:.2f} s"
            yield Violation(new.first, "one holder", detail)
        latest[new.resource] = max(old or new, new, key=lambda one: one.last)


def until_admission(split: Window, history: list[Entry]) -> Window:
    """The part of a split in which the first use of a token can follow a grant from before the merge."""
    admitted: dict[str, float] = {}
    for entry in history:
        if entry["host"] not in split.hosts:
            for subject in instances_up(entry):
                admitted.setdefault(subject, entry["t"])
    times = [t for subject, t in admitted.items() if host_of(subject) in split.hosts and t > split.first]
    return replace(split, last=min([split.last, *(t + FIRST_USE for t in times)]))


def are_separate(old: Tenure, new: Tenure, split: Window) -> bool:
    """Whether they belong to two histories that have not merged yet."""
    old_side, new_side = (one.host in split.hosts and one.first >= split.first for one in (old, new))
    return old_side != new_side and new.first <= split.last


def check_tokens(history: list[Entry]) -> Iterator[Violation]:
    """A fenced register would reject every write of a holder whose token is not the highest so far."""
    faults = windows(history)
    splits = [until_admission(one, history) for one in faults if "one cluster" in one.voids]
    earlier: dict[str, list[Tenure]] = defaultdict(list)
    for new in tenures(history):
        rivals = [old for old in earlier[new.resource] if old.token >= new.token]
        if rivals := [old for old in rivals if not any(are_separate(old, new, split) for split in splits)]:
            top = max(rivals, key=lambda one: one.token)
            yield Violation(new.first, "tokens increase", f"{new.resource}: {new} follows {top}")
        earlier[new.resource].append(new)
