"""The parts of tests/system/systemd/run. The machine is h1, in a cluster with two other voters."""

import os
import re
import shutil
import sys
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from machine import Machine, machine_on
from testbed.agent import Agent, new_key
from testbed.http import Server
from testbed.network import Host, Network
from testbed.processes import Process, terminate
from testbed.report import Failure, log
from testbed.wait import eventually

HERE = Path(__file__).parent
MANUAL = (HERE.parents[2] / "docs/systemd.md").read_text()
PACKAGES = Path(os.environ["MUSTER_PACKAGES"])
MUSTER = str(PACKAGES / "muster")
RECENT_SYSTEMD = list(Path(os.environ["MUSTER_SYSTEMD"]).glob("*.deb")) if "MUSTER_SYSTEMD" in os.environ else []


def expect(found: object, wanted: object, what: str) -> None:
    if found != wanted:
        raise Failure(f"{what} is {found!r}, not {wanted!r}")


class Site:
    """The machine with the package and the manual's units installed, and the other members."""

    def __init__(self, machine: Machine, others: list[Host]) -> None:
        self.machine, self.other = machine, others[0]
        key = new_key()
        agents = [Agent.on(host, key, others[:1], f"--http={host.address}:7980", binary=MUSTER) for host in others]
        for agent in agents:
            agent.spawn()
        self.agent = agents[0]
        shutil.copy(next(PACKAGES.glob("muster_*.deb")), machine.root / "root/muster.deb")
        machine.run("dpkg --install /root/muster.deb")
        machine.until("muster status --quiet")
        settings = f'bind = "{machine.host.address}:7946"\njoin = ["{self.other.address}"]\n'
        settings += 'key_file = "/var/lib/muster/keys"\n' + re.findall(r"```toml\n(.*?)```", MANUAL, re.S)[0]
        machine.write("/etc/muster/muster.toml", settings)
        machine.write("/root/keys", key)
        machine.run("install -o muster -g muster -m 600 /root/keys /var/lib/muster/keys && systemctl restart muster")
        machine.until("muster status --output json | grep -E '\"fault_tolerance\": ?1'")
        machine.run("useradd --system web && useradd --system scheduler && install -d -m 777 /var/log/daemons")
        for name in ["web-server", "scheduler", "daemon"]:
            machine.write(f"/usr/local/bin/{name}", (HERE / "daemon.py").read_text(), 0o755)
        self.units = dict(re.findall(r"```ini\n# (\S+)\n(.*?)```", MANUAL, re.S))
        expect(len(self.units), 2, "the number of units in the manual")
        self.install(self.units)

    def install(self, units: dict[str, str]) -> None:
        for path, text in units.items():
            self.machine.write(os.path.join("/etc/systemd/system", path), text)
        self.machine.run("systemctl daemon-reload")

    def holder(self, lock: str) -> str | None:
        return (self.agent.api.get(f"/v1/locks/{lock}").get("holder") or {}).get("member")

    def until_serving(self) -> None:
        eventually(lambda: self.agent.api.get("/v1/services/web")["endpoints"], "the endpoint")
        self.until_synchronized()

    def until_synchronized(self) -> None:
        """A new cluster answers 503 instead of the empty list that a stopping server expects."""
        eventually(lambda: self.agent.api.get("/v1/services/web?tag=none")["endpoints"] == [], "an empty answer")

    def compete(self, lock: str) -> Process:
        return self.other.start(lock, *self.agent.command("lock", lock, "--", "sleep", "inf"))

    def events(self, daemon: str) -> list[str]:
        file = self.machine.root / "var/log/daemons" / daemon
        return file.read_text().splitlines() if file.exists() else []

    def stop(self, unit: str) -> None:
        self.machine.run(f"systemctl stop {unit}")
        expect(self.machine.show(unit, "ActiveState"), "inactive", f"the state of {unit} after a stop")


