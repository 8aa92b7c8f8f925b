//! The node's ledger API, and the execution of the outputs of [`Ledgers`].

use std::time::Duration;

use super::{Node, Timer};
use crate::agreement::{Surroundings, Ticket};
use crate::calls::Service;
use crate::ledgers::{
    LedgerAnswer, LedgerContext, LedgerError, LedgerHistory, LedgerId, LedgerOutput, LedgerPick,
    LedgerTicket, Ledgers, NewLedger,
};
use crate::members::{App, AppError, AppHealth, Attachment, Instance, Name};
use crate::time::Time;
use crate::wire::Question;

/// The timeout of a ledger request to another member.
const ANSWERS: Duration = Duration::from_secs(3);

impl Node {
    /// Writes a local program's work in progress, so that it can be read after the program dies.
    /// The write is complete when [`Node::poll_ledger`] answers it: the requested number of other
    /// members then hold a copy.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::{LedgerAnswer, NewLedger};
    ///
    /// let ledger = NewLedger {
    ///     name: Name::new("web")?,
    ///     body: b"jobs 4711 4712".to_vec(),
    ///     copies: 2,
    ///     instance: None,
    ///     attachment: None,
    /// };
    /// let ticket = node.write_ledger(ledger, now)?;
    /// drain(&mut node);
    /// // There is no other member to hold a copy.
    /// let (answered, answer) = node.poll_ledger().ok_or("no answer")?;
    /// assert_eq!(answered, ticket);
    /// assert!(matches!(answer?, LedgerAnswer::Written { copies: 0, .. }));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn write_ledger(
        &mut self,
        ledger: NewLedger,
        now: Time,
    ) -> Result<LedgerTicket, LedgerError> {
        self.enter(now);
        let app = self.me.apps.get(ledger.name.as_str());
        let attachment = app
            .filter(|app| app.is_up())
            .map_or(Attachment::default(), |app: &App| app.attachment);
        self.ledgers_do(|ledgers, cx| ledgers.write(ledger, attachment, cx))
    }

    /// Attaches an app that was attached before the agent restarted, with the health that it had.
    /// It keeps its ledger unless a taker was first; then its writes fail with
    /// [`LedgerError::Closed`]. `history` is the last one from [`Node::ledger_history`].
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::{AppHealth, LedgerHistory};
    ///
    /// let mut history = LedgerHistory::default();
    /// history.is_closed = true;
    /// node.resume_app("web", AppHealth::Failing, "no database", history, now)?;
    /// drain(&mut node);
    /// assert!(node.ledger_history("web").is_some_and(|history| history.is_closed));
    /// node.reserve_ledgers(std::time::Duration::from_secs(10), now);
    /// drain(&mut node);
    /// node.leave(now);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn resume_app(
        &mut self,
        app: &str,
        health: AppHealth,
        note: &str,
        history: LedgerHistory,
        now: Time,
    ) -> Result<Attachment, AppError> {
        let attachment = self.attach_as(app, health, note, now)?;
        if let Some(id) = self.ledger_of(app) {
            self.ledgers_do(|ledgers, cx| ledgers.resume(id, history, cx));
        }
        Ok(attachment)
    }

    /// What an attached app must present to [`Node::resume_app`], which has an example. It changes
    /// while the app runs.
    pub fn ledger_history(&self, app: &str) -> Option<LedgerHistory> {
        Some(self.ledgers.history(&self.ledger_of(app)?))
    }

    /// Withholds the ledgers of the attached apps from takers until `grace` after this instance has
    /// ended. Call it before [`Node::leave`]; see the example of [`Node::resume_app`].
    pub fn reserve_ledgers(&mut self, grace: Duration, now: Time) {
        self.enter(now);
        self.ledgers_do(|ledgers, cx| ledgers.reserve_own(grace, cx));
    }

    fn ledger_of(&self, app: &str) -> Option<LedgerId> {
        let attached = self.me.apps.get(app).filter(|app| app.is_up())?;
        Some(LedgerId {
            member: self.me.name.clone(),
            instance: self.me.instance,
            attachment: attached.attachment,
            name: Name::new(app).ok()?,
        })
    }

    /// Lists all orphaned ledgers.
    pub fn list_ledgers(&mut self, now: Time) -> LedgerTicket {
        self.enter(now);
        self.ledgers_do(Ledgers::list)
    }

    /// Reads a member's last write. If the writer is gone, this closes the ledger.
    ///
    /// ```
    /// # use muster_swim::{Config, Identity, Instance, Memory, Name, Node, Tags, Time, VoterKey};
    /// # fn drain(node: &mut Node) {
    /// #     while node.poll_transmit(&mut Vec::new()).is_some() {}
    /// #     while node.poll_action().is_some() {}
    /// #     while node.poll_event().is_some() {}
    /// # }
    /// # let identity = Identity {
    /// #     cluster: Name::new("example")?,
    /// #     name: Name::new("anna")?,
    /// #     addr: "10.0.0.1:7946".parse()?,
    /// #     instance: Instance(1),
    /// #     tags: Tags::default(),
    /// # };
    /// # let memory = Memory::volatile(VoterKey::from_seed(&[7; 32]));
    /// # let mut node = Node::new(Config::lan(), identity, memory, 1, Time::ZERO)?;
    /// # let mut now = Time::ZERO;
    /// # while node.mark().is_none() {
    /// #     now = node.poll_timeout().map_or(now, |deadline| deadline.at);
    /// #     node.handle_timeout(now);
    /// #     drain(&mut node);
    /// # }
    /// use muster_swim::{LedgerError, LedgerPick};
    ///
    /// let (member, name) = (Name::new("anna")?, Name::new("web")?);
    /// let pick = LedgerPick { member, name, instance: None, attachment: None };
    /// node.read_ledger(pick, now);
    /// drain(&mut node);
    /// let (_, answer) = node.poll_ledger().ok_or("no answer")?;
    /// assert!(matches!(answer, Err(LedgerError::None { .. })));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn read_ledger(&mut self, pick: LedgerPick, now: Time) -> LedgerTicket {
        self.enter(now);
        self.ledgers_do(|ledgers, cx| ledgers.read(pick, cx))
    }

    /// Deletes a ledger from all its holders, after its work has been taken over.
    pub fn drop_ledger(&mut self, pick: LedgerPick, now: Time) -> LedgerTicket {
        self.enter(now);
        self.ledgers_do(|ledgers, cx| ledgers.delete(pick, cx))
    }

    /// The next answer to a ledger request. There are none unless ledgers are used.
    #[must_use]
    pub fn poll_ledger(&mut self) -> Option<(LedgerTicket, Result<LedgerAnswer, LedgerError>)> {
        let (ticket, answer) = self.ledgers.poll_answer()?;
        match &answer {
            Ok(LedgerAnswer::Written { .. }) => self.stats.ledgers_written += 1,
            Ok(LedgerAnswer::Read { .. }) => self.stats.ledgers_read += 1,
            Ok(LedgerAnswer::Found { .. } | LedgerAnswer::Dropped) => {}
            Err(_) => self.stats.ledgers_refused += 1,
        }
        Some((ticket, answer))
    }

    /// The number of ledger copies that this node holds for others.
    #[cfg(feature = "sim")]
    pub(crate) fn held_ledgers(&self) -> usize {
        self.ledgers.held()
    }

    /// Runs `act` on the ledger state and executes its outputs.
    pub(super) fn ledgers_do<T>(
        &mut self,
        act: impl FnOnce(&mut Ledgers, &LedgerContext<'_>) -> T,
    ) -> T {
        let mut ledgers = std::mem::take(&mut self.ledgers);
        let context = LedgerContext {
            around: self.around(self.now),
            roster: self.replica.roster(),
        };
        let result = act(&mut ledgers, &context);
        self.ledgers = ledgers;
        for output in self.ledgers.take_outputs() {
            match output {
                LedgerOutput::Call { call_id, to, body } => {
                    let call = |calls: &mut crate::calls::Calls, cx: &Surroundings<'_>| {
                        let to = (&to.name, Some(to.instance));
                        calls.call_internal((Service::Ledgers, call_id), to, (body, ANSWERS), cx);
                    };
                    self.calls_do(call);
                }
                LedgerOutput::Confirm => self.confirm_life(),
            }
        }
        match self.ledgers.poll_timeout() {
            Some(at) => self.set_timer(Timer::Ledgers, at.max(self.now)),
            None => self.timers.cancel(&Timer::Ledgers),
        }
        result
    }

    /// Asks the coordinator for the latest view, on behalf of the ledgers.
    fn confirm_life(&mut self) {
        let ticket = self.ask_for(Question::Current);
        self.ledgers.await_answer(ticket);
        // The answer may already be available.
        self.agree(|_, _| ());
    }

    /// Passes an answer to the ledgers if they requested it, and returns whether they did.
    pub(super) fn takes_answer(&mut self, ticket: Ticket, is_known: bool) -> bool {
        if !self.ledgers.takes_answer(ticket) {
            return false;
        }
        self.ledgers_do(|ledgers, cx| ledgers.handle_confirmed(is_known, cx));
        true
    }

    pub(super) fn on_ledgers_timeout(&mut self) {
        self.ledgers_do(Ledgers::handle_timeout);
    }

    /// Notifies the ledgers of a membership change. `gone` is an instance that has ended.
    pub(super) fn tell_ledgers(&mut self, gone: Option<(&Name, Instance)>) {
        if !self.ledgers.is_idle() || gone.is_some() {
            self.ledgers_do(|ledgers, cx| ledgers.handle_members(gone, cx));
        }
    }

    /// Orphans the ledger of an app that has ended.
    pub(super) fn leave_ledger_behind(&mut self, attachment: Attachment) {
        self.ledgers_do(|ledgers, cx| ledgers.handle_app_gone(attachment, cx));
    }
}
