//! The public methods about this member, the other members, and what they agreed.

use std::net::SocketAddr;
use std::time::Duration;

use super::{Identity, Node};
use crate::agreement::{
    Agreement, AskError, CaseFile, Input as ToReplica, Quorum, RecoverError, SaveTicket, Ticket,
    ViewPosition,
};
use crate::base::{Config, Lifecycle, ProtocolSettings, Time};
use crate::history::{OpenCase, Roster, RosterEntry};
use crate::members::{
    AppError, AppHealth, Apps, Attachment, Ending, Intent, Name, Profile, Status, TagError, Tags,
};
use crate::protocol::detection::ContactInfo;
use crate::protocol::links::LinkInfo;
use crate::protocol::participation::{Awaited, SeedError, SeedInfo};
use crate::protocol::versions;
use crate::runtime::{Answer, KeyChange, KeyTicket, MemberInfo, State, VoterProtocol};
use crate::wire::CoordinatorRequest;
use crate::wire::encryption::{Keyring, Plaintext};
use crate::wire::stats::Stats;

/// The neighbours of this node on one ring.
///
/// ```
/// # use muster_swim::doctest::*;
/// # let now = Time::ZERO;
/// # let mut anna = member("anna", "10.0.0.1:7946")?;
/// # anna.handle_timeout(now);
/// # sent(&mut anna);
/// # let mut bert = member("bert", "10.0.0.2:7946")?;
/// # meet(&mut anna, &mut bert, now)?;
/// for ring in anna.rings() {
///     // With two members, each is the other's successor and predecessor.
///     assert_eq!(ring.successor, anna.member("bert"));
///     assert_eq!(ring.predecessor, ring.successor);
/// }
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RingPlace {
    /// The member that pings this node.
    pub predecessor: Option<MemberInfo>,
    /// The member that this node pings.
    pub successor: Option<MemberInfo>,
}

/// This member.
impl Node {
    /// The settings; see the example of [`Node::new`].
    pub fn config(&self) -> &Config {
        &self.settings
    }

    /// The same with the outage tolerance; see the example of [`ProtocolSettings`].
    pub fn settings(&self) -> &ProtocolSettings {
        &self.settings
    }

    /// The present members whose outage tolerance differs from this one's, sorted by name. It is
    /// `None` for a member that publishes none, such as one of an earlier release. See the example
    /// of [`ProtocolSettings`].
    pub fn other_tolerances(&self) -> Vec<(Name, Option<Duration>)> {
        let statements = self
            .membership
            .table()
            .iter()
            .map(|member| &member.statement);
        let present = statements.filter(|held| held.status.is_present());
        let mut found: Vec<_> = present
            .filter(|held| held.record.name != self.membership.me().name)
            .map(|held| {
                (
                    &held.record.name,
                    held.record.tags.profile().map(Profile::outage_tolerance),
                )
            })
            .filter(|(_, of)| {
                of.is_none_or(|of| of.as_millis() != self.settings().outage_tolerance.as_millis())
            })
            .map(|(name, of)| (name.clone(), of))
            .collect();
        found.sort();
        found
    }

    /// The counters; see the example of [`Stats`].
    pub fn stats(&self) -> &Stats {
        &self.shared.stats
    }

    /// This node's current identity. Its instance and tags may have changed since it was created.
    /// See the example of [`Node::new`].
    pub fn identity(&self) -> Identity {
        let me = self.membership.me();
        Identity {
            cluster: self.shared.cluster.clone(),
            name: me.name.clone(),
            addr: me.addr,
            instance: me.instance,
            tags: me.tags.visible(),
        }
    }

    /// This node as a member; see the example of [`MemberInfo`].
    pub fn me(&self) -> MemberInfo {
        self.membership.own_info(&self.replica)
    }

