//! Installs the packages of `sidecar/deploy/package` as the manual describes, on a clean Debian
//! with systemd.

use std::path::{Path, PathBuf};
use std::{env, fs};

use crate::TIMEOUT;
use crate::docker::Docker;

/// The first code block under a heading of docs/install.md.
fn commands_of(heading: &str) -> String {
    let page = fs::read_to_string("../docs/install.md").expect("there is such a page");
    let below = page.split_once(&format!("\n## {heading}\n"));
    let (_, below) = below.unwrap_or_else(|| panic!("docs/install.md has no '{heading}'"));
    let commands = below
        .split("```")
        .nth(1)
        .and_then(|text| text.strip_prefix("sh\n"));
    commands.expect("commands come first").to_owned()
}

pub(crate) fn named(variable: &str) -> PathBuf {
    let path = env::var_os(variable).map(PathBuf::from);
    path.unwrap_or_else(|| panic!("{variable} is set by `tests/run container`"))
}

/// A freshly installed host. It stops with its Docker daemon.
struct Host {
    docker: Docker,
}

impl Host {
    /// Commands on the host run in the directory that contains the packages.
    fn start() -> Host {
        let docker = Docker::start();
        docker.docker(&[
            "import",
            &named("MUSTER_DEBIAN").display().to_string(),
            "debian",
        ]);
        let packages = format!("{}:/packages:ro", named("MUSTER_PACKAGES").display());
        let place = [
            "run",
            "--detach",
            "--name",
            "host",
            "--hostname",
            "db1",
            "--network",
            "none",
        ];
        // What systemd needs to run in a container.
        let rights = [
            "--cap-add",
            "SYS_ADMIN",
            "--cgroupns",
            "private",
            "--env",
            "container=docker",
        ];
        let folders = [
            "--tmpfs",
            "/run",
            "--tmpfs",
            "/tmp:exec",
            "--volume",
            &packages,
        ];
        let program = ["--workdir", "/packages", "debian", "/sbin/init"];
        docker.docker(&[&place[..], &rights, &folders, &program].concat());
        let host = Host { docker };
        host.until("systemctl is-system-running | grep running");
        host
    }

    fn try_run(&self, commands: &str) -> Result<String, String> {
        let shell = [
            "exec",
            "--env",
            "DEBIAN_FRONTEND=noninteractive",
            "host",
            "sh",
            "-ec",
        ];
        self.docker.try_docker(&[&shell[..], &[commands]].concat())
    }

    /// Runs commands as root, which must succeed.
    fn run(&self, commands: &str) -> String {
        let result = self.try_run(commands);
        result.unwrap_or_else(|why| panic!("{commands}: {why}"))
    }

    fn until(&self, commands: &str) {
        let done = muster_tests::wait::until(TIMEOUT, || self.try_run(commands).map(drop));
        done.unwrap_or_else(|why| panic!("timed out: {commands}: {why}\n{}", self.log()));
    }

    fn log(&self) -> String {
        self.run("journalctl --unit muster --output cat --no-pager")
    }

    /// How often the agent has started.
    fn starts(&self) -> usize {
        self.log().matches(" agent-started ").count()
    }

    /// The id of the agent's cluster history.
    fn history(&self) -> String {
        let status = self.run("muster status");
        let view = status.lines().find(|line| line.starts_with("  view "));
        let id = view.and_then(|line| line.rsplit(' ').next());
        id.filter(|id| id.len() >= 20)
            .expect("it has one")
            .to_owned()
    }
}

#[test]
fn each_package_is_installed_as_the_manual_says() {
    let host = Host::start();
    the_debian_package_is_installed_upgraded_removed_and_purged(&host);
    the_archives_are_unpacked_and_run(&host);
}

fn the_debian_package_is_installed_upgraded_removed_and_purged(host: &Host) {
    host.run(&commands_of("Debian and Ubuntu"));
    host.until("muster status --quiet");
    host.run("systemctl is-enabled muster && man --where muster-lock");
    let owner = host.run("stat --format '%U %a' /var/lib/muster");
    assert_eq!(owner.trim(), "muster 700");

    let (history, starts) = (host.history(), host.starts());
    assert_eq!(starts, 1, "{}", host.log());
    host.run("echo 'tags = { zone = \"a\" }' >>/etc/muster/muster.toml");
    host.run(
        "dpkg-deb --raw-extract muster_*.deb /tmp/next
         sed -i 's/^Version: .*/Version: 99.0.0-1/' /tmp/next/DEBIAN/control
         dpkg-deb --build /tmp/next /tmp/next.deb
         apt-get install /tmp/next.deb",
    );
    host.until("muster status --quiet");
    assert_eq!(host.history(), history, "the cluster is the same");
    assert_eq!(host.starts(), 2, "{}", host.log());
    host.run("muster tag list | grep --word-regexp zone");

    host.run("apt-get remove --yes muster");
    host.run("! command -v muster && ! systemctl is-active muster && ! test -e /run/muster");
    host.run("test -e /etc/muster/muster.toml && test -e /var/lib/muster/data");
    host.run("apt-get purge --yes muster");
    host.run("! test -e /etc/muster && ! test -e /var/lib/muster");
}

fn the_archives_are_unpacked_and_run(host: &Host) {
    for heading in ["Any Linux", "Other distributions with glibc"] {
        host.run(&commands_of(heading));
        host.run("cd /usr/local && sha256sum --check --quiet share/doc/muster/SHA256SUMS");
        host.run("muster --version && man --where muster-lock");
    }
    host.run(&commands_of("Any Linux, as a service"));
    host.until("muster status --quiet");
}

/// The same commit gives the same bytes.
#[test]
fn packages_are_reproducible() {
    let sums = |folder: &Path| fs::read_to_string(folder.join("SHA256SUMS")).expect("checksums");
    let (once, again) = (
        sums(&named("MUSTER_PACKAGES")),
        sums(&named("MUSTER_PACKAGES_AGAIN")),
    );
    assert!(once.contains(".deb") && once.contains(".tar.gz"), "{once}");
    assert_eq!(once, again);
}
