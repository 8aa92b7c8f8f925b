"""Runs the default health check against real servers, which must not notice it."""

import re
import shutil
import signal
import tempfile
from abc import ABC, abstractmethod
from pathlib import Path

from testbed import http
from testbed.network import Host, Network
from testbed.processes import Process, terminate
from testbed.report import Failure, check, table
from testbed.wait import Unavailable, eventually

from .clusters import Muster
from .queries import MUSTER_PORT

# MariaDB blocks a host after 100 connections without a handshake.
CHECKS = 120


class Server(ABC):
    """A server on a host of its own. Its clients run there too, and connect to the member's address."""

    name: str
    port: int
    # The counter that reading the counters increments.
    connections: str

    def __init__(self, host: Host, data: Path) -> None:
        self.host, self.data = host, data / self.name
        self.data.mkdir()
        self.process: Process = host.start(self.name, *self.prepare())

    @abstractmethod
    def prepare(self) -> list[str]:
        """Creates the server's files, and returns its command."""

    @abstractmethod
    def counters(self) -> dict[str, int]:
        """Reads the counters of connections with the server's own client."""

    def client(self, *command: str) -> str:
        try:
            return self.host.run(*command)
        except Failure as failure:
            raise Unavailable(failure) from None

    def log(self) -> list[str]:
        return self.host.log(self.name).read_text().splitlines()

    @property
    def api(self) -> http.Server:
        return http.Server(self.host.address, MUSTER_PORT)

    def health(self, service: str = "") -> list[str]:
        response = self.api.request("GET", f"/v1/services/{service or self.name}?all=true")
        return [endpoint["health"] for endpoint in response.json()["endpoints"]]

    def checks(self, result: str) -> int:
        metrics = self.api.request("GET", "/metrics").text
        found = re.search(rf'^muster_checks_total{{result="{result}"}} (\d+)', metrics, re.MULTILINE)
        if not found:
            raise Failure(f"the agent has no metric of {result} checks")
        return int(found[1])

    def stop(self) -> None:
        terminate(self.process)


class MariaDb(Server):
    name, port, connections = "mariadb", 3306, "Connections"

    def prepare(self) -> list[str]:
        options = ["--no-defaults", f"--datadir={self.data}", "--innodb-log-file-size=4M"]
        self.host.run("mariadb-install-db", *options, "--skip-test-db")
        users = self.host.write("users.sql", "CREATE USER monitor@'%';\n")
        options += ["--user=root", f"--socket={self.data}/socket", f"--init-file={users}"]
        # MariaDB counts a host's errors only if the lookup of its name has a definite result.
        names = self.host.write("hosts", f"127.0.0.1 localhost\n{self.host.address} {self.host.name}\n")
        script = 'mount --bind "$0" /etc/hosts && exec "$@"'
        return ["unshare", "--mount", "sh", "-c", script, str(names), "mariadbd", *options]

    def counters(self) -> dict[str, int]:
        query = "SHOW GLOBAL STATUS WHERE Variable_name RLIKE '^(Aborted_|Connection)'"
        text = self.client("mariadb", "--no-defaults", f"--host={self.host.address}", "--user=monitor", "-NBe", query)
        return {name: int(value) for name, value in map(str.split, text.splitlines())}


class PostgreSql(Server):
    name, port, connections = "postgresql", 5432, "received"

    def prepare(self) -> list[str]:
        programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), key=lambda p: float(p.parts[-3])).parent
        user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "env", f"--chdir={self.data}"]
        shutil.chown(self.data, "postgres")
        self.host.run(*user, programs / "initdb", "--no-sync", "--no-locale", "--auth=trust", self.data)
        (self.data / "pg_hba.conf").write_text("host all all samenet trust\n")
        settings = ["--listen_addresses=*", "--unix_socket_directories=", "--log_connections=on"]
        return [*user, str(programs / "postgres"), "-D", str(self.data), *settings]

    def psql(self, query: str) -> list[str]:
        return ["psql", "-XAtc", query, f"postgresql://postgres@{self.host.address}:{self.port}?sslmode=disable"]

    def counters(self) -> dict[str, int]:
        """PostgreSQL's statistics omit connections without a handshake, but its log has them."""
        self.client(*self.psql("SELECT 1"))
        return {"received": sum("connection received" in line for line in self.log())}

    def stop(self) -> None:
        """A fast shutdown, which does not wait for sessions."""
        self.process.send_signal(signal.SIGINT)
        eventually(lambda: self.process.poll() is not None, "the exit of PostgreSQL")


