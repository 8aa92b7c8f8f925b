"""The report: one HTML page with the violations and a timeline."""

from collections import Counter
from html import escape

from .checks.accounts import score
from .checks.base import Violation, windows
from .checks.causes import excused_shares
from .checks.holders import tenures
from .history import Entry

COLOURS = ["#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00", "#332288", "#999933", "#555555"]
PIXELS_PER_SECOND, ROW, LABELS = 12, 26, 130


def colour_of(host: str) -> str:
    return COLOURS[(int(host[1:]) - 1) % len(COLOURS)]


def summary(history: list[Entry]) -> str:
    count = Counter(entry["op"] for entry in history)
    return (
        f"{count['step']} steps, {len(tenures(history))} holders of locks and shards, {count['call']} calls, "
        f"{count['stored']} ledger writes, {count['taken']} takeovers, {count['event']} events, "
        f"{' of '.join(map(str, score(history)))} faults told correctly"
    )


def excuses(history: list[Entry]) -> str:
    """A run cannot find a harm while that is excused."""
    rows = [f"{effect.value:<24}{some:>14.0%}{every:>14.0%}" for effect, (some, every) in excused_shares(history).items()]
    return "\n".join([f"{'Share of time excused':<24}{'for a host':>14}{'for all':>14}", *rows])


def timeline(history: list[Entry], found: list[Violation], began: float) -> str:
    held = tenures(history)
    rows = ["seconds", "steps", "meanwhile", *sorted({tenure.resource for tenure in held}), "violations"]
    seconds = int(max(entry["t"] for entry in history) - began) + 1

    def place(row: str, t: float) -> tuple[float, int]:
        return round(LABELS + (t - began) * PIXELS_PER_SECOND, 1), rows.index(row) * ROW

    def bar(row: str, first: float, last: float, colour: str, title: str) -> str:
        (x, y), width = place(row, first), max(2, round((last - first) * PIXELS_PER_SECOND, 1))
        box = f'x="{x}" y="{y}" width="{width}" height="{ROW - 6}"'
        return f'<rect {box} fill="{colour}"><title>{escape(title)}</title></rect>'

    def text(row: str, t: float, words: str) -> str:
        x, y = place(row, t)
        return f'<text x="{x}" y="{y + 14}">{escape(words)}</text>'

    parts = [text(row, began - LABELS / PIXELS_PER_SECOND, row) for row in rows]
    parts += [text("seconds", began + second, str(second)) for second in range(0, seconds, 10)]
    steps = windows(history)
    for step in steps:
        row = "meanwhile" if any(other.first < step.first < other.last for other in steps) else "steps"
        title = f"{step.name} {' '.join(step.hosts)}"
        parts += [bar(row, step.first, step.last, "#ddd", title), text(row, step.first, title)]
    parts += [bar(one.resource, one.first, one.last, colour_of(one.host), str(one)) for one in held]
    parts += [bar("violations", one.t, one.t + 0.5, "#d00", one.detail) for one in found]
    size = f'width="{LABELS + seconds * PIXELS_PER_SECOND}" height="{len(rows) * ROW}"'
    return f'<svg {size} font-size="12">{"".join(parts)}</svg>'


def page(title: str, history: list[Entry], found: list[Violation], began: float) -> str:
    lines = [(one.t, f"<b>{escape(one.rule)}</b>: {escape(one.detail)}") for one in found]
    for one in windows(history):
        lines.append((one.first, escape(f"{one.name} of {', '.join(one.hosts)}, for {one.last - one.first:.1f} s")))
    hosts = sorted({tenure.host for tenure in tenures(history)})
    legend = " ".join(f'<b style="color: {colour_of(host)}">{host}</b>' for host in hosts)
    return (
        f'<!doctype html><html lang="en"><meta charset="utf-8"><title>{escape(title)}</title>'
        f'<body style="font-family: sans-serif"><h1>{escape(title)}: {len(found)} violations</h1>'
        f"<p>{summary(history)}.</p><pre>{excuses(history)}</pre>"
        f"<p>A bar is the time in which a holder wrote, on {legend}.</p>"
        f'<div style="overflow-x: auto">{timeline(history, found, began)}</div><ul>'
        + "".join(f"<li>{t - began:.1f} s: {line}</li>" for t, line in sorted(lines))
        + "</ul></body></html>"
    )
