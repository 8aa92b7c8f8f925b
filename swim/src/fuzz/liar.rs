//! A member that has the key and sends false messages, for tests with real processes.

use crate::agreed_state::{Lineage, View};
use crate::members::{Name, NameHash};
use crate::wire::encryption::{Crypto, Keyring, Plaintext};
use crate::wire::forgery::{Person, slander};
use crate::wire::{self, ClusterNameHash, Header, LineageHash, ViewHeader};

/// Produces false messages that are encrypted with the cluster key.
#[derive(Debug)]
pub struct Liar {
    cluster: Name,
    seal: Crypto,
}

impl Liar {
    /// Creates a liar with the cluster's keys. Each liar needs fresh `entropy`.
    pub fn new(cluster: Name, keys: Keyring, entropy: [u8; 32]) -> Liar {
        let mut seal = Crypto::new(cluster.clone(), entropy);
        seal.set(Some(keys), Plaintext::Refuse);
        Liar { cluster, seal }
    }

    /// Returns every message that `liar` can send against `victim` after this view of this history,
    /// as encrypted datagrams for the member `to`.
    pub fn slander(
        &mut self,
        to: &Name,
        (liar, victim): (&Person, &Person),
        (lineage, view): (Lineage, View),
    ) -> Vec<Vec<u8>> {
        let lies = slander(liar, victim, (lineage, view)).into_iter();
        lies.map(|lie| {
            let header = Header {
                cluster: ClusterNameHash::of(&self.cluster),
                from: lie.by.name.as_str(),
                instance: lie.by.instance,
                incarnation: lie.by.incarnation,
                digest: [0; 8],
                view_header: ViewHeader {
                    lineage: LineageHash::of(lineage),
                    view,
                    quorum_age: 0,
                },
            };
            let mut bytes = Vec::new();
            wire::encode_head(&header, &lie.message, &mut bytes);
            for update in &lie.updates {
                wire::encode_update(update, &mut bytes);
            }
            let to = NameHash::of(to.as_str());
            self.seal
                .encrypt_datagram(lie.by.name.as_str(), to, &mut bytes);
            bytes
        })
        .collect()
    }
}
