"""What is measured, in order of importance. Everything together takes about 100 minutes on two idle cores."""

from dataclasses import dataclass

# The least number of runs of each system in a comparison.
REPETITIONS = 3

# The other systems of the failover benchmark have three servers.
FAILOVER_SIZE = "--members 0 --voters 3"

# The examples that the measurements need. Each is linked with LTO, which is slow, so the list is minimal.
EXAMPLES = ["peers", "failover", "bench-calls", "bench-ledgers", "bench-locks", "bench-phases"]

# `tests/bench/run` is not used, because it needs all benchmarks to be built.
CALLS_SETUP = (
    "source tests/lib/install.sh && need_packages redis-server:redis-server etcd:etcd-server >&2"
    " && need_call_benchmarks >&2"
)

# The commands of a stage cannot install packages at the same time.
FAILOVER_SETUP = (
    "source tests/lib/install.sh && need_packages etcd:etcd-server /usr/share/zookeeper/bin/zkServer.sh:zookeeper >&2"
)

# For a part that has no comparison with the last release, so that its script does not build one.
ONE_RELEASE = "MUSTER_EARLIER=$MUSTER_BIN"


@dataclass
class Measurement:
    name: str
    # The expected duration.
    seconds: int
    # Stages run one after the other. The commands of a stage run at the same time, so they must be either mostly idle
    # and not sensitive to milliseconds, or simulated.
    stages: list[list[str]]


def staggered(*commands: str) -> list[str]:
    """Servers need much CPU time to start, and would delay each other's timers if all started together."""
    return [f"sleep {4 * at} && {command}" for at, command in enumerate(commands)]


def measurements(smoke: bool) -> list[Measurement]:
    """With `smoke`, clusters are small."""

    def full(value: int, reduced: int = 1) -> int:
        return reduced if smoke else value

    def peers(rows: str, names: str, parallel: int = 1, settle: int = 10, *, members: int) -> str:
        seconds = 15 if rows.startswith("loss") else 10
        return (
            f"tests/bench/peers --format samples --members {full(members, 5)} --rows {rows} --peers {names} "
            f"--repetitions {REPETITIONS} --parallel {parallel} --settle {full(settle, 2)} --seconds {full(seconds, 3)}"
        )

    def failover(systems: str, ends: str, kills: int = 0, locks: int = 0, stops: int = 0, calm: int = 3) -> str:
        counts = {"kills": kills, "locks": locks, "stops": stops, "calm": calm}
        options = " ".join(f"--{name} {min(count, full(count, REPETITIONS))}" for name, count in counts.items())
        return f"tests/bench/failover --format samples {FAILOVER_SIZE} {systems} --ends {ends} {options}"

    def simulate(label: str, scenario: str, members: int, seeds: int, more: str = "") -> str:
        command = f"muster simulate {scenario} -n {members} --formed --seeds {seeds} {more}".strip()
        return f"echo '== {label} {members}' && /usr/bin/time -f 'cost %U %M' {command} 2>&1"

    presets = ["--presets lan", "--presets fast"]
    etcd, zookeeper, consul = (f"--presets none --peers {name}" for name in ("etcd", "zookeeper", "consul"))
    crash = "<(sed s/crash-host/crash/ sidecar/examples/scenarios/rack.toml)"
    return [
        Measurement("outages", 1100, [["tests/bench/outages" + " --members 4 --outages 1 --failures 3" * smoke]]),
        Measurement("half-broken", 240, [["tests/bench/half-broken" + " --seconds 10" * smoke]]),
        Measurement("slow-links", 430, [[f"{ONE_RELEASE} tests/bench/slow-links --parts slow" + " --smoke" * smoke]]),
        Measurement("slow-disks", 260, [["tests/bench/busy-hosts --parts disks" + " --smoke" * smoke]]),
        Measurement("cron", 400, [[f"{ONE_RELEASE} tests/bench/busy-hosts --parts cron" + " --smoke" * smoke]]),
        Measurement("stalls", 150, [["tests/bench/busy-hosts --parts stalls" + " --smoke" * smoke]]),
        Measurement(
            "failover",
            270,
            [
                [FAILOVER_SETUP],
                [failover("--presets lan", "killed", stops=7, calm=1)],
                [
                    *(failover(preset, end, kills=7, calm=10) for preset in presets for end in ("killed", "off")),
                    *(failover(preset, "off", locks=6, calm=7) for preset in 2 * presets),
                ],
                [failover(store, "killed", kills=5) for store in (etcd, zookeeper, consul)],
                staggered(
                    failover(consul, "killed", locks=4, calm=1),
                    failover(zookeeper, "off", kills=5),
                    *(failover(zookeeper, end, locks=4, calm=1) for end in ("killed", "off")),
                    *(failover(etcd, end, locks=4, calm=1) for end in ("killed", "off")),
                    *(failover(store, "off", kills=5) for store in (consul, etcd)),
                    failover(consul, "off", locks=4, calm=1),
                    failover("--presets lan", "killed", locks=7, calm=1),
                ),
            ],
        ),
        # Serf still gossips about the joins for some time after all members agree.
        Measurement("idle", 700, [[peers("idle", "muster,serf", settle=45, members=150)]]),
        Measurement("faults", 150, [[peers("loss,stopped,incoming,outgoing", "serf,muster", 6, 6, members=30)]]),
        Measurement(
            "calls",
            180,
            REPETITIONS
            * [
                [f"{CALLS_SETUP} && $MUSTER_BUILT/examples/bench-calls {'--smoke ' * smoke}--only 'a call'"],
                [f"$MUSTER_BUILT/examples/bench-ledgers {'--smoke' * smoke}"],
                [f"$MUSTER_BUILT/examples/bench-locks {'--smoke' * smoke}"],
            ],
        ),
        Measurement("fleet", 1350, [["MUSTER_EARLIER= tests/bench/fleet" + " --smoke" * smoke]]),
        Measurement("many-locks", 180, [["tests/bench/footprint --parts locks" + " --smoke" * smoke]]),
        Measurement("thousand", 420, [["tests/bench/thousand" + " --members 10 --failures 1 --settle 3" * smoke]]),
        Measurement("services", 240, [[f"tests/system/services/run speed --repetitions {REPETITIONS}"]]),
        Measurement("killed-peer", 150, [["tests/bench/killed-peer" + " --kills 2" * smoke]]),
        Measurement("registration", 120, [[f"tests/system/services/run propagation --repetitions {REPETITIONS}"]]),
        Measurement("shards", 150, [[f"tests/system/shards/run speed --repetitions {REPETITIONS}"]]),
        Measurement(
            "simulated",
            120,
            [
                [
                    f"$MUSTER_BUILT/examples/bench-phases {'--smoke' * smoke}",
                    " && ".join(
                        [
                            *(
                                simulate("quiet", "quiet", members, 1, "--duration 60s")
                                for members in ([10, 20] if smoke else [10, 60, 150, 1000, 10000])
                            ),
                            simulate("crash", crash, full(1000, 30), full(6)),
                            simulate("crash-host", "sidecar/examples/scenarios/rack.toml", full(1000, 30), full(6)),
                        ]
                    ),
                ]
            ],
        ),
    ]
