//! Simulates power failures during writes: the store must open and contain every committed write.

use std::io;
use std::sync::{Arc, Mutex};

use muster_swim::sim::Dice;
use muster_swim::{VoterKey, Write};
use redb::StorageBackend;

use super::super::database::Database;
use super::super::image::{self, BASE_FORMAT, Contents, Header, Unreadable};
use super::{GOD_BYTE, set_format, write};

/// A disk operation by redb.
#[derive(Clone, Debug)]
enum Step {
    Write(usize, Vec<u8>),
    Resize(usize),
    /// Makes all earlier operations durable.
    Sync,
}

/// A disk that records all operations.
#[derive(Clone, Debug)]
struct Recorder(Arc<Mutex<(Vec<u8>, Vec<Step>)>>);

/// A sector is written atomically.
const SECTOR: usize = 512;

fn apply(bytes: &mut Vec<u8>, step: &Step) {
    match step {
        Step::Write(at, data) => bytes[*at..at + data.len()].copy_from_slice(data),
        Step::Resize(length) => bytes.resize(*length, 0),
        Step::Sync => {}
    }
}

impl Recorder {
    /// A disk that had the bytes `first` before these steps.
    fn after(first: &[u8], steps: &[Step]) -> Recorder {
        let mut bytes = first.to_vec();
        steps.iter().for_each(|step| apply(&mut bytes, step));
        Recorder(Arc::new(Mutex::new((bytes, steps.to_vec()))))
    }

    /// The file as the page cache has it.
    fn bytes(&self) -> Vec<u8> {
        self.0.lock().expect("nobody panics with it").0.clone()
    }

    fn steps(&self) -> Vec<Step> {
        self.0.lock().expect("nobody panics with it").1.clone()
    }

    fn count(&self) -> usize {
        self.0.lock().expect("nobody panics with it").1.len()
    }

    fn syncs_since(&self, start: usize) -> usize {
        let steps = self.steps().into_iter().skip(start);
        steps.filter(|step| matches!(step, Step::Sync)).count()
    }

    fn open(&self) -> Database {
        let (contents, recovery) = image::read(self.bytes()).expect("it is whole");
        if self.len().expect("it has one") < recovery.length {
            self.note(Step::Resize(recovery.length as usize));
        }
        let database = Database::recover(self.clone(), contents.header.format, &recovery);
        let database = database.expect("it was verified");
        assert!(database.contents() == Ok(contents));
        database
    }

    fn note(&self, step: Step) {
        let mut disk = self.0.lock().expect("nobody panics with it");
        let (bytes, steps) = &mut *disk;
        apply(bytes, &step);
        steps.push(step);
    }
}

impl StorageBackend for Recorder {
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.lock().expect("nobody panics with it").0.len() as u64)
    }

    fn read(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let at = offset as usize;
        Ok(self.0.lock().expect("nobody panics with it").0[at..at + length].to_vec())
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.note(Step::Resize(length as usize));
        Ok(())
    }

    fn sync_data(&self, _eventual: bool) -> io::Result<()> {
        self.note(Step::Sync);
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.note(Step::Write(offset as usize, data.to_vec()));
        Ok(())
    }
}

/// The disk's contents if the power fails before step `end`. Each sector write and resize since the
/// last sync may or may not have happened.
fn torn(first: &[u8], steps: &[Step], end: usize, dice: &mut Dice) -> Vec<u8> {
    let synced = steps[..end]
        .iter()
        .rposition(|step| matches!(step, Step::Sync));
    let synced = synced.map_or(0, |at| at + 1);
    let mut bytes = first.to_vec();
    steps[..synced]
        .iter()
        .for_each(|step| apply(&mut bytes, step));
    let likely = *dice.pick(&[0.0, 0.1, 0.5, 0.9, 1.0]);
    for step in &steps[synced..end] {
        match step {
            Step::Write(at, data) => {
                for (number, sector) in data.chunks(SECTOR).enumerate() {
                    let at = at + number * SECTOR;
                    if dice.chance(likely) && at + sector.len() <= bytes.len() {
                        bytes[at..at + sector.len()].copy_from_slice(sector);
                    }
                }
            }
            Step::Resize(_) if dice.chance(likely) => apply(&mut bytes, step),
            Step::Resize(_) | Step::Sync => {}
        }
    }
    bytes
}

