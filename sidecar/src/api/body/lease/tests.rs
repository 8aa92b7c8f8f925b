//! When the response of a lost lease ends.

use std::future::poll_fn;

use smol::channel::unbounded;
use smol::future::poll_once;

use super::*;

/// Longer than any test.
const HOUR: Duration = Duration::from_secs(3600);

#[test]
fn a_resumed_lease_that_is_lost_in_its_first_update_lasts_until_its_end() {
    assert!(!ends_after(Some(Time::ZERO + HOUR), &[Effect::Lost]));
    assert!(ends_after(Some(Time::ZERO), &[Effect::Lost]));
}

#[test]
fn a_renewal_only_lengthens_a_resumed_lease() {
    let (past, future) = (Time::ZERO, Time::ZERO + HOUR);
    for (resumed, renewed) in [(past, future), (future, past)] {
        let effects = [Effect::Renewed(renewed), Effect::Lost];
        assert!(!ends_after(Some(resumed), &effects), "{effects:?}");
    }
}

#[test]
fn a_lease_that_was_never_held_ends_with_its_last_update() {
    assert!(ends_after(None, &[Effect::Lost]));
    assert!(ends_after(None, &[Effect::Finished]));
    assert!(!ends_after(None, &[Effect::Unchanged]));
}

/// A lease whose updates are their own effects.
struct Scripted(Receiver<Effect>);

impl Lease for Scripted {
    type Secret = ();
    type Update = Effect;

    const KIND: LeaseKind = LeaseKind::Lock;

    fn updates(&self) -> Receiver<Effect> {
        self.0.clone()
    }

    fn effect(update: &Effect) -> Effect {
        *update
    }
}

/// Whether the response ends immediately after these updates.
fn ends_after(resumed_until: Option<Time>, effects: &[Effect]) -> bool {
    let (clock, (sender, updates)) = (Clock::start(), unbounded());
    for effect in effects {
        sender.try_send(*effect).expect("the channel is open");
    }
    let client = LeaseClient {
        read_check: None,
        clock: ClientClock::default(),
        keep_alive_interval: HOUR,
        stopping: Stopping::default(),
        receipts: Rc::default(),
        secrets: Rc::new(Secrets::new(crate::agent::resume_key::ResumeKey::generate())),
    };
    let resumption = resumed_until.map(|until| Resumption::Now { secret: (), until });
    let request = LeaseRequest::new(client, resumption);
    smol::block_on(async {
        let opened = LeaseStream::open(request, async |_| Ok(Scripted(updates))).await;
        let mut stream = opened.expect("it has a first update");
        loop {
            match poll_once(poll_fn(|context| stream.poll_step(&clock, context))).await {
                Some(Step::Update(_) | Step::KeepAlive) => {}
                Some(Step::End) => return true,
                None => return false,
            }
        }
    })
}
