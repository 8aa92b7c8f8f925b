"""The generator refuses an unfair comparison."""

import unittest

from benchmarks import tables
from benchmarks.results import Results


def measured(*runs):
    figures = ("Tolerated", 2), ("Dead", 5), ("Killed", 1)
    lines = (f"{figure}\t{system}\t{size}\t{value}" for system, size in runs for figure, value in figures)
    return Results("\n".join(lines))


class Comparisons(unittest.TestCase):
    def test_a_comparison_needs_one_size_and_three_runs_of_each_system(self):
        summary, _ = tables.TABLES["summary"]
        ours = [("muster", 20)] * 3
        self.assertIn("| Serf | 2.00 s | 5.00 s | 3.00 s | 1.00 s |", summary(measured(*ours, *[("serf", 20)] * 3)))
        with self.assertRaisesRegex(ValueError, "serf has 2"):
            summary(measured(*ours, *[("serf", 20)] * 2))
        with self.assertRaisesRegex(ValueError, "one size"):
            summary(measured(*ours, *[("serf", 10)] * 3))

    def test_a_report_must_state_three_repetitions(self):
        def report(note):
            return Results(f"\n$ run\n{note}\n| a |\n|---|\n")

        self.assertIn("| a |", tables.repeated_report("run", report("Repetitions: 3.")))
        for note in "Repetitions: 2.", "":
            with self.assertRaisesRegex(ValueError, "needs 3 runs"):
                tables.repeated_report("run", report(note))