def units(site: Site) -> None:
    """The units of the manual start, reload, restart and stop, and outlast a restart of the agent."""
    machine = site.machine
    rival = site.compete("scheduler")
    eventually(lambda: site.holder("scheduler") == "h2", "the rival's lock")
    machine.run("systemctl start web scheduler")
    expect(site.events("web-server"), ["ready"], "the server's log")
    expect(machine.run(f"cat /proc/{machine.show('web', 'MainPID')}/comm"), "muster", "the main process")
    expect(machine.show("scheduler", "StatusText"), "waiting for scheduler, which is held on h2", "the standby's status")
    terminate(rival)
    machine.until("systemctl status scheduler | grep 'Status: \"serving\"'")
    site.until_serving()
    machine.run("systemctl reload web && systemctl reload muster && systemctl restart muster")
    machine.until("muster status --quiet && muster members --app web | grep h1 && grep reloaded /var/log/daemons/web-server")
    site.until_serving()
    machine.run("systemctl restart web")
    expect(site.events("web-server"), ["ready", "reloaded", "stopping with 0 listed", "ready"], "the server's log")
    expect(site.events("scheduler"), ["ready"], "the leader's log")
    refusal = machine.attempt("setpriv --reuid web --regid muster --clear-groups muster leave").stderr
    expect("allow_groups" in refusal, True, f"whether {refusal!r} names the setting")
    site.stop("web")
    site.stop("scheduler")


def leave(site: Site) -> None:
    """Only `muster leave` keeps the agent stopped, even if a unit of the manual restarts."""
    machine = site.machine
    machine.run("systemctl start scheduler")
    machine.until("systemctl status scheduler | grep 'Status: \"serving\"'")
    machine.run("systemctl kill --kill-whom=main muster")
    machine.until("systemctl show muster | grep -x NRestarts=1 && muster status --quiet")
    machine.run("muster leave")
    machine.until("systemctl show muster | grep -x ActiveState=inactive")
    machine.run("systemctl restart --no-block scheduler")
    machine.until("systemctl show scheduler | grep -x 'NRestarts=[1-9].*'")
    expect(machine.show("muster", "ActiveState"), "inactive", "the state of the agent that has left")
    machine.run("systemctl stop scheduler && systemctl start muster")
    machine.until("muster status --quiet")
    site.stop("muster")


def ledgers(site: Site) -> None:
    """The group of the manual deletes the ledger of another member only when its writer is gone."""
    script = f"echo jobs | {MUSTER} ledger put work && exec sleep inf"
    writer = site.other.start("writer", *site.agent.command("attach", "--name", "work", "--", "sh", "-c", script))
    as_app = "setpriv --reuid web --regid muster --clear-groups muster ledger"
    site.machine.until(f"{as_app} get h2 work")
    site.machine.run(f"{as_app} done h2 work 2>&1 | grep allow_groups")
    terminate(writer)
    site.machine.until(f"{as_app} list | grep work")
    site.machine.run(f"{as_app} done h2 work && ! {as_app} get h2 work")


