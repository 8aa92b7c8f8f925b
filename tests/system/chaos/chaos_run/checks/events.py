"""Event streams are in order and complete."""

import itertools
from collections import defaultdict
from collections.abc import Iterator

from ..history import Entry, having, host_of
from .base import Violation

# A live list may lag for fewer comparisons in a row than this. They are half a second apart.
LAG = 10


def cursor_of(entry: Entry) -> tuple[int, int]:
    """The run of the agent, and the position in its events."""
    agent, position = entry["cursor"].split(".")
    return int(agent), int(position)


def instances_up(entry: Entry) -> set[str]:
    """The instances that an event or a member list shows as admitted."""
    return {entry["subject"]} if entry.get("type") == "member-up" else set(entry.get("up", []))


def instances_gone(entry: Entry) -> set[str]:
    return {entry["subject"]} if entry.get("type") in ("member-dead", "member-left") else set(entry.get("gone", []))


def segments(history: list[Entry]) -> Iterator[list[Entry]]:
    """The parts of the streams that claim to have no gap. A `reset` begins a new one."""
    streams: dict[str, list[Entry]] = defaultdict(list)
    for event in having("event", history):
        if event["type"] == "reset" and event["stream"] in streams:
            yield streams.pop(event["stream"])
        streams[event["stream"]].append(event)
    yield from streams.values()


def check_order(history: list[Entry]) -> Iterator[Violation]:
    for segment in segments(history):
        for before, event in itertools.pairwise(segment):
            (old_agent, old), (agent, new) = cursor_of(before), cursor_of(event)
            if agent != old_agent:
                yield Violation(event["t"], "no event is lost", f"{event} follows {before} without a reset")
            elif new <= old or (event["epoch"] == before["epoch"] and event["view"] < before["view"]):
                yield Violation(event["t"], "events in order", f"{event} follows {before}")


def check_completeness(history: list[Entry]) -> Iterator[Violation]:
    """A stream has an event for each verdict by which two member lists of its agent differ."""
    lists: dict[tuple[str, int], list[Entry]] = defaultdict(list)
    for seen in having("view", history):
        lists[seen["host"], cursor_of(seen)[0]].append(seen)
    for segment in segments(history):
        host, first, last = segment[0]["host"], cursor_of(segment[0]), cursor_of(segment[-1])
        came = {subject for event in segment for subject in instances_up(event)}
        went = {subject for event in segment for subject in instances_gone(event)}
        covered = [seen for seen in lists[host, first[0]] if first <= cursor_of(seen) <= last]
        for before, after in itertools.pairwise(covered):
            admitted, removed = instances_up(after) - instances_up(before), instances_up(before) & instances_gone(after)
            # An agent sends neither `member-left` nor `member-dead` about itself.
            for subject in (admitted - came) | {one for one in removed - went if host_of(one) != host}:
                yield Violation(after["t"], "no event is lost", f"{host} got no event for the verdict on {subject}")


def check_endpoints(history: list[Entry]) -> Iterator[Violation]:
    """Each event of an endpoint is news. A run can end without ever having been listed."""
    last: dict[tuple[str, int], str] = {}
    for event in having("endpoint", history):
        key, kind = (event["stream"], event["port"]), event["type"]
        is_repeated = last.get(key) == kind and kind != "endpoint-ended"
        if is_repeated or (last.get(key), kind) == ("endpoint-ended", "endpoint-unlisted"):
            yield Violation(event["t"], "endpoint events are news", f"{event} follows {last[key]}")
        last[key] = kind


def check_live_lists(history: list[Entry]) -> Iterator[Violation]:
    streaks: dict[str, dict[str, int]] = defaultdict(dict)
    for entry in having("live", history):
        host = entry["host"]
        streaks[host] = {subject: streaks[host].get(subject, 0) + 1 for subject in entry["wrong"]}
        for subject, length in streaks[host].items():
            if length == LAG:
                yield Violation(entry["t"], "live lists are current", f"the list on {host} stays wrong about {subject}")
