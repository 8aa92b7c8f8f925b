use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Wake;
use std::time::Duration;

use super::*;
use crate::api::testing::{ORIGIN, World};

fn log(capacity: usize, published: usize) -> EventLog {
    let event = World::new(1).some_event();
    let mut log = EventLog::new(ORIGIN, capacity);
    for _ in 0..published {
        log.publish(event.clone());
    }
    log
}

fn text_after(log: &EventLog, seq: u64, types: &Types, limit: usize) -> Result<(String, u64), Gap> {
    let mut chunk = Vec::new();
    let seen = log.copy_after(seq, types, &mut chunk, limit)?;
    Ok((String::from_utf8(chunk).expect("text"), seen))
}

#[test]
fn cursors_are_dense_from_one() {
    let event = World::new(1).some_event();
    let mut log = log(10, 0);
    assert_eq!(log.cursor().to_string(), format!("{ORIGIN}.0"));
    for seq in 1..=3 {
        assert_eq!(log.publish(event.clone()).cursor, format!("{ORIGIN}.{seq}"));
    }
}

#[test]
fn a_frame_is_one_message_with_one_line_of_data() {
    let mut event = World::new(1).some_event();
    event.member.tags.insert("a".into(), "two\nlines\r".into());
    let mut log = EventLog::new(ORIGIN, 10);
    log.publish(event);
    let (text, _) = text_after(&log, 0, &Types::all(), usize::MAX).expect("kept");
    let lines: Vec<&str> = text.split('\n').collect();
    assert_eq!(lines.len(), 5);
    assert_eq!(lines[0], format!("id: {ORIGIN}.1"));
    assert_eq!(lines[1], "event: member-updated");
    let data = lines[2].strip_prefix("data: ").expect("data");
    let decoded: Event = serde_json::from_str(data).expect("an event");
    assert_eq!(Some(&decoded), log.last.as_ref());
    assert_eq!(lines[3..], ["", ""]);
}

#[test]
fn a_stream_resumes_only_from_a_cursor_in_the_buffer() {
    let log = log(10, 25);
    let resume = |origin, seq| log.resume(Cursor { origin, seq });
    assert_eq!(resume(ORIGIN, 25), Ok(25));
    assert_eq!(resume(ORIGIN, 15), Ok(15));
    assert_eq!(resume(ORIGIN, 14), Err(Gap::TooOld));
    assert_eq!(resume(ORIGIN, 0), Err(Gap::TooOld));
    assert_eq!(resume(ORIGIN, 26), Err(Gap::Unknown));
    assert_eq!(resume(ORIGIN + 1, 25), Err(Gap::OtherOrigin));
}

#[test]
fn a_chunk_stops_at_its_limit_and_the_next_continues() {
    let log = log(10, 10);
    let (all, seen) = text_after(&log, 0, &Types::all(), usize::MAX).expect("kept");
    assert_eq!(seen, 10);
    let (mut joined, mut seq, mut chunks) = (String::new(), 0, 0);
    while seq < 10 {
        let (text, seen) = text_after(&log, seq, &Types::all(), 1000).expect("kept");
        joined.push_str(&text);
        seq = seen;
        chunks += 1;
    }
    assert_eq!(joined, all);
    assert!(chunks > 2, "{chunks}");
}

#[test]
fn a_filter_matches_its_types_and_reset() {
    let types = Types::parse("member-left, member-suspect").expect("known");
    let wants = |types: &Types, kind| types.wants(format!("id: 1.1\nevent: {kind}\n").as_bytes());
    assert!(wants(&types, "member-left") && wants(&types, "member-suspect"));
    assert!(wants(&types, "reset") && !wants(&types, "member-updated"));
    assert!(wants(&Types::all(), "member-updated") && !wants(&Types::all(), "endpoint-ended"));
    assert_eq!(Types::parse("member-left,"), Err(String::new()));
    assert_eq!(Types::parse("member-lost"), Err("member-lost".to_owned()));
    let log = log(10, 5);
    assert_eq!(
        text_after(&log, 2, &types, usize::MAX),
        Ok((String::new(), 5))
    );
}

#[test]
fn the_log_is_bounded_in_events_and_bytes() {
    let log = log(100, 1000);
    let bytes = log.recent.iter().map(|frame| frame.len()).sum();
    assert_eq!(log.kept(), (100, bytes));
    let event = World::new(1).some_event();
    let mut log = EventLog::new(ORIGIN, 65_536);
    assert_eq!(log.max_bytes, LOG_BYTES);
    log.max_bytes = 10_000;
    for _ in 0..40 {
        log.publish(event.clone());
        assert!(log.kept().1 <= 10_000);
    }
    assert!(log.len() > 10);
    let first = Cursor {
        origin: ORIGIN,
        seq: 0,
    };
    assert_eq!(log.resume(first), Err(Gap::TooOld));
}

