//! Entry points for the fuzz targets in `tests/fuzz`. Each accepts arbitrary bytes, and asserts the
//! invariants that must hold for every input.

use std::fs::{File, Permissions};
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::{Arc, LazyLock};

use http_body_util::BodyExt as _;
use muster_swim::{KeyId, KeyInfo, Keyring};
use rustix::fs::{MemfdFlags, memfd_create};
use smol::future::{block_on, poll_once};

use crate::agent::{KeyFileError, read_keys, render_keys};
use crate::api::Consul;
use crate::catalog::{SharedCatalog, sample};
use crate::clock::Clock;
use crate::dns::{Responder, Transport, Zone};
use crate::service::{HttpProbe, Origin, Probe, ServiceSpec};
use crate::settings::{Flags, Problem, ServiceFiles, Settings, SettingsError};
use crate::{api, cli};

/// Feeds one connection to the API. The first byte selects the client, and the second selects how
/// the rest is split into chunks.
pub fn http(input: &[u8]) {
    api::fuzz::connection(input);
}

/// Handles a DNS query, a request to Consul's API, or a registration. The first byte selects which.
pub fn discovery(input: &[u8]) {
    static CATALOG: LazyLock<Arc<SharedCatalog>> =
        LazyLock::new(|| sample::catalog(&[("web", 2), ("many", 100), ("down", 0)]));
    match input {
        [0, query @ ..] => dns_query(query, Transport::Udp, &CATALOG),
        [1, query @ ..] => dns_query(query, Transport::Tcp, &CATALOG),
        [2, target @ ..] => drop(consul_request(target, &CATALOG)),
        [3, body @ ..] => registration(body),
        _ => {}
    }
}

/// Applies a filter of Consul's API, and its negation.
pub fn filter(input: &[u8]) {
    static CATALOG: LazyLock<Arc<SharedCatalog>> = LazyLock::new(|| sample::catalog(&[("web", 2)]));
    let count = |filter: &[u8]| {
        let mut target = "/v1/health/service/web?filter=".to_owned();
        target.extend(filter.iter().map(|byte| format!("%{byte:02x}")));
        Some(
            consul_request(target.as_bytes(), &CATALOG)?
                .as_array()?
                .len(),
        )
    };
    let negation = [b"not (", input, b")"].concat();
    if let (Some(selected), Some(others)) = (count(input), count(&negation)) {
        assert_eq!(Some(selected + others), count(b""));
    }
}

fn dns_query(query: &[u8], transport: Transport, catalog: &Arc<SharedCatalog>) {
    let zone = Zone {
        domain: "muster".to_owned(),
        cluster: "prod".to_owned(),
        ttl: 0,
        only_passing: false,
        server: [127, 0, 0, 1].into(),
    };
    let responder = Responder {
        zone,
        catalog: Arc::clone(catalog),
    };
    let Some(response) = responder.respond(query, transport) else {
        return;
    };
    assert_eq!(response[..2], query[..2], "the ID is echoed");
    assert!(transport == Transport::Tcp || response.len() <= 65_507);
    assert_eq!(responder.respond(&response, transport), None);
    let message = domain::base::Message::from_octets(response).expect("a header");
    assert!(message.iter().all(|record| record.is_ok()));
}

/// Returns the document of a successful response.
fn consul_request(target: &[u8], catalog: &Arc<SharedCatalog>) -> Option<serde_json::Value> {
    let request = hyper::Request::get(target)
        .header("host", "localhost")
        .body(())
        .ok()?;
    let consul = Consul {
        identity: sample::identity(),
        confirmations: smol::channel::bounded(1).0,
        writes: crate::api::ConsulWrites::new(smol::channel::bounded(1).0),
        rules: crate::access::CurrentRules::default(),
        catalog: Arc::clone(catalog),
        answers: crate::api::ConsulAnswers::default(),
    };
    // A blocking query has no response yet.
    let response = block_on(poll_once(consul.respond(&request.into_parts().0)));
    let response = response.filter(|response| {
        response.status().is_success() && response.headers()["content-type"] == "application/json"
    })?;
    let Ok(body) = block_on(response.into_body().collect());
    Some(serde_json::from_slice(&body.to_bytes()).expect("valid JSON"))
}

