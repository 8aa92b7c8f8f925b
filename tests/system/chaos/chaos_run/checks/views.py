"""Views, verdicts and epochs. Histories have different epochs, so an epoch and a number identify a view."""

from collections import defaultdict
from collections.abc import Iterator

from ..history import Entry, having, host_of
from .base import Violation, is_void, windows
from .events import cursor_of, instances_gone, instances_up


def check_admissions(history: list[Entry]) -> Iterator[Violation]:
    admitted: dict[tuple[int, str], set[int]] = defaultdict(set)
    for seen in having("view", history):
        for subject, view in seen["up"].items():
            known = admitted[seen["epoch"], subject]
            if known and view not in known:
                yield Violation(seen["t"], "same views", f"{subject} was admitted in the views {known} and {view}")
            known.add(view)


def check_members(history: list[Entry]) -> Iterator[Violation]:
    """A list has one instance of each member, so one that is joining hides its predecessor.

    An agent that is joining itself, or has left, gets no gossip. It lists only the members whose records it has received.
    """
    variants: dict[tuple[int, int], list[Entry]] = defaultdict(list)
    for seen in sorted(having("view", history), key=lambda entry: entry["t"]):
        if seen["host"] in {*seen["joining"], *map(host_of, seen["gone"])}:
            continue
        known = variants[seen["epoch"], seen["view"]]
        if any((one["up"], one["joining"]) == (seen["up"], seen["joining"]) for one in known):
            continue
        for other in known:
            hidden = seen["joining"] + other["joining"]
            if differing := sorted(one for one in seen["up"].keys() ^ other["up"].keys() if host_of(one) not in hidden):
                detail = f"{seen['host']} and {other['host']} disagree on {differing} in view {seen['view']}"
                yield Violation(seen["t"], "same views", detail)
                break
        known.append(seen)


def check_coordinators(history: list[Entry]) -> Iterator[Violation]:
    coordinators: dict[int, str] = {}
    for event in having("event", history):
        if event["type"] == "coordinator-changed":
            if (first := coordinators.setdefault(event["epoch"], event["subject"])) != event["subject"]:
                yield Violation(event["t"], "same views", f"epoch {event['epoch']} has {first} and {event['subject']}")


def check_finality(history: list[Entry]) -> Iterator[Violation]:
    steps, ends = windows(history), dict[str, Entry]()
    entries = having("event", history) + having("view", history)
    for entry in sorted(entries, key=lambda entry: (entry["epoch"], entry["view"], entry["t"])):
        for subject in instances_up(entry) & ends.keys():
            end = ends.pop(subject)
            if not any(is_void(guarantee, steps, end["t"], end["t"]) for guarantee in ("verdicts", "one cluster")):
                detail = f"{subject} was gone in view {end['view']}, and is up on {entry['host']} in {entry['view']}"
                yield Violation(entry["t"], "verdicts are final", detail)
        for subject in instances_gone(entry):
            ends.setdefault(subject, entry)


def check_epochs(history: list[Entry]) -> Iterator[Violation]:
    """The epoch that one agent reports never falls, unless it merges into another cluster."""
    steps, epochs = windows(history), dict[object, int]()
    for entry in having("event", history) + having("view", history):
        source, t = (entry["host"], entry.get("stream"), cursor_of(entry)[0]), entry["t"]
        if entry["epoch"] < epochs.get(source, 0) and not is_void("one cluster", steps, t, t):
            yield Violation(t, "epochs increase", f"{entry['host']} reports {entry['epoch']} after {epochs[source]}")
        epochs[source] = entry["epoch"]


def check_restores(history: list[Entry]) -> Iterator[Violation]:
    for entry in having("restored", history):
        if entry["after"] <= entry["before"]:
            yield Violation(entry["t"], "epochs increase", f"a restore led from {entry['before']} to {entry['after']}")
