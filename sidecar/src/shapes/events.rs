//! Converts events.

use muster_swim::{
    AppDownCause, DeadCause, EventKind, Evidence, Finding, RemovedCause, UnreachableCause,
};

use super::{App, Details, Event, Grounds, apps, member, rfc3339};
use crate::clock::Clock;

/// Converts an event. The cursor stays empty until the event is published.
pub fn event(event: &muster_swim::Event, clock: &Clock) -> Event {
    Event {
        cursor: String::new(),
        time: rfc3339(clock.wall(event.time)),
        kind: event.kind.as_str().into(),
        view: event.view.0,
        epoch: event.epoch.0,
        member: member(&event.member, clock),
        details: details(&event.kind),
    }
}

/// The fields that depend on the event's type.
fn details(kind: &EventKind) -> Details {
    let none = Details::default();
    match kind {
        EventKind::Reachable
        | EventKind::Up
        | EventKind::Left
        | EventKind::Updated
        | EventKind::CoordinatorChanged
        | EventKind::QuorumLost
        | EventKind::SelfReadmitted => none,
        EventKind::AppUp { app, as_was } => of_app(app, as_was),
        EventKind::AppHealth { app, is_now } => of_app(app, is_now),
        EventKind::AppDown {
            app,
            attachment,
            cause,
        } => Details {
            app: Some(app.to_string()),
            attachment: Some(attachment.0),
            ..of_end(*cause)
        },
        EventKind::Degraded { evidence } => Details {
            grounds: evidence.as_deref().map(grounds),
            ..none
        },
        EventKind::Dead { cause } => of_death(cause),
        EventKind::QuorumRegained { recovered } => Details {
            recovered: Some(*recovered),
            ..none
        },
        EventKind::Suspect { by, silence } => Details {
            by: Some(by.to_string()),
            silence: silence.map(|silence| silence.as_str().into()),
            ..none
        },
        EventKind::Unreachable { cause } => of_silence(cause),
        EventKind::SelfRemoved { cause } => match cause {
            RemovedCause::Verdict { view } => Details {
                cause: Some("verdict".into()),
                removed_in: Some(view.0),
                ..none
            },
            RemovedCause::NameTaken { addr, instance } => Details {
                cause: Some("name-taken".into()),
                addr: Some(*addr),
                instance: Some(instance.0),
                ..none
            },
        },
    }
}

fn caused(word: &'static str) -> Details {
    Details {
        cause: Some(word.into()),
        ..Details::default()
    }
}

fn of_app(name: &str, app: &muster_swim::App) -> Details {
    let App { health, note, .. } = apps::app(app);
    Details {
        app: Some(name.to_owned()),
        attachment: Some(app.attachment.0),
        health,
        note,
        ..Details::default()
    }
}

fn of_end(cause: AppDownCause) -> Details {
    let caused = caused(cause.as_str());
    match cause {
        AppDownCause::Ended(ending) => Details {
            status: apps::status_of(ending),
            signal: apps::signal_of(ending),
            ..caused
        },
        AppDownCause::MemberReplaced { instance } => Details {
            instance: Some(instance.0),
            ..caused
        },
        AppDownCause::Unknown | AppDownCause::MemberDead | AppDownCause::MemberLeft => caused,
    }
}

fn of_silence(cause: &UnreachableCause) -> Details {
    match cause {
        UnreachableCause::Timeout { accusers } => Details {
            accusers: Some(accusers.iter().map(ToString::to_string).collect()),
            ..caused("timeout")
        },
        UnreachableCause::Told { by } => Details {
            by: Some(by.to_string()),
            ..caused("told")
        },
        UnreachableCause::Superseded { instance } => Details {
            instance: Some(instance.0),
            ..caused("superseded")
        },
        UnreachableCause::Goodbye => caused("goodbye"),
        UnreachableCause::Verdict => caused("verdict"),
    }
}

fn of_death(cause: &DeadCause) -> Details {
    match cause {
        DeadCause::Convicted { evidence } => Details {
            grounds: Some(grounds(evidence)),
            ..caused("convicted")
        },
        DeadCause::Replaced { instance } => Details {
            instance: Some(instance.0),
            ..caused("replaced")
        },
        DeadCause::Unknown => caused("unknown"),
    }
}

fn grounds(evidence: &Evidence) -> Grounds {
    let mut grounds = Grounds {
        reason: evidence.reason.as_str().into(),
        took_ms: evidence.took_ms,
        ..Grounds::default()
    };
    for testimony in &evidence.testimonies {
        let list = match testimony.finding {
            Finding::Reached => &mut grounds.reached,
            Finding::Unreached(_) => &mut grounds.unreached,
            Finding::NoTestimony => &mut grounds.no_testimony,
        };
        let name = testimony.by.to_string();
        // An accuser can appear twice, because the coordinator may also have asked it.
        if !list.contains(&name) {
            list.push(name);
        }
    }
    grounds
}
