"""The generator refuses an unfair comparison, and never drops a run that did not finish."""

import unittest

from benchmarks import tables
from benchmarks.results import Results


def measured(*runs):
    figures = ("Tolerated", 2), ("Dead", 5), ("Killed", 1)
    lines = (f"{figure}\t{system}\t{size}\t{value}" for system, size in runs for figure, value in figures)
    return Results("\n".join(lines))


class Comparisons(unittest.TestCase):
    def test_a_comparison_needs_one_size_and_three_runs_of_each_system(self):
        outages, _ = tables.TABLES["outages"]
        ours = [("muster", 20)] * 3
        self.assertIn("| Serf | 2.00 s | 5.00 s | 3.00 s | 1.00 s |", outages(measured(*ours, *[("serf", 20)] * 3)))
        with self.assertRaisesRegex(ValueError, "serf has 2"):
            outages(measured(*ours, *[("serf", 20)] * 2))
        with self.assertRaisesRegex(ValueError, "one size"):
            outages(measured(*ours, *[("serf", 10)] * 3))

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


def block(name: str, outputs: dict[str, str]) -> str:
    return tables.block(name, lambda source: Results(f"# commit: abc\n\n$ {outputs[source]}"))[1]


class UnfinishedRuns(unittest.TestCase):
    def test_the_samples_of_a_failed_command_are_refused(self) -> None:
        output = f"tests/bench/outages\n{measured(*[('muster', 20)] * 3).text}\n"
        self.assertIn("| Muster |", block("outages", {"outages": output}))
        for status in 1, 124, -9:
            with self.assertRaisesRegex(ValueError, f"1 of the commands .* status {status}"):
                block("outages", {"outages": f"{output}# exit status {status}\n"})

    def test_a_failed_round_is_published_with_a_remark(self) -> None:
        output = "tests/bench/busy-hosts\n## Cron\n\n3 rounds.\n\n| Missed |\n|---|\n| 30 |\n# exit status "
        self.assertIn("| 30 |\n\nAt least one run failed", block("cron", {"cron": output + "1"}))
        with self.assertRaisesRegex(ValueError, "status 124"):
            block("cron", {"cron": output + "124"})

    def test_timeouts_are_counted(self) -> None:
        samples = "".join(f"stalls\tSerf\tdetection\t{value}\n" for value in (1, "inf", 2))
        output = f"tests/bench/busy-hosts\n{samples}Note.\n\n| System | Runs |\n|---|---|\n| Serf | 3 |\n"
        self.assertIn("1 of 3 for Serf", block("stalls", {"stalls": output}))

    def test_only_the_last_release_is_omitted(self) -> None:
        systems = "Muster", "Muster, last release"
        samples = "".join(f"stalls\t{system}\tdetection\t{value}\n" for system in systems for value in (1, "inf", 2))
        rows = "".join(f"| {system} | 3 |\n" for system in systems)
        text = block("stalls", {"stalls": f"tests/bench/busy-hosts\n{samples}Note.\n\n| System | Runs |\n|---|---|\n{rows}"})
        self.assertIn("| Muster | 3 |", text)
        self.assertIn("1 of 3 for Muster (stalls)", text)
        self.assertNotIn("last release", text)

    def test_a_system_without_samples_is_not_omitted(self) -> None:
        with self.assertRaisesRegex(ValueError, "serf has 0"):
            tables.idle(Results("Packets\tmuster\t150\t2\n" * 3))

    def test_a_footprint_table_must_be_complete(self) -> None:
        output = "tests/bench/footprint\nThe median of 3 runs of 10 s.\n\n| a |\n|---|\n| 1 |\n"
        self.assertIn("| 1 |", block("many-locks", {"many-locks": output}))
        with self.assertRaisesRegex(ValueError, "failed"):
            block("many-locks", {"many-locks": output + "# exit status 1\n"})

    def test_the_best_peer_is_the_fastest_other_system_and_needs_all_its_runs(self) -> None:
        step, ends = "One host steps to 1,500 ms", ("process killed", "host off")
        times = {"Muster": 4, "Muster `fast`": 1, "Consul": 5, "etcd": 2}
        locks = "".join(f"lock holder\t{system}\t{end}\t{time}\n" for system, time in times.items() for end in ends)
        slow = "".join(f"{step}\t{one}\tfalse deaths\t0\n{step}\t{one}\tdetection\t3\n" for one in ("Muster", "Serf"))
        loss = {"muster": 7, "serf": "inf", "consul": "inf"}
        outputs = {
            "outages": "run\n" + measured(*[("muster", 20), ("serf", 20)] * 3).text,
            "half-broken": "run\n" + 3 * "".join(f"loss-50 stays unlisted\t{one}\t7\t{time}\n" for one, time in loss.items()),
            "services": "tests/system/services/run\nRepetitions: 3.\n|  | Muster | Consul |\n|---|---|---|\n"
            "| Killed process leaves DNS | 5 ms | 1.50 s |\n| Endpoint of a switched-off host | 1 s | 2 s |\n",
            "failover": "run\n" + 3 * locks,
            "slow-links": "run\n" + 3 * slow,
        }
        for row in (
            "tolerates | 3.00 s | 3.00 s (Serf) |",
            "leaves DNS | 0.005 s | 1.50 s (Consul) |",
            "stays unlisted | 7.00 s | never (Serf, Consul) |",
            "passes on | 4.00 s | **2.00 s (etcd)** |",
        ):
            self.assertIn(row, block("best-peers", outputs))
        outputs["slow-links"] += f"{step}\tSerf\tfalse deaths\t1\n"
        with self.assertRaisesRegex(ValueError, "only 3 of 4 runs"):
            block("best-peers", outputs)
