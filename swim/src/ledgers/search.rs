//! Searches: listing, reading and deleting the ledgers of other instances.
//!
//! A search for the ledger of a live instance asks that instance. Otherwise it asks the members
//! nearest to the writer, and the holders that a copy names. It asks all other members only before
//! it reports that there is no ledger. Reading an orphaned ledger closes it to further writes.
//! Holders with an older version first receive the newest, so that all readers get the same result.

mod choosing;

use std::collections::{BTreeMap, BTreeSet};

use super::message::{ENDED, Entry, Keep, Part, Request, Response};
use super::scene::Scene;
use super::{
    AGAIN, Errand, Holder, LedgerAnswer, LedgerError, LedgerId, LedgerPick, LedgerTicket, Ledgers,
    PATIENCE, SILENCED, Timer, UNHEARD,
};
use crate::calls::{CallOutcome, NotDone};
use crate::members::{Instance, Name};
use crate::time::Time;
pub(super) use choosing::MISSING;
use choosing::{Wanted, has_writer};

/// Instances that ended recently, and when this member learned of it.
type Ended = BTreeMap<Name, (Instance, Time)>;

/// The number of members that are asked first.
pub(super) const NEAREST: usize = 8;

/// How long a listing waits for all members to answer.
const LIST: std::time::Duration = std::time::Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Search {
    task: Task,
    since: Time,
    until: Time,
    asked: BTreeMap<Holder, Asked>,
    /// The entries received, by ledger and by sender.
    found: BTreeMap<LedgerId, BTreeMap<Holder, Entry>>,
    reach: Reach,
    /// When the current round of requests began.
    began: Time,
    /// The search pauses until then, because the writer may still acknowledge a write, or because
    /// the ledger is reserved.
    rests_until: Option<Time>,
    wanted: Wanted,
    step: Step,
    /// Counts the steps, so that a late response to an earlier one is ignored.
    turn: u32,
}

/// Which members are asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reach {
    /// Only the writer.
    Writer,
    /// The members nearest to the writer.
    Near,
    All,
}

/// The goal of a search.
#[derive(Clone, Debug)]
enum Task {
    List,
    Read(LedgerPick),
    Drop(LedgerPick),
}

#[derive(Debug, PartialEq, Eq)]
enum Asked {
    Waiting,
    /// The request must be sent (again) at this time.
    Again(Time),
    Heard,
}

/// The current step of a search.
#[derive(Debug)]
enum Step {
    Asking,
    /// Fetching the body from a member that has it.
    Fetching {
        id: LedgerId,
        from: Holder,
        is_asked: bool,
    },
    /// Sending these members the newest version, or the deletion, before answering.
    Telling {
        open: BTreeMap<Holder, Asked>,
        request: Request,
        answer: LedgerAnswer,
    },
}

/// The result of advancing a search.
enum Next {
    Wait,
    Over(Result<LedgerAnswer, LedgerError>),
}

impl Ledgers {
    /// Lists all orphaned ledgers.
    pub(crate) fn list(&mut self, cx: &Scene<'_>) -> LedgerTicket {
        self.search(Task::List, cx)
    }

    /// Reads a member's last write.
    pub(crate) fn read(&mut self, pick: LedgerPick, cx: &Scene<'_>) -> LedgerTicket {
        self.search(Task::Read(pick), cx)
    }

    /// Deletes a ledger from all its holders.
    pub(crate) fn be_done(&mut self, pick: LedgerPick, cx: &Scene<'_>) -> LedgerTicket {
        self.search(Task::Drop(pick), cx)
    }

    fn search(&mut self, task: Task, cx: &Scene<'_>) -> LedgerTicket {
        let ticket = LedgerTicket(self.next());
        let reach = match &task {
            Task::List => Reach::All,
            // Earlier instances may have left ledgers too.
            Task::Read(pick) | Task::Drop(pick) if pick.instance.is_none() => Reach::Near,
            Task::Read(_) | Task::Drop(_) => Reach::Writer,
        };
        let search = Search {
            task,
            since: cx.now,
            until: cx.now + PATIENCE,
            asked: BTreeMap::new(),
            found: BTreeMap::new(),
            reach,
            began: cx.now,
            rests_until: None,
            wanted: Wanted::Unhindered,
            step: Step::Asking,
            turn: 0,
        };
        self.searches.insert(ticket, search);
        self.search_on(ticket, cx);
        ticket
    }

