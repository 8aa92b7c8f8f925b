"""A throwaway Kubernetes cluster in private namespaces.

The control plane runs next to the caller, which must be process 1 of new PID, mount and network namespaces (see
`isolate`). Each node is a kubelet and a containerd in further namespaces. The network has no route to the host, and the
kernel kills every process when the caller exits.
"""

import functools
import hashlib
import io
import json
import os
import re
import secrets
import shutil
import signal
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from testbed.network import GATEWAY, SUBNET, Host, Network
from testbed.processes import output_of
from testbed.report import Failure
from testbed.wait import eventually

PROGRAMS = "etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kubectl helm coredns containerd ctr runc"
HELPERS = "busybox dig ip iptables nsenter openssl unshare"
CNI_PLUGINS = Path("/usr/lib/cni")
CGROUPS = Path("/sys/fs/cgroup")
CONTROLLERS = ["blkio", "cpu", "cpuacct", "cpuset", "devices", "freezer", "memory", "pids", "systemd"]
IMAGES = ["muster", "muster-peers", "busybox"]
VOLUMES_PER_NODE = 12

# The kubelet insists on these values, which are global. It is shown files that contain them instead.
SYSCTLS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1000000,
    "kernel/keys/root_maxbytes": 25000000,
}

# As in GKE, a pod may have a critical priority only if its namespace has a quota for that.
CRITICAL = {"scopeName": "PriorityClass", "operator": "In", "values": ["system-node-critical", "system-cluster-critical"]}
QUOTAS = {
    "apiVersion": "apiserver.config.k8s.io/v1",
    "kind": "ResourceQuotaConfiguration",
    "limitedResources": [{"resource": "pods", "matchScopes": [CRITICAL]}],
}
ADMISSION = {
    "apiVersion": "apiserver.config.k8s.io/v1",
    "kind": "AdmissionConfiguration",
    "plugins": [{"name": "ResourceQuota", "configuration": QUOTAS}],
}

# Kubernetes is slow, and kubectl fails until a resource exists.
converge = functools.partial(eventually, timeout=180, interval=0.5, retry_on=Failure)


def processes() -> Iterator[Path]:
    return (Path("/proc", name) for name in os.listdir("/proc") if name.isdigit())


def isolate(command: list[str]) -> int:
    """Runs the command as process 1 of new namespaces, in cgroups of its own, and returns its exit status."""
    missing = [name for name in f"{PROGRAMS} {HELPERS}".split() if not shutil.which(name)]
    missing += [] if (CNI_PLUGINS / "bridge").exists() else [f"{CNI_PLUGINS}/bridge"]
    if missing:
        raise Failure(f"cannot find {', '.join(missing)}; --help shows how to install them")
    if os.geteuid() != 0 or not (CGROUPS / "memory/tasks").exists():
        raise Failure("run this as root, on a host or virtual machine with cgroup v1")
    own = dict(re.findall(r"^\d+:(?:name=)?(\w+):/(.*)$", Path("/proc/self/cgroup").read_text(), re.MULTILINE))
    groups = {name: CGROUPS / name / own[name] / f"muster-kubernetes-{os.getpid()}" for name in CONTROLLERS}

    def enter() -> None:
        for group in groups.values():
            (group / "cgroup.procs").write_text("0")

    for group in groups.values():
        group.mkdir()
    for name in ["cpuset.cpus", "cpuset.mems"]:
        (groups["cpuset"] / name).write_text((groups["cpuset"].parent / name).read_text())
    (groups["cpuset"] / "cgroup.clone_children").write_text("1")
    # The group stands for four hosts, and would otherwise get the CPU share of one process.
    (groups["cpu"] / "cpu.shares").write_text("4096")
    namespaces = "--pid --mount --net --uts --ipc --cgroup --mount-proc --fork --kill-child".split()
    child = subprocess.Popen(["unshare", *namespaces, *command], preexec_fn=enter)
    for number in [signal.SIGINT, signal.SIGTERM]:
        signal.signal(number, lambda *_: child.kill())
    status = child.wait()
    for group in groups.values():
        converge(lambda: not output_of("find", group, "-depth", "-type", "d", "-delete"), f"the removal of {group}")
    return status


