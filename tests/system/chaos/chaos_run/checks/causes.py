"""Every harm needs a cause."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from ..history import Entry, having
from . import allowances, vacancies
from .allowances import Allowance
from .base import Violation
from .disturbances import disturbances
from .harms import HANDOVER, Effect, Harm, harms
from .vacancies import VACANCY


def allowances_of(history: list[Entry]) -> list[Allowance]:
    rules = [*allowances.RULES, *vacancies.RULES]
    return [allowance for one in disturbances(history) for rule in rules for allowance in rule(one)]


def check_causes(history: list[Entry]) -> Iterator[Violation]:
    allowed = allowances_of(history)
    for harm in harms(history):
        causes = [allowance for allowance in allowed if applies(allowance, harm)]
        trimmed = [replace(one, last=min(one.last, max(one.first, harm.first) + one.most)) for one in causes]
        unexplained = harm.last - harm.first - excused_seconds(trimmed, harm.first, harm.last)
        if not causes or (harm.effect in VACANCY and unexplained > HANDOVER):
            excess = f", of which {unexplained:.1f} s have no cause" if causes else ""
            yield Violation(harm.first, f"unexplained {harm.effect.value}", harm.detail + excess)


def applies(allowance: Allowance, harm: Harm) -> bool:
    has_host = allowance.hosts is None or bool(allowance.hosts & harm.hosts_as(allowance.role))
    overlaps = allowance.first <= harm.last and harm.first <= allowance.last
    has_effect = harm.effect in allowance.effects and (harm.needs_candidate or not allowance.needs_candidate)
    return overlaps and has_host and has_effect


def excused_seconds(causes: Iterable[Allowance], first: float, last: float) -> float:
    seconds, reached = 0.0, first
    for cause in sorted(causes, key=lambda cause: cause.first):
        seconds += max(0, min(cause.last, last) - max(cause.first, reached))
        reached = max(reached, cause.last)
    return seconds


def excused_shares(history: list[Entry]) -> dict[Effect, tuple[float, float]]:
    """The shares of the time since the first steady state in which each harm was excused for some host, and for all."""
    last, allowed = max(entry["t"] for entry in history), allowances_of(history)
    first: float = next((entry["t"] for entry in having("steady", history)), last)

    def share(effect: Effect, causes: list[Allowance]) -> float:
        return excused_seconds((one for one in causes if effect in one.effects), first, last) / (last - first or 1)

    everywhere = [one for one in allowed if one.hosts is None]
    return {effect: (share(effect, allowed), share(effect, everywhere)) for effect in Effect}