def wrappers(site: Site) -> None:
    """Each wrapper works in a unit that is otherwise unchanged, and has systemd's defaults."""
    machine = site.machine
    site.until_synchronized()
    prefixes = {
        "attach": "muster attach --name app --",
        "lock": "muster lock app --",
        "shard": "muster shard app --count 1 --",
        "nested": "muster lock app -- muster attach --name app --",
    }

    def service(prefix: str, name: str, more: str = "") -> str:
        return f"[Service]\nType=notify\nExecStart=/usr/bin/{prefix} /usr/local/bin/daemon {name}\n{more}\n"

    for name, prefix in prefixes.items():
        unit = service(prefix, name, "WatchdogSec=2s\nProtectSystem=strict\nReadWritePaths=/var/log/daemons")
        site.install({f"{name}.service": unit, f"{name}.socket": "[Socket]\nListenStream=8081\n"})
        machine.run(f"systemctl start {name}.socket")
        page = Server(machine.host.address, 8081, timeout=60).request("GET", "/").text
        expect(page, name, "the answer on the activated socket")
        # The unit outlives the period of its watchdog.
        pinged = f"systemctl show --value --property=WatchdogTimestampMonotonic {name}"
        machine.until(f"systemctl is-active {name}")
        machine.until(f"test $({pinged}) -gt {int(machine.run(pinged)) + 3_000_000}")
        expect(site.events(name), [f"inherited {name}.socket", "ready"], f"the log under {name}")
        machine.run(f"touch /var/log/daemons/{name}.hang")
        if name == "shard":
            machine.until("journalctl --unit shard | grep 'no WATCHDOG=1 for 2s'")
            site.stop(name)
        else:
            machine.until(f"systemctl is-failed {name}")
            expect(machine.show(name, "Result"), "watchdog", f"the result of a hang under {name}")
            machine.run(f"rm /var/log/daemons/{name}.hang && systemctl start {name}")
            site.stop(name)
        machine.run(f"systemctl stop {name}.socket")

    site.install({"answer.service": service("muster answer topic --", "job", "WatchdogSec=2s")})
    machine.run("systemctl start answer")
    site.stop("answer")

    site.install({"keeper.service": service(prefixes["nested"], "keeper", "FileDescriptorStoreMax=1\nRestart=on-abort")})
    machine.run("systemctl start keeper && pkill --signal SEGV --full '^/usr/bin/python3 .* keeper'")
    machine.until("grep 'inherited kept' /var/log/daemons/keeper")
    site.stop("keeper")

    rival = site.compete("app")
    eventually(lambda: site.holder("app") == "h2", "the rival's lock")
    site.install({"standby.service": service(prefixes["lock"], "standby", "TimeoutStartSec=3s\nWatchdogSec=2s")})
    machine.run("systemctl start standby")
    pinged = "systemctl show --value --property=WatchdogTimestampMonotonic standby"
    machine.until(f"test $({pinged}) -gt {int(machine.run(pinged)) + 4_000_000}")
    terminate(rival)
    machine.until("grep ready /var/log/daemons/standby")
    machine.run("muster locks --take app")
    machine.until("systemctl is-failed standby")

    site.install({"early.service": service(prefixes["attach"], "early", "Restart=always")})
    machine.run("systemctl stop muster && systemctl start --no-block early")
    machine.until("test $(systemctl show --value --property=NRestarts early) -ge 1")
    machine.until("systemctl status early | grep 'waiting for the agent'")
    machine.run("systemctl start muster")
    machine.until("systemctl is-active early")


WATCHDOG = "WatchdogSec=4s"
RELOADING = "RELOADING=1,MONOTONIC_USEC=NOW"

PREFIXES = {
    "bare": "env",
    "attach": "muster attach --name %N --",
    "lock": "muster lock %N --",
    "standby": "muster lock %N --eligible 'exec:test -e /run/go' --",
    "waiting": "muster attach --name %N --wait 1m --",
}

# The steps of actor.py, the settings of its unit, and the result that systemd gives it without a wrapper.
FATES = {
    "feeds": ("READY=1,MAINPID=SELF feed:6", WATCHDOG, "success"),
    "hangs": ("READY=1 feed:1 sleep:99", WATCHDOG, "watchdog"),
    "starts-slowly": ("sleep:6 READY=1 feed:1", WATCHDOG, "success"),
    "extends-start": ("EXTEND_TIMEOUT_USEC=60000000 sleep:9 READY=1", "TimeoutStartSec=8s", "success"),
    "arms-early": ("WATCHDOG=1 sleep:99", WATCHDOG, "watchdog"),
    "stops-slowly": ("READY=1 STOPPING=1 sleep:6", WATCHDOG, "success"),
    "never-stops": ("READY=1 STOPPING=1 sleep:99", "TimeoutStopSec=2s", "timeout"),
    "extends": ("READY=1 EXTEND_TIMEOUT_USEC=60000000 sleep:6", WATCHDOG, "success"),
    "lengthens": ("READY=1 WATCHDOG_USEC=60000000 sleep:6", WATCHDOG, "success"),
    "disables": ("READY=1 WATCHDOG_USEC=0 sleep:6", WATCHDOG, "success"),
    "enables": ("READY=1 WATCHDOG_USEC=1000000 sleep:99", "", "watchdog"),
    "triggers": ("READY=1 WATCHDOG=trigger sleep:99", "", "watchdog"),
    "only-reloads": ("READY=1" + " sleep:1 RELOADING=1 READY=1" * 20, WATCHDOG, "watchdog"),
    "chatters": ("READY=1 STATUS=x,ERRNO=2,BUSERROR=a.b,X_OWN=1 NOTIFYACCESS=main BARRIER=1 feed:6", WATCHDOG, "success"),
}


