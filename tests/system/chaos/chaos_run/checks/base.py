"""What all checks share."""

from dataclasses import dataclass

from ..history import Entry, having


@dataclass(frozen=True)
class Violation:
    t: float
    rule: str
    detail: str


@dataclass(frozen=True)
class Window:
    """The time of a fault or an operation. It `voids` a guarantee if the manual says so."""

    name: str
    hosts: tuple[str, ...]
    voids: tuple[str, ...]
    first: float
    last: float


def windows(history: list[Entry]) -> list[Window]:
    steps = having("step", history)
    return [Window(one["name"], tuple(one["hosts"]), tuple(one["voids"]), one["began"], one["t"]) for one in steps]


def is_void(guarantee: str, faults: list[Window], first: float, last: float) -> bool:
    return any(guarantee in one.voids and one.first <= last and first <= one.last for one in faults)
