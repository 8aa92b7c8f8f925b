//! The public methods that join and leave a cluster.

use std::net::SocketAddr;

use crate::agreement::Input as ToReplica;
use crate::base::{Lifecycle, Time};
use crate::members::Instance;
use crate::node::Node;
use crate::protocol::participation::{Awaited, SeedError, SeedInfo};

/// Joining and leaving.
impl Node {
    /// This node's lifecycle state. See the example of [`Node::leave`].
    pub fn lifecycle(&self) -> Lifecycle {
        self.participation.lifecycle()
    }

    /// Adds seeds (`host:port`) and tries them immediately. If any is invalid, none is added. Each
    /// seed is retried with backoff until it has answered once. After that it is checked
    /// periodically, so that a partitioned cluster heals.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// let seed = "bert.example:7946".to_owned();
    /// node.join(&[seed.clone()], now)?;
    /// drain(&mut node);
    /// // The program has looked up the name.
    /// node.handle_resolved(&seed, &["10.0.0.2:7946".parse()?], now);
    /// drain(&mut node);
    /// assert_eq!(node.seeds()[0].seed, seed);
    /// assert!(!node.seeds()[0].joined, "nobody has answered yet");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn join(&mut self, seeds: &[String], now: Time) -> Result<(), SeedError> {
        self.enter(now);
        step!(self.participation.join(seeds))
    }

    /// Answers an [`Action::Resolve`](crate::Action::Resolve). `addresses` is empty if the name did
    /// not resolve. See the example of [`Node::join`].
    pub fn handle_resolved(&mut self, seed: &str, addresses: &[SocketAddr], now: Time) {
        self.enter(now);
        step!(self.participation.handle_resolved(seed, addresses));
    }

    /// Reports whether the host's network link is up, which is the default. Without `expect`, a
    /// node on a network forms a cluster only when its link has been up for a few seconds, in which
    /// a running cluster can reach it.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let mut node = member("anna", "10.0.0.1:7946")?;
    /// node.set_link(false, Time::ZERO);
    /// assert_eq!(node.awaits(Time::ZERO), Some(muster_swim::Awaited::Link));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_link(&mut self, is_up: bool, now: Time) {
        self.enter(now);
        self.send(ToReplica::Link(is_up));
    }

    /// The seeds and their status, sorted by name. See the example of [`Node::join`].
    pub fn seeds(&self) -> Vec<SeedInfo> {
        self.participation.seeds().list()
    }

    /// Each seed with the error of its last attempt, if any. This does not allocate, so it can be
    /// called often. See the example of [`StreamEnd`](crate::StreamEnd).
    pub fn seed_errors(&self) -> impl Iterator<Item = (&str, Option<&SeedError>)> {
        self.participation.seeds().errors()
    }

    /// What this node is waiting for, or `None` if it can make progress. Cheap while there is a
    /// quorum.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// assert_eq!(node.awaits(now), None, "a cluster of one needs no other member");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn awaits(&self, now: Time) -> Option<Awaited> {
        self.participation.awaited(&self.replica, &self.around(now))
    }

    /// Makes this node wait for its name, instead of stopping, while another member holds it. Call
    /// it on a node that replaces one that [lost its name](Node::lost_name).
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let mut node = member("anna", "10.0.0.1:7946")?;
    /// # let now = Time::ZERO;
    /// // The previous node ended with `Action::Stopped(Stop::NameFree)`.
    /// node.insist();
    /// node.join(&["bert.example:7946".to_owned()], now)?;
    /// assert!(node.waits_for_name(), "no seed has answered the name check yet");
    /// assert!(!node.lost_name(), "this instance never had the name");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn insist(&mut self) {
        self.participation.insist();
    }

    /// Reports that an earlier instance of this member has left gracefully, so that it gets the
    /// verdict `left` instead of `dead`. Call it before [`Node::join`] if the previous node ended
    /// with [`Stop::Left`](crate::Stop::Left) while its own verdict was still `up`.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (previous, now) = founder()?;
    /// # let mut node = member("anna", "10.0.0.1:7946")?;
    /// if previous.me().verdict == Some(muster_swim::Verdict::Up) {
    ///     node.report_departure(previous.me().instance, now);
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn report_departure(&mut self, instance: Instance, now: Time) {
        self.enter(now);
        step!(self.membership.report_departure(instance));
    }

    /// Whether another member has taken this node's name, for example while this node was cut off.
    /// The node then only probes that member periodically, and stops with
    /// [`Stop::NameFree`](crate::Stop::NameFree) once it no longer answers.
    pub fn lost_name(&self) -> bool {
        self.participation.has_lost_name()
    }

    /// Whether this node has [lost its name](Node::lost_name), or replaces such a node and does not
    /// know yet who holds the name. See the example of [`Node::insist`].
    pub fn waits_for_name(&self) -> bool {
        self.participation.waits_for_name()
    }

    /// Stops gracefully: sends the leave message to the buddies, after any recent app change has
    /// been gossiped. [`Action::Stopped`](crate::Action) follows once they have acknowledged it, or
    /// after the leave timeout. Repeated calls are harmless. An
    /// [`ephemeral`](crate::ProtocolSettings::ephemeral) member [retires](Node::retire).
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{Action, Lifecycle, Stop};
    ///
    /// node.leave(now);
    /// // With no other members, the node stops immediately.
    /// assert_eq!(node.poll_action(), Some(Action::Stopped(Stop::Left)));
    /// assert_eq!(node.lifecycle(), Lifecycle::Left);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn leave(&mut self, now: Time) {
        self.enter(now);
        let is_permanent = self.settings().ephemeral;
        step!(self.participation.leave(is_permanent));
    }

    /// Leaves permanently, after handing this node's voter slot to another member. To stop for a
    /// restart, call [`leave`](Node::leave).
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::Lifecycle;
    ///
    /// node.retire(now);
    /// drain(&mut node);
    /// // Keep driving the node until it has no deadline left.
    /// while let Some(deadline) = node.poll_timeout() {
    ///     node.handle_timeout(deadline.at);
    ///     drain(&mut node);
    /// }
    /// assert_eq!(node.lifecycle(), Lifecycle::Left);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn retire(&mut self, now: Time) {
        self.enter(now);
        step!(self.participation.leave(true));
    }
}
