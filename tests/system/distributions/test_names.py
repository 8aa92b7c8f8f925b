"""Hosts, users and groups resolve as for the distribution's other programs. A static binary loads no NSS module."""

import json
import re

import pytest
from conftest import Agent, System

from testbed.http import Server
from testbed.processes import output_of
from testbed.wait import TIMEOUT, eventually

#: The line that the package of each module writes, in its usual place.
HOSTS = {
    "myhostname": "files dns myhostname",
    "mdns4_minimal": "files mdns4_minimal [NOTFOUND=return] dns",
    "resolve": "resolve [!UNAVAIL=return] files dns",
}


def configure(system: System, hosts: str = "files") -> None:
    system.write("/etc/nsswitch.conf", f"hosts: {hosts}\npasswd: files systemd\ngroup: files systemd\n")


def start_seed(system: System) -> None:
    """Starts an agent at port 7000, which is also the system's name server."""
    system.start("seed", "--bind=127.0.0.1:7000", "--dns=127.0.0.1:53").wait_for_line("member-up")


def join(system: System, host: str) -> Agent:
    return system.start(f"through-{host}", "--bind=127.0.0.1:0", f"--join={host}:7000")


@pytest.mark.parametrize("module", HOSTS)
def test_a_seed_resolves_from_the_hosts_file_and_from_dns(system: System, module: str) -> None:
    configure(system, HOSTS[module])
    start_seed(system)
    for host in ["listed.test", "seed.node.muster"]:
        join(system, host).wait_for_line("member-up", "member=seed")


@pytest.mark.parametrize("module", HOSTS)
def test_an_agent_survives_a_seed_that_does_not_resolve(system: System, module: str) -> None:
    configure(system, HOSTS[module])
    agent = join(system, "misspelt.local")
    agent.wait_for_line("seed-failed", "misspelt.local")
    if system.package.is_static:
        assert agent.modules() == set()
    else:
        assert module in agent.modules()


def test_an_agent_restarts_with_a_registration_whose_host_does_not_resolve(system: System) -> None:
    configure(system, HOSTS["myhostname"])
    flags = ["--bind=127.0.0.1:7000", "--consul-http=127.0.0.1:8500", "--consul-write-from=127.0.0.1"]
    consul = Server("127.0.0.1", 8500)
    service = {"Name": "shop", "Address": "misspelt.test", "Check": {"TCP": "misspelt.test:80", "Interval": "1s"}}

    def has_failed_to_resolve() -> bool:
        return any("misspelt.test" in check["Output"] for check in consul.get("/v1/agent/checks").values())

    agent = system.start("n1", *flags)
    agent.wait_for_line("member-up")
    assert consul.request("PUT", "/v1/agent/service/register", json.dumps(service)).status == 200
    eventually(has_failed_to_resolve)
    agent.stop()
    system.start("n1", *flags)
    eventually(has_failed_to_resolve)


def test_a_host_that_only_a_module_knows(system: System) -> None:
    configure(system, HOSTS["myhostname"])
    assert "127.0.0.1" in system.run("getent ahosts seed.localhost")
    start_seed(system)
    agent = join(system, "seed.localhost")
    if system.package.is_static:
        agent.wait_for_line("seed-failed", "seed.localhost")
    else:
        agent.wait_for_line("member-up", "member=seed")


def test_a_user_and_a_group_that_only_a_module_knows(system: System) -> None:
    configure(system)
    # The module `systemd` has these two even if the files lack them.
    system.run("sed -i '/:65534:/d' /etc/passwd /etc/group && getent passwd nobody && getent group nogroup")
    agent = system.start("n1", "--bind=127.0.0.1:0", "--allow-users=root,nobody", "--socket-group=nogroup")
    if system.package.is_static:
        assert agent.process.wait(TIMEOUT) == 2
        assert set(re.findall(r'is "(\w+)"', agent.log.read_text())) == {"nobody", "nogroup"}
    else:
        agent.wait_for_line("member-up")
        system.run("setpriv --reuid=65534 --regid=65534 --clear-groups muster tag set --socket=/srv/n1.sock a=1")


def test_the_binary_needs_no_glibc_after_2_17(system: System) -> None:
    binary = f"{system.root}{system.run('command -v muster').strip()}"
    needed = re.findall(r"Name: GLIBC_2\.(\d+)", output_of("readelf", "--version-info", binary))
    if system.package.is_static:
        assert needed == []
    else:
        assert max(map(int, needed)) <= 17
