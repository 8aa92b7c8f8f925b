//! Simulates power failures during writes: the store must open and contain every committed write.

use std::io;
use std::sync::{Arc, Mutex};

use muster_swim::VoterKey;
use muster_swim::sim::Dice;
use redb::{Database, StorageBackend};

use super::super::image::{self, BASE_FORMAT, CORE, Contents, Header};
use super::{set_format, write};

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

fn save(database: &Database, dice: &mut Dice) {
    let transaction = image::begin(database).expect("the disk takes it");
    {
        let mut table = transaction.open_table(CORE).expect("it is there");
        for _ in 0..dice.number(1..5) {
            let key = [dice.number(0..40) as u8];
            if dice.chance(0.3) {
                table.remove(&key[..]).expect("the disk takes it");
            } else {
                let length = *dice.pick(&[20, 300, 3000, 30_000]);
                let value = vec![dice.number(0..256) as u8; length];
                table.insert(&key[..], &*value).expect("the disk takes it");
            }
        }
    }
    transaction.commit().expect("the disk takes it");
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
        let disk = Recorder(Arc::new(Mutex::new((first.clone(), Vec::new()))));
        let database = image::builder().create_with_backend(disk.clone());
        let database = database.expect("it was just made");
        let before = image::contents(&database).expect("read");
        image::write_rows(&database, writes(to).iter()).expect("the disk takes it");
        let after = image::contents(&database).expect("read");
        assert_eq!((before.header.format, after.header.format), (from, to));
        let steps = disk.0.lock().expect("nobody panics with it").1.clone();
        for end in (0..=steps.len()).flat_map(|end| [end; 8]) {
            let found = image::read(torn(&first, &steps, end, &mut dice));
            let (found, _) = found.unwrap_or_else(|why| panic!("to {to}, step {end}: {why:?}"));
            let is_whole = found == after || found == before && end < steps.len();
            assert!(is_whole, "to {to}, step {end}");
        }
    }
}

#[test]
fn committed_writes_survive_a_power_failure_at_any_point() {
    let header = header();
    for seed in 0..20 {
        let mut dice = Dice::new(seed);
        let first = image::with_rows(&header, &[]).expect("made in memory");
        let disk = Recorder(Arc::new(Mutex::new((first.clone(), Vec::new()))));
        let database = image::builder().create_with_backend(disk.clone());
        let database = database.expect("it was just made");
        let count = || disk.0.lock().expect("nobody panics with it").1.len();
        let mut states: Vec<(usize, Contents)> =
            vec![(0, image::contents(&database).expect("read"))];
        for _ in 0..40 {
            save(&database, &mut dice);
            states.push((count(), image::contents(&database).expect("read")));
        }
        let steps = disk.0.lock().expect("nobody panics with it").1.clone();
        for _ in 0..30 {
            let end = dice.number(0..steps.len() + 1);
            let found = image::read(torn(&first, &steps, end, &mut dice));
            // The state must be that of the last acknowledged write, or of the one in progress.
            let saved = states.iter().rposition(|(at, _)| *at <= end).unwrap_or(0);
            let in_progress = states.get(saved + 1).map(|(_, state)| state);
            let (found, _) = found.unwrap_or_else(|why| panic!("seed {seed}, step {end}: {why:?}"));
            let is_whole = found == states[saved].1 || Some(&found) == in_progress;
            assert!(is_whole, "seed {seed}, step {end}: something is lost");
        }
        std::mem::forget(database);
    }
}
