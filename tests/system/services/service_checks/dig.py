"""Sends DNS queries with dig, whose parser is independent of Muster's."""

import re
from dataclasses import dataclass

from testbed.processes import output_of
from testbed.report import Failure
from testbed.wait import Unavailable


@dataclass(frozen=True, order=True)
class Record:
    name: str
    ttl: int
    type: str
    data: str


@dataclass(frozen=True)
class Reply:
    status: str
    flags: list[str]
    has_edns: bool
    size: int
    answer: list[Record]
    authority: list[Record]
    additional: list[Record]


def section(text: str, title: str) -> list[Record]:
    found = re.search(rf"^;; {title} SECTION:\n((?:.+\n)*)", text, re.MULTILINE)
    lines = (line.split(maxsplit=4) for line in (found[1].splitlines() if found else []))
    return sorted(Record(name, int(ttl), kind, data) for name, ttl, _, kind, data in lines)


def dig(server: str, port: int, query: str) -> Reply:
    """The query has dig's syntax. It is sent over UDP unless it has `+tcp`, and a truncated reply is not retried."""
    options = f"-r @{server} -p {port} +notcp +ignore +nocookie +noadflag +tries=1 +time=5"
    try:
        text = output_of("dig", *options.split(), *query.split())
    except Failure as failure:
        raise Unavailable(failure) from None
    header = re.search(r"status: (\w+),.*?;; flags:([\w ]*);.*MSG SIZE +rcvd: (\d+)", text, re.DOTALL)
    if not header or re.search("malformed|extra bytes|mismatch|bad packet", text):
        raise Failure(f"invalid reply to `{query}`: {text}")
    answer, authority, additional = (section(text, title) for title in ("ANSWER", "AUTHORITY", "ADDITIONAL"))
    return Reply(header[1], header[2].split(), "; EDNS:" in text, int(header[3]), answer, authority, additional)