    /// Advances a search as far as possible.
    pub(super) fn search_on(&mut self, ticket: LedgerTicket, cx: &Scene<'_>) {
        let Some(mut search) = self.searches.remove(&ticket) else {
            return;
        };
        let next = if !cx.lifecycle.stays() {
            Next::Over(Err(LedgerError::Stopped))
        } else if cx.roster.is_none() {
            self.confirm(search.since, cx);
            Next::Wait
        } else {
            self.step(ticket, &mut search, cx)
        };
        let next = match next {
            Next::Wait if cx.now >= search.until => Next::Over(search.give_up(cx)),
            next @ (Next::Wait | Next::Over(_)) => next,
        };
        match next {
            Next::Wait => {
                let again = search.wakes_at().filter(|at| *at > cx.now);
                let at = again.map_or(search.until, |at| at.min(search.until));
                self.timers.set(Timer::Search(ticket), at);
                self.searches.insert(ticket, search);
            }
            Next::Over(result) => {
                self.timers.cancel(&Timer::Search(ticket));
                self.answer(ticket, result);
            }
        }
    }

    /// Fails the searches that have waited too long for the coordinator to confirm the view.
    pub(super) fn give_up_searches(&mut self, cx: &Scene<'_>) {
        let is_late = |search: &Search| cx.now.since(search.since) >= UNHEARD;
        let waiting = self.searches.iter();
        let waiting = waiting.filter(|(_, search)| search.asked.is_empty() && is_late(search));
        let waiting: Vec<LedgerTicket> = waiting.map(|(ticket, _)| *ticket).collect();
        for ticket in waiting {
            self.searches.remove(&ticket);
            self.timers.cancel(&Timer::Search(ticket));
            self.answer(ticket, Err(LedgerError::NoQuorum));
        }
    }

    fn step(&mut self, ticket: LedgerTicket, search: &mut Search, cx: &Scene<'_>) -> Next {
        loop {
            match &mut search.step {
                Step::Asking => {
                    // Only a member that knows all verdicts so far knows whose answers count.
                    if !self.confirm(search.since, cx) {
                        return Next::Wait;
                    }
                    if search.rests_until.is_some_and(|until| cx.now < until) {
                        return Next::Wait;
                    }
                    if search.asked.is_empty() {
                        search.began = cx.now;
                        if matches!(search.task, Task::List) {
                            search.until = cx.now + LIST;
                        }
                    }
                    let are_all = self.ask_all(ticket, search, cx);
                    if !are_all && !search.knows_enough(cx) {
                        return Next::Wait;
                    }
                    if let Some(next) = search.decide(&self.ended, cx) {
                        return next;
                    }
                }
                Step::Fetching { id, from, is_asked } => {
                    let (me, request) = (cx.myself(), Request::Fetch { id: id.clone() });
                    if *from == me {
                        let response = self.respond(request, cx);
                        search.on_fetched(&me, response);
                    } else if !cx.stands(from) {
                        search.begin_anew();
                    } else {
                        if !std::mem::replace(is_asked, true) {
                            self.call(Errand::Search(ticket, search.turn), from, &request);
                        }
                        return Next::Wait;
                    }
                }
                Step::Telling {
                    open,
                    request,
                    answer,
                } => {
                    open.retain(|to, state| *state != Asked::Heard && cx.stands(to));
                    if open.is_empty() {
                        return Next::Over(Ok(answer.clone()));
                    }
                    let me = cx.myself();
                    let request = request.clone();
                    let mut tells = Vec::new();
                    for (to, state) in open.iter_mut().filter(|(_, state)| state.is_due(cx.now)) {
                        *state = Asked::Waiting;
                        tells.push(to.clone());
                    }
                    let own = tells.contains(&me);
                    let turn = search.turn;
                    for to in tells.iter().filter(|to| **to != me) {
                        self.call(Errand::Search(ticket, turn), to, &request);
                    }
                    if !own {
                        return Next::Wait;
                    }
                    self.respond(request, cx);
                    if let Step::Telling { open, .. } = &mut search.step {
                        open.remove(&me);
                    }
                }
            }
        }
    }

