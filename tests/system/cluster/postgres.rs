//! The manual's recipe for PostgreSQL with streaming replicas, with the real server.

use std::cell::Cell;
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use muster_tests::{
    Cluster, Cut, Network, Options, Running, TestDir, attempt, muster_binary, stdout,
};

use crate::TIMEOUT;

/// PostgreSQL refuses to run as root.
const USER: u32 = 65534;

/// The hosts 1 to 3 run the database.
const HOSTS: usize = 5;

struct Databases {
    cluster: Cluster,
    dir: TestDir,
    bin: PathBuf,
}

impl Databases {
    fn new() -> Databases {
        let cluster =
            Cluster::formed(Options::of(HOSTS).with(&["--app-users=65534", "--socket-mode=666"]));
        let versions = fs::read_dir("/usr/lib/postgresql").expect("PostgreSQL is installed");
        let bin = versions
            .map(|found| found.expect("it succeeds").path().join("bin"))
            .max()
            .expect("it succeeds");
        let dir = TestDir::new();
        chown(dir.path(), Some(USER), Some(USER)).expect("it succeeds");
        let script =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../bindings/shell/postgres-leader");
        fs::copy(script, dir.join("postgres-leader")).expect("it succeeds");
        fs::copy(muster_binary(), dir.join("muster")).expect("it succeeds");
        for host in 1..=3 {
            let parents = cluster.host(host).socket().ancestors().skip(1);
            for parent in parents.take_while(|it| {
                fs::metadata(it).expect("it succeeds").permissions().mode() & 1 == 0
            }) {
                fs::set_permissions(parent, fs::Permissions::from_mode(0o711))
                    .expect("it succeeds");
            }
        }
        Databases { cluster, dir, bin }
    }

    /// A shell on a host, as the database's user.
    fn shell(&self, host: usize, script: &str) -> Command {
        let mut command = self.cluster.network().command(host);
        let user = [
            "--reuid=65534",
            "--regid=65534",
            "--clear-groups",
            "--pdeathsig=keep",
        ];
        command
            .arg("setpriv")
            .args(user)
            .args(["sh", "-ec", script]);
        let path = format!(
            "{}:{}:/usr/bin:/bin",
            self.dir.path().display(),
            self.bin.display()
        );
        let data = self.dir.join(&format!("data{host}"));
        command
            .env("PATH", path)
            .env("PGDATA", data)
            .env("HOME", self.dir.path());
        command
            .env("PGHOST", "127.0.0.1")
            .env("PGUSER", "postgres")
            .env("LC_ALL", "C");
        command.env("MUSTER_SOCKET", self.cluster.host(host).socket());
        command.current_dir(self.dir.path()).stdin(Stdio::null());
        command
    }

    /// Runs the line of the manual that starts with these words, and then the script.
    fn start(&self, host: usize, words: &str) -> Running {
        let manual = include_str!("../../../docs/postgresql.md");
        let line = manual
            .lines()
            .find(|line| line.starts_with(words))
            .expect("the recipe");
        let hosts = [1, 2, 3]
            .map(|host| Network::ipv4(host, false).to_string())
            .join(",");
        stdout(&mut self.shell(host, &line.replace("db1,db2,db3", &hosts)));
        Running::start(&mut self.shell(
            host,
            &format!("exec postgres-leader --priority {}", 10 - host),
        ))
    }

    /// Starts the primary on host 1 with these further settings, and two replicas.
    fn start_all(&self, more: &str) -> (Running, [Running; 2]) {
        let settings = "listen_addresses = '*'\nunix_socket_directories = ''\nfsync = off\n\
                        shared_buffers = 8MB";
        let script = format!(
            "initdb --no-sync --auth=trust -U postgres
             echo \"{settings}\n{more}\" >>$PGDATA/postgresql.conf
             printf 'host %s all all trust\\n' all replication >>$PGDATA/pg_hba.conf"
        );
        stdout(&mut self.shell(1, &script));
        let first = self.start(1, "touch");
        self.await_primary(1);
        let replicas = [2, 3].map(|host| self.start(host, "pg_basebackup"));
        self.await_waiter("1. n2, priority 8\n  2. n3, priority 7\n");
        (first, replicas)
    }

    /// Moves the lock from host 1 to host 2, and returns the exit status of the former.
    fn switch_over(&self, first: &mut Running) -> Option<i32> {
        let admin = self.cluster.host(HOSTS);
        let moved = admin.muster(&["locks", "--move", "db", "--to", "n2"]);
        moved.expect("the replica takes over");
        self.await_primary(2);
        first.wait().code()
    }

    fn sql(&self, host: usize, statement: &str) -> Result<String, String> {
        let mut psql = self.shell(host, "exec psql -XAtqd postgres -c \"$0\"");
        attempt(psql.arg(statement)).map(|text| text.trim().to_owned())
    }