    /// The local health score (Lifeguard section IV-A), from 0 (healthy) to
    /// [`HEALTH`](crate::base::limits::HEALTH) (worst).
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// let deadline = node.poll_timeout().expect("the node is running");
    /// // The host was paused for a minute: the late timer worsens the local health.
    /// node.handle_timeout(deadline.at + std::time::Duration::from_secs(60));
    /// assert_eq!(node.health(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn health(&self) -> u8 {
        self.detection.health().score()
    }

    /// Sets a tag. On error, nothing changes.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// node.set_tag("zone", "b", now)?;
    /// drain(&mut node);
    /// assert_eq!(node.me().tags.value("zone"), Some("b"));
    /// assert!(node.remove_tag("zone", now));
    /// drain(&mut node);
    /// node.set_tags(Tags::new([("role", "db")])?, now);
    /// assert_eq!(node.me().tags.len(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_tag(&mut self, key: &str, value: &str, now: Time) -> Result<(), TagError> {
        self.set_tags(self.membership.me().tags.with(key, value)?, now);
        Ok(())
    }

    /// Removes a tag, and returns whether it existed. See the example of [`Node::set_tag`].
    pub fn remove_tag(&mut self, key: &str, now: Time) -> bool {
        let tags = &self.membership.me().tags;
        let was_set = tags.value(key).is_some();
        self.set_tags(tags.without(key), now);
        was_set
    }

    /// Replaces all tags. Has no effect once the node is leaving. See the example of
    /// [`Node::set_tag`].
    ///
    /// Nothing changes if [`Node::check_tags`] refuses them.
    pub fn set_tags(&mut self, tags: Tags, now: Time) {
        self.enter(now);
        step!(self.membership.set_tags(tags));
    }

    /// Checks that these tags leave room for this member's services, which share their limits.
    pub fn check_tags(&self, tags: &Tags) -> Result<(), TagError> {
        self.membership.me().tags.replaced_by(tags).map(drop)
    }

    /// This node's apps. See the example of [`Node::attach`].
    pub fn apps(&self) -> &Apps {
        &self.membership.me().apps
    }

    /// Attaches a local app. On error, nothing changes.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{AppHealth, Ending};
    ///
    /// let attachment = node.attach("shop", now)?;
    /// drain(&mut node);
    /// node.report_app("shop", AppHealth::Warning, "the disk is nearly full", now)?;
    /// drain(&mut node);
    /// node.end_app("shop", Some(attachment), Ending::Exited { status: 0 }, now)?;
    /// drain(&mut node);
    /// assert!(node.apps().get("shop").is_some_and(|app| !app.is_up()));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn attach(&mut self, app: &str, now: Time) -> Result<Attachment, AppError> {
        self.enter(now);
        step!(self.membership.attach(app, AppHealth::Passing, ""))
    }

    /// Sets an app's health. On error, nothing changes. See the example of [`Node::attach`].
    pub fn report_app(
        &mut self,
        app: &str,
        health: AppHealth,
        note: &str,
        now: Time,
    ) -> Result<(), AppError> {
        self.enter(now);
        step!(self.membership.report_app(app, health, note))
    }

    /// Marks an app as ended: the given attachment, or the current one if `None`. On error, nothing
    /// changes. See the example of [`Node::attach`].
    pub fn end_app(
        &mut self,
        app: &str,
        attachment: Option<Attachment>,
        ending: Ending,
        now: Time,
    ) -> Result<(), AppError> {
        self.enter(now);
        step!(self.membership.end_app(app, attachment, ending))
    }
}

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
    /// been gossiped. [`Action::Stopped`](super::Action) follows once they have acknowledged it, or
    /// after the leave timeout. Repeated calls are harmless.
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
        step!(self.participation.leave(false));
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

