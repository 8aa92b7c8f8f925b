"""Every harm needs a cause."""

from collections.abc import Iterator

from ..history import Entry
from .allowances import RULES, VACANCY, Allowance
from .base import Violation
from .disturbances import disturbances
from .harms import HANDOVER, Harm, harms


def check_causes(history: list[Entry]) -> Iterator[Violation]:
    allowances = [allowance for one in disturbances(history) for rule in RULES for allowance in rule(one)]
    allowances.sort(key=lambda allowance: allowance.first)
    for harm in harms(history):
        causes = [allowance for allowance in allowances if applies(allowance, harm)]
        if not causes or (harm.effect in VACANCY and unexplained_seconds(harm, causes) > HANDOVER):
            yield Violation(harm.first, f"unexplained {harm.effect.value}", harm.detail)


def applies(allowance: Allowance, harm: Harm) -> bool:
    host = harm.repeater if allowance.is_for_repeater else harm.host
    has_host = allowance.hosts is None or host is None or host in allowance.hosts
    overlaps = allowance.first <= harm.last and harm.first <= allowance.last
    return overlaps and has_host and harm.effect in allowance.effects


def unexplained_seconds(harm: Harm, causes: list[Allowance]) -> float:
    """The causes are in the order of their starts."""
    seconds, reached = 0.0, harm.first
    for cause in causes:
        seconds += max(0, cause.first - reached)
        reached = max(reached, cause.last)
    return seconds + max(0, harm.last - reached)
