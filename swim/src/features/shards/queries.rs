//! The queries of local programs, which go to the coordinator page by page.

use super::message::{Request, Response};
use super::{
    GroupTable, Purpose, ShardAnswer, ShardDetail, ShardError, ShardQuery, ShardTicket, Shards,
    Timer,
};
use crate::base::Time;
use crate::features::calls::CallOutcome;
use crate::features::leases::{COORDINATOR_TIMEOUT, LeaseContext, RESPONSE_TIMEOUT, RETRY};

#[derive(Debug)]
pub(super) struct Pending {
    query: ShardQuery,
    since: Time,
    /// The pages so far, and the row at which the next one starts.
    found: Option<(GroupTable, u32)>,
    with_failures: bool,
    /// The whole answer while its failures are fetched, and the shard at which they continue.
    answer: Option<(ShardAnswer, u32)>,
}

impl Pending {
    fn next_request(&self) -> Request {
        match &self.answer {
            Some((ShardAnswer::Groups(_), _)) => Request::FailingTotals,
            Some((ShardAnswer::Table(table), next)) => {
                let mut shards = table.shards.iter().map(|of| of.shard);
                let first = shards.next().unwrap_or_default();
                Request::Failing {
                    group: table.name.clone(),
                    shards: (first.max(*next), shards.next_back().unwrap_or(first)),
                }
            }
            None => Request::Query {
                query: self.query.clone(),
                from: self.found.as_ref().map_or(0, |(_, next)| *next),
            },
        }
    }
}

impl Shards {
    pub(crate) fn query(
        &mut self,
        query: ShardQuery,
        detail: ShardDetail,
        cx: &mut LeaseContext<'_>,
    ) -> ShardTicket {
        let with_failures = detail == ShardDetail::Failures;
        self.last_ticket += 1;
        let ticket = ShardTicket(self.last_ticket);
        let pending = Pending {
            query,
            since: cx.now,
            found: None,
            with_failures,
            answer: None,
        };
        self.queries.insert(ticket, pending);
        self.send_query(ticket, cx);
        ticket
    }

    pub(super) fn send_query(&mut self, ticket: ShardTicket, cx: &mut LeaseContext<'_>) {
        let Some(pending) = self.queries.get(&ticket) else {
            return;
        };
        let request = pending.next_request();
        match &cx.leader.clone() {
            Some((to, ..)) => self.call(Purpose::Query(ticket), to, &request, RESPONSE_TIMEOUT, cx),
            None => self.on_listed(ticket, Ok(Response::NotLeading), cx),
        }
    }

    pub(super) fn on_listed(
        &mut self,
        ticket: ShardTicket,
        response: Result<Response, &CallOutcome>,
        cx: &mut LeaseContext<'_>,
    ) {
        let Some(pending) = self.queries.get_mut(&ticket) else {
            return;
        };
        let (found, answer) = (pending.found.take(), pending.answer.take());
        let result = match (response, answer, &pending.query) {
            (Ok(Response::Listed { answer, next }), ..) => match (merge(found, answer), next) {
                (ShardAnswer::Table(table), Some(next)) => {
                    pending.found = Some((table, next));
                    return self.send_query(ticket, cx);
                }
                (answer, _) if pending.with_failures => {
                    pending.answer = Some((answer, 0));
                    return self.send_query(ticket, cx);
                }
                (answer, _) => Ok(answer),
            },
            (
                Ok(Response::Failing { shards, next }),
                Some((ShardAnswer::Table(mut table), _)),
                _,
            ) => {
                table.failing.extend(shards);
                if let Some(next) = next {
                    pending.answer = Some((ShardAnswer::Table(table), next));
                    return self.send_query(ticket, cx);
                }
                Ok(ShardAnswer::Table(table))
            }
            (
                Ok(Response::FailingTotals(totals)),
                Some((ShardAnswer::Groups(mut groups), _)),
                _,
            ) => {
                for group in &mut groups {
                    let total = totals.iter().find(|(name, _)| *name == group.name);
                    group.failing = total.map_or(0, |(_, count)| *count);
                }
                Ok(ShardAnswer::Groups(groups))
            }
            (
                Ok(Response::NoSuchGroup),
                _,
                ShardQuery::Table(group) | ShardQuery::Shard(group, _) | ShardQuery::Key(group, _),
            ) => Err(ShardError::NoSuchGroup(group.clone())),
            (Ok(Response::NoSuchShard { count }), _, &ShardQuery::Shard(_, shard)) => {
                Err(ShardError::NoSuchShard { shard, count })
            }
            _ if cx.now.since(pending.since) < COORDINATOR_TIMEOUT => {
                return self.timers.set(Timer::Query(ticket), cx.now + RETRY);
            }
            _ => Err(ShardError::NoCoordinator),
        };
        self.queries.remove(&ticket);
        self.answers.push_back((ticket, result));
    }
}

/// Appends a page to the earlier ones.
fn merge(found: Option<(GroupTable, u32)>, page: ShardAnswer) -> ShardAnswer {
    let ShardAnswer::Table(mut table) = page else {
        return page;
    };
    if let Some((mut found, _)) = found {
        found.shards.append(&mut table.shards);
        found.workers.append(&mut table.workers);
        table = found;
    }
    table
        .workers
        .sort_by(|one, other| one.name.cmp(&other.name));
    ShardAnswer::Table(table)
}
