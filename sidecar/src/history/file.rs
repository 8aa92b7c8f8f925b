//! The copy of the history in the data directory.
//!
//! Each line is the CRC-32 of a record in hexadecimal, a space and the record, so damage costs only
//! the lines that it touches. A thread of its own writes the file, and nothing waits for it.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

use smol::channel::{Receiver, bounded};

use super::{Line, Store};
use crate::atomic_file::Draft;

pub(super) const FILE: &str = "history.log";

/// One line in the same form, from [`HeldLeases`](super::HeldLeases).
const LEASES: &str = "leases.log";

/// A longer line is damage.
const LINE_BYTES: u64 = 256 * 1024;

/// The writes that may wait for the disk. Beyond that, the file is rewritten later.
const QUEUE: usize = 1024;

/// The time between attempts to rewrite a file that lacks records.
const RETRY: Duration = Duration::from_secs(5);

/// How long expired records may stay in the file.
const PURGE: Duration = Duration::from_secs(3600);

enum Job {
    Append(Line),
    Rewrite(Vec<Line>),
    Leases(Line),
}

#[derive(Debug)]
pub(crate) struct HistoryFile {
    jobs: SyncSender<Job>,
    /// Closed when the thread has ended.
    ended: Receiver<()>,
    /// Whether the file lacks records.
    is_behind: Arc<AtomicBool>,
    rewritten: Instant,
    /// The bytes appended since then.
    appended: usize,
    has_expired: bool,
    /// The number of lines that the file had at the start, unless it was missing or damaged.
    loaded: Option<usize>,
}

impl HistoryFile {
    /// Loads the file into `store`, and starts the thread that writes it.
    pub(crate) fn open(dir: &Path, store: &mut Store) -> io::Result<HistoryFile> {
        let path = dir.join(FILE);
        let (loaded, damaged) = match read(&path, store) {
            Ok(counts) => counts,
            Err(error) if error.kind() == io::ErrorKind::NotFound => (None, 0),
            // A rewrite would destroy what may be readable later.
            Err(error) => return Err(error),
        };
        if damaged > 0 {
            tracing::warn!(file = %path.display(), lines = damaged, "history-damaged");
        }
        let (jobs, queue) = mpsc::sync_channel(QUEUE);
        let (running, ended) = bounded(1);
        let is_behind = Arc::new(AtomicBool::new(false));
        let (dir, flag) = (dir.to_owned(), Arc::clone(&is_behind));
        let thread = thread::Builder::new().name("muster-history".to_owned());
        thread.spawn(move || {
            write_all(&dir, &queue, &flag);
            drop(running);
        })?;
        Ok(HistoryFile {
            jobs,
            ended,
            is_behind,
            rewritten: Instant::now(),
            appended: 0,
            has_expired: false,
            loaded,
        })
    }

    /// Stores the lines that were added to `store` since it was loaded. A rewrite costs a sync,
    /// which competes with the first votes, so an intact file without dropped records is kept.
    pub(crate) fn resume(&mut self, store: &Store, added: Vec<Line>) {
        if self.loaded.map(|lines| lines + added.len()) == Some(store.lines().len()) {
            added.into_iter().for_each(|line| self.append(line));
        } else {
            self.rewrite(store);
        }
    }

    /// The last line that was passed to [`HistoryFile::write_leases`].
    pub(crate) fn read_leases(dir: &Path) -> Option<String> {
        let mut line = Vec::new();
        let file = File::open(dir.join(LEASES)).ok()?.take(2 * LINE_BYTES);
        BufReader::new(file).read_until(b'\n', &mut line).ok()?;
        checked(&line).map(str::to_owned)
    }

    pub(crate) fn write_leases(&self, line: Line) {
        self.send(Job::Leases(line));
    }

    pub(crate) fn is_current(&self) -> bool {
        !self.is_behind.load(Ordering::Relaxed)
    }

    pub(crate) fn append(&mut self, line: Line) {
        self.appended += line.len();
        self.send(Job::Append(line));
    }

    /// Rewrites the file if it lacks records, or has too many that `store` has dropped.
    pub(crate) fn maintain(&mut self, store: &Store, has_expired: bool) {
        self.has_expired |= has_expired;
        let age = self.rewritten.elapsed();
        let is_due = match self.is_current() {
            true => self.appended > store.limits().bytes || (self.has_expired && age > PURGE),
            false => age > RETRY,
        };
        if is_due {
            self.rewrite(store);
        }
    }