def fates(site: Site) -> None:
    """A program ends in the same way with and without a wrapper, also if that was a standby or waited for its agent."""
    machine = site.machine
    machine.write("/usr/local/bin/actor", (HERE / "actor.py").read_text(), 0o755)
    for wrapper, prefix in PREFIXES.items():
        names = {f"{wrapper}-{name}": fate for name, fate in FATES.items()}
        common = f"[Service]\nType=notify\nLimitCORE=0\nExecStopPost=/bin/touch /run/%N.ended\nExecStart=/usr/bin/{prefix} actor"
        site.install({f"{unit}.service": f"{common} {steps}\n{more}\n" for unit, (steps, more, _) in names.items()})
        if wrapper == "waiting":
            machine.run("systemctl stop muster")
        machine.run(f"systemctl start {'' if wrapper == 'standby' else '--no-block'} {' '.join(names)}")
        if wrapper == "standby":
            machine.run("touch /run/go")
        if wrapper == "waiting":
            machine.until("test $(systemctl show --value --property=WatchdogTimestampMonotonic waiting-starts-slowly) -gt 0")
            machine.run("systemctl start muster")
        for unit, (_, _, result) in names.items():
            machine.until(f"test -e /run/{unit}.ended")
            expect(machine.show(unit, "Result"), result, f"the result of {unit}")


# The reload signal, the steps of actor.py after it, whether `systemctl reload` succeeds, and the unit's result without a
# wrapper.
RELOADS = {
    "completes": ("HUP", f"{RELOADING} READY=1 feed:99", True, "success"),
    "in-one-message": ("HUP", f"{RELOADING},READY=1 feed:99", True, "success"),
    "other-signal": ("USR2", f"{RELOADING} READY=1 feed:99", True, "success"),
    "outlasts-watchdog": ("HUP", f"{RELOADING} feed:5 READY=1 feed:99", True, "success"),
    "extends": ("HUP", f"{RELOADING},EXTEND_TIMEOUT_USEC=60000000 feed:9 READY=1 feed:99", True, "success"),
    "ignores": ("HUP", "feed:99", False, "success"),
    "hangs": ("HUP", f"{RELOADING} sleep:99", False, "watchdog"),
}


def reloads(site: Site) -> None:
    """With `Type=notify-reload`, a reload ends in the same way with and without a wrapper. A standby answers it itself."""
    machine = site.machine
    machine.write("/usr/local/bin/actor", (HERE / "actor.py").read_text(), 0o755)
    common = f"[Service]\nType=notify-reload\nLimitCORE=0\nTimeoutStartSec=8s\n{WATCHDOG}\n"
    for wrapper in ["bare", "attach", "lock", "standby"]:
        names = {f"{wrapper}-{name}": reload for name, reload in RELOADS.items()}
        for unit, (signal, steps, _, _) in names.items():
            command = f"/usr/bin/{PREFIXES[wrapper]} actor READY=1,STATUS=serving await:{signal} {steps}"
            site.install({f"{unit}.service": f"{common}ReloadSignal=SIG{signal}\nExecStart={command}\n"})
        machine.run(f"systemctl start {' '.join(names)}")
        if wrapper == "standby":
            machine.run(f"systemctl reload {' '.join(names)} && touch /run/go")
        for unit in names:
            machine.until(f"systemctl status {unit} | grep 'Status: \"serving\"'")
        with ThreadPoolExecutor(len(names)) as threads:
            outcomes = list(threads.map(machine.attempt, [f"systemctl reload {unit}" for unit in names]))
        for (unit, (_, _, succeeds, result)), outcome in zip(names.items(), outcomes, strict=True):
            expect(outcome.returncode == 0, succeeds, f"whether the reload of {unit} succeeds")
            machine.until(f"systemctl is-{'active' if result == 'success' else 'failed'} {unit}")
            expect(machine.show(unit, "Result"), result, f"the result of {unit}")
        machine.run(f"systemctl stop {' '.join(names)}")

    # These wrappers complete a reload although their commands never would.
    for name, prefix in {"shard": "shard app --count 1", "answer": "answer topic"}.items():
        site.install({f"{name}.service": f"{common}ExecStart=/usr/bin/muster {prefix} -- actor await:HUP feed:99\n"})
        machine.run(f"systemctl start {name} && systemctl reload {name}")
        site.stop(name)


