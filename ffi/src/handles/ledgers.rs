//! Requests about ledgers. All have the same type of result, so that one handle serves them.

use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use muster_client::shapes::{self, LeftLedger, LeftLedgers, WrittenLedger};
use muster_client::{Error, LedgerOf, PendingOperation, operations};

use super::Exclusive;
use super::lock::Lock;
use crate::client::Client;
use crate::failure::Failure;
use crate::options::{Builder, Given, OptionId};
use crate::text::{Content, Text};

/// The default of [`OptionId::Copies`].
const COPIES: u64 = 2;

/// A request in progress.
#[derive(Debug)]
pub struct LedgerRequest(pub(crate) Exclusive<Pending>);

/// The names are kept because the responses do not repeat them.
#[derive(Debug)]
pub(crate) enum Pending {
    Write(PendingOperation<WrittenLedger>, String),
    List(PendingOperation<LeftLedgers>),
    Read(PendingOperation<shapes::Ledger>, String, String),
    ReadOfLock(PendingOperation<Vec<u8>>, String),
    /// A request whose result is empty.
    Empty(PendingOperation<()>),
}

/// The result of a request.
#[derive(Debug, Default)]
pub struct Ledgers {
    pub(crate) all: Vec<Ledger>,
    pub(crate) silent: Vec<Text>,
}

/// One version of a ledger.
#[derive(Debug, Default)]
pub struct Ledger {
    pub(crate) member: Option<Text>,
    pub(crate) name: Text,
    pub(crate) instance: u64,
    pub(crate) attachment: u64,
    pub(crate) version: u64,
    pub(crate) copies: u64,
    pub(crate) body: Option<Content>,
}

type Started = Result<LedgerRequest, Failure>;

fn copies(options: &mut Given) -> usize {
    let copies = options.number(OptionId::Copies).unwrap_or(COPIES);
    copies.try_into().unwrap_or(usize::MAX)
}

impl LedgerRequest {
    pub(crate) fn write(client: &Client, name: &str, body: &[u8], mut options: Given) -> Started {
        let copies = copies(&mut options);
        let write =
            operations::write_ledger(name, body, copies, options.number(OptionId::Instance));
        Ok(Pending::Write(options.into_client(client)?.start(&write)?, name.to_owned()).into())
    }

    pub(crate) fn list(client: &Client, options: Given) -> Started {
        let client = options.into_client(client)?;
        Ok(Pending::List(client.start(&operations::left_ledgers())?).into())
    }

    pub(crate) fn find(client: &Client, member: &str, name: &str, mut options: Given) -> Started {
        let of = LedgerOf::new(member, name)
            .maybe(options.number(OptionId::Instance), LedgerOf::in_life)
            .maybe(
                options.number(OptionId::Attachment),
                LedgerOf::of_attachment,
            );
        let read = options
            .into_client(client)?
            .start(&operations::ledger(&of))?;
        Ok(Pending::Read(read, member.to_owned(), name.to_owned()).into())
    }

    pub(crate) fn read(client: &Client, ledger: &Ledger, options: Given) -> Started {
        let read = options
            .into_client(client)?
            .start(&operations::ledger(&ledger.id()?))?;
        Ok(Pending::Read(read, ledger.writer()?.into(), ledger.name.as_str().into()).into())
    }

    pub(crate) fn delete(client: &Client, ledger: &Ledger, options: Given) -> Started {
        let delete = operations::drop_ledger(&ledger.id()?);
        Ok(Pending::Empty(options.into_client(client)?.start(&delete)?).into())
    }

    pub(crate) fn read_of_lock(lock: &Lock, options: Given) -> Started {
        let (guard, client) = (lock.guard()?, options.apply_to(&lock.client)?);
        let read = client.start(&operations::lock_ledger(guard.name(), guard.token()))?;
        Ok(Pending::ReadOfLock(read, guard.name().to_owned()).into())
    }

    pub(crate) fn write_of_lock(lock: &Lock, body: &[u8], mut options: Given) -> Started {
        let (guard, copies) = (lock.guard()?, copies(&mut options));
        let write = operations::write_lock_ledger(guard.name(), guard.token(), body, copies);
        Ok(Pending::Empty(options.apply_to(&lock.client)?.start(&write)?).into())
    }

    pub(crate) fn delete_of_lock(lock: &Lock, options: Given) -> Started {
        let guard = lock.guard()?;
        let delete = operations::delete_lock_ledger(guard.name(), guard.token());
        Ok(Pending::Empty(options.apply_to(&lock.client)?.start(&delete)?).into())
    }

    pub(crate) fn wait(&self, timeout_ms: i64) -> Result<Ledgers, Failure> {
        self.0.wait(timeout_ms, |pending| Ok(pending.take()?))
    }
}

impl From<Pending> for LedgerRequest {
    fn from(pending: Pending) -> LedgerRequest {
        LedgerRequest(Exclusive::new("ledger request", pending))
    }
}

impl Pending {
    fn take(&mut self) -> Result<Option<Ledgers>, Error> {
        let only = |ledger| Ledgers {
            all: vec![ledger],
            silent: Vec::new(),
        };
        Ok(match self {
            Pending::Write(request, name) => request.wait(Duration::ZERO)?.map(|written| {
                only(Ledger {
                    name: Text::new(name.as_str()),
                    instance: written.instance,
                    attachment: written.attachment,
                    version: written.version,
                    copies: written.copies,
                    ..Ledger::default()
                })
            }),
            Pending::List(request) => request.wait(Duration::ZERO)?.map(|list| Ledgers {
                all: list.ledgers.into_iter().map(Ledger::orphaned).collect(),
                silent: list.silent.into_iter().map(Text::new).collect(),
            }),
            Pending::Read(request, member, name) => request.wait(Duration::ZERO)?.map(|read| {
                only(Ledger {
                    member: Some(Text::new(member.as_str())),
                    name: Text::new(name.as_str()),
                    instance: read.instance,
                    attachment: read.attachment,
                    version: read.version,
                    copies: 0,
                    body: Some(Content::new(read.body)),
                })
            }),
            Pending::ReadOfLock(request, name) => request.wait(Duration::ZERO)?.map(|body| {
                only(Ledger {
                    name: Text::new(name.as_str()),
                    body: Some(Content::new(body)),
                    ..Ledger::default()
                })
            }),
            Pending::Empty(request) => request.wait(Duration::ZERO)?.map(|()| Ledgers::default()),
        })
    }
}

impl AsFd for Pending {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Pending::Write(request, _) => request.as_fd(),
            Pending::List(request) => request.as_fd(),
            Pending::Read(request, ..) => request.as_fd(),
            Pending::ReadOfLock(request, _) => request.as_fd(),
            Pending::Empty(request) => request.as_fd(),
        }
    }
}

impl Ledger {
    fn orphaned(left: LeftLedger) -> Ledger {
        Ledger {
            member: Some(Text::new(left.member)),
            name: Text::new(left.name),
            instance: left.instance,
            attachment: left.attachment,
            version: left.version,
            copies: left.copies,
            body: None,
        }
    }

    fn writer(&self) -> Result<&str, Failure> {
        let text = "this ledger names no member: use muster_client_find_ledger, or the \
                    muster_lock functions for that of a lock";
        self.member
            .as_ref()
            .map(Text::as_str)
            .ok_or_else(|| Failure::invalid(text))
    }

    fn id(&self) -> Result<LedgerOf<'_>, Failure> {
        let of = LedgerOf::new(self.writer()?, self.name.as_str());
        Ok(of.in_life(self.instance).of_attachment(self.attachment))
    }
}