    /// Sends the requests that are due, and returns whether all members have answered.
    fn ask_all(&mut self, ticket: LedgerTicket, search: &mut Search, cx: &Scene<'_>) -> bool {
        let me = cx.myself();
        search
            .asked
            .retain(|holder, _| *holder == me || cx.stands(holder));
        for holder in search.circle(cx) {
            let is_due = |search: &Search| {
                let known = search.asked.get(&holder);
                known.is_none_or(|state| state.is_due(cx.now))
            };
            while holder == me && is_due(search) {
                let request = search.question(&me, &self.ended, cx);
                let response = self.respond(request, cx);
                search.on_found(&me, response);
            }
            if is_due(search) {
                let request = search.question(&holder, &self.ended, cx);
                search.asked.insert(holder.clone(), Asked::Waiting);
                self.call(Errand::Search(ticket, search.turn), &holder, &request);
            }
        }
        search.asked.values().all(|state| *state == Asked::Heard)
    }

    pub(super) fn on_searched(
        &mut self,
        (ticket, turn): (LedgerTicket, u32),
        to: &Holder,
        result: Result<Response, &CallOutcome>,
        cx: &Scene<'_>,
    ) {
        let search = self.searches.get_mut(&ticket);
        let Some(search) = search.filter(|search| search.turn == turn) else {
            return;
        };
        let response = match result {
            Ok(response) => Some(response),
            // The member's release does not support ledgers.
            Err(CallOutcome::NotDone(NotDone::Earlier)) => Some(Response::Found {
                entries: Vec::new(),
                more: false,
            }),
            Err(_) => None,
        };
        match (&mut search.step, response) {
            (Step::Asking, Some(response)) => search.on_found(to, response),
            (Step::Fetching { .. }, Some(response)) => search.on_fetched(to, response),
            (Step::Telling { open, .. }, Some(_)) => {
                open.remove(to);
            }
            (Step::Asking, None) => {
                let again = Asked::Again(cx.now + AGAIN);
                search.asked.insert(to.clone(), again);
            }
            (Step::Fetching { .. }, None) => search.begin_anew(),
            (Step::Telling { open, .. }, None) => {
                open.insert(to.clone(), Asked::Again(cx.now + AGAIN));
            }
        }
        self.search_on(ticket, cx);
    }
}

impl LedgerPick {
    fn no_such(&self) -> LedgerError {
        LedgerError::None {
            member: self.member.clone(),
            name: self.name.clone(),
        }
    }
}

impl Asked {
    fn is_due(&self, now: Time) -> bool {
        matches!(self, Asked::Again(at) if *at <= now)
    }
}

impl Search {
    fn pick(&self) -> Option<&LedgerPick> {
        match &self.task {
            Task::List => None,
            Task::Read(pick) | Task::Drop(pick) => Some(pick),
        }
    }

    /// The time of the next retry, or the end of the pause.
    fn wakes_at(&self) -> Option<Time> {
        let again = |state: &Asked| match state {
            Asked::Again(at) => Some(*at),
            Asked::Waiting | Asked::Heard => None,
        };
        let open = match &self.step {
            Step::Telling { open, .. } => open.values(),
            Step::Asking | Step::Fetching { .. } => self.asked.values(),
        };
        open.filter_map(again).chain(self.rests_until).min()
    }

