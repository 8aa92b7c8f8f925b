use std::ffi::c_char;

use crate::document::{Member, Members, State, Verdict};
use crate::guard::{export, lend};
use crate::text::pointer;

export! {
    /// Returns the number of members in the list.
    fn muster_members_count(members: Option<&Members>) -> usize {
        members.members.len()
    }

    /// Returns the member at `index`, borrowed from the list, or NULL if the index is out of range.
    /// The list is sorted by name and starts at index 0.
    fn muster_members_at(members: Option<&Members>, index: usize) -> *const Member {
        lend(members.members.get(index))
    }

    /// Returns the member with this name, borrowed from the list, or NULL if there is none.
    fn muster_members_find(
        members: Option<&Members>,
        name: *const c_char,
    ) -> *const Member {
        let name = name.required()?;
        lend(members.members.iter().find(|member| member.name.as_str() == name))
    }

    /// Returns the number of the list's view (the agreed member list), or 0 before the first one.
    fn muster_members_view(members: Option<&Members>) -> u64 {
        members.view
    }

    /// Returns the epoch (the number of the coordinator's term), or 0 before the first one.
    fn muster_members_epoch(members: Option<&Members>) -> u64 {
        members.epoch
    }

    /// Returns the list's cursor, borrowed from the list. Pass it to `muster_client_watch` to get
    /// exactly the changes since this list.
    fn muster_members_cursor(members: Option<&Members>) -> *const c_char {
        members.cursor.as_ptr()
    }

    /// Returns the full JSON document, borrowed from the list. It is empty for the list of a
    /// `reset` event: use `muster_event_json` instead.
    fn muster_members_json(members: Option<&Members>) -> *const c_char {
        members.json.as_ptr()
    }

    /// Frees a list from `muster_client_members`. Do not free an event's list. Accepts NULL.
    fn muster_members_free(members: Option<Box<Members>>) -> () {
        drop(members);
    }

    /// Returns the member's name, which is unique in the cluster. All strings of a member are
    /// borrowed from it.
    fn muster_member_name(member: Option<&Member>) -> *const c_char {
        member.name.as_ptr()
    }

    /// Returns the member's address, as `address:port`.
    fn muster_member_addr(member: Option<&Member>) -> *const c_char {
        member.addr.as_ptr()
    }

    /// Returns the number of the member's instance (one run of its agent). It is larger after each
    /// restart.
    fn muster_member_instance(member: Option<&Member>) -> u64 {
        member.instance
    }

    /// Returns the incarnation, which the member increments within an instance to refute a
    /// suspicion or to publish new tags.
    fn muster_member_incarnation(member: Option<&Member>) -> u64 {
        member.incarnation
    }

    /// Returns the member's state, as the local agent sees it.
    fn muster_member_state(member: Option<&Member>) -> State {
        member.state
    }

    /// Returns the member's state as a string, such as `alive`.
    fn muster_member_state_text(member: Option<&Member>) -> *const c_char {
        member.state_name.as_ptr()
    }

    /// Returns the cluster's verdict on this instance of the member.
    fn muster_member_verdict(member: Option<&Member>) -> Verdict {
        member.verdict
    }

    /// Returns the number of the view that contains the verdict, or 0 if there is no verdict.
    fn muster_member_view(member: Option<&Member>) -> u64 {
        member.view
    }

    /// Returns the time at which the member entered its state on the local agent: RFC 3339, in UTC,
    /// with milliseconds.
    fn muster_member_since(member: Option<&Member>) -> *const c_char {
        member.since.as_ptr()
    }

    /// Returns the member's `zone` tag, or NULL if it has none.
    fn muster_member_zone(member: Option<&Member>) -> *const c_char {
        pointer(member.zone.as_ref())
    }

    /// Returns the value of the tag `key`, or NULL if the member has no such tag.
    fn muster_member_tag(member: Option<&Member>, key: *const c_char) -> *const c_char {
        let key = key.required()?;
        let found = member.tags.iter().find(|(known, _)| known.as_str() == key);
        pointer(found.map(|(_, value)| value))
    }

    /// Returns the number of the member's tags.
    fn muster_member_tag_count(member: Option<&Member>) -> usize {
        member.tags.len()
    }

    /// Returns the key of the tag at `index`, or NULL if the index is out of range. Tags are sorted
    /// by key and start at index 0.
    fn muster_member_tag_key(member: Option<&Member>, index: usize) -> *const c_char {
        pointer(member.tags.get(index).map(|(key, _)| key))
    }

    /// Returns the value of the tag at `index`, or NULL if the index is out of range.
    fn muster_member_tag_value(member: Option<&Member>, index: usize) -> *const c_char {
        pointer(member.tags.get(index).map(|(_, value)| value))
    }

    /// Returns the number of the member's apps, including those that have ended.
    fn muster_member_app_count(member: Option<&Member>) -> usize {
        member.apps.len()
    }

    /// Returns the name of the app at `index`, or NULL if the index is out of range. Apps are
    /// sorted by name and start at index 0.
    fn muster_member_app_name(member: Option<&Member>, index: usize) -> *const c_char {
        pointer(member.apps.get(index).map(|app| &app.name))
    }

    /// Returns a field of an app as a string: `state` (`up` or `down`), `attachment`, `health`,
    /// `note`, `ended`, `status` or `signal`. Returns NULL if the app or the field is absent.
    fn muster_member_app_detail(
        member: Option<&Member>,
        app: *const c_char,
        name: *const c_char,
    ) -> *const c_char {
        let (app, name) = (app.required()?, name.required()?);
        let found = member.apps.iter().find(|known| known.name.as_str() == app);
        pointer(found.and_then(|app| app.details.get(name)))
    }

    /// Returns whether the member is a voter.
    fn muster_member_is_voter(member: Option<&Member>) -> bool {
        member.voter
    }

    /// Returns whether this is the local member.
    fn muster_member_is_self(member: Option<&Member>) -> bool {
        member.is_self
    }

    /// Returns the round-trip time to the member in microseconds, or -1 if it has not been
    /// measured.
    fn muster_member_rtt_us(member: Option<&Member>) -> i64 {
        member.rtt_us.and_then(|rtt| i64::try_from(rtt).ok()).unwrap_or(-1)
    }

    /// Returns the full JSON document, including the fields that have no getter, such as `loss`.
    fn muster_member_json(member: Option<&Member>) -> *const c_char {
        member.json.as_ptr()
    }

    /// Frees a member from `muster_client_member`. Do not free a member that is borrowed from a
    /// list or an event. Accepts NULL.
    fn muster_member_free(member: Option<Box<Member>>) -> () {
        drop(member);
    }
}