/// The other members.
impl Node {
    /// All known members, including this node, in no particular order. See the example of
    /// [`MemberInfo`].
    pub fn members(&self) -> impl Iterator<Item = MemberInfo> + '_ {
        self.membership
            .table()
            .iter()
            .map(|member| self.membership.describe(member, &self.replica))
    }

    /// Looks up a member by name. See the example of [`MemberInfo`].
    pub fn member(&self, name: &str) -> Option<MemberInfo> {
        self.membership.info(name, &self.replica)
    }

    /// Whether a member is unreachable or dead, and is expected back. It no longer is once it has
    /// left, was [removed](Node::remove) by an operator, or is forgotten.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (node, _) = founder()?;
    /// assert!(!node.is_missing("anna"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn is_missing(&self, name: &str) -> bool {
        let member = self.membership.table().get(name);
        let member = member.filter(|member| member.statement.status != Status::Left);
        member.is_some_and(|member| {
            let state = self.membership.describe(member, &self.replica).state;
            matches!(state, State::Unreachable | State::Dead)
        })
    }

    /// Whether a member has [left permanently](Node::retire). One that was only stopped has not.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (node, _) = founder()?;
    /// assert!(!node.has_retired("anna"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn has_retired(&self, name: &str) -> bool {
        let held = self.membership.table().get(name).map(|of| &of.statement);
        let left = held.filter(|held| held.status == Status::Left);
        left.and_then(|held| held.record.tags.profile()?.intent()) == Some(Intent::Retires)
    }

    /// The members whose state is not [`State::Alive`]. This is much faster than
    /// [`Node::members`] in a large cluster, and so are the next two.
    pub fn members_not_alive(&self) -> impl Iterator<Item = MemberInfo> {
        let me = &self.membership.me().name;
        let all = self.membership.table().iter().filter(move |member| {
            let is_self = member.statement.record.name == *me;
            self.replica.state_of(member, is_self).0 != State::Alive
        });
        all.map(|member| self.membership.describe(member, &self.replica))
    }

    /// The members that may have a failing app.
    pub fn members_with_failing_apps(&self) -> impl Iterator<Item = MemberInfo> {
        let names = self.membership.with_failing_apps().into_iter();
        names.filter_map(|name| self.member(name.as_str()))
    }

    /// The round-trip times of all members that have one.
    pub fn round_trips(&self) -> impl Iterator<Item = Duration> {
        self.membership
            .table()
            .iter()
            .filter_map(|member| member.round_trip.reported())
    }

    /// Starts to report the members whose entries change, beginning with all of them.
    pub fn track_member_changes(&mut self, includes_round_trips: bool) {
        self.membership.track_changes(includes_round_trips);
    }

    /// The next member that was added or forgotten, or whose record or status has changed. Verdicts
    /// are reported only as events. Each is queued at most once, so the draining rule does not
    /// apply.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, _) = founder()?;
    /// node.track_member_changes(false);
    /// assert_eq!(node.poll_member_change(), Some(node.identity().name));
    /// assert_eq!(node.poll_member_change(), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn poll_member_change(&mut self) -> Option<Name> {
        self.membership.poll_change()
    }

    /// The number of known members, including this node. See the example of
    /// [`CaseFile`].
    pub fn remembered(&self) -> usize {
        self.membership.table().len()
    }

    /// The number of members that are alive or suspected, including this node. See the example of
    /// [`CaseFile`].
    pub fn present(&self) -> usize {
        self.membership.table().present()
    }

    /// The digest of the member table. Equal tables have equal digests. See the example of
    /// [`Node::handle_stream_connected`].
    pub fn digest(&self) -> u64 {
        self.membership.table().digest().total()
    }

    /// The known accusers of a member that is suspected, or became `unreachable` through a
    /// suspicion. The first accuser comes first. See the example of [`CaseFile`].
    pub fn accusers(&self, name: &str) -> Vec<Name> {
        let suspicion = self
            .membership
            .table()
            .get(name)
            .and_then(|member| member.suspicion.as_ref());
        suspicion.map_or_else(Vec::new, |suspicion| suspicion.accusers().to_vec())
    }

    /// The neighbours on every ring; see the example of [`RingPlace`].
    pub fn rings(&self) -> Vec<RingPlace> {
        self.places(self.membership.table().rings())
    }

    /// The neighbours that any member has among the present ones. See the example of [`RingPlace`].
    pub fn rings_of(&self, member: &Name) -> Vec<RingPlace> {
        self.places(&self.membership.table().rings_of(member))
    }

    fn places(&self, rings: &crate::members::ring::Rings) -> Vec<RingPlace> {
        let info = |name: Option<&Name>| self.member(name?.as_str());
        let place = |ring| RingPlace {
            predecessor: info(rings.predecessor(ring)),
            successor: info(rings.successor(ring)),
        };
        (0..rings.ring_count()).map(place).collect()
    }

    /// This node's links, outbound ones first. See the example of [`LinkInfo`].
    pub fn links(&self) -> Vec<LinkInfo> {
        self.links.list()
    }

    /// Datagram connectivity with each buddy, sorted by name. See the example of
    /// [`Node::handle_datagram`].
    pub fn contacts(&self) -> Vec<ContactInfo> {
        self.detection.contacts(self.membership.table())
    }
}

