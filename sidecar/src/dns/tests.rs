use std::collections::BTreeSet;

use domain::base::iana::{Opcode, Rcode, Rtype};
use domain::base::{Message, MessageBuilder, Name, ParsedName};
use domain::rdata::AllRecordData;
use muster_swim::CatalogState;

use super::{Responder, Transport, Zone};
use crate::catalog::sample;

type Response = Message<Vec<u8>>;

fn responder(services: &[(&str, u32)]) -> Responder {
    let zone = Zone {
        domain: "muster".to_owned(),
        cluster: "prod".to_owned(),
        ttl: 7,
        only_passing: false,
        server: [192, 0, 2, 53].into(),
    };
    Responder {
        zone,
        catalog: sample::catalog(services),
    }
}

fn query(name: &str, kind: Rtype, edns: Option<u16>) -> Vec<u8> {
    let mut message = MessageBuilder::new_vec().question();
    message.header_mut().set_id(4711);
    message
        .push((Name::vec_from_str(name).expect("a name"), kind))
        .expect("it fits");
    let mut message = message.additional();
    if let Some(size) = edns {
        let opt = message.opt(|opt| {
            opt.set_udp_payload_size(size);
            Ok(())
        });
        opt.expect("it fits");
    }
    message.finish()
}

fn send(responder: &Responder, query: &[u8], transport: Transport) -> Response {
    let response = responder.respond(query, transport).expect("a response");
    let response = Message::from_octets(response).expect("a message");
    assert_eq!(response.header().id(), 4711);
    response
}

fn ask(responder: &Responder, name: &str, kind: Rtype) -> Response {
    send(responder, &query(name, kind, None), Transport::Udp)
}

/// The records of section 0 (answer), 1 (authority) or 2 (additional), as in a zone file.
fn records(response: &Response, section: usize) -> Vec<String> {
    let sections = [
        response.answer(),
        response.authority(),
        response.additional(),
    ];
    let records = sections[section]
        .expect("a section")
        .into_records::<AllRecordData<_, ParsedName<_>>>();
    let text = records.map(|record| {
        let record = record.expect("a record");
        format!(
            "{} {} {}",
            record.owner(),
            record.ttl().as_secs(),
            record.data()
        )
    });
    text.collect()
}

fn answers(response: &Response) -> Vec<String> {
    let mut answers = records(response, 0);
    answers.sort();
    answers
}

#[test]
fn every_form_of_a_name_gets_the_listed_endpoints_in_the_case_of_the_query() {
    let responder = responder(&[("Web", 2)]);
    let forms: [(&str, &[&str]); 11] = [
        ("v1.2.web.service.prod.dc.muster", &["10.0.0.1"]),
        (
            "v1.2.web.service.default.ns.default.ap.prod.dc.muster",
            &["10.0.0.1"],
        ),
        ("_web._tcp.muster", &["10.0.0.1", "10.0.0.2"]),
        ("_web._tcp.prod.muster", &["10.0.0.1", "10.0.0.2"]),
        ("db1.example.org.node.default.ap.muster", &["10.9.9.9"]),
        ("C000020a.addr.prod.muster", &["192.0.2.10"]),
        ("web.service.muster", &["10.0.0.1", "10.0.0.2"]),
        ("wEB.Service.PROD.muster", &["10.0.0.1", "10.0.0.2"]),
        ("v1.2.web.service.muster", &["10.0.0.1"]),
        ("db1.example.org.node.muster", &["10.9.9.9"]),
        ("db1.example.org.node.prod.muster", &["10.9.9.9"]),
    ];
    for (name, addresses) in forms {
        let expected: Vec<_> = addresses
            .iter()
            .map(|ip| format!("{name} 7 {ip}"))
            .collect();
        assert_eq!(answers(&ask(&responder, name, Rtype::A)), expected);
    }
}

#[test]
fn each_srv_target_resolves_and_the_order_varies() {
    let responder = responder(&[("web", 3)]);
    let response = ask(&responder, "_web._tcp.service.muster", Rtype::SRV);
    let mut addresses = BTreeSet::new();
    for answer in answers(&response) {
        let (rest, target) = answer.rsplit_once(' ').expect("a target");
        assert_eq!(rest, "_web._tcp.service.muster 7 1 1 80");
        let resolved = answers(&ask(&responder, target, Rtype::A)).concat();
        assert!(records(&response, 2).contains(&resolved), "{resolved}");
        addresses.insert(resolved.rsplit(' ').next().map(str::to_owned));
    }
    assert_eq!(addresses.len(), 3);
    let first = |_| records(&ask(&responder, "web.service.muster", Rtype::A), 0).remove(0);
    assert_eq!((0..200).map(first).collect::<BTreeSet<_>>().len(), 3);
}