/// Endless events about five members, at irregular times.
fn busy_cluster() -> impl Iterator<Item = Event> {
    let (model, mut dice) = (World::new(1).some_event(), fastrand::Rng::with_seed(1));
    let mut now = std::time::UNIX_EPOCH + Duration::from_secs(1_767_225_600);
    let mut incarnations = [0; 5];
    std::iter::repeat_with(move || {
        let (mut event, number) = (model.clone(), dice.usize(..5));
        now += Duration::from_millis(dice.u64(..200));
        incarnations[number] += 1;
        event.kind = ["member-updated", "app-up", "app-down"][dice.usize(..3)].into();
        event.time = humantime::format_rfc3339_millis(now).to_string();
        event.member.name = format!("db{number}");
        event.member.instance = 1_767_225_600_000_000 + 7_654_321 * number as u64;
        event.member.incarnation = incarnations[number];
        event.member.rtt_us = Some(dice.u64(150..400));
        event
    })
}

#[test]
fn a_full_buffer_takes_about_a_megabyte_with_default_settings() {
    let mut log = EventLog::new(ORIGIN, 65_536);
    for event in busy_cluster().take(70_000) {
        log.publish(event);
    }
    let (events, bytes) = log.kept();
    assert_eq!(events, 65_536);
    assert!(bytes < 1 << 20, "{bytes} bytes");
}

#[test]
fn compressed_events_are_read_back_unchanged_from_every_cursor() {
    let odd = ["", "007", "999999999", "1234567890", "-1.5e3", "\u{1}\t9é"];
    let large = "x9".repeat(BLOCK_BYTES);
    let (mut log, mut frames) = (EventLog::new(ORIGIN, 700), Vec::new());
    for (at, mut event) in busy_cluster().take(1500).enumerate() {
        let value = if at == 900 { &large } else { odd[at % 6] };
        event.member.tags.insert("odd".into(), value.into());
        let event = log.publish(event);
        let text = String::from_utf8(frame(&event.cursor, &event.kind, event));
        frames.push(text.expect("text"));
        assert_eq!(log.oldest().seq as usize, frames.len().saturating_sub(700));
    }
    assert!(log.blocks.len() > 1 && log.blocks[0].last() > 800);
    let all = Types::all();
    assert_eq!(text_after(&log, 799, &all, 1), Err(Gap::TooOld));
    for seq in 800..1500 {
        let expected = (frames[seq as usize].clone(), seq + 1);
        assert_eq!(text_after(&log, seq, &all, 1), Ok(expected));
    }
    let (types, mut joined, mut seq) = (Types::parse("app-up").expect("known"), String::new(), 800);
    while seq < 1500 {
        let (text, seen) = text_after(&log, seq, &types, usize::MAX).expect("kept");
        assert!(seen > seq);
        (joined, seq) = (joined + &text, seen);
    }
    frames.drain(..800);
    frames.retain(|frame| frame.contains("\nevent: app-up\n"));
    assert_eq!(joined, frames.concat());
}

#[test]
fn events_that_do_not_compress_are_bounded_in_bytes() {
    let mut log = EventLog::new(ORIGIN, 65_536);
    log.max_bytes = 400_000;
    let mut dice = fastrand::Rng::with_seed(1);
    for mut event in busy_cluster().take(1000) {
        let noise = std::iter::repeat_with(|| dice.alphabetic()).take(1000);
        event.member.tags.insert("noise".into(), noise.collect());
        log.publish(event);
        assert!(log.kept().1 <= 400_000);
    }
    let oldest = log.oldest().seq;
    assert!((1..800).contains(&oldest), "{oldest}");
    let (text, _) = text_after(&log, oldest, &Types::all(), 1).expect("kept");
    assert!(text.starts_with(&format!("id: {ORIGIN}.{}\n", oldest + 1)));
}

#[test]
fn an_event_wakes_each_waiting_stream_once() {
    struct Count(AtomicUsize);
    impl Wake for Count {
        fn wake(self: Arc<Count>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }
    let count = Arc::new(Count(AtomicUsize::new(0)));
    let waker = Waker::from(count.clone());
    let mut log = log(10, 0);
    let (one, other, gone) = (log.add_reader(), log.add_reader(), log.add_reader());
    for reader in [one, one, one, other, gone] {
        log.wait(reader, &waker);
    }
    log.remove_reader(gone);
    assert_eq!(log.waiting(), 2);
    let event = World::new(1).some_event();
    log.publish(event.clone());
    log.publish(event);
    assert_eq!(count.0.load(Ordering::Relaxed), 2);
    assert_eq!(log.waiting(), 0);
}