def reboot(site: Site) -> None:
    """The second reboot has units that do not name the agent's."""
    machine = site.machine
    machine.run("systemctl enable --now web scheduler && touch /var/log/daemons/scheduler.slow")
    unordered = {path: re.sub(r"(Wants|After)=.*\n", "", text) for path, text in site.units.items()}
    for variant in [site.units, unordered]:
        site.install(variant)
        site.until_serving()
        machine.until("systemctl status scheduler | grep 'Status: \"serving\"'")
        rival = site.compete("scheduler")
        machine.shut_down()
        expect(site.events("web-server")[-1], "stopping with 0 listed", "the server's last line")
        expect(site.events("scheduler")[-1], "cleaned up under the lock of h1", "the leader's last line")
        eventually(lambda: site.holder("scheduler") == "h2", "the rival's lock")
        machine.boot()
        machine.until("systemctl status scheduler | grep 'which is held on h2'")
        terminate(rival)
    site.until_serving()


def package(site: Site) -> None:
    """An upgrade disturbs no wrapped unit, and a removal leaves nothing running."""
    machine = site.machine
    machine.run("systemctl start web scheduler")
    site.until_serving()
    machine.until("grep ready /var/log/daemons/scheduler")
    token, agent = site.agent.api.get("/v1/locks/scheduler")["token"], machine.show("muster", "MainPID")
    machine.run(
        "cd /tmp && dpkg-deb --raw-extract /root/muster.deb next && sed -i 's/^Version: /&1:/' next/DEBIAN/control\n"
        "dpkg-deb -Znone --build next next.deb && dpkg --install next.deb"
    )
    expect(machine.show("muster", "MainPID") in (agent, "0"), False, "whether the old agent or none runs")
    machine.until("muster status --quiet && muster members --app web | grep h1")
    site.until_serving()
    expect(site.agent.api.get("/v1/locks/scheduler")["token"], token, "the leader's token")
    expect(site.events("web-server") + site.events("scheduler"), ["ready", "ready"], "the daemons' logs")
    site.stop("scheduler")
    site.stop("web")
    machine.run("dpkg --remove muster")
    expect(machine.attempt("systemctl is-active muster").stdout, "inactive\n", "the agent's state")
    machine.run("test ! -e /run/muster && test -e /var/lib/muster/keys")
    machine.run("dpkg --purge muster && test ! -e /var/lib/muster && test ! -e /etc/muster")


def main() -> int:
    every: list[Callable[[Site], None]] = [units, leave, ledgers, wrappers, fates, reloads, reboot, package]
    parts = {part.__name__: part for part in every}
    if not set(sys.argv[1:]) <= set(parts):
        log(f"the parts are {', '.join(parts)}")
        return 2
    folder = Path(tempfile.mkdtemp(prefix="muster-systemd-"))
    network, has_failed = Network(folder), False
    for name in sys.argv[1:] or parts:
        packages = RECENT_SYSTEMD if parts[name] is reloads else []
        try:
            with network.hosts(name, 3) as (host, *others), machine_on(host, packages) as machine:
                parts[name](Site(machine, others))
            print(f"PASSED systemd::{name}", flush=True)
        except (Failure, OSError) as error:
            has_failed = True
            print(f"FAILED systemd::{name}: {error}; the logs are in {folder}", flush=True)
    if not has_failed:
        shutil.rmtree(folder)
    return int(has_failed)


sys.exit(main())
