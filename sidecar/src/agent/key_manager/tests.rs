use std::fs;

use muster_swim::{Key, Keyring};
use tracing::level_filters::LevelFilter;

use super::*;
use crate::agent::keys::render;
use crate::log::tests::written;
use crate::settings::LogFormat;

fn ring(numbers: &[u8], generation: u64) -> Keyring {
    let keys = numbers.iter().map(|number| (Key::new([*number; 32]), None));
    Keyring::new(generation, keys.collect()).expect("a ring")
}

struct World {
    folder: tempfile::TempDir,
    clock: Clock,
    key_manager: KeyFileManager,
}

impl World {
    fn new() -> World {
        let (folder, clock) = (tempfile::tempdir().expect("a folder"), Clock::start());
        let key_manager = KeyFileManager::default();
        let world = World {
            folder,
            clock,
            key_manager,
        };
        world.edit(&ring(&[1], 1));
        world
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("keys")
    }

    /// Simulates an edit by an operator.
    fn edit(&self, ring: &Keyring) {
        replace(&self.path(), &render(ring, &self.clock)).expect("it is ours");
    }

    fn load(&mut self) -> u64 {
        let path = self.path();
        let loaded = self.key_manager.load(Some(&path), &self.clock);
        loaded.expect("it is right").revision
    }

    fn write(&mut self, ring: &Keyring, revision: u64) -> Result<(), WriteError> {
        let write = WriteKeys {
            ticket: KeyTicket(1),
            path: Some(self.path()),
            text: render(ring, &self.clock),
            generation: ring.generation(),
            primary: ring.primary(),
            revision,
        };
        self.key_manager.write(&write)
    }

    fn found(&self) -> Keyring {
        crate::agent::keys::read(&self.path(), &self.clock).expect("it is right")
    }
}

#[test]
fn successive_keyrings_are_written() {
    let mut world = World::new();
    let revision = world.load();
    for generation in 2..=3 {
        let next = ring(&[1, 2], generation);
        world.write(&next, revision).expect("nobody was there");
        assert_eq!(world.found(), next);
    }
    assert_eq!(world.load(), revision, "it is what was written");
    fs::remove_file(world.path()).expect("it is there");
    world
        .write(&ring(&[1], 4), revision)
        .expect("it is missing");
}

/// Two agents may share a key file. The other agent's identical write is not a conflict.
#[test]
fn an_identical_write_by_another_agent_is_not_a_conflict() {
    let mut world = World::new();
    let revision = world.load();
    let next = ring(&[1, 2], 2);
    world.edit(&next);
    world.write(&next, revision).expect("it says the same");
    assert_eq!(world.found(), next);
    world
        .write(&ring(&[2, 1], 3), revision)
        .expect("it goes on");
}

#[test]
fn an_external_edit_is_not_overwritten_before_it_is_loaded() {
    let mut world = World::new();
    let before = world.load();
    let edited = ring(&[1, 9], 1);
    world.edit(&edited);
    let refused = world.write(&ring(&[1, 2], 2), before);
    assert!(matches!(refused, Err(WriteError::Edited)), "{refused:?}");
    let after = world.load();
    // This keyring was derived before the node saw the edit.
    let refused = world.write(&ring(&[1, 2], 2), before);
    assert!(matches!(refused, Err(WriteError::Edited)), "{refused:?}");
    assert_eq!(world.found(), edited);
    let next = ring(&[1, 9, 2], 2);
    world.write(&next, after).expect("the edit was taken");
    assert_eq!(world.found(), next);
}

#[test]
fn an_invalid_file_is_not_overwritten() {
    let mut world = World::new();
    let revision = world.load();
    fs::write(world.path(), "half a k").expect("it is ours");
    let path = world.path();
    assert!(world.key_manager.load(Some(&path), &world.clock).is_err());
    let refused = world.write(&ring(&[1, 2], 2), revision);
    assert!(matches!(refused, Err(WriteError::Edited)), "{refused:?}");
    let text = fs::read_to_string(world.path()).expect("it is ours");
    assert_eq!(text, "half a k");
}

#[test]
fn a_poll_loads_only_changes_and_logs_an_error_once() {
    let mut world = World::new();
    let (path, clock, revision) = (world.path(), world.clock.clone(), world.load());
    world
        .write(&ring(&[1, 2], 2), revision)
        .expect("it is ours");
    assert!(world.key_manager.poll(&path, revision, &clock).is_none());

    fs::write(&path, "half a k").expect("it is ours");
    let logged = written(LevelFilter::INFO, LogFormat::Text, || {
        for _ in 0..2 {
            assert!(world.key_manager.poll(&path, revision, &clock).is_none());
        }
    });
    assert_eq!(logged.len(), 1, "{logged:?}");
    assert!(logged[0].contains("settings-refused"), "{logged:?}");

    let edited = ring(&[2, 1], 2);
    world.edit(&edited);
    // A reload reads the file, but is then refused because of another setting.
    world.load();
    let loaded = world.key_manager.poll(&path, revision, &clock);
    let loaded = loaded.expect("the node lacks these keys");
    assert_eq!(loaded.ring, Some(edited));
    assert!(
        world
            .key_manager
            .poll(&path, loaded.revision, &clock)
            .is_none()
    );
}

#[test]
fn polling_wakes_the_loop_once_per_change() {
    let mut world = World::new();
    let (path, clock, mut revision) = (world.path(), world.clock.clone(), world.load());
    let key_manager = std::mem::take(&mut world.key_manager);
    let ((ops, queued), (inputs, received)) = (mpsc::channel(), smol::channel::unbounded());
    let serving = thread::spawn(move || {
        key_manager.serve(&queued, &inputs, &clock, Duration::from_millis(1));
    });
    for generation in [2, 3] {
        let path = path.clone();
        ops.send(KeyFileOp::Watch { path, revision })
            .expect("the thread is running");
        let edited = ring(&[1, 2], generation);
        world.edit(&edited);
        let input = received.recv_blocking();
        let Ok(Input::KeysChanged(loaded)) = input else {
            panic!("unexpected input: {input:?}");
        };
        assert_eq!(loaded.ring, Some(edited));
        revision = loaded.revision;
    }
    drop(ops);
    serving.join().expect("the thread exits");
    assert!(received.is_empty());
}