    pub(crate) fn rewrite(&mut self, store: &Store) {
        (self.rewritten, self.appended, self.has_expired) = (Instant::now(), 0, false);
        self.send(Job::Rewrite(store.lines()));
    }

    fn send(&self, job: Job) {
        if self.jobs.try_send(job).is_err() {
            self.is_behind.store(true, Ordering::Relaxed);
        }
    }

    /// Returns a future that waits for the pending writes, however long they take.
    pub(crate) fn finish(mut self, store: &Store) -> impl Future<Output = ()> + use<> {
        if !self.is_current() {
            self.rewrite(store);
        }
        let HistoryFile { ended, .. } = self;
        async move { _ = ended.recv().await }
    }
}

/// Returns the number of lines if all are intact, and the number of damaged ones.
fn read(path: &Path, store: &mut Store) -> io::Result<(Option<usize>, usize)> {
    let (mut file, mut line, mut damaged) = (BufReader::new(File::open(path)?), Vec::new(), 0);
    let mut lines = Some(0);
    while (&mut file).take(LINE_BYTES).read_until(b'\n', &mut line)? > 0 {
        let is_restored = checked(&line).is_some_and(|record| store.restore(record));
        // A full disk or a crash has cut the last append short. No stored record was harmed.
        let is_unfinished = !line.ends_with(b"\n") && (line.len() as u64) < LINE_BYTES;
        damaged += usize::from(!is_restored && !is_unfinished);
        let is_intact = damaged == 0 && line.ends_with(b"\n");
        lines = lines.filter(|_| is_intact).map(|count| count + 1);
        line.clear();
    }
    Ok((lines, damaged))
}

/// The record in a line. Damage that took a newline has joined what it left to the next record.
fn checked(line: &[u8]) -> Option<&str> {
    const START: &[u8] = b" {\"time\":";
    let at = line.windows(START.len()).rposition(|text| text == START)?;
    let sum = str::from_utf8(line.get(at.checked_sub(8)?..at)?).ok()?;
    let record = line[at + 1..].trim_ascii_end();
    let is_whole = u32::from_str_radix(sum, 16) == Ok(crc32fast::hash(record));
    str::from_utf8(record).ok().filter(|_| is_whole)
}

fn write_all(dir: &Path, queue: &mpsc::Receiver<Job>, is_behind: &AtomicBool) {
    let mut is_failing = false;
    for job in queue {
        let result = match job {
            Job::Append(line) => append(dir, &line),
            Job::Leases(line) => {
                // An outdated file would turn released leases into lost ones.
                let _ = overwrite_leases(dir, &line).or_else(|_| fs::remove_file(dir.join(LEASES)));
                Ok(())
            }
            Job::Rewrite(lines) => rewrite(dir, &lines).map(|()| {
                is_behind.store(false, Ordering::Relaxed);
                is_failing = false;
            }),
        };
        if let Err(error) = result {
            is_behind.store(true, Ordering::Relaxed);
            if !std::mem::replace(&mut is_failing, true) {
                let consequence = "new history is kept only in memory, until a write succeeds";
                tracing::warn!(dir = %dir.display(), %error, consequence, "history-not-stored");
            }
        }
    }
}

fn format(line: &str) -> String {
    format!("{:08x} {line}\n", crc32fast::hash(line.as_bytes()))
}

/// It is not synced, which could delay the votes on the same disk.
fn append(dir: &Path, line: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().append(true).open(dir.join(FILE))?;
    file.write_all(format(line).as_bytes())
}

/// ext4 flushes a file that is truncated to nothing or replaced, so this one is written in place.
fn overwrite_leases(dir: &Path, line: &str) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let options = options.write(true).create(true).truncate(false).mode(0o600);
    (options.open(dir.join(LEASES))?).write_all(format(line).as_bytes())
}

fn rewrite(dir: &Path, lines: &[Line]) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let draft = Draft::new(&dir.join(FILE))?;
    let mut file = BufWriter::new(draft.file());
    for line in lines {
        file.write_all(format(line).as_bytes())?;
    }
    file.into_inner()?.sync_data()?;
    draft.publish()
}