/// Writes that make the file grow and shrink, and sometimes change its format.
fn random_writes(dice: &mut Dice) -> Vec<Write> {
    let mut writes = Vec::new();
    if dice.chance(0.15) {
        writes.extend((0..40).map(|key| write(&key.to_string(), None)));
    }
    for _ in 0..dice.number(0..5) {
        let length = *dice.pick(&[20, 300, 3000, 30_000]);
        writes.push(Write {
            key: dice.number(0..40).to_string().into(),
            value: (dice.chance(0.7)).then(|| vec![dice.number(0..256) as u8; length]),
        });
    }
    if dice.chance(0.15) {
        writes.push(set_format(*dice.pick(&[2, 3, 3])));
    }
    writes
}

fn save(database: &Database, writes: &[Write]) -> Contents {
    database.save(writes.iter()).expect("the disk takes it");
    database.contents().expect("read")
}

fn new_file(format: u64) -> Vec<u8> {
    image::with_rows(&header(), &[set_format(format)]).expect("made in memory")
}

/// The offsets of the primary and the secondary commit slot.
fn slots(bytes: &[u8]) -> [usize; 2] {
    [[64, 192], [192, 64]][usize::from(bytes[GOD_BYTE] & 1)]
}

/// What release 0.5 reads: only the primary commit, and only in its own format.
fn read_as_previous_release(mut bytes: Vec<u8>) -> Option<Contents> {
    let [primary, secondary] = slots(&bytes);
    bytes.copy_within(primary..primary + 128, secondary);
    let (contents, _) = image::read(bytes).ok()?;
    (contents.header.format == BASE_FORMAT).then_some(contents)
}

fn header() -> Header {
    Header {
        format: BASE_FORMAT,
        cluster: "prod".to_owned(),
        member: "n1".to_owned(),
        key: VoterKey::from_seed(&[5; 32]),
    }
}

#[test]
fn the_format_matches_the_rows_after_a_crash_at_each_write_of_a_migration() {
    let roster = |format: u64| format.to_string().repeat(9000);
    let writes = |format| [write("roster", Some(&roster(format))), set_format(format)];
    let mut dice = Dice::new(0);
    for (from, to) in [(2, 3), (3, 2)] {
        let first = image::with_rows(&header(), &writes(from)).expect("made in memory");
        let disk = Recorder::after(&first, &[]);
        let database = disk.open();
        let before = database.contents().expect("read");
        let after = save(&database, &writes(to));
        assert_eq!((before.header.format, after.header.format), (from, to));
        let steps = disk.steps();
        for end in (0..=steps.len()).flat_map(|end| [end; 8]) {
            let found = image::read(torn(&first, &steps, end, &mut dice));
            let (found, _) = found.unwrap_or_else(|why| panic!("to {to}, step {end}: {why:?}"));
            let is_whole = found == after || found == before && end < steps.len();
            assert!(is_whole, "to {to}, step {end}");
        }
    }
}

/// Cuts the power after these steps. Both releases must find one of the `allowed` states.
fn assert_survives(
    first: &[u8],
    steps: &[Step],
    allowed: &[&Contents],
    dice: &mut Dice,
    seed: u64,
) {
    let bytes = torn(first, steps, steps.len(), dice);
    let (found, _) =
        image::read(bytes.clone()).unwrap_or_else(|why| panic!("seed {seed}: {why:?}"));
    assert!(allowed.contains(&&found), "seed {seed}: a write is lost");
    match read_as_previous_release(bytes) {
        Some(found) => assert!(allowed.contains(&&found), "seed {seed}: 0.5 loses a write"),
        None => assert!(allowed.iter().any(|of| of.header.format > BASE_FORMAT)),
    }
}

#[test]
fn committed_writes_survive_a_power_failure_at_any_point() {
    let (mut has_grown, mut has_shrunk) = (false, false);
    for seed in 0..12 {
        let mut dice = Dice::new(seed);
        let first = new_file(2 + seed % 2);
        let disk = Recorder::after(&first, &[]);
        let mut database = disk.open();
        for _ in 0..40 {
            let (start, length) = (disk.count(), disk.bytes().len());
            let before = database.contents().expect("read");
            if dice.chance(0.2) {
                drop(database);
                database = disk.open();
            }
            let after = save(&database, &random_writes(&mut dice));
            let (steps, end) = (disk.steps(), dice.number(start..disk.count()));
            assert_survives(&first, &steps[..end], &[&before, &after], &mut dice, seed);
            assert_survives(&first, &steps, &[&after], &mut dice, seed);
            has_grown |= disk.bytes().len() > length;
            has_shrunk |= disk.bytes().len() < length;
        }
    }
    assert!(has_grown && has_shrunk);
}