    /// The members to ask.
    fn circle(&self, cx: &Scene<'_>) -> BTreeSet<Holder> {
        let me = cx.myself();
        let Some(pick) = self.pick() else {
            let mut all: BTreeSet<Holder> = cx.others(&me.name).into_iter().collect();
            all.insert(me);
            return all;
        };
        let life = cx.life(&pick.member);
        let is_there = life.is_some_and(|life| pick.instance.is_none_or(|of| of == life));
        if let (Reach::Writer, true, Some(instance)) = (self.reach, is_there, life) {
            let name = pick.member.clone();
            return BTreeSet::from([Holder { name, instance }]);
        }
        let others = cx.others(&pick.member);
        let nearest = match self.reach {
            Reach::Writer | Reach::Near => NEAREST,
            Reach::All => others.len(),
        };
        let named = self.found.values().flat_map(BTreeMap::values);
        let named: BTreeSet<&Holder> = named.flat_map(|entry| &entry.holders).collect();
        let mut circle: BTreeSet<Holder> = others
            .into_iter()
            .enumerate()
            .filter(|(at, other)| {
                *at < nearest || other.name == pick.member || named.contains(other)
            })
            .map(|(_, other)| other)
            .collect();
        circle.insert(me);
        circle
    }

    fn question(&self, holder: &Holder, ended: &Ended, cx: &Scene<'_>) -> Request {
        let told = self.found.iter().rev();
        let mut told = told.filter(|(_, by)| by.contains_key(holder));
        let after = told.next().map(|(id, _)| id.clone());
        let of = self
            .pick()
            .map(|pick| (pick.member.clone(), cx.last_gone(&pick.member)));
        let lately = ended.iter().take(ENDED);
        let lately = lately.map(|(name, (instance, _))| Holder {
            name: name.clone(),
            instance: *instance,
        });
        let ended = lately.collect();
        Request::Find { of, after, ended }
    }

    fn on_found(&mut self, by: &Holder, response: Response) {
        let Response::Found { entries, more } = response else {
            self.asked.insert(by.clone(), Asked::Heard);
            return;
        };
        for entry in entries {
            let of_id = self.found.entry(entry.id.clone()).or_default();
            of_id.insert(by.clone(), entry);
        }
        let state = if more {
            Asked::Again(Time::ZERO)
        } else {
            Asked::Heard
        };
        self.asked.insert(by.clone(), state);
    }

    /// Decides how to continue once enough members have answered. `None` means that the search has
    /// moved to another step, or must ask more members.
    fn decide(&mut self, ended: &Ended, cx: &Scene<'_>) -> Option<Next> {
        let Some(pick) = self.pick().cloned() else {
            // An instance ended during the listing, so earlier answers may omit its ledgers.
            let mut heard = ended.values().map(|(_, heard)| *heard);
            if heard.any(|heard| heard > self.began) {
                self.begin_anew();
                return None;
            }
            return Some(Next::Over(Ok(self.all_left(Vec::new(), cx))));
        };
        if self.waits_for_reservation(&pick, cx) {
            return Some(Next::Wait);
        }
        // The answers may have named more holders.
        let mut circle = self.circle(cx).into_iter();
        if !circle.all(|one| self.asked.contains_key(&one)) {
            return None;
        }
        let candidates = self.candidates(cx);
        let Some((id, by)) = candidates.first().copied() else {
            let of_it = |id: &LedgerId| id.member == pick.member && id.name == pick.name;
            if pick.instance.is_none() && self.found.keys().any(of_it) {
                // The ledger was deleted.
                return Some(Next::Over(Err(pick.no_such())));
            }
            return self.widen(&pick, false, ended, cx);
        };
        let is_drop = matches!(self.task, Task::Drop(_));
        if is_drop && let Err(error) = pick.is_exact(&candidates, cx) {
            return Some(Next::Over(Err(error)));
        }
        let holding = by.iter().filter(|(_, entry)| entry.part.has_body());
        let newest = holding.max_by_key(|(_, entry)| (entry.part.writes(), entry.version));
        let (id, version) = (
            id.clone(),
            newest.map_or(u64::MAX, |(_, entry)| entry.version),
        );
        if is_drop && (newest.is_some() || self.reach == Reach::All) {
            let holders = by.values().flat_map(|entry| &entry.holders);
            let mut open: BTreeSet<Holder> = holders.chain(by.keys()).cloned().collect();
            // Witnesses must forget the ledger too.
            open.extend(self.asked.keys().cloned());
            let others = cx.others(&pick.member);
            open.extend(others.into_iter().take(NEAREST));
            return self.go_to(Step::Telling {
                open: waiting(open),
                request: Request::Done { id, version },
                answer: LedgerAnswer::Dropped,
            });
        }
        let Some(from) = newest.map(|(holder, _)| holder.clone()) else {
            return self.widen(&pick, true, ended, cx);
        };
        let is_asked = false;
        self.go_to(Step::Fetching { id, from, is_asked })
    }

