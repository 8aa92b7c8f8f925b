"""Links with a delay. They use Debian's vde-switch and vde-wirefilter, because not every kernel has netem.

    host - bridge - inner tap - vde_switch - wirefilter - outer tap - switch
"""

import contextlib
import shutil
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Literal

from .network import Host
from .processes import output_of, set_session_niceness
from .report import Failure
from .wait import TIMEOUT, eventually

Direction = Literal["both", "outgoing", "incoming"]


class Link:
    """The path between a host and the switch. `adjustable_link` creates it."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self.bridge, self.inner, self.outer = (f"{host.name}-{part}" for part in ("bridge", "inner", "outer"))
        self.sockets = host.folder / "link"

    def delay(self, round_trip: float, jitter: float = 0, direction: Direction = "both") -> None:
        """Adds `round_trip` ± `jitter` seconds to each round trip over this link. Zero removes the delay.

        No packet is lost. Packets stay in order, except that a removal lets new ones overtake those in transit.
        """
        outgoing = {"both": 0.5, "outgoing": 1, "incoming": 0}[direction]
        with socket.socket(socket.AF_UNIX) as control:
            control.settimeout(TIMEOUT)
            control.connect(str(self.sockets / "control"))
            read_reply(control)
            for channel, share in ("LR", outgoing), ("RL", 1 - outgoing):
                command = f"delay {channel}{1000 * share * round_trip:.3f}+{1000 * share * jitter:.3f}"
                control.sendall(f"{command}\n".encode())
                if "1000 Success" not in (reply := read_reply(control)):
                    raise Failure(f"wirefilter rejected `{command}`: {reply}")


@contextlib.contextmanager
def adjustable_link(host: Host) -> Iterator[Link]:
    """The link starts without a delay. Create it before the host's programs start, because rewiring can lose packets."""
    link = Link(host)
    with contextlib.ExitStack() as cleanup:
        link.sockets.mkdir()
        cleanup.callback(shutil.rmtree, link.sockets)
        ip(f"link add name {link.bridge} up type bridge mcast_snooping 0")
        cleanup.callback(ip, f"link delete dev {link.bridge}")
        for tap, bridge in (link.inner, link.bridge), (link.outer, "switch"):
            ip(f"tuntap add dev {tap} mode tap")
            cleanup.callback(ip, f"link delete dev {tap}")
            ip(f"link set dev {tap} master {bridge} up")
        # Until the host is rewired, its own broadcasts arrive from the switch, and would be learned on the wrong port.
        ip(f"link set dev {link.inner} type bridge_slave learning off")
        hub, control = link.sockets / "hub", link.sockets / "control"
        cleanup.enter_context(relay(host, "vde_switch", "--hub", "--tap", link.inner, "--sock", hub))
        eventually((hub / "ctl").exists, f"vde_switch; see {host.log('link')}")
        cleanup.enter_context(relay(host, "wirefilter", "-v", f"{hub}:tap://{link.outer}", "-M", control))
        eventually(
            lambda: control.exists() and is_forwarding(link.inner) and is_forwarding(link.outer),
            f"wirefilter; see {host.log('link')}",
        )
        ip(f"link set dev {host.name} master {link.bridge}")
        host.port = link.outer
        try:
            yield link
        finally:
            host.port = host.name
            host.connect()


@contextlib.contextmanager
def relay(host: Host, *command: str | Path) -> Iterator[None]:
    """Both programs exit when their standard input closes. Their priority keeps the delay accurate under load."""
    with host.log("link").open("ab") as log:
        process = subprocess.Popen(
            ["nice", "-n", "-10", *command], stdin=subprocess.PIPE, stdout=log, stderr=log, start_new_session=True
        )
    with process:
        try:
            set_session_niceness(process, -10)
            yield
        finally:
            process.kill()


def read_reply(control: socket.socket) -> str:
    """Reads up to wirefilter's next prompt."""
    reply = b""
    while not reply.endswith(b"$ "):
        if not (received := control.recv(4096)):
            raise Failure(f"wirefilter closed its control socket after {reply!r}")
        reply += received
    return reply.decode()


def ip(command: str) -> str:
    return output_of("ip", *command.split())


def is_forwarding(port: str) -> bool:
    return "state forwarding" in ip(f"-details link show dev {port}")