fn registration(body: &[u8]) {
    let fields = serde_json::from_slice(body).unwrap_or_default();
    let own = ServiceSpec::parse("web", &fields, Origin::Api);
    let translated =
        crate::service::consul::service(&fields.into(), Origin::Consul(None)).map(Some);
    for result in [own, translated] {
        let Ok(Some(spec)) = result.inspect_err(|error| assert!(!error.text.is_empty())) else {
            continue;
        };
        assert_eq!(spec.pid_file, None);
        for check in &spec.checks {
            assert!(!matches!(check.probe, Some(Probe::Exec(_))));
            if let Some(Probe::Http(HttpProbe { path, .. })) = &check.probe {
                assert!(path.bytes().all(|byte| byte.is_ascii_graphic()), "{path:?}");
            }
        }
        let again = ServiceSpec::parse(&spec.app, &spec.written(), Origin::Consul(None));
        assert_eq!(
            again.map(|of| of.map(|of| of.written())),
            Ok(Some(spec.written()))
        );
    }
}

/// Parses and validates a scenario file, without running it.
pub fn scenario(input: &[u8]) {
    let file = MemoryFile::new(input);
    match cli::check_only(&file.path) {
        Ok(scenario) => assert_eq!(scenario.check(), [], "an accepted scenario is valid"),
        Err(problems) => assert_valid_problems(&problems, input),
    }
}

/// Loads an agent's settings file.
pub fn settings(input: &[u8]) {
    let file = MemoryFile::new(input);
    match Settings::load_with(Flags::of_file((&file.path).into()), |_| None) {
        Ok(settings) => {
            assert_eq!(
                settings.protocol().check(),
                [],
                "accepted settings are valid"
            );
            settings.doubts();
            let again = settings.reload().expect("the file is the same");
            assert_eq!(format!("{again:?}"), format!("{settings:?}"));
        }
        Err(SettingsError(problems)) => assert_valid_problems(&problems, input),
    }
}

/// Reads a service file in Consul's HCL or JSON.
pub fn consul_file(input: &[u8]) {
    match ServiceFiles::of_hcl(&String::from_utf8_lossy(input)) {
        Ok(files) if files.problems.is_empty() => {}
        Ok(files) => assert_valid_problems(&files.problems, input),
        Err(problem) => assert_valid_problems(&[problem], input),
    }
}

/// Reads a key file, and checks that writing it back preserves the keys.
pub fn key_file(input: &[u8]) {
    let (file, clock) = (MemoryFile::new(input), Clock::start());
    match read_keys(file.path.as_ref(), &clock) {
        Ok(ring) => {
            let text = render_keys(&ring, &clock);
            let file = MemoryFile::new(text.as_bytes());
            let again = read_keys(file.path.as_ref(), &clock).expect("a written key file is valid");
            assert_eq!(outline(&again), outline(&ring));
        }
        Err(
            KeyFileError::Line { line, .. }
            | KeyFileError::Generation { line, .. }
            | KeyFileError::Words { line, .. },
        ) => {
            assert!(line <= input.split(|byte| *byte == b'\n').count());
        }
        Err(KeyFileError::TooLong { .. }) => assert!(input.len() > 16 * 1024),
        Err(
            error @ (KeyFileError::Unreadable { .. }
            | KeyFileError::NoFile { .. }
            | KeyFileError::Open { .. }
            | KeyFileError::Random(_)),
        ) => {
            let is_text = std::str::from_utf8(input).is_ok();
            assert!(!is_text, "valid UTF-8 is readable: {error}");
        }
    }
}

/// The contents of a keyring without its expiry times, which depend on the current time.
fn outline(ring: &Keyring) -> (u64, Vec<(KeyId, bool, bool)>) {
    let key = |info: KeyInfo| (info.id, info.until.is_some(), info.is_new);
    let keys = ring.infos().map(key);
    (ring.generation(), keys.collect())
}

/// Asserts that there is at least one problem, and that every line number is within the file.
fn assert_valid_problems(problems: &[Problem], input: &[u8]) {
    let lines = input.split(|byte| *byte == b'\n').count();
    assert!(!problems.is_empty(), "rejected without a reason");
    for problem in problems {
        let (line, _) = problem.position();
        assert!(line <= lines || line == usize::MAX, "{problem}");
        assert!(!problem.to_string().is_empty());
    }
}

/// An in-memory file.
struct MemoryFile {
    path: String,
    _file: File,
}

impl MemoryFile {
    fn new(text: &[u8]) -> MemoryFile {
        let file = memfd_create("fuzz", MemfdFlags::CLOEXEC).expect("memory for a file");
        let mut file = File::from(file);
        file.write_all(text).expect("memory for a file");
        file.set_permissions(Permissions::from_mode(0o600))
            .expect("the memfd belongs to this process");
        MemoryFile {
            path: format!("/proc/self/fd/{}", file.as_raw_fd()),
            _file: file,
        }
    }
}