#[test]
fn what_is_read_after_a_crash_survives_a_power_failure() {
    for seed in 0..120 {
        let mut dice = Dice::new(seed);
        let mut first = new_file(2 + seed % 2);
        let disk = Recorder::after(&first, &[]);
        let database = disk.open();
        let before = save(&database, &random_writes(&mut dice));
        let start = disk.count();
        let after = save(&database, &random_writes(&mut dice));
        let mut steps = disk.steps();
        steps.truncate(start.max(steps.len() - dice.number(0..6)));
        // Either the host crashes, or only the process, whose writes stay in the page cache.
        if dice.chance(0.3) {
            (first, steps) = (torn(&first, &steps, steps.len(), &mut dice), Vec::new());
        }
        let (disk, crashed) = (Recorder::after(&first, &steps), steps.len());
        let database = disk.open();
        let (read, opened) = (database.contents().expect("read"), disk.count());
        let next = save(&database, &random_writes(&mut dice));
        let steps = disk.steps();
        for end in (crashed..steps.len()).filter(|at| matches!(steps[*at], Step::Sync)) {
            let allowed = if end < opened {
                [&before, &after]
            } else {
                [&read, &next]
            };
            assert_survives(&first, &steps[..end], &allowed, &mut dice, seed);
        }
        assert_survives(&first, &steps[..opened], &[&read], &mut dice, seed);
        assert_survives(&first, &steps, &[&next], &mut dice, seed);
    }
}

/// A file with one more save, and the steps up to the sync of that save.
fn save_until_sync(value: &str) -> (Vec<u8>, Recorder, Vec<Step>) {
    let first = new_file(3);
    let disk = Recorder::after(&first, &[]);
    save(&disk.open(), &[write("vote", Some(value))]);
    let mut steps = disk.steps();
    while !matches!(steps.pop().expect("a save syncs"), Step::Sync) {}
    (first, disk, steps)
}

#[test]
fn a_commit_whose_sync_failed_is_written_again_before_it_is_used() {
    let (mut first, _, steps) = save_until_sync("n2");
    let cached = Recorder::after(&first, &steps).bytes();
    let disk = Recorder::after(&cached, &[]);
    let read = disk.open().contents().expect("read");
    assert_eq!(read.rows.len(), 2);
    first.resize(cached.len(), 0);
    assert_survives(&first, &disk.steps(), &[&read], &mut Dice::new(0), 0);
}

#[test]
fn damage_to_the_last_commit_is_refused_and_not_rolled_back() {
    let (first, disk, steps) = save_until_sync("candidate");
    let mut page = disk.bytes();
    let at = page.windows(9).position(|text| text == b"candidate");
    page[at.expect("it was saved")] ^= 1;
    let mut slot = Recorder::after(&first, &steps).bytes();
    let [_, secondary] = slots(&slot);
    slot[secondary + 20] ^= 1;
    for bytes in [page, slot] {
        assert!(matches!(image::read(bytes), Err(Unreadable::Damaged(_))));
    }
}

#[test]
fn a_start_and_a_save_cost_one_sync_and_a_stop_none() {
    let disk = Recorder::after(&new_file(2), &[]);
    // The format that each save sets, and its syncs.
    for saves in [
        &[(None, 2), (Some(3), 2), (None, 1)][..],
        &[(None, 1), (Some(3), 1), (Some(2), 2), (None, 2)],
        &[],
    ] {
        let start = disk.count();
        let database = disk.open();
        assert_eq!(disk.syncs_since(start), 1);
        for (format, syncs) in saves {
            let start = disk.count();
            // Larger than redb's cache.
            let mut writes = vec![write("key", Some(&"x".repeat(300_000)))];
            writes.extend(format.map(set_format));
            save(&database, &writes);
            assert_eq!(disk.syncs_since(start), *syncs, "{format:?} in {saves:?}");
        }
        let start = disk.count();
        drop(database);
        assert_eq!(disk.count(), start);
    }
}