class Redis(Server):
    name, port, connections = "redis", 6379, "total_connections_received"

    def prepare(self) -> list[str]:
        return ["redis-server", "--dir", str(self.data), "--protected-mode", "no", "--save", ""]

    def counters(self) -> dict[str, int]:
        text = self.client("redis-cli", "-h", self.host.address, "INFO", "stats")
        return {name: int(value) for name, value in re.findall(r"^(\w*connections\w*):(\d+)", text, re.MULTILINE)}


class Nginx(Server):
    name, port, connections = "nginx", 80, "accepts"

    def prepare(self) -> list[str]:
        paths = (f"{kind}_temp_path {self.data};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        settings = f"""
            daemon off; master_process off; pid {self.data}/pid; error_log stderr info; events {{}}
            http {{
                {" ".join(paths)} access_log {self.host.log(self.name)}; keepalive_timeout 0;
                server {{ listen {self.port}; location /status {{ stub_status; access_log off; }} }}
            }}"""
        return ["nginx", "-e", "stderr", "-c", str(self.host.write("nginx.conf", settings))]

    def counters(self) -> dict[str, int]:
        text = self.client("curl", "-qfsS", f"http://{self.host.address}/status")
        return {"accepts": int(text.splitlines()[2].split()[0])}


def check_unnoticed(server: Server, counters: dict[str, int], lines: int) -> list[object]:
    """Compares the server with its counters and the length of its log before the first check."""
    eventually(lambda: server.checks("passing") >= CHECKS, f"{CHECKS} checks of {server.name}", 60, 0.5)
    check(server.health() == ["passing"], f"servers: {server.name} is {server.health()}")
    check(server.checks("failing") == 0, f"servers: a check of {server.name} failed")
    logged = server.log()[lines:]
    check(not logged, f"servers: {server.name} logged {len(logged)} lines, such as {logged[:1]}")
    try:
        growth = {name: value - counters[name] for name, value in server.counters().items()}
    except Unavailable as error:
        check(False, f"servers: {server.name} refuses its client: {error}")
        return [server.name, server.checks("passing"), len(logged), "", "FAILED"]
    growth[server.connections] -= 1
    check(not any(growth.values()), f"servers: the counters of {server.name} grew by {growth}")
    return [server.name, server.checks("passing"), len(logged), growth[server.connections], "ok"]


def check_pg_isready(cluster: Muster, server: PostgreSql) -> None:
    """During a smart shutdown, PostgreSQL keeps its port open and rejects connections. `pg_isready` exits with 1."""
    host, command = server.host, f"pg_isready -q -h {server.host.address}"
    cluster.register(host, [{"name": "ready", "port": server.port, "check": {"exec": command}}])
    eventually(lambda: server.health("ready") == ["passing"], f"`{command}` to pass")
    host.start("session", *server.psql("SELECT pg_sleep(600)"))
    sleepers = server.psql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
    eventually(lambda: server.client(*sleepers).strip() == "1", "a session that delays the shutdown")
    server.process.terminate()
    eventually(lambda: server.health("ready") == ["failing"], f"`{command}` to fail")
    status = host.run("sh", "-c", f"pg_isready -q -h {host.address}; echo $?").strip()
    check(status == "1", f"servers: `pg_isready` exited with status {status} during the shutdown, not 1")


def run(network: Network) -> None:
    with tempfile.TemporaryDirectory(prefix="muster-servers-") as folder, network.hosts("servers", 4) as hosts:
        data = Path(folder)
        # PostgreSQL does not run as root.
        data.chmod(0o711)
        postgres = PostgreSql(hosts[0], data)
        servers = [postgres, MariaDb(hosts[1], data), Redis(hosts[2], data), Nginx(hosts[3], data)]
        cluster = Muster(hosts)
        for server in servers:
            eventually(server.counters, f"a connection to {server.name}", 60, 0.2)
        before = [(server, server.counters(), len(server.log())) for server in servers]
        for server in servers:
            cluster.register(server.host, [{"name": server.name, "port": server.port, "check": {"interval": "100ms"}}])
        rows = [check_unnoticed(*state) for state in before]
        header = ["Server", "Checks", "New log lines", "Connections counted", "Client connects"]
        table("Servers", "The default check, every 100 ms, on the member's address.", header, rows)
        check_pg_isready(cluster, postgres)
        for server in servers:
            server.stop()
            eventually(lambda: server.health() == ["failing"], f"the check of the stopped {server.name} to fail", 5)
