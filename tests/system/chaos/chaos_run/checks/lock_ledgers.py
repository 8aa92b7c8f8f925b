"""The ledger of a lock. Each write stores a new *version*: its token and a counter. An empty ledger is `[]`."""

from collections.abc import Iterator

from ..history import Entry, having
from .base import Violation, is_void, windows
from .disturbances import ABRUPT, COPIES, disturbances


def confirmations(history: list[Entry]) -> list[Entry]:
    """The reads and the acknowledged writes, in the order in which they ended."""
    return [one for one in having("lock-ledger", history) if one["outcome"] in ("read", "written")]


def check_versions(history: list[Entry]) -> Iterator[Violation]:
    """A read has at least what this or an earlier holder ever read or wrote, and never a refused write."""
    faults, newest = windows(history), None
    refused = {tuple(one["version"]) for one in having("lock-ledger", history) if one["outcome"] == "closed"}
    for one in sorted(confirmations(history), key=lambda one: one["token"]):
        detail = f"{one['host']} with token {one['token']} read {one['version']}"
        if tuple(one["version"]) in refused:
            yield Violation(one["t"], "closed writes nothing", detail)
        if newest is None or one["version"] >= newest["version"]:
            newest = one
        elif not any(is_void(what, faults, *sorted([newest["t"], one["t"]])) for what in ("copies", "verdicts")):
            yield Violation(one["t"], "no rollback", f"{detail}, but {newest['version']} was {newest['outcome']}")


def check_fencing(history: list[Entry]) -> Iterator[Violation]:
    """No write succeeds that began after a later holder had read or written."""
    faults, first_uses = windows(history), list[Entry]()
    for one in confirmations(history):
        if not first_uses or one["token"] > first_uses[-1]["token"]:
            first_uses.append(one)
        fence = next((use for use in reversed(first_uses) if use["t"] < one["began"]), one)
        is_stale = one["outcome"] == "written" and one["token"] < fence["token"]
        if is_stale and not is_void("one cluster", faults, fence["t"], one["t"]):
            detail = f"{one['host']} wrote {one['version']} after token {fence['token']} was used"
            yield Violation(one["t"], "former holders are fenced", detail)


def check_losses(history: list[Entry]) -> Iterator[Violation]:
    """It is lost only if the writer and all members with a copy may have crashed since the last write."""
    faults, disturbed, since = windows(history), disturbances(history), None
    for one in having("lock-ledger", history):
        if one["outcome"] == "written":
            since = one["began"]
        elif one["outcome"] == "lost" and since is not None:
            causes = [each for each in disturbed if each.first <= one["t"] and since <= each.horizon]
            hosts = {host for each in causes if each.kind in ABRUPT for host in each.hosts}
            is_explained = len(hosts) >= COPIES or any(each.may_lose_ledgers and each.affected(ABRUPT) for each in causes)
            if not is_explained and not is_void("copies", faults, since, one["t"]):
                yield Violation(one["t"], "a lock's ledger survives", f"{one['host']} found it lost")
