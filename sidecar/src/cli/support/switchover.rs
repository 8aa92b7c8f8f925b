//! `muster locks --move` and `muster drain --locks`, which wait until the locks have moved.

use std::time::{Duration, Instant};

use humantime::format_duration;
use muster_client::AsyncClient;
use muster_client::shapes::{Lock, LockWaiters};
use smol::Timer;

use super::retry::RETRY_INTERVAL;
use crate::cli::Failure;
use crate::cli::output::table::printable;

/// How long a holder may take to stop by default, and on a drained member.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// The time for a change of coordinator during a move, in addition to the leases.
const MARGIN: Duration = Duration::from_secs(10);

/// Moves a lock, and returns it as it was before and as it is afterwards.
pub(crate) async fn move_lock(
    client: &AsyncClient,
    name: &str,
    to: Option<&str>,
    timeout: Option<Duration>,
) -> Result<(Lock, Lock), Failure> {
    let timeout = match timeout {
        Some(timeout) => timeout,
        None => time_to_stop(client.lock_waiters(name).await.ok().as_ref()),
    };
    let limit = time_limit(client, timeout).await?;
    let (before, since) = (client.move_lock(name, to, timeout).await?, Instant::now());
    let shown = printable(name);
    loop {
        let lock = client.held_lock(name).await;
        let is_late = since.elapsed() > limit;
        match lock {
            Ok(lock) if lock.token > before.token => {
                return match to.filter(|to| Some(*to) != holder(&lock)) {
                    Some(to) => Err(Failure::Message(format!(
                        "{shown} has moved to {} instead of {}, whose waiter has gone, is no longer \
                         eligible, or was not known to a new coordinator; see `muster explain \
                         --lock`, and move it again",
                        printable(holder(&lock).unwrap_or_default()),
                        printable(to)
                    ))),
                    None => Ok((before, lock)),
                };
            }
            // The next holder's command may have finished already.
            Ok(lock) if lock.past.first().map(|past| past.token) > before.token => {
                return Ok((before, lock));
            }
            Ok(lock) if lock.token.is_none() && lock.waiting == 0 && !lock.past.is_empty() => {
                return Err(Failure::Message(format!(
                    "{shown} is free, because its waiter went away while the holder stopped; start \
                     a candidate again"
                )));
            }
            Ok(_) if is_late => {
                return Err(Failure::Message(format!(
                    "{shown} has no new holder after {}; see `muster explain --lock`",
                    format_duration(limit)
                )));
            }
            Err(error) if is_late => return Err(error.into()),
            Ok(_) | Err(_) => Timer::after(RETRY_INTERVAL).await,
        };
    }
}

/// Waits until the locks of a drained member have moved. Returns those that stay, because no
/// waiter can take them.
pub(crate) async fn until_drained(
    client: &AsyncClient,
    member: &str,
) -> Result<Vec<Lock>, Failure> {
    let (margin, since) = (time_limit(client, Duration::ZERO).await?, Instant::now());
    let mut limit = margin;
    loop {
        let mut held = client.locks().await?.locks;
        held.retain(|lock| holder(lock) == Some(member));
        let mut awaited = None;
        for lock in held.iter().filter(|lock| lock.waiting > 0) {
            let list = client.lock_waiters(&lock.name).await?;
            if list
                .waiters
                .iter()
                .any(|of| of.member != member && of.can_take_over())
            {
                limit = limit.max(margin + time_to_stop(Some(&list)));
                awaited = Some(printable(&lock.name));
                break;
            }
        }
        match awaited {
            None => return Ok(held),
            Some(name) if since.elapsed() > limit => {
                return Err(Failure::Message(format!(
                    "this member is drained, but still holds {name} after {}; see `muster explain \
                     --lock`",
                    format_duration(limit)
                )));
            }
            Some(_) => Timer::after(RETRY_INTERVAL).await,
        };
    }
}

fn time_to_stop(list: Option<&LockWaiters>) -> Duration {
    let own = list.and_then(|list| list.stop_timeout_ms);
    STOP_TIMEOUT.max(Duration::from_millis(own.unwrap_or_default()))
}

pub(crate) fn holder(lock: &Lock) -> Option<&str> {
    lock.holder.as_ref().map(|holder| &*holder.member)
}

/// A holder that does not stop in time loses the lock when its lease expires. Its notice may take
/// as long again.
async fn time_limit(client: &AsyncClient, timeout: Duration) -> Result<Duration, Failure> {
    let lease = Duration::from_millis(client.status().await?.longest_lease_ms);
    Ok(timeout + lease * 2 + MARGIN)
}