/// The agreed state.
impl Node {
    /// The agreed state, as far as this node knows it.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{Quorum, Role};
    ///
    /// let agreed = node.agreement(now);
    /// assert_eq!((agreed.quorum, agreed.role), (Quorum::Held, Role::Voter));
    /// assert_eq!(agreed.coordinator, Some(Name::new("anna")?));
    /// assert_eq!(node.quorum(now), Quorum::Held);
    /// assert!(node.decides(now));
    /// assert_eq!(node.fault_tolerance(now), 0, "it is the only voter");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn agreement(&self, now: Time) -> Agreement {
        self.replica.agreement(&self.around(now))
    }

    /// The `quorum` of [`Node::agreement`], without an allocation. See the example there.
    pub fn quorum(&self, now: Time) -> Quorum {
        let around = self.around(now);
        self.replica
            .reported_quorum(self.replica.voter().status(&around), &around)
    }

    /// How many more voters may fail before the quorum is lost. A voter that is suspected, stopped
    /// or without a working disk counts as failed, and so does one whose votes do not arrive. See
    /// the example of [`Node::agreement`].
    pub fn fault_tolerance(&self, now: Time) -> usize {
        let around = self.around(now);
        self.replica
            .fault_tolerance(self.replica.voter().status(&around), &around)
    }

    /// Whether this node is the coordinator and currently holds its lease. See the example of
    /// [`Node::agreement`].
    pub fn decides(&self, now: Time) -> bool {
        self.replica.decides(&self.around(now))
    }

    /// While there is no coordinator: whether the last one may continue in the same epoch, for
    /// example after a brief lapse of its lease. `None` if none has been elected yet.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let mut node = member("anna", "10.0.0.1:7946")?;
    /// # let now = Time::ZERO;
    /// assert_eq!(node.epoch_may_go_on(), None, "no coordinator was elected yet");
    /// node.handle_timeout(now);
    /// assert_eq!(node.epoch_may_go_on(), Some(true), "this node is the coordinator");
    /// assert_eq!(node.handover_left(now), None, "no handover is in progress");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn epoch_may_go_on(&self) -> Option<bool> {
        self.replica.epoch_may_go_on(&self.around(self.shared.now))
    }

    /// During a handover or a voter change on this node: how long it is worth waiting for
    /// [`Node::agreement`] to name a coordinator. That usually takes milliseconds. See the example
    /// of [`Node::epoch_may_go_on`].
    pub fn handover_left(&self, now: Time) -> Option<Duration> {
        let replica = &self.replica;
        replica
            .coordinator()
            .handover_left(replica, replica.voter(), &self.around(now))
    }

    /// This node's history and its position in it, or `None` if it belongs to no history yet. See
    /// the example of [`ViewPosition`].
    pub fn mark(&self) -> Option<ViewPosition> {
        self.replica.mark()
    }

    /// The members of the view, sorted by name. See the example of [`RosterEntry`].
    pub fn standings(&self) -> impl Iterator<Item = &RosterEntry> {
        self.replica.roster().into_iter().flat_map(Roster::entries)
    }

    /// The evidence so far in the open case about a member. Only the coordinator has it. See the
    /// example of [`CaseFile`].
    pub fn open_case(&self, name: &str) -> Option<OpenCase> {
        self.replica.coordinator().open_case(name)
    }

    /// The most recent case files about a member, newest first, even if the member was forgotten.
    /// See the example of [`CaseFile`].
    pub fn case_files(&self, name: &str) -> Vec<CaseFile> {
        self.replica.case_files(name)
    }

    /// Whether the storage has failed: a save failed or was not answered in time. This node then no
    /// longer votes.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let identity = identity("anna", "10.0.0.1:7946")?;
    /// # let mut memory = PersistentState::volatile(VoterKey::from_seed(&[7; 32]));
    /// # memory.durable = true;
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let now = Time::ZERO;
    /// # node.handle_timeout(now);
    /// use muster_swim::Action;
    ///
    /// let Some(Action::Save { ticket, .. }) = node.poll_action() else { panic!() };
    /// drain(&mut node);
    /// // The disk is full.
    /// node.handle_saved(ticket, false, now);
    /// assert!(node.memory_failed());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn memory_failed(&self) -> bool {
        self.replica.voter().memory_failed()
    }

    /// The address of a member of the cluster in [`Agreement::conflict`](crate::Agreement).
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// assert_eq!(node.conflict_address(now), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn conflict_address(&self, now: Time) -> Option<std::net::SocketAddr> {
        Some(self.replica.conflict(&self.around(now))?.1)
    }

    /// When the view arrived, if the record of one of its members has not. The list of members
    /// lacks that one until then.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// assert_eq!(node.lacks_records_since(), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn lacks_records_since(&self) -> Option<Time> {
        let is_missing = |of: &crate::RosterEntry| {
            let held = self.membership.table().get(of.name.as_str());
            held.is_none_or(|held| held.statement.record.instance < of.instance)
        };
        self.standings()
            .any(is_missing)
            .then(|| self.replica.view_since())
    }

    /// Whether this node stopped voting because it had to accept agreed state that none of the
    /// voters known to it had signed. It votes again after a restart.
    pub fn is_unverified(&self) -> bool {
        self.replica.voter().is_unverified()
    }

    /// Whether an [`Action::Save`](crate::Action::Save) contains the whole state. The caller should
    /// write it to a new file, because the old one cannot be trusted after a failed write. See the
    /// example of [`Node::handle_saved`].
    pub fn replaces_storage(&self, ticket: SaveTicket) -> bool {
        self.replica.voter().replaces_storage(ticket)
    }

    /// Reports whether an [`Action::Save`](crate::Action::Save) reached the disk. After a failure,
    /// all later saves must fail too, until one [replaces](Node::replaces_storage) the stored
    /// state. The node votes again when such a save has succeeded.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let identity = identity("anna", "10.0.0.1:7946")?;
    /// # let key = VoterKey::from_seed(&[7; 32]);
    /// # let mut now = Time::ZERO;
    /// use muster_swim::Action;
    ///
    /// let memory = PersistentState { key: Some(key), durable: true, stored: vec![] };
    /// let mut node = Node::new(Config::lan(), identity, memory, 1, now)?;
    /// let mut saved = std::collections::VecDeque::new();
    /// while node.mark().is_none() {
    ///     if let Some(ticket) = saved.pop_front() {
    ///         node.handle_saved(ticket, true, now);
    ///     } else {
    ///         now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    ///         node.handle_timeout(now);
    ///     }
    ///     while let Some(action) = node.poll_action() {
    ///         if let Action::Save { ticket, writes } = action {
    ///             // A real program writes them to disk first.
    ///             saved.push_back(ticket);
    ///         }
    ///     }
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn handle_saved(&mut self, ticket: SaveTicket, done: bool, now: Time) {
        self.enter(now);
        self.send(ToReplica::Saved(ticket, done));
    }

    /// Asks the coordinator for the latest view, and waits until this node has it too. Everything
    /// committed before the call is then visible here. Answered by
    /// [`Action::Answered`](super::Action).
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{Action, Answer};
    ///
    /// let asked = node.confirm_view(now);
    /// let view = node.agreement(now).view;
    /// let answer = Answer::Current(view);
    /// assert_eq!(node.poll_action(), Some(Action::Answered { ticket: asked, answer }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn confirm_view(&mut self, now: Time) -> Ticket {
        self.enter(now);
        let ticket = self.shared.counters.next_ticket();
        self.send(ToReplica::Ask(ticket, CoordinatorRequest::Current));
        ticket
    }

    /// Asks the coordinator to remove a member. A member that still answers is removed only with
    /// `force`. Answered by [`Action::Answered`](super::Action).
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{Action, Answer, AskError};
    ///
    /// let ticket = node.remove("bert", false, now);
    /// let answer = Answer::Failed(AskError::NoSuchMember("bert".to_owned()));
    /// assert_eq!(node.poll_action(), Some(Action::Answered { ticket, answer }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn remove(&mut self, name: &str, force: bool, now: Time) -> Ticket {
        self.enter(now);
        let ticket = self.shared.counters.next_ticket();
        match Name::new(name) {
            Ok(name) => self.send(ToReplica::Ask(
                ticket,
                CoordinatorRequest::Remove { name, force },
            )),
            Err(_) => context!(self).answer(
                ticket,
                Answer::Failed(AskError::NoSuchMember(name.to_owned())),
            ),
        }
        ticket
    }

    /// Recovers from a lost quorum: starts a new generation of the history, with this node as the
    /// only voter at first. `survivors` lists all members that answer, including this one. View and
    /// epoch numbers skip ahead, so that none is reused.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::RecoverError;
    ///
    /// let refused = node.recover(&[Name::new("anna")?], now);
    /// assert_eq!(refused, Err(RecoverError::QuorumHeld { alive: 1, voters: 1 }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn recover(&mut self, survivors: &[Name], now: Time) -> Result<(), RecoverError> {
        self.recover_after(survivors, Duration::ZERO, now)
    }
}

