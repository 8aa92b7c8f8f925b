"""Unmodified programs register themselves on h2, and h1 must see the same with Muster as with Consul."""

import json
import os
import re
import signal
from pathlib import Path

from testbed.http import Server
from testbed.network import Network
from testbed.processes import output_of, terminate
from testbed.report import Failure, check, log, table
from testbed.wait import eventually

from .clusters import SYSTEMS, Cluster, Endpoint, Muster

FOLDER = Path(__file__).resolve().parents[1] / "programs"

# The steps of a program that uses a library, and the states of its endpoints after each.
LIBRARY_STEPS = {
    "register": ["critical"],
    "pass": ["passing"],
    "warn": ["warning"],
    "fail": ["critical"],
    "remove-check": ["passing"],
    "discover": ["passing"],
    "suspend": ["critical"],
    "resume": ["passing"],
    "deregister": [],
}

DEFINITION = """
service {
  name = "files"
  id   = "files-2"
  port = 8080
  check {
    http     = "http://localhost:8080/healthz"
    interval = "1s"
  }
}
"""

JOB = """
job "shop" {
  update {
    min_healthy_time = "1s"
  }
  group "shop" {
    network {
      port "http" {
        static = 8080
      }
    }
    service {
      name = "shop"
      port = "http"
      check {
        type     = "http"
        path     = "/healthz"
        interval = "1s"
        timeout  = "1s"
      }
    }
    task "server" {
      driver = "raw_exec"
      config {
        command = %s
        args    = %s
      }
      template {
        data        = "{{ range service `shop` }}{{ .Address }}:{{ .Port }}{{ end }}"
        destination = "local/peers"
        change_mode = "noop"
      }
    }
  }
}
"""


class Programs:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.observer, self.host = cluster.hosts
        self.host.start("backend", *Endpoint(self.host).command())

    def step(self, service: str, wanted: list[str], *command: str | Path) -> str:
        printed = output_of(*self.host.enter, "env", f"HOME={self.host.folder}", *command, timeout=180)
        self.cluster.await_states(self.observer, service, wanted)
        return printed

    def expect_no_complaints(self, name: str) -> None:
        # Vault also warns of races between its own threads.
        pattern = r"\[(?:WARN|ERROR)\] +\S*consul\S* (?!concurrent).*"
        if complaints := re.findall(pattern, self.host.log(name).read_text()):
            raise Failure(f"{name} logged {complaints[0]}")

    def py_consul(self) -> None:
        for step, wanted in LIBRARY_STEPS.items():
            self.step("orders", wanted, os.environ["PYTHON_WITH_CONSUL"], FOLDER / "with_py_consul.py", step)

    def npm(self) -> None:
        self.cluster.await_empty_lists(self.host)
        for step, wanted in LIBRARY_STEPS.items():
            self.step("orders", wanted, "node", FOLDER / "with-consul.cjs", step)

    def ansible(self) -> None:
        command = ["LC_ALL=C.UTF-8", "ANSIBLE_PIPELINING=1", os.environ["PLAYBOOK_COMMAND"], f"{FOLDER}/playbook.yaml"]
        self.step("shop", ["critical", "passing"], *command, "--tags=register")
        self.step("shop", ["passing", "passing"], *command, "--tags=remove-check")
        self.step("shop", [], *command, "--tags=deregister")

    def command(self) -> None:
        path = self.host.write("files.hcl", DEFINITION)
        for arguments, wanted, text in [
            ("services register -name=files -id=files-1 -port=8080 -tag=blue -meta=version=2", "passing", ""),
            (f"services register {path}", "passing passing", ""),
            ("maint -enable -service=files-1 -reason=upgrade", "critical passing", ""),
            ("maint", "critical passing", "upgrade"),
            ("maint -disable -service=files-1", "passing passing", ""),
            ("maint -enable -reason=reboot", "critical critical", ""),
            ("maint", "critical critical", "reboot"),
            ("maint -disable", "passing passing", ""),
            ("catalog nodes -filter=Meta.rack==h2", "passing passing", self.host.address),
            ("services deregister -id=files-1", "passing", ""),
            (f"services deregister {path}", "", ""),
        ]:
            printed = self.step("files", wanted.split(), "consul", *arguments.split())
            if text not in printed:
                raise Failure(f"`consul {arguments}` printed {printed!r}, without {text!r}")

    def vault(self) -> None:
        """Its TTL check passes while it is unsealed, and it registers again to change its tags."""
        cluster, host = self.cluster, self.host
        (host.folder / "vault").mkdir()
        settings = {
            "storage": {"raft": {"path": f"{host.folder}/vault", "performance_multiplier": "1"}},
            "listener": {"tcp": {"address": f"{host.address}:8200", "tls_disable": True}},
            "service_registration": {"consul": {"address": "127.0.0.1:8500"}},
            "api_addr": f"http://{host.address}:8200",
            "cluster_addr": f"https://{host.address}:8201",
            "disable_mlock": True,
        }
        process = host.start("vault", "vault", "server", f"-config={host.write('vault.json', json.dumps(settings))}")
        cluster.await_states(self.observer, "vault", ["critical"])
        api = Server(host.address, 8200)
        eventually(lambda: api.get("/v1/sys/seal-status"), "Vault's API")
        secrets = api.request("PUT", "/v1/sys/init", json.dumps({"secret_shares": 1, "secret_threshold": 1})).json()
        api.request("PUT", "/v1/sys/unseal", json.dumps({"key": secrets["keys"][0]})).json()
        cluster.await_listed([Endpoint(host, service="active.vault")], self.observer)
        api.request("PUT", "/v1/sys/seal", **{"X-Vault-Token": secrets["root_token"]})
        cluster.await_states(self.observer, "vault", ["critical"])
        self.expect_no_complaints("vault")
        terminate(process)
        cluster.await_states(self.observer, "vault", [])

    def nomad(self) -> None:
        """A server registers three services, and then a check for each. Only a client would fingerprint its host."""
        cluster, host = self.cluster, self.host
        settings = {
            "data_dir": f"{host.folder}/nomad",
            "bind_addr": "0.0.0.0",
            "advertise": dict.fromkeys(["http", "rpc", "serf"], host.address),
            "disable_update_check": True,
            "server": {"enabled": True, "bootstrap_expect": 1},
            "client": {"enabled": False},
        }
        process = host.start("nomad", "nomad", "agent", f"-config={host.write('nomad.json', json.dumps(settings))}")

        def checks() -> list[str]:
            return [one["Status"] for one in cluster.get(host, "agent/checks").values()]

        eventually(lambda: checks() == ["passing"] * 3, lambda: f"Nomad's checks, which are {checks()}", 90, 0.2)
        services = cluster.await_states(self.observer, "nomad", ["passing"] * 3)
        if (ports := {one["Tags"][0]: one["Port"] for one in services}) != {"http": 4646, "rpc": 4647, "serf": 4648}:
            raise Failure(f"Nomad's ports are {ports}")
        self.expect_no_complaints("nomad")
        terminate(process, signal.SIGINT)
        cluster.await_states(self.observer, "nomad", [])


