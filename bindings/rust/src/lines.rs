//! An answer that comes as lines of JSON, as long as it lasts.

use std::marker::PhantomData;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::de::DeserializeOwned;

use crate::clock::{ClockCheck, offset_header};
use crate::error::Error;
use crate::http::Request;
use crate::pending::{Pending, Progress};
use crate::waiting::{Awaited, Work};

/// The media type of such an answer.
const LINES: &str = "application/x-ndjson";

/// Longest line: a call has 64 KiB, and each byte may be escaped.
const LINE_BYTES: usize = 512 * 1024;

/// An answer of lines under way, for event loops of one's own:
/// [`Client::begin_lines`](crate::Client::begin_lines) makes one. Its descriptor is readable when
/// [`try_next`](PendingLines::try_next) has something to do, and, while
/// [`is_sending`](PendingLines::is_sending), writable. When it is dropped, the agent hears that
/// nobody reads on.
#[derive(Debug)]
pub struct PendingLines {
    pending: Pending,
    socket: PathBuf,
    /// What is said of one whose answer is none of lines.
    lacks: &'static str,
    clock: ClockCheck,
}

/// What is there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Line<T> {
    /// One more.
    Is(T),
    /// No more will come.
    End,
}

impl PendingLines {
    /// Connects and sends. `None`: the agent's queue of connections is full now.
    pub(crate) fn begin(
        socket: &Path,
        request: &Request<'_>,
    ) -> Result<Option<PendingLines>, Error> {
        let clock = ClockCheck::start();
        let pending = Pending::begin_with(socket, request, &offset_header())?;
        Ok(pending.map(|pending| PendingLines {
            pending,
            socket: socket.to_owned(),
            lacks: "it answers no lines",
            clock,
        }))
    }

    /// Whether the agent has not taken all of the request yet.
    pub fn is_sending(&self) -> bool {
        self.pending.is_sending()
    }

    /// Whether the agent has agreed, as far as was looked by [`try_next`](PendingLines::try_next).
    pub fn is_agreed(&self) -> bool {
        let head = self.pending.head();
        let is_refused = matches!(self.clock, ClockCheck::Differs(_));
        head.is_some_and(|head| head.status == 200 && head.media_type == LINES) && !is_refused
    }

    /// The next line, if one is here: a JSON document. Never waits.
    pub fn try_next(&mut self) -> Result<Option<Line<Vec<u8>>>, Error> {
        loop {
            let progress = self.pending.receive()?;
            if !self.check(progress)? {
                match progress {
                    Progress::Idle => return Ok(None),
                    Progress::More | Progress::Done => continue,
                }
            }
            while let Some(end) = self.pending.body.iter().position(|byte| *byte == b'\n') {
                let mut line: Vec<u8> = self.pending.body.drain(..=end).collect();
                line.truncate(line.trim_ascii_end().len());
                // Empty ones say only that the agent is there.
                if !line.is_empty() {
                    return Ok(Some(Line::Is(line)));
                }
            }
            match progress {
                Progress::Idle => return Ok(None),
                Progress::More if self.pending.body.len() > LINE_BYTES => {
                    return Err(Error::not_muster(&self.socket, "its line has no end"));
                }
                Progress::More => {}
                Progress::Done => return Ok(Some(Line::End)),
            }
        }
    }

    /// Whether the answer has begun; an error when it is not one of lines.
    fn check(&mut self, progress: Progress) -> Result<bool, Error> {
        let Some(head) = self.pending.head() else {
            return Ok(false);
        };
        match head.status {
            200 if head.media_type == LINES => self.clock.verify(head).map(|()| true),
            200 => Err(Error::not_muster(&self.socket, self.lacks)),
            _ if progress == Progress::Done => {
                Err(Error::refusal(&self.socket, head, &self.pending.body))
            }
            _ => Ok(false),
        }
    }
}

impl AsFd for PendingLines {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.pending.as_fd()
    }
}

/// Lines that were asked for, each of which says a `T`.
#[derive(Debug)]
pub(crate) struct Lines<T> {
    lines: PendingLines,
    of: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned> Lines<T> {
    pub(crate) fn socket(&self) -> &Path {
        &self.lines.socket
    }

    /// The next line, if one is here. Never waits.
    pub(crate) fn try_next(&mut self) -> Result<Option<Line<T>>, Error> {
        let line = match self.lines.try_next()? {
            Some(Line::Is(line)) => line,
            Some(Line::End) => return Ok(Some(Line::End)),
            None => return Ok(None),
        };
        let line = serde_json::from_slice(&line);
        line.map(|line| Some(Line::Is(line))).map_err(|error| {
            Error::unreadable(self.socket(), format!("a line cannot be read ({error})"))
        })
    }
}

impl<T> AsFd for Lines<T> {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.lines.as_fd()
    }
}

impl<T: DeserializeOwned> Work for Lines<T> {
    type Output = Line<T>;

    fn advance(&mut self) -> Result<Option<Line<T>>, Error> {
        self.try_next()
    }

    fn awaits(&self) -> Awaited<'_> {
        Awaited::answer_to(Some(&self.lines.pending))
    }

    fn late(&mut self, waited: Duration) -> Error {
        Error::silent(self.socket(), waited)
    }
}

/// A request for lines, until the agent has agreed.
pub(crate) struct Opening<'a, T> {
    socket: &'a Path,
    request: &'a Request<'a>,
    lacks: &'static str,
    lines: Option<PendingLines>,
    of: PhantomData<fn() -> T>,
}

impl<'a, T> Opening<'a, T> {
    /// `lacks` is what is said of one whose answer is none of lines.
    pub(crate) fn new(
        socket: &'a Path,
        request: &'a Request<'a>,
        lacks: &'static str,
    ) -> Opening<'a, T> {
        Opening {
            socket,
            request,
            lacks,
            lines: None,
            of: PhantomData,
        }
    }
}

impl<T: DeserializeOwned> Work for Opening<'_, T> {
    type Output = Lines<T>;

    fn advance(&mut self) -> Result<Option<Lines<T>>, Error> {
        if self.lines.is_none() {
            let begun = PendingLines::begin(self.socket, self.request)?;
            let lacks = self.lacks;
            self.lines = begun.map(|lines| PendingLines { lacks, ..lines });
        }
        let Some(lines) = &mut self.lines else {
            return Ok(None);
        };
        loop {
            let progress = lines.pending.receive()?;
            if lines.check(progress)? {
                let lines = self.lines.take();
                return Ok(lines.map(|lines| Lines {
                    lines,
                    of: PhantomData,
                }));
            }
            if progress == Progress::Idle {
                return Ok(None);
            }
        }
    }

    fn awaits(&self) -> Awaited<'_> {
        Awaited::answer_to(self.lines.as_ref().map(|lines| &lines.pending))
    }

    fn late(&mut self, waited: Duration) -> Error {
        Error::silent(self.socket, waited)
    }
}