/// Keys and protocol versions.
impl Node {
    /// Sets the keyring, or removes it. Call this at startup and when the key file changes.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{Key, Keyring, Plaintext};
    ///
    /// let ring = Keyring::new(1, vec![(Key::new([1; 32]), None)])?;
    /// node.set_keys(Some(ring.clone()), Plaintext::Refuse, now);
    /// assert_eq!(node.keyring(), Some(&ring));
    /// assert_eq!(node.plaintext(), Plaintext::Refuse);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_keys(&mut self, keyring: Option<Keyring>, plaintext: Plaintext, now: Time) {
        self.enter(now);
        step!(self.keys.set(keyring, plaintext));
    }

    /// This node's keyring. See the example of [`Node::set_keys`].
    pub fn keyring(&self) -> Option<&Keyring> {
        self.shared.crypto.keyring()
    }

    /// How this node treats unencrypted traffic. See the example of [`Node::set_keys`].
    pub fn plaintext(&self) -> Plaintext {
        self.shared.crypto.plaintext()
    }

    /// Changes the keys on all members that are present or in the view. Answered by
    /// [`Action::Answered`](super::Action) with an [`Answer::Keys`]. See the example of
    /// [`KeyReport`](crate::KeyReport).
    pub fn change_keys(&mut self, change: KeyChange, now: Time) -> Ticket {
        self.enter(now);
        step!(self.keys.change(change))
    }

    /// Removes a key like [`KeyChange::Remove`], but keeps it only while a member that is absent
    /// now may return, and for at most `longest`. If this node stops, that whole time applies.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// let id = muster_swim::Key::new([1; 32]).id();
    /// node.retire_key(id, std::time::Duration::from_secs(3600), now);
    /// assert!(node.key_kept_for(id).is_empty());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn retire_key(
        &mut self,
        id: crate::KeyId,
        longest: std::time::Duration,
        now: Time,
    ) -> Ticket {
        self.enter(now);
        step!(self.keys.retire(id, longest))
    }

    /// The absent members for which this node keeps a key. See the example of [`Node::retire_key`].
    pub fn key_kept_for(&self, id: crate::KeyId) -> Vec<Name> {
        self.keys.awaited(id).cloned().collect()
    }

    /// Reports whether the keyring of an [`Action::KeepKeys`](crate::Action::KeepKeys) was stored.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// # use muster_swim::{Action, Key, KeyChange, Keyring, Plaintext};
    /// # let ring = Keyring::new(1, vec![(Key::new([1; 32]), None)])?;
    /// # node.set_keys(Some(ring), Plaintext::Refuse, now);
    /// # drain(&mut node);
    /// node.change_keys(KeyChange::Add(Key::new([2; 32])), now);
    /// let Some(Action::KeepKeys { ticket, ring }) = node.poll_action() else { panic!() };
    /// // A real program writes the keyring to its key file first.
    /// node.handle_keys_kept(ticket, true, now);
    /// assert_eq!(node.keyring(), Some(&ring));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn handle_keys_kept(&mut self, ticket: KeyTicket, done: bool, now: Time) {
        self.enter(now);
        step!(self.keys.handle_stored(ticket, done));
    }

    /// The newest protocol version that this node supports. See the example of [`VoterProtocol`].
    pub fn protocol(&self) -> u8 {
        versions::own(&self.shared.config)
    }

    /// The protocol version of each voter, as far as it is known. See the example of
    /// [`VoterProtocol`].
    pub fn speakers(&self) -> Vec<VoterProtocol> {
        self.versions
            .list(&self.replica, &self.around(self.shared.now))
    }

    /// Whether the current instance of some voter has never been queried. See the example of
    /// [`Node::ask_protocols`].
    pub fn has_new_voters(&self) -> bool {
        self.versions
            .has_new_voters(&self.replica, &self.around(self.shared.now))
    }

    /// Queries each voter's protocol version, once per instance. Answered by
    /// [`Action::Answered`](super::Action) with an [`Answer::Protocols`].
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::{Action, Answer};
    ///
    /// assert!(!node.has_new_voters(), "it votes alone");
    /// let ticket = node.ask_protocols(now);
    /// let answer = Answer::Protocols(node.speakers());
    /// assert_eq!(node.poll_action(), Some(Action::Answered { ticket, answer }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn ask_protocols(&mut self, now: Time) -> Ticket {
        self.enter(now);
        step!(self.versions.ask())
    }
}
