//! Leader election with `muster lock`: each host runs a command while it holds the lock.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;

use crate::{Host, Running, muster};

/// The record of all leaders, in a shared directory. Each leader holds a `flock` there while it
/// runs, so the kernel detects any overlap.
#[derive(Debug)]
pub struct Leaders {
    folder: PathBuf,
}

/// One leader's term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Term {
    /// The leader's host.
    pub host: String,
    /// Its fencing token.
    pub token: u64,
    /// When the term began, as Unix time.
    pub since: Duration,
}

impl Term {
    /// The number of its host.
    pub fn number(&self) -> usize {
        let number = self.host.get(1..).and_then(|digits| digits.parse().ok());
        number.expect("hosts are called n1, n2…")
    }
}

/// `muster lock` on one host. It is killed on drop, which also terminates its command.
#[derive(Debug)]
pub struct Candidate(Running);

impl Leaders {
    /// Creates an empty record.
    pub fn new(folder: &Path) -> Leaders {
        let folder = folder.join("leaders");
        fs::create_dir_all(&folder).expect("the temporary folder can be written");
        Leaders { folder }
    }

    /// Makes a host compete for the lock.
    pub fn candidate(&self, host: &Host) -> Candidate {
        let script = "exec 9>>alone; flock -n 9 || echo $MUSTER_TOKEN >>two
            echo \"$0 $MUSTER_TOKEN $(date +%s.%N)\" >>led
            while :; do sleep 0.05 9>&-; done";
        let mut lock = muster(&["lock", "leader", "--socket"]);
        lock.arg(host.socket()).current_dir(&self.folder);
        lock.args(["--", "sh", "-c", script, host.name()]);
        Candidate(Running::spawn(&mut lock))
    }

    /// All terms so far, in order.
    pub fn led(&self) -> Vec<Term> {
        let text = fs::read_to_string(self.folder.join("led")).unwrap_or_default();
        let led = text.lines().filter_map(|line| {
            let mut words = line.split(' ');
            Some(Term {
                host: words.next()?.to_owned(),
                token: words.next()?.parse().ok()?,
                since: Duration::try_from_secs_f64(words.next()?.parse().ok()?).ok()?,
            })
        });
        led.collect()
    }

    /// Checks mutual exclusion and the order of the fencing tokens.
    ///
    /// # Errors
    /// Two leaders overlapped, or a token did not increase.
    pub fn check(&self) -> Result<(), String> {
        if let Ok(two) = fs::read_to_string(self.folder.join("two")) {
            return Err(format!(
                "two leaders overlapped, one of them with token {two}"
            ));
        }
        let led = self.led();
        let grows = led.windows(2).all(|pair| pair[0].token < pair[1].token);
        grows
            .then_some(())
            .ok_or_else(|| format!("tokens do not increase: {led:?}"))
    }
}

impl Candidate {
    /// Sends a signal to `muster lock` itself.
    pub fn signal(&self, signal: Signal) {
        self.0.signal(signal);
    }
}

impl Drop for Candidate {
    fn drop(&mut self) {
        // Spare the guard, which must keep the lock until it has terminated the command.
        self.0.kill();
    }
}
