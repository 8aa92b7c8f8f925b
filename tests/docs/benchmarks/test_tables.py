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

    def test_a_comparison_of_failovers_needs_one_size(self):
        def run(system, size):
            return f"\n$ tests/bench/failover {size} --ends off\n" + f"lock holder\t{system}\thost off\t4\n" * 3

        locks, _ = tables.TABLES["locks"]
        ours = run("Muster", "--members 0 --voters 3")
        self.assertIn("| etcd | | 4.00 s |", locks(Results(ours + run("etcd", "--members 0 --voters 3"))))
        for size in "--members 20 --voters 3", "--members 0 --voters 5", "--members 0 --voters 3,5", "":
            with self.assertRaisesRegex(ValueError, "one size"):
                locks(Results(ours + run("etcd", size)))

    def test_a_report_must_state_three_repetitions(self):
        def report(note):
            return Results(f"\n$ run\n{note}\n| a |\n|---|\n")

        self.assertIn("| a |", tables.repeated_report("run", report("Repetitions: 3.")))
        for note in "Repetitions: 2.", "":
            with self.assertRaisesRegex(ValueError, "needs 3 runs"):
                tables.repeated_report("run", report(note))

    def test_a_run_without_a_quorum_is_reported(self):
        lines = "member faults 600", "detected by every member 500", "runs that ended without quorum 1"
        output = "\n".join(["== crash 1000", *lines, "every member, worst (s) 0.1", "received in a second, peak 9"])
        text = tables.mass_failure(Results(f"\n$ muster simulate\n{output}\n"))
        self.assertIn("| processes killed | 600 | 500 | 1 | 0.1 | 9 |", text)