def write_image(path: Path, name: str, files: dict[str, Path], config: dict[str, Any]) -> None:
    """Writes an image of one layer in the format of `docker save`."""
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", dereference=True) as archive:
        for target, source in files.items():
            archive.add(source, target)
    digest = f"sha256:{hashlib.sha256(layer.getvalue()).hexdigest()}"
    architecture = {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine]
    rootfs = {"type": "layers", "diff_ids": [digest]}
    image = {"os": "linux", "architecture": architecture, "config": config, "rootfs": rootfs}
    manifest = [{"RepoTags": [f"{name}:latest"], "Config": "image", "Layers": ["layer"]}]
    parts = {"layer": layer.getvalue(), "image": json.dumps(image).encode()}
    parts["manifest.json"] = json.dumps(manifest).encode()
    with tarfile.open(path, "w") as archive:
        for part, content in parts.items():
            entry = tarfile.TarInfo(part)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))


def with_libraries(program: Path, target: str) -> dict[str, Path]:
    linked = subprocess.run(["ldd", program], capture_output=True, text=True).stdout
    return {target: program} | {library: Path(library) for library in re.findall(r"\s(/\S+) \(", linked)}


class Cluster:
    def __init__(self, directory: Path, muster: Path) -> None:
        self.directory, self.muster = directory, muster
        self.kubeconfig = directory / "kubeconfig"
        self.nodes: dict[int, Host] = {}

    def kubectl(self, *arguments: str | Path, text: str = "") -> str:
        command = ["kubectl", f"--kubeconfig={self.kubeconfig}", f"--cache-dir={self.directory}/cache"]
        return output_of(*command, *arguments, stdin=text, timeout=None)

    def helm(self, *arguments: str | Path) -> str:
        homes = [f"HELM_{name}_HOME={self.directory}/helm" for name in ["CACHE", "CONFIG", "DATA"]]
        return output_of("env", *homes, "helm", "--kubeconfig", self.kubeconfig, *arguments, timeout=None)

    def apply(self, *resources: dict[str, Any]) -> None:
        self.kubectl("apply", "-f", "-", text=json.dumps({"apiVersion": "v1", "kind": "List", "items": resources}))

    def start(self, nodes: int) -> None:
        if os.getpid() != 1:
            raise Failure("the cluster must be started through `isolate`")
        output_of("mount", "-t", "tmpfs", "tmpfs", "/run")
        output_of("mount", "--bind", self._write("resolv.conf", f"nameserver {GATEWAY}\n"), "/etc/resolv.conf")
        Network(self.directory)
        self._write_images()
        self._start_control_plane()
        self.add_nodes(*range(1, nodes + 1))
        self._create_volumes()

    def _write(self, name: str, content: str | dict[str, Any]) -> Path:
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return path

    def _spawn(self, log: str, *command: str | Path) -> "subprocess.Popen[bytes]":
        with open(self.directory / f"{log}.log", "ab") as output:
            return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def _daemon(self, program: str, **flags: object) -> None:
        self._spawn(program, program, *(f"--{name.replace('_', '-')}={value}" for name, value in flags.items()))

    def _write_images(self) -> None:
        # What the last stage of the Dockerfile contains.
        config = {"User": "65532:65532", "Entrypoint": ["/usr/bin/muster"], "Cmd": ["agent"]}
        config["Env"] = ["PATH=/usr/bin", "MUSTER_SOCKET=/run/muster/muster.sock"]
        files = with_libraries(self.muster, "usr/bin/muster")
        write_image(self.directory / "muster.tar", "muster", files, config)
        # The tests observe a lock, so the app of the sidecar manifests is replaced by one that waits for it.
        holder = "attach --name app -- muster lock leader -- muster watch".split()
        write_image(self.directory / "muster-peers.tar", "muster-peers", files, config | {"Cmd": holder})
        busybox = with_libraries(Path(str(shutil.which("busybox"))), "busybox")
        sleep = {"User": "65534", "Entrypoint": ["/busybox"], "Cmd": ["sleep", "inf"]}
        write_image(self.directory / "busybox.tar", "busybox", busybox, sleep)

    def _start_control_plane(self) -> None:
        key, certificate, server = self.directory / "key", self.directory / "certificate", f"https://{GATEWAY}:6443"
        request = f"req -x509 -nodes -newkey rsa:2048 -subj /CN=test -addext subjectAltName=IP:{GATEWAY}"
        output_of("openssl", *request.split(), "-keyout", key, "-out", certificate)
        token = secrets.token_hex()
        self._write(
            "kubeconfig",
            {
                "clusters": [{"name": "test", "cluster": {"server": server, "certificate-authority": "certificate"}}],
                "users": [{"name": "test", "user": {"token": token}}],
                "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
                "current-context": "test",
            },
        )
        self._spawn("etcd", "etcd", f"--data-dir={self.directory}/etcd", "--unsafe-no-fsync")
        self._daemon(
            "kube-apiserver",
            etcd_servers="http://127.0.0.1:2379",
            advertise_address=GATEWAY,
            tls_cert_file=certificate,
            tls_private_key_file=key,
            token_auth_file=self._write("tokens", f"{token},test,test,system:masters\n"),
            service_account_issuer=server,
            service_account_key_file=key,
            service_account_signing_key_file=key,
            service_cluster_ip_range="10.202.0.0/24",
            kubelet_preferred_address_types="InternalIP",
            admission_control_config_file=self._write("admission.json", ADMISSION),
        )
        converge(lambda: self.kubectl("get", "--raw", "/readyz"), "the API server")
        client = {"kubeconfig": self.kubeconfig, "leader_elect": "false", "secure_port": 0}
        self._daemon("kube-scheduler", **client)
        self._daemon("kube-controller-manager", **client, flex_volume_plugin_dir=self.directory / "plugins")
        # Answers are cached for 30 seconds, as in many clusters, so agents see stale addresses.
        zone = f"kubernetes cluster.local {{\nkubeconfig {self.kubeconfig}\nttl 30\n}}"
        self._daemon("coredns", conf=self._write("Corefile", f". {{\nbind {GATEWAY}\n{zone}\ncache 30\n}}\n"))

    def add_nodes(self, *numbers: int) -> None:
        for number in numbers:
            self._start_node(number)
        names = [f"node/node{number}" for number in numbers]
        converge(lambda: self.kubectl("wait", "--for=condition=Ready", *names), "the nodes")

    def _start_node(self, number: int) -> None:
        host = self.nodes[number] = Host(number, self.directory)
        name, pods = f"node{number}", f"10.201.{number}.0/24"
        home = self.directory / name
        output_of("ip", "route", "add", pods, "via", host.address)
        for other in set(range(1, 10)) - {number}:
            host.run("ip", "route", "add", f"10.201.{other}.0/24", "via", f"{SUBNET}.{other}")
        ipam = {"type": "host-local", "subnet": pods, "routes": [{"dst": "10.201.0.0/16"}, {"dst": f"{SUBNET}.0/24"}]}
        bridge = {"type": "bridge", "isGateway": True, "ipam": ipam}
        self._write(f"{name}/cni/pods.conflist", {"cniVersion": "0.4.0", "name": "pods", "plugins": [bridge]})
        containerd = self._write(
            f"{name}/containerd.toml",
            f"""version = 2
            disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
            [plugins."io.containerd.grpc.v1.cri"]
            sandbox_image = "busybox:latest"
            disable_apparmor = true
            restrict_oom_score_adj = true
            cni.bin_dir = "{CNI_PLUGINS}"
            cni.conf_dir = "{home}/cni"
            """,
        )
        kubelet = self._write(
            f"{name}/kubelet.json",
            {
                "apiVersion": "kubelet.config.k8s.io/v1beta1",
                "kind": "KubeletConfiguration",
                "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
                "authorization": {"mode": "AlwaysAllow"},
                "cgroupRoot": f"/{name}",
                "clusterDNS": [GATEWAY],
                "clusterDomain": "cluster.local",
                "evictionHard": {"memory.available": "10Mi"},
                "failCgroupV1": False,
                "failSwapOn": False,
                "imageGCHighThresholdPercent": 100,
                "makeIPTablesUtilChains": False,
                "maxOpenFiles": 10000,
                "oomScoreAdj": 0,
                "protectKernelDefaults": True,
                "resolvConf": "",
                "volumePluginDir": f"{home}/plugins",
            },
        )
        script = [f"hostname {name}", "echo 1 >/proc/sys/net/ipv4/ip_forward", "mount -t tmpfs tmpfs /run"]
        for path in ["/var/lib", "/var/log"]:
            script += [f"mkdir -p {home}{path}", f"mount --bind {home}{path} {path}"]
        script += ["mount -t sysfs sysfs /sys", f"mount -t tmpfs tmpfs {CGROUPS}"]
        for controller in CONTROLLERS:
            option, path = "none,name=systemd" if controller == "systemd" else controller, CGROUPS / controller
            script += [f"mkdir {path}", f"mount -t cgroup -o {option} cgroup {path}", f"mkdir -p {path}/{name}"]
        for sysctl, value in SYSCTLS.items():
            script += [f"mount --bind {self._write(f'{name}/{sysctl}', str(value))} /proc/sys/{sysctl}"]
        script += [f"mkdir -p /var/lib/volumes/{volume}" for volume in range(VOLUMES_PER_NODE)]
        script += [
            "mount --make-rshared /",
            f"containerd --config {containerd} &",
            "until ctr version >/dev/null 2>&1; do sleep 0.2; done",
            *(f"ctr --namespace k8s.io images import {self.directory}/{image}.tar" for image in IMAGES),
            f"exec kubelet --config {kubelet} --kubeconfig {self.kubeconfig} --node-ip {host.address}",
        ]
        host.start("kubelet", "unshare", "--mount", "--uts", "sh", "-ec", "\n".join(script))

    def remove_node(self, number: int) -> None:
        """Drains a node, and shuts it down as an init system does: first TERM, then the network goes away."""
        name = f"node{number}"
        self.kubectl("drain", name, "--ignore-daemonsets", "--delete-emptydir-data")
        host = self.nodes.pop(number)
        (kubelet,) = host.processes
        kubelet.kill()

        def agents() -> list[int]:
            here = [process for process in processes() if f":/{name}/" in read(process / "cgroup")]
            return [int(process.name) for process in here if command_of(process)[1:] == ["agent"]]

        for pid in agents():
            os.kill(pid, signal.SIGTERM)
        converge(lambda: not agents(), f"the agents on {name} to exit")
        host.disconnect()
        self.kubectl("delete", "node", name)
        self.kubectl("delete", "pods", "--all-namespaces", "--force", f"--field-selector=spec.nodeName={name}")

    def _create_volumes(self) -> None:
        default = {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}
        storage = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": default}
        storage |= {"provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer"}
        volumes = []
        for node in self.nodes:
            host = {"key": "kubernetes.io/hostname", "operator": "In", "values": [f"node{node}"]}
            for number in range(VOLUMES_PER_NODE):
                spec = {
                    "storageClassName": "local",
                    "accessModes": ["ReadWriteOnce"],
                    "capacity": {"storage": "1Gi"},
                    "local": {"path": f"/var/lib/volumes/{number}"},
                    "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [host]}]}},
                }
                metadata = {"name": f"node{node}-{number}"}
                volumes.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec})
        self.apply(storage, *volumes)


def read(path: Path) -> str:
    """A file of a process; empty if the process has exited."""
    try:
        return path.read_text()
    except OSError:
        return ""


def command_of(process: Path) -> list[str]:
    return read(process / "cmdline").split("\0")[:-1]