def run_nomad_job(network: Network) -> None:
    """A Nomad client runs a job whose service has a check, and whose template lists that service."""
    with network.hosts("nomad-job", 2) as hosts:
        cluster, (observer, host) = Muster(hosts), hosts
        # The client must find neither the sockets nor the control groups of this machine.
        masks = 'mount -t tmpfs none /run && mount -t tmpfs none /sys/fs/cgroup && exec "$@"'
        host.launchers["nomad"] = ["unshare", "--mount", "sh", "-c", masks, "sh"]
        # As root, it would refuse to start without control groups.
        host.launchers["nomad"] += ["unshare", "--map-user=1000", "--map-group=1000"]
        options = {"driver.allowlist": "raw_exec", "fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean"}
        settings = {
            "data_dir": f"{host.folder}/nomad",
            "advertise": dict.fromkeys(["http", "rpc", "serf"], host.address),
            "disable_update_check": True,
            "server": {"enabled": True, "bootstrap_expect": 1},
            "client": {"enabled": True, "options": options, "network_interface": "eth0", "cpu_total_compute": 1000},
            "plugin": {"raw_exec": {"config": {"enabled": True}}},
        }
        host.start("nomad", "nomad", "agent", f"-config={host.write('nomad.json', json.dumps(settings))}")
        cluster.await_states(observer, "nomad", ["passing"] * 3)
        program, *arguments = Endpoint(host).command()
        job = host.write("shop.hcl", JOB % (json.dumps(program), json.dumps(arguments)))
        # This returns when the deployment has succeeded, which takes a passing check.
        output_of(*host.enter, "nomad", "job", "run", job, timeout=180)
        cluster.await_listed([Endpoint(host, service="shop")], observer)

        def rendered() -> list[str]:
            return [path.read_text() for path in host.folder.glob("nomad/alloc/*/server/local/peers")]

        eventually(lambda: rendered() == [f"{host.address}:8080"], lambda: f"the template, which is {rendered()}", 60)
        output_of(*host.enter, "nomad", "job", "stop", "shop", timeout=180)
        cluster.await_states(observer, "shop", [])


PROGRAMS = {
    "py-consul": Programs.py_consul,
    "The npm package `consul`": Programs.npm,
    "Ansible": Programs.ansible,
    "Consul's command": Programs.command,
    "Vault": Programs.vault,
    "A Nomad server": Programs.nomad,
}


def run_py_consul(network: Network) -> None:
    with network.hosts("py-consul", 2) as hosts:
        Programs(Muster(hosts)).py_consul()


def run(network: Network) -> None:
    rows = {name: [name] for name in PROGRAMS}
    for system in SYSTEMS:
        for name, program in PROGRAMS.items():
            log(f"programs: {system.title}: {name}")
            with network.hosts(f"{program.__name__}-{system.domain}", 2) as hosts:
                try:
                    program(Programs(system(hosts)))
                    rows[name].append("ok")
                except Failure as failure:
                    check(False, f"programs: {system.title}: {name}: {failure}")
                    rows[name].append("FAILED")
    note = "Each program registers, changes its health and deregisters, while another host observes it."
    table("Programs", note, ["Program", *(system.title for system in SYSTEMS)], rows.values())
