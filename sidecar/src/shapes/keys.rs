//! Describes the cluster's keys by ID. The result never contains a key itself.

use std::collections::BTreeMap;

use muster_swim::{HeldKeys, KeyHolder, KeyInfo, Node, Plaintext};

use super::{Key, KeyMember, Keys, rfc3339};
use crate::clock::Clock;

/// Combines this node's keyring with the keys that `holders` reported.
pub(crate) fn keys(node: &Node, holders: &[KeyHolder], clock: &Clock) -> Keys {
    let ring = node.keyring();
    let plaintext = match ring {
        Some(_) => node.plaintext(),
        None => Plaintext::Send,
    };
    let mut keys: Vec<Key> = ring
        .into_iter()
        .flat_map(|ring| ring.infos().enumerate())
        .map(|(at, info)| key(at == 0, &info, clock))
        .collect();
    let (mut members, mut unanswered) = (Vec::new(), Vec::new());
    let mut places: BTreeMap<String, usize> = BTreeMap::new();
    for (at, key) in keys.iter().enumerate() {
        places.insert(key.id.clone(), at);
    }
    for holder in holders {
        let name = holder.name.to_string();
        let Some(held) = &holder.held else {
            unanswered.push(name);
            continue;
        };
        for (at, id) in held.ids.iter().enumerate() {
            let id = id.to_string();
            let place = *places.entry(id.clone()).or_insert_with(|| {
                keys.push(elsewhere(id));
                keys.len() - 1
            });
            keys[place].held_by.push(name.clone());
            if at == 0 && encrypts(held) {
                keys[place].used_by.push(name.clone());
            }
        }
        members.push(KeyMember {
            name,
            generation: held.generation,
            plaintext: held.plaintext.as_str().into(),
        });
    }
    Keys {
        name: node.identity().name.to_string(),
        encrypted: plaintext == Plaintext::Refuse,
        plaintext: plaintext.as_str().into(),
        generation: ring.map_or(0, muster_swim::Keyring::generation),
        keys,
        members,
        unanswered,
    }
}

fn encrypts(held: &HeldKeys) -> bool {
    match held.plaintext {
        Plaintext::Refuse | Plaintext::Accept => true,
        Plaintext::Send => false,
    }
}

fn key(is_primary: bool, info: &KeyInfo, clock: &Clock) -> Key {
    let state = match (is_primary, info.until, info.is_new) {
        (true, _, _) => "primary",
        (false, Some(_), _) => "retired",
        (false, None, true) => "new",
        (false, None, false) => "old",
    };
    Key {
        state: state.into(),
        until: info.until.map(|until| rfc3339(clock.wall(until))),
        ..elsewhere(info.id.to_string())
    }
}

fn elsewhere(id: String) -> Key {
    Key {
        id,
        state: "elsewhere".into(),
        until: None,
        held_by: Vec::new(),
        used_by: Vec::new(),
    }
}