    /// Waits until this host accepts a write. No other does by then.
    fn await_primary(&self, host: usize) {
        let write = |host| {
            self.sql(
                host,
                "CREATE TABLE IF NOT EXISTS t (n int); INSERT INTO t VALUES (0)",
            )
        };
        self.cluster
            .wait(TIMEOUT, "the next primary", |_| write(host).map(drop));
        for other in (1..=3).filter(|other| *other != host) {
            assert!(write(other).is_err(), "{other} accepts writes too");
        }
    }

    /// Waits until the replica's check has read the primary's present position. Until then, its
    /// eligibility is the result of an earlier check, and can still change in either direction.
    fn await_check(&self, replica: usize, primary: usize) {
        let present = self.sql(primary, "SELECT pg_current_wal_flush_lsn()");
        let present = present.expect("the primary answers");
        self.cluster.wait(TIMEOUT, "the next check", |_| {
            let known = attempt(&mut self.shell(replica, "cat $PGDATA/primary-position"))?;
            let query = format!("SELECT '{}'::pg_lsn >= '{present}'", known.trim());
            (self.sql(primary, &query)? == "t")
                .then_some(())
                .ok_or(known)
        });
    }

    fn await_waiter(&self, line: &str) {
        self.cluster.wait(TIMEOUT, line, |cluster| {
            let text = cluster.host(HOSTS).muster(&["explain", "--lock", "db"])?;
            text.contains(line).then_some(()).ok_or(text)
        });
    }
}

#[test]
fn a_switchover_and_a_failover_choose_a_current_replica_and_keep_the_writes() {
    let db = Databases::new();
    let (mut first, _replicas) = db.start_all("");

    let session = "(echo 'INSERT INTO t VALUES (1);'; sleep 600) | psql -X postgres";
    let client = Running::start(&mut db.shell(1, session));
    client.stdout.line("the write", |line| line == "INSERT 0 1");
    db.cluster
        .host(HOSTS)
        .muster(&["locks", "--move", "db"])
        .unwrap();
    db.await_primary(2);
    assert_eq!(first.wait().code(), Some(123), "it has shut down cleanly");
    assert_eq!(db.sql(2, "SELECT sum(n) FROM t").unwrap(), "1");

    let _former = Running::start(&mut db.shell(1, "exec postgres-leader --priority 100"));
    db.await_waiter("it is no running replica");
    // The replica follows the new primary, until its receiver hangs.
    let receiver = Cell::new(String::new());
    db.cluster.wait(TIMEOUT, "the new timeline", |_| {
        let pid = db.sql(
            3,
            "SELECT pid FROM pg_stat_wal_receiver WHERE received_tli = 2 AND status = 'streaming'",
        )?;
        (!pid.is_empty())
            .then(|| receiver.set(pid))
            .ok_or_else(String::new)
    });
    let receiver = receiver.take();
    stdout(&mut db.shell(3, &format!("kill -STOP {receiver}")));
    db.sql(2, "INSERT INTO t VALUES (2)").unwrap();
    db.await_check(3, 2);
    db.await_waiter("it is behind the primary");
    assert!(
        db.cluster
            .host(HOSTS)
            .muster(&["locks", "--move", "db"])
            .is_err()
    );
    // The hung receiver still reports `streaming`, which must not count as contact with a primary
    // that accepts no query.
    let edit_access = |edit: &str| {
        let script = format!("sed -i '{edit}' $PGDATA/pg_hba.conf; pg_ctl reload");
        stdout(&mut db.shell(2, &script));
    };
    let replica = Network::ipv4(3, false);
    edit_access(&format!("1i host all all {replica}/32 reject"));
    db.await_waiter("it has not reached a primary");
    edit_access("1d");
    stdout(&mut db.shell(3, &format!("kill -CONT {receiver}")));
    db.await_waiter("1. n3, priority 7\n");

    db.cluster
        .network()
        .impose(&[Cut::Incoming(vec![2]), Cut::Outgoing(vec![2])]);
    db.await_primary(3);
    assert_eq!(db.sql(3, "SELECT sum(n) FROM t").unwrap(), "3");
}

#[test]
fn a_replica_that_is_cut_off_does_not_keep_the_primary_from_stopping() {
    let db = Databases::new();
    let (mut first, _replicas) = db.start_all("");
    (db.cluster.network()).impose(&[Cut::Incoming(vec![3]), Cut::Outgoing(vec![3])]);
    assert_eq!(db.switch_over(&mut first), Some(123), "it was not killed");
}

#[test]
fn a_replica_takes_over_from_a_primary_that_never_completes_its_shutdown() {
    let db = Databases::new();
    let archive = "archive_mode = on\narchive_command = 'test ! -e hangs || sleep 600'";
    let (mut first, _replicas) = db.start_all(archive);
    stdout(&mut db.shell(1, "touch $PGDATA/hangs"));
    // The shutdown archives the last segment only if that is not empty.
    db.sql(1, "INSERT INTO t VALUES (1)").unwrap();
    assert_eq!(db.switch_over(&mut first), Some(137), "it was killed");
}