#[test]
fn weights_are_scaled_for_haproxy_and_only_passing_leaves_out_a_warning() {
    let mut responder = responder(&[("weighted", 2)]);
    let weights = |responder: &Responder, domain: &str| {
        let response = ask(
            responder,
            &format!("_weighted._tcp.service.{domain}"),
            Rtype::SRV,
        );
        let weight = |record: &String| record.split(' ').nth(3).unwrap().parse::<u16>().unwrap();
        Vec::from_iter(BTreeSet::from_iter(answers(&response).iter().map(weight)))
    };
    assert_eq!(weights(&responder, "muster"), [1, 10]);
    assert_eq!(weights(&responder, "haproxy.muster"), [256, 2560]);
    responder.zone.only_passing = true;
    assert_eq!(weights(&responder, "muster"), [10]);
}

#[test]
fn only_unknown_names_get_nxdomain_and_negative_answers_have_an_soa() {
    let responder = responder(&[("web", 1), ("down", 0)]);
    let cases = [
        ("web.service.muster", Rtype::AAAA, Rcode::NOERROR),
        ("web.service.muster", Rtype::MX, Rcode::NOERROR),
        ("down.service.muster", Rtype::A, Rcode::NOERROR),
        ("other-tag.web.service.muster", Rtype::A, Rcode::NOERROR),
        ("service.muster", Rtype::A, Rcode::NOERROR),
        ("_tcp.service.muster", Rtype::SRV, Rcode::NOERROR),
        ("example.org.node.muster", Rtype::A, Rcode::NOERROR),
        ("prod.muster", Rtype::A, Rcode::NOERROR),
        ("muster", Rtype::A, Rcode::NOERROR),
        ("_tcp.muster", Rtype::A, Rcode::NOERROR),
        ("dc.muster", Rtype::A, Rcode::NOERROR),
        ("ns.default.ap.prod.dc.muster", Rtype::A, Rcode::NOERROR),
        ("web.service.test.dc.muster", Rtype::A, Rcode::NXDOMAIN),
        ("web.service.other.ns.muster", Rtype::A, Rcode::NXDOMAIN),
        ("_wbe._tcp.muster", Rtype::SRV, Rcode::NXDOMAIN),
        ("c00002.addr.muster", Rtype::A, Rcode::NXDOMAIN),
        ("wbe.service.muster", Rtype::A, Rcode::NXDOMAIN),
        ("db2.node.muster", Rtype::A, Rcode::NXDOMAIN),
        ("000000000000.endpoint.muster", Rtype::A, Rcode::NXDOMAIN),
        ("web.service.test.muster", Rtype::A, Rcode::NXDOMAIN),
    ];
    for (name, kind, rcode) in cases {
        let response = ask(&responder, name, kind);
        assert_eq!(
            (response.header().rcode(), answers(&response)),
            (rcode, vec![]),
            "{name}"
        );
        let soa = records(&response, 1).concat();
        let owner = match rcode {
            Rcode::NXDOMAIN => name.split_once('.').unwrap().1,
            _ => name,
        };
        assert!(
            soa.starts_with(&format!("{owner} 7 ")) && soa.ends_with(" 7"),
            "{name}: {soa}"
        );
    }
}

#[test]
fn an_answer_has_as_many_whole_records_as_fit() {
    let responder = responder(&[("few", 4), ("some", 9), ("many", 100), ("huge", 2000)]);
    // The number of answers and of additional records, and the TC flag.
    let cases = [
        ("few", None, Transport::Udp, (4, 4, false)),
        ("some", None, Transport::Udp, (9, 1, false)),
        ("some", Some(1232), Transport::Udp, (9, 10, false)),
        ("many", None, Transport::Udp, (9, 0, true)),
        ("many", Some(1232), Transport::Udp, (24, 1, true)),
        ("many", Some(u16::MAX), Transport::Udp, (100, 101, false)),
        ("many", None, Transport::Tcp, (100, 100, false)),
    ];
    for (service, edns, transport, expected) in cases {
        let query = query(&format!("{service}.service.muster"), Rtype::SRV, edns);
        let response = send(&responder, &query, transport);
        let counts = response.header_counts();
        assert_eq!(
            (counts.ancount(), counts.arcount(), response.header().tc()),
            expected,
            "{service}"
        );
    }
    let counters = &responder.catalog.counters;
    assert_eq!(
        (counters.dns_truncated.get(), counters.dns_subsets.get()),
        (2, 0)
    );
    let subset = send(
        &responder,
        &query("huge.service.muster", Rtype::SRV, None),
        Transport::Tcp,
    );
    assert!((1000..2000).contains(&answers(&subset).len()));
    assert_eq!(counters.dns_subsets.get(), 1);
}

