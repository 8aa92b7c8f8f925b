//! Implements hyper's timer interface, which it uses for the timeout of a request's headers.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use hyper::rt::{Sleep, Timer};

/// How long a connection stays open after its timeout is noticed. An agent that was suspended reads
/// the requests that have arrived meanwhile, instead of closing their connections.
const GRACE: Duration = Duration::from_millis(50);

/// The timer of one connection. Setting a smol timer wakes smol's reactor thread, so all requests
/// share one, which is set again only when it fires. Each deadline must be later than the last.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeadTimer(Arc<Mutex<Option<smol::Timer>>>);

struct Sleeping {
    shared: HeadTimer,
    deadline: Instant,
    is_in_grace: bool,
}

impl Timer for HeadTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.sleep_until(Instant::now() + duration)
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        let shared = self.clone();
        Box::pin(Sleeping {
            shared,
            deadline,
            is_in_grace: false,
        })
    }
}

impl Future for Sleeping {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = self.get_mut();
        let mut shared = this.shared.0.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            let now = Instant::now();
            if now >= this.deadline {
                if std::mem::replace(&mut this.is_in_grace, true) {
                    return Poll::Ready(());
                }
                this.deadline = now + GRACE;
            }
            let timer = shared.get_or_insert_with(|| smol::Timer::at(this.deadline));
            ready!(Pin::new(timer).poll(context));
            *shared = None;
        }
    }
}

impl Sleep for Sleeping {}
