//! Benchmark cases that are independent of the implementation.

/// A repeatable piece of work to measure.
pub trait Case {
    /// Prepares the next run. Not measured.
    fn prepare(&mut self);

    /// The measured part.
    fn run(&mut self);

    /// The number of operations per run.
    fn operations(&self) -> usize;

    /// The number of updates per operation, if the operation is a datagram.
    fn updates(&self) -> usize {
        0
    }

    /// Panics unless the runs had the intended effect.
    fn check(&self) {}
}

/// The input of one operation: a datagram, or a sequence of two.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Input {
    /// A ping from a known member, with no gossip on either side.
    Ping,
    /// A ping from a known member, whose ack is filled with gossip.
    Asked,
    /// As many updates as fit, all of them known.
    Known,
    /// As many updates as fit, each a newer incarnation of a known member.
    Newer,
    /// As many updates as fit, each about a member that was not known.
    Joiners,
    /// A new instance of a known member, then its leave message. It enters and leaves the rings.
    ComeAndGo,
}

impl Input {
    /// All of them.
    pub const ALL: [Input; 6] = [
        Input::Ping,
        Input::Asked,
        Input::Known,
        Input::Newer,
        Input::Joiners,
        Input::ComeAndGo,
    ];

    /// The label in the table.
    pub fn as_str(self) -> &'static str {
        match self {
            Input::Ping => "ping and its ack",
            Input::Asked => "ping, its ack full of news",
            Input::Known => "gossip, known",
            Input::Newer => "gossip, newer incarnations",
            Input::Joiners => "gossip, new members",
            Input::ComeAndGo => "a member comes and goes",
        }
    }

    /// Inputs per run. There are few if each one changes the receiver.
    fn batch(self) -> usize {
        match self {
            Input::Ping => 128,
            Input::Asked => FILLED,
            Input::Known => 16,
            Input::Newer => 8,
            Input::Joiners => 1,
            Input::ComeAndGo => 16,
        }
    }
}

/// How many acks a small cluster's gossip can fill before reaching its retransmit limit.
const FILLED: usize = 4;

/// A receiving member, together with the source of its input.
pub trait Receiver {
    /// A member that knows all `members` of its cluster, and has no pending gossip.
    fn new(members: usize) -> Self;

    /// Fresh input, and the number of updates in it.
    fn input(&mut self, input: Input) -> (Vec<Vec<u8>>, usize);

    /// Handles one datagram, and drains the outputs.
    fn take(&mut self, datagram: &[u8]);

    /// Sends all pending gossip.
    fn settle(&mut self);

    /// Resets the receiver to its initial membership.
    fn renew(&mut self);

    /// Panics unless all input was handled as intended.
    fn check(&self);
}

/// One kind of input handled by one receiver.
pub struct DatagramCase<R> {
    receiver: R,
    input: Input,
    members: usize,
    batch: Vec<Vec<Vec<u8>>>,
    updates: usize,
    grown: usize,
}

impl<R: Receiver> DatagramCase<R> {
    /// A case in a cluster of `members`.
    pub fn new(input: Input, members: usize) -> DatagramCase<R> {
        DatagramCase {
            receiver: R::new(members),
            input,
            members,
            batch: Vec::new(),
            updates: 0,
            grown: 0,
        }
    }
}

impl<R: Receiver> Case for DatagramCase<R> {
    fn prepare(&mut self) {
        if self.grown > self.members / 10 {
            self.receiver.renew();
            self.grown = 0;
        }
        self.receiver.settle();
        self.batch.clear();
        if self.input == Input::Asked {
            for _ in 0..FILLED {
                let (datagrams, updates) = self.receiver.input(Input::Newer);
                datagrams
                    .iter()
                    .for_each(|datagram| self.receiver.take(datagram));
                self.updates = updates;
            }
        }
        for _ in 0..self.input.batch() {
            let (datagrams, updates) = self.receiver.input(self.input);
            self.updates = self.updates.max(updates);
            self.batch.push(datagrams);
        }
    }

    fn run(&mut self) {
        for datagram in self.batch.iter().flatten() {
            self.receiver.take(datagram);
        }
        if self.input == Input::Joiners {
            self.grown += self.updates;
        }
    }

    fn operations(&self) -> usize {
        self.input.batch()
    }

    fn updates(&self) -> usize {
        self.updates
    }

    fn check(&self) {
        self.receiver.check();
    }
}