#[test]
fn the_zone_names_its_server_even_before_the_agent_has_synchronized() {
    let responder = responder(&[]);
    responder
        .catalog
        .update(|snapshot| snapshot.state = CatalogState::Synchronizing);
    let servers = ask(&responder, "muster", Rtype::NS);
    assert!(servers.header().aa());
    assert_eq!(answers(&servers), ["muster 7 ns.muster."]);
    assert_eq!(records(&servers, 2), ["ns.muster 7 192.0.2.53"]);
    assert_eq!(
        answers(&ask(&responder, "ns.muster", Rtype::A)),
        records(&servers, 2)
    );
    let soa = answers(&ask(&responder, "muster", Rtype::SOA)).concat();
    assert!(
        soa.starts_with("muster 7 ns.muster. hostmaster.muster."),
        "{soa}"
    );
}

#[test]
fn members_have_their_tags_and_known_addresses_have_names() {
    let responder = responder(&[("web", 1)]);
    let cases = [
        ("db1.example.org.node.muster", Rtype::TXT, "\"zone=west\""),
        (
            "9.9.9.10.in-addr.arpa",
            Rtype::PTR,
            "db1.Example.org.node.muster.",
        ),
        ("1.0.0.10.in-addr.arpa", Rtype::PTR, "web.service.muster."),
        (
            "20010db8000000000000000000000001.addr.muster",
            Rtype::AAAA,
            "2001:db8::1",
        ),
    ];
    for (name, kind, data) in cases {
        assert_eq!(
            answers(&ask(&responder, name, kind)),
            [format!("{name} 7 {data}")]
        );
    }
    let unknown = ask(&responder, "2.0.0.10.in-addr.arpa", Rtype::PTR);
    assert_eq!(unknown.header().rcode(), Rcode::REFUSED);
}

#[test]
fn no_answer_is_falsely_empty() {
    let responder = responder(&[("web", 1), ("down", 0)]);
    let rcodes = |state| {
        responder.catalog.update(|snapshot| snapshot.state = state);
        [
            "web.service.muster",
            "down.service.muster",
            "new.service.muster",
        ]
        .map(|name| ask(&responder, name, Rtype::A).header().rcode())
    };
    assert_eq!(rcodes(CatalogState::Synchronizing), [Rcode::SERVFAIL; 3]);
    assert_eq!(
        rcodes(CatalogState::Settling),
        [Rcode::NOERROR, Rcode::SERVFAIL, Rcode::SERVFAIL]
    );
    assert_eq!(
        rcodes(CatalogState::Complete),
        [Rcode::NOERROR, Rcode::NOERROR, Rcode::NXDOMAIN]
    );
}

#[test]
fn anything_but_a_query_for_the_zone_is_refused_or_ignored() {
    let responder = responder(&[("web", 1)]);
    let rcode = |query: &[u8]| send(&responder, query, Transport::Udp).header().rcode();
    assert_eq!(rcode(&query("example.org", Rtype::A, None)), Rcode::REFUSED);
    assert_eq!(rcode(&query("muster", Rtype::AXFR, None)), Rcode::REFUSED);
    let valid = query("web.service.muster", Rtype::A, None);
    assert_eq!(rcode(&valid[..valid.len() - 3]), Rcode::FORMERR);
    // The name is a pointer to itself.
    assert_eq!(
        rcode(&[&valid[..12], &[0xc0, 12, 0, 1, 0, 1]].concat()),
        Rcode::FORMERR
    );
    let mut update = valid.clone();
    update[2] = Opcode::UPDATE.to_int() << 3;
    assert_eq!(rcode(&update), Rcode::NOTIMP);
    let response = send(&responder, &valid, Transport::Udp);
    for ignored in [response.as_slice(), &valid[..11]] {
        assert_eq!(responder.respond(ignored, Transport::Udp), None);
    }
}
