"""For how long the manual lets a lock or a shard have no holder, and a service no endpoint.

Only a disturbance of the holder, its successor, the coordinator or a majority excuses that.
"""

from collections.abc import Iterator
from dataclasses import replace

from .allowances import EVERYWHERE, STALL_TIMEOUT, Allowance, silent_since
from .disturbances import AGENT_DOWN, NOT_VOTING, RETURN, SILENT, Disturbance
from .harms import Effect, Role

VACANCY = {Effect.VACANT_LOCK, Effect.UNOWNED_SHARD, Effect.EMPTY_SERVICE}

# The longest pause of a shard that has failed on several workers.
SHARD_PAUSE = 16

# The seconds in which a coordinator that stops hands over its locks.
TABLE_TRANSFER = 0.5

# The seconds for which the coordinator offers a lock to a waiter that does not answer.
OFFER = 1.5


def until(one: Disturbance, last: float, role: Role | None = None, effects: set[Effect] = VACANCY) -> Allowance:
    """With a role, it applies only where a disturbed host has that role."""
    return Allowance(effects, one.hosts if role else EVERYWHERE, one.first, min(last, one.steady), role or Role.VICTIM)


def of_holders(one: Disturbance) -> Iterator[Allowance]:
    """docs/locks.md, "Guarantees", and docs/shards.md, "When work fails"."""
    if one.kind == "move":
        effects = {Effect.VACANT_LOCK, Effect.EMPTY_SERVICE}
        yield Allowance(effects, {one.facts["holder"]}, one.first, one.back, Role.HOLDER)
    elif one.kind == "revoke":
        # The holder works until its lease ends, so the lock is not vacant. Its endpoint is unlisted immediately.
        yield Allowance({Effect.EMPTY_SERVICE}, {one.facts["holder"]}, one.first, one.expiry, Role.HOLDER)
    elif one.kind == "drain":
        yield until(one, one.back, Role.HOLDER, {Effect.EMPTY_SERVICE})
    elif one.kind == "fail":
        for role in Role.HOLDER, Role.SUCCESSOR:
            yield until(one, one.last + SHARD_PAUSE, role, {Effect.UNOWNED_SHARD})
    elif one.is_limping:
        for role in Role.HOLDER, Role.SUCCESSOR:
            yield until(one, one.last + one.lock_lease, role)
    elif one.kind in ("programs", "crash"):
        # The guard of a killed wrapper first terminates the command.
        yield until(one, one.first + RETURN + one.highest.termination_grace, Role.HOLDER)
    elif one.kind in SILENT - AGENT_DOWN and one.last - silent_since(one) < 0.95 * one.lowest.outage_tolerance:
        for role in Role.HOLDER, Role.SUCCESSOR:
            yield until(one, one.last + RETURN, role)
    elif one.kind in SILENT:
        yield until(one, one.all_down + one.lock_lease, Role.HOLDER)
        # A waiter can be granted a lease until its failure is known.
        unnoticed = STALL_TIMEOUT if one.kind in ("pause-agent", "pause-host") else one.highest.outage_tolerance
        yield until(one, min(one.all_down + unnoticed, one.last) + one.lock_lease, Role.SUCCESSOR)


def of_removed_holders(one: Disturbance) -> Iterator[Allowance]:
    """docs/locks.md, "Behavior during failures": a holder whose lease outlasts a verdict is listed after its readmission."""
    if one.kind == "outage" and one.last - one.first < one.lock_lease:
        for host, readmitted in one.readmissions.items():
            last = min(readmitted + RETURN, one.back)
            yield Allowance({Effect.EMPTY_SERVICE}, {host}, one.first, last, Role.HOLDER)


def of_offers(one: Disturbance) -> Iterator[Allowance]:
    """docs/locks.md, "Behavior during failures". No list shows an offer, so any silent waiter may be the successor."""
    if one.kind in SILENT and not one.is_too_short_for_election:
        most = (OFFER + one.latency) * len(one.hosts)
        noticed = one.last if one.is_limping else one.all_down + max(STALL_TIMEOUT, one.highest.outage_tolerance)
        yield replace(until(one, min(noticed, one.last) + most, Role.WAITER, {Effect.VACANT_LOCK}), most=most)


def of_coordinator(one: Disturbance) -> Iterator[Allowance]:
    """docs/locks.md, "Behavior during failures", and docs/shards.md, "Guarantees"."""
    if one.coordinated is None or one.kind not in {*NOT_VOTING, "leave", "slow"}:
        return
    failed = one.last if one.is_limping or one.kind == "disk" else max(one.all_down, one.coordinated)
    if one.is_too_short_for_election:
        yield until(one, one.last)
    elif one.kind in ("stop", "leave") and not one.follows_election:
        yield until(one, failed + TABLE_TRANSFER + one.election)
        yield until(one, failed + one.failover, effects={Effect.UNOWNED_SHARD})
    else:
        yield until(one, failed + one.failover)


def of_majority(one: Disturbance) -> Iterator[Allowance]:
    """docs/locks.md, "Behavior during failures"."""
    if one.kind in {*NOT_VOTING, "slow"} and one.breaks_quorum:
        resumed = one.last if one.is_routine else one.voting
        yield until(one, one.last if one.is_too_short_for_election else resumed + one.failover)


def of_all_successors(one: Disturbance) -> Iterator[Allowance]:
    """No healthy host competes."""
    if one.kind in ("fail", "disk", "move", "revoke") or one.is_too_short_for_election:
        return
    last = min(one.back + RETURN, one.steady)
    if one.affected() >= set(one.facts["members"]):
        yield until(one, last)
    elif one.affected() >= set(one.facts["candidates"]):
        yield Allowance(VACANCY - {Effect.UNOWNED_SHARD}, EVERYWHERE, one.first, last, needs_candidate=True)


def of_observer(one: Disturbance) -> Iterator[Allowance]:
    """An agent lists only the endpoints that it has heard of, on members that it reaches."""
    if one.kind in {*SILENT, "slow", "join"}:
        yield until(one, one.back, Role.VICTIM, {Effect.EMPTY_SERVICE})


RULES = [
    of_holders,
    of_removed_holders,
    of_offers,
    of_coordinator,
    of_majority,
    of_all_successors,
    of_observer,
]
