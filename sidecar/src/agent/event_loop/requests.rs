//! Executes client commands. Some are answered immediately, others when the cluster responds.

use std::time::Duration;

use muster_swim::{Lifecycle, Name, Node, Ticket, Time};

use super::{Command, CommandError, EventLoop, Outcome, Request};
use crate::agent::Handle;
use crate::agent::KeyCommand;
use crate::agent::command::{Answer, reply};
use crate::agent::report;

/// The limit on pending requests to the coordinator. The core answers each within seconds.
const MAX_PENDING_REQUESTS: usize = 768;

/// Consistent reads are refused earlier, which leaves room for the operator's commands.
const MAX_PENDING_READS: usize = 512;

impl EventLoop {
    pub(super) fn on_request(&mut self, Request { command, answer }: Request, now: Time) {
        let result = match self.handle.read(|node| node.lifecycle()) {
            Lifecycle::Joining | Lifecycle::Member => match command {
                Command::Leave => return self.leave(answer, now),
                Command::ConfirmView if self.asked.len() >= MAX_PENDING_READS => {
                    Err(CommandError::Busy)
                }
                Command::ConfirmView => {
                    return self.ask(answer, |node| node.confirm_view(now));
                }
                Command::Remove { name, force } => {
                    return self.ask(answer, |node| node.remove(&name, force, now));
                }
                Command::Protocols => return self.ask(answer, |node| node.ask_protocols(now)),
                Command::Keys(KeyCommand::Remove {
                    id,
                    grace: None,
                    force: false,
                }) if !self.current.is_given("key_grace") => {
                    let longest = self.current.key_grace;
                    return self.ask(answer, |node| node.retire_key(id, longest, now));
                }
                Command::Keys(command) => {
                    let change = command.with_grace(self.current.key_grace);
                    return self.ask(answer, |node| node.change_keys(change, now));
                }
                Command::App(_) | Command::Calls(_) | Command::Ledgers(_) | Command::Locks(_) => {
                    // The client may have just dropped an app or a lock of the same name.
                    while let Ok(job) = self.jobs.try_recv() {
                        self.handle.run_job(job, now);
                        self.drain_once();
                    }
                    Request { command, answer }.offer_to_features(&self.handle, now);
                    return;
                }
                Command::SetTag { .. } | Command::RemoveTag { .. } => {
                    unreachable!("tags change through `Handle::change_tags`, which stores them")
                }
                Command::Join { seeds } => self
                    .handle
                    .change(|node| node.join(&seeds, now))
                    .map_err(CommandError::Seed),
                Command::Recover { survivors } => {
                    self.handle.recover(&survivors, Duration::ZERO, now)
                }
            },
            Lifecycle::Leaving if command == Command::Leave => return self.leaving.push(answer),
            Lifecycle::Removed if command == Command::Leave => return self.leave(answer, now),
            Lifecycle::Removed => Err(CommandError::NameLost),
            Lifecycle::Leaving | Lifecycle::Left => Err(CommandError::Stopping),
        };
        reply(&answer, result.map(|()| Outcome::Done));
    }

    /// Starts a request that the core answers later.
    fn ask(&mut self, answer: Answer, question: impl FnOnce(&mut Node) -> Ticket) {
        if self.asked.len() >= MAX_PENDING_REQUESTS {
            return reply(&answer, Err(CommandError::Busy));
        }
        let ticket = self.handle.change(question);
        self.asked.insert(ticket, answer);
    }

    fn leave(&mut self, answer: Answer, now: Time) {
        report::leaving("command", None, self.log.is_some());
        self.leaving.push(answer);
        self.handle.retire(now);
    }
}

impl Handle {
    /// Recovers with a longer wait for earlier leases, which [`Command::Recover`] cannot carry.
    pub(crate) async fn recover_after(
        &self,
        survivors: Vec<Name>,
        wait: Duration,
    ) -> Result<(), CommandError> {
        self.run_in_loop(move |handle, now| {
            handle.check_running()?;
            handle.recover(&survivors, wait, now)
        })
        .await
    }

    /// Logs a warning either way: a decision forced by a minority must be easy to find afterwards.
    fn recover(&self, survivors: &[Name], wait: Duration, now: Time) -> Result<(), CommandError> {
        let names: Vec<&str> = survivors.iter().map(Name::as_str).collect();
        let survivors_text = names.join(",");
        let recovered = self.change(|node| node.recover_after(survivors, wait, now));
        match &recovered {
            Ok(()) => tracing::warn!(survivors = survivors_text, "quorum-recovered-by-operator"),
            Err(error) => tracing::warn!(survivors = survivors_text, %error, "recover-refused"),
        }
        Ok(recovered?)
    }
}