    fn go_to(&mut self, step: Step) -> Option<Next> {
        self.step = step;
        self.turn += 1;
        None
    }

    /// No member that was asked has the ledger. Widens the search, or fails it once all were asked.
    fn widen(
        &mut self,
        pick: &LedgerPick,
        was_there: bool,
        ended: &Ended,
        cx: &Scene<'_>,
    ) -> Option<Next> {
        if self.reach != Reach::All {
            self.reach = match self.reach {
                Reach::Writer => Reach::Near,
                Reach::Near | Reach::All => Reach::All,
            };
            return None;
        }
        let ended = ended.get(&pick.member).map(|(_, heard)| *heard + SILENCED);
        if let Some(until) = ended.filter(|until| cx.now < *until) {
            self.rests_until = Some(until);
            self.begin_anew();
            return Some(Next::Wait);
        }
        Some(Next::Over(Err(if was_there {
            let (member, name) = (pick.member.clone(), pick.name.clone());
            LedgerError::Lost { member, name }
        } else {
            let knows = cx.members.get(pick.member.as_str()).is_some();
            if knows || cx.life(&pick.member).is_some() {
                pick.no_such()
            } else {
                LedgerError::NoSuchMember(pick.member.clone())
            }
        })))
    }

    fn begin_anew(&mut self) {
        self.asked.clear();
        self.found.clear();
        self.go_to(Step::Asking);
    }

    /// Handles the response from the member with the newest version.
    fn on_fetched(&mut self, by: &Holder, response: Response) {
        let Step::Fetching { id, from, .. } = &self.step else {
            return;
        };
        let Response::Body { version, body } = response else {
            return self.begin_anew();
        };
        if from != by {
            return;
        }
        let id = id.clone();
        let held = self.found.remove(&id).unwrap_or_default();
        let is_written = has_writer(&held);
        let behind = held.iter().filter(|(_, entry)| {
            !is_written && entry.part == Part::Holder && entry.version < version
        });
        let open = waiting(behind.map(|(holder, _)| holder.clone()));
        let holding = held.iter().filter(|(_, entry)| entry.part.has_body());
        let copies = holding.clone().map(|(_, entry)| entry.copies).max();
        let holders = holding.map(|(holder, _)| holder.clone()).collect();
        self.go_to(Step::Telling {
            open,
            request: Request::Keep(Keep {
                id: id.clone(),
                version,
                copies: copies.unwrap_or_default(),
                holders,
                is_over: true,
                body: body.clone(),
            }),
            answer: LedgerAnswer::Read { id, version, body },
        });
    }

    /// The result of a search that has timed out.
    fn give_up(&self, cx: &Scene<'_>) -> Result<LedgerAnswer, LedgerError> {
        let open = match &self.step {
            Step::Telling { open, .. } => open,
            Step::Asking | Step::Fetching { .. } => &self.asked,
        };
        let silent = open.iter().filter(|(_, state)| **state != Asked::Heard);
        let mut silent: Vec<Name> = silent.map(|(holder, _)| holder.name.clone()).collect();
        if matches!(self.task, Task::List) && !self.asked.is_empty() {
            return Ok(self.all_left(silent, cx));
        }
        let reserved = self.pick().filter(|_| self.wanted != Wanted::Unhindered);
        let writer = reserved.map(|pick| pick.member.clone());
        Err(match silent.pop().or(writer) {
            Some(name) => LedgerError::Silent(name),
            None => LedgerError::NoQuorum,
        })
    }
}

fn waiting(to: impl IntoIterator<Item = Holder>) -> BTreeMap<Holder, Asked> {
    let due = |holder| (holder, Asked::Again(Time::ZERO));
    to.into_iter().map(due).collect()
}
