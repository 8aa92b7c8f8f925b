//! The public methods for ledgers.

use std::time::Duration;

use crate::base::Time;
use crate::features::ledgers::{
    AppId, LedgerAnswer, LedgerError, LedgerHistory, LedgerPick, LedgerTicket, Ledgers, NewLedger,
};
use crate::members::{AppError, AppHealth, Attachment};
use crate::node::Node;

/// Ledgers.
impl Node {
    /// Writes a local program's work in progress, so that it can be read after the program dies.
    /// The write is complete when [`Node::poll_ledger`] answers it: the requested number of other
    /// members then hold a copy.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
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
    /// assert!(node.has_ledger_without_app("web"));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn write_ledger(
        &mut self,
        ledger: NewLedger,
        now: Time,
    ) -> Result<LedgerTicket, LedgerError> {
        self.on_feature(now, |ledgers: &mut Ledgers, cx| ledgers.write(ledger, cx))
    }

    /// Like [`Node::write_ledger`], for a process of an attached app. It fails with
    /// [`LedgerError::Closed`] once that app has ended, even if another has taken its name.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, now) = founder()?;
    /// # use muster_swim::{Ending, LedgerError, NewLedger};
    /// # let (name, body) = (Name::new("web")?, Vec::new());
    /// # let ledger = NewLedger { name, body, copies: 2, instance: None, attachment: None };
    /// node.attach("web", now)?;
    /// drain(&mut node);
    /// let app = node.ledger_history("web").and_then(|of| of.app_id).ok_or("not attached")?;
    /// node.end_app("web", None, Ending::Lost, now)?;
    /// drain(&mut node);
    /// assert_eq!(node.write_app_ledger(app, ledger, now), Err(LedgerError::Closed));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn write_app_ledger(
        &mut self,
        app: AppId,
        ledger: NewLedger,
        now: Time,
    ) -> Result<LedgerTicket, LedgerError> {
        self.on_feature(now, |ledgers: &mut Ledgers, cx| {
            ledgers.write_as(app, ledger, cx)
        })
    }

    /// Notes that nobody will read the answer to a request, which may still take effect. If it is a
    /// write, [`LedgerError::Closed`] is kept for the next one.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, now) = founder()?;
    /// let ticket = node.list_ledgers(now);
    /// drain(&mut node);
    /// node.abandon_ledger_request(ticket);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn abandon_ledger_request(&mut self, ticket: LedgerTicket) {
        self.features.get_mut::<Ledgers>().abandon_write(ticket);
    }

    /// Lists all orphaned ledgers.
    pub fn list_ledgers(&mut self, now: Time) -> LedgerTicket {
        self.on_feature(now, |ledgers: &mut Ledgers, cx| ledgers.list(cx))
    }

    /// Reads a member's last write. If the writer is gone, this closes the ledger.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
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
        self.on_feature(now, |ledgers: &mut Ledgers, cx| ledgers.read(pick, cx))
    }

    /// Deletes a ledger from all its holders, after its work has been taken over.
    pub fn drop_ledger(&mut self, pick: LedgerPick, now: Time) -> LedgerTicket {
        self.on_feature(now, |ledgers: &mut Ledgers, cx| ledgers.delete(pick, cx))
    }

    /// Attaches an app that was attached before the agent restarted, with the health that it had.
    /// It keeps its ledger unless a taker was first; then its writes fail with
    /// [`LedgerError::Closed`]. `history` is the last one from [`Node::ledger_history`].
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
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
        self.enter(now);
        let attachment = step!(self.membership.attach(app, health, note))?;
        self.run_feature(|ledgers: &mut Ledgers, cx| ledgers.resume(app, history, cx));
        Ok(attachment)
    }

    /// What an attached app must present to [`Node::resume_app`], which has an example. It changes
    /// while the app runs.
    pub fn ledger_history(&self, app: &str) -> Option<LedgerHistory> {
        self.features
            .get::<Ledgers>()
            .history(self.membership.me(), app)
    }

    /// Whether this instance has a ledger with this name that belongs to no app. That is so from
    /// its first write until it is deleted; see the example of [`Node::write_ledger`].
    pub fn has_ledger_without_app(&self, name: &str) -> bool {
        self.features.get::<Ledgers>().has_own_without_app(name)
    }

    /// Withholds the ledgers of the attached apps from takers until `grace` after this instance has
    /// ended. Call it before [`Node::leave`]; see the example of [`Node::resume_app`].
    pub fn reserve_ledgers(&mut self, grace: Duration, now: Time) {
        self.on_feature(now, |ledgers: &mut Ledgers, cx| {
            ledgers.reserve_own(grace, cx)
        });
    }

    /// The next answer to a ledger request. There are none unless ledgers are used.
    #[must_use]
    pub fn poll_ledger(&mut self) -> Option<(LedgerTicket, Result<LedgerAnswer, LedgerError>)> {
        self.features
            .get_mut::<Ledgers>()
            .poll_answer(&mut self.shared.stats)
    }
}
