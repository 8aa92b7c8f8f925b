//! Fetches the coordinator's problems, and keeps a copy of them for the metrics.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use muster_client::shapes::OpenProblem;

use super::HistoryKeeper;
use super::exchange::{Answer, Need};
use crate::history::Condition;
use crate::problems::{self, TRUNCATED};

/// The most pages that are fetched for a client. One has about 80 problems.
const PAGES: usize = 16;

/// The same for the metrics, for which every member asks.
const COPY_PAGES: usize = 4;

/// How old the copy may be, and that if it lacks a service.
const COPY_AGE: (Duration, Duration) = (Duration::from_secs(30), Duration::from_secs(1));

/// The coordinator's last answer.
#[derive(Default)]
pub(super) struct LocalCopy {
    problems: Vec<OpenProblem>,
    requested: Option<Instant>,
}

impl HistoryKeeper {
    /// Asks the coordinator. `None` if it does not answer.
    pub(crate) async fn conditions(&self) -> Option<Vec<OpenProblem>> {
        self.fetch_conditions(PAGES).await
    }

    async fn fetch_conditions(&self, pages: usize) -> Option<Vec<OpenProblem>> {
        let list = collect(pages, |need| self.exchange(need)).await?;
        self.copy.borrow_mut().problems.clone_from(&list);
        Some(list)
    }

    /// The conditions, without waiting. While this agent sees no sign of any, it asks nobody, so
    /// scraping a healthy cluster costs the coordinator nothing.
    pub(crate) fn known_conditions(&self) -> Vec<OpenProblem> {
        let now = self.handle.clock().now();
        if !self.has_quorum() {
            return Vec::new();
        }
        if self.handle.read(|node| node.decides(now)) {
            return self.own_conditions();
        }
        let down = self.handle.read(|node| self.services_down(node, now));
        let (snapshot, mut copy) = (self.catalog.snapshot(), self.copy.borrow_mut());
        copy.problems.retain(|of| {
            let is_down = of.what == Condition::ServiceDown.as_str()
                && !snapshot.serves(of.name.as_deref().unwrap_or_default());
            is_down || of.what == TRUNCATED
        });
        let known: BTreeSet<_> = copy.problems.iter().map(|of| &of.name).collect();
        let has_news = !problems::is_truncated(&copy.problems)
            && down.iter().any(|record| !known.contains(&record.service));
        let age = if has_news { COPY_AGE.1 } else { COPY_AGE.0 };
        if !(down.is_empty() && copy.problems.is_empty())
            && copy.requested.is_none_or(|at| at.elapsed() >= age)
        {
            copy.requested = Some(Instant::now());
            let keeper = self.clone();
            let fetch = async move { drop(keeper.fetch_conditions(COPY_PAGES).await) };
            if let Some(task) = self.handle.spawn(fetch) {
                task.detach();
            }
        }
        copy.problems.clone()
    }
}

/// Joins at most this many pages, and marks the list if there may be more.
async fn collect<F: Future<Output = Option<Answer>>>(
    pages: usize,
    ask: impl Fn(Need) -> F,
) -> Option<Vec<OpenProblem>> {
    let (mut list, mut from) = (Vec::new(), None);
    for _ in 0..pages {
        match ask(Need::Page(from.take())).await {
            Some(Answer::Page(page)) => {
                list.extend(page.problems);
                from = page.next;
                if from.is_none() {
                    return Some(list);
                }
            }
            Some(Answer::Done | Answer::Unknown | Answer::NotLeading) | None => break,
        }
    }
    if list.is_empty() {
        return None;
    }
    list.push(problems::of_truncation());
    Some(list)
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::super::exchange::ROOM;
    use super::*;
    use crate::history::format_time;
    use crate::problems::Pages;

    /// Oldest first, with about 1 KB each.
    fn outages(count: u64) -> Vec<OpenProblem> {
        let outage = |number: u64| {
            let mut problem = OpenProblem::default();
            (problem.what, problem.id) = ("service-down".into(), format!("{number:03}"));
            (problem.since, problem.summary) = (Some(format_time(number / 7)), "x".repeat(900));
            problem
        };
        (0..count).map(outage).collect()
    }

    #[test]
    fn a_list_is_whole_or_says_that_it_is_not_and_has_the_newest() {
        let (all, pages) = (outages(200), Pages::new(outages(200)));
        for (most, fails, is_whole) in [
            (PAGES, false, true),
            (2, false, false),
            (PAGES, true, false),
        ] {
            let ask = |need| {
                let Need::Page(from) = need else {
                    panic!("{need:?}")
                };
                let page = Answer::Page(pages.page(from.as_ref(), ROOM));
                ready((!fails || from.is_none()).then_some(page))
            };
            let list = problems::list(smol::block_on(collect(most, ask)).unwrap(), true);
            assert_eq!((list.complete, list.problems == all), (is_whole, is_whole));
            assert_eq!(list.headline.starts_with("At least"), !is_whole);
            assert!(list.problems.contains(&all[199]));
        }
    }
}
