"""The checker finds each kind of violation in a small history, and accepts its correct twin."""

import unittest

from chaos_run import checks
from chaos_run.history import Entry


def entry(op, t, host="h1", **fields):
    return {"op": op, "t": t, "host": host, **fields}


def holds(host, token, *times):
    return [entry("write", t, host, resource="lock", token=token, holder=token) for t in times]


def event(t, host="h1", **fields):
    usual = {"type": "coordinator-changed", "stream": host, "epoch": 7, "view": 2, "cursor": f"1.{t}", "subject": "h1/1"}
    return entry("event", t, host, **{**usual, **fields})


def slow(round_trip: float, *hosts: str) -> Entry:
    return entry("slow", 20, began=10, round_trip=round_trip, hosts=hosts, members=["h1/2", "h2/2", "h3/2"])


def dead(t: int, subject: str) -> Entry:
    return event(t, type="member-dead", subject=subject)


def terminated(t: int, host: str) -> Entry:
    return entry("terminated", t, host, wrapper="lock")


EXECUTED = entry("execute", 1, call="c")
SPLIT = entry("fault", 3, name="reinstall-alone", hosts=["h2"], voids=["one cluster"], began=1.5)
KEPT = entry("write", 4, resource="lock", token=1, holder="restarted")
STORED = entry("stored", 1, job="j", step=2)
ENDED = entry("ended", 0, port=80)
SEEN = entry("view", 1, epoch=7, view=3, up={"h1/1": 2})

# The rule, what both histories begin with, the correct end, and the wrong end.
CASES = [
    ("one holder", holds("h1", 1, 1, 3), holds("h2", 2, 4), holds("h2", 2, 2)),
    ("one holder", holds("h1", 1, 1, 5) + [SPLIT], holds("h2", 2, 2), holds("h2", 2, 4)),
    ("tokens increase", holds("h1", 9, 2) + [SPLIT], holds("h2", 10, 4), holds("h2", 8, 4)),
    ("tokens increase", holds("h1", 1, 1) + holds("h2", 9, 2) + [SPLIT], [KEPT], [{**KEPT, "token": 2}]),
    ("tokens increase", holds("h1", 1, 1), holds("h2", 2, 2), holds("h2", 1, 2)),
    ("true outcomes", [entry("call", 2, call="c", outcome="not-done")], [], [EXECUTED]),
    ("true outcomes", [entry("call", 2, call="c", outcome="answered", answer="c")], [EXECUTED], []),
    ("true outcomes", [entry("call", 2, call="c", outcome="unknown"), EXECUTED], [], [EXECUTED]),
    ("no write is lost", [STORED], [entry("taken", 2, job="j", step=3)], [entry("taken", 2, job="j", step=1)]),
    ("true lists", [ENDED], [entry("listed", 1, ports=[80])], [entry("listed", 99, ports=[80])]),
    ("same views", [SEEN], [SEEN], [{**SEEN, "t": 2, "up": {"h1/1": 3}}]),
    ("same views", [event(1)], [event(2, "h2")], [event(2, "h2", subject="h2/1")]),
    ("events in order", [event(1)], [event(2)], [event(2, view=1)]),
    ("events in order", [event(1)], [event(2, cursor="2.1")], [event(2, cursor="1.1")]),
    ("slow is not dead", [dead(15, "h2/2")], [slow(1.6, "h2")], [slow(1.5, "h2")]),
    ("slow is not dead", [slow(1.6, "h2")], [], [dead(15, "h3/2")]),
    ("slow is not dead", [slow(1.4, "h1", "h2", "h3")], [dead(15, "h2/1")], [dead(15, "h2/2")]),
    ("slow is not dead", [slow(0.3, "h2")], [dead(9, "h2/2"), dead(21, "h3/2")], [dead(11, "h2/2")]),
    ("jobs survive slow links", [terminated(15, "h2")], [slow(1.1, "h2")], [slow(1, "h2")]),
    ("jobs survive slow links", [terminated(15, "h3")], [slow(1.4, "h1", "h2")], [slow(1.4, "h2")]),
    ("jobs survive slow links", [slow(0.9, "h1", "h2", "h3")], [terminated(9, "h2")], [terminated(11, "h2")]),
]


class Checks(unittest.TestCase):
    def test_each_rule_tells_a_wrong_history_from_a_correct_one(self):
        for rule, start, correct, wrong in CASES:
            with self.subTest(rule=rule, wrong=wrong):
                self.assertEqual(checks.violations(start + correct), [])
                self.assertEqual([found.rule for found in checks.violations(start + wrong)], [rule])

    def test_a_job_that_was_given_up_must_be_taken_over(self):
        history = [STORED, entry("stored", 2, job="next", step=0)]
        self.assertIn("a takeover of job j", checks.missing_progress(history, 0, {"h1": 80}, []))
        self.assertEqual(checks.untaken_jobs([*history, entry("taken", 3, job="j", step=2)]), [])
