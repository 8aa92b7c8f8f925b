use std::cell::RefCell;
use std::rc::Rc;

use smol::future::{block_on, zip};

use super::*;

#[test]
fn a_drop_runs_before_a_request_that_was_queued_earlier() {
    let ((sender, mut jobs), order) = (queue(), Rc::new(RefCell::new(Vec::new())));
    let (of_request, of_drop) = (Rc::clone(&order), Rc::clone(&order));
    let request = sender.request(move |reply, _| {
        of_request.borrow_mut().push("request");
        reply.send(Ok(7));
        Ok(())
    });
    let run = async {
        drop(sender.on_drop(Box::new(move |_| of_drop.borrow_mut().push("drop"))));
        for _ in 0..2 {
            jobs.next().await(Time::ZERO);
        }
    };
    assert_eq!(block_on(zip(request, run)).0, Ok(7));
    assert_eq!(*order.borrow(), ["drop", "request"]);
}

#[test]
fn a_request_fails_if_the_loop_stops_before_its_reply() {
    let ((sender, mut jobs), kept) = (queue(), Rc::new(Cell::new(None::<Reply<()>>)));
    let keeper = Rc::clone(&kept);
    let started = sender.request(move |reply, _| {
        keeper.set(Some(reply));
        Ok(())
    });
    let stop = async {
        jobs.next().await(Time::ZERO);
        jobs.close();
    };
    assert_eq!(block_on(zip(started, stop)).0, Err(CommandError::Stopping));
    assert!(kept.take().is_some_and(|reply| reply.is_abandoned()));
    let late = sender.request::<()>(|_, _| panic!("the loop has stopped"));
    assert_eq!(block_on(late), Err(CommandError::Stopping));
}
