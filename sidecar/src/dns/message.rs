//! Reads a DNS query, and writes its response.

use std::net::IpAddr;
use std::sync::Arc;

use domain::base::iana::{Class, Opcode, OptRcode, Rcode, Rtype};
use domain::base::message_builder::{PushError, StaticCompressor};
use domain::base::{Header, Message, MessageBuilder, Name, Question, Serial, ToName, Ttl};
use domain::rdata::{A, Aaaa, AllRecordData, Ns, Ptr, Soa, Srv, Txt};
use muster_swim::Tags;

use super::zone::{Found, ID_DIGITS, SERVER, Target, Zone};
use crate::catalog::SharedCatalog;

/// The size of a UDP response without EDNS, and the most that a datagram holds.
const UDP_BYTES: u16 = 512;
const DATAGRAM_BYTES: u16 = 65_507;

/// The size of the queries that this server asks for (DNS Flag Day 2020).
const EDNS_BYTES: u16 = 1232;

/// The size of an OPT record without options.
const OPT_BYTES: usize = 11;

type OwnedName = Name<Vec<u8>>;
type Data = AllRecordData<Vec<u8>, OwnedName>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Udp,
    Tcp,
}

/// Answers queries from the shared catalog.
#[derive(Debug)]
pub(crate) struct Responder {
    pub(crate) zone: Zone,
    pub(crate) catalog: Arc<SharedCatalog>,
}

struct Query {
    header: Header,
    /// `None` unless there is exactly one valid question.
    question: Option<Question<OwnedName>>,
    edns: Option<Edns>,
}

#[derive(Clone, Copy)]
struct Edns {
    version: u8,
    /// The largest datagram that the client accepts.
    bytes: u16,
    /// The DO bit, which a response repeats (RFC 3225).
    is_dnssec_ok: bool,
}

#[derive(Default)]
struct Reply {
    is_authoritative: bool,
    /// The records of the queried name.
    answers: Vec<Data>,
    /// The addresses of the targets of SRV and NS records.
    additional: Vec<(OwnedName, Data)>,
    /// Set for a negative answer, with its owner.
    soa: Option<(OwnedName, Data)>,
}

impl Responder {
    /// `None` if the input is not a query.
    pub(crate) fn respond(&self, input: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let query = Query::parse(input)?;
        let (rcode, reply) = self.reply(&query);
        self.catalog.counters.dns[usize::from(rcode.to_int())].increment();
        self.write(&query, (rcode, &reply), transport).ok()
    }

    fn reply(&self, query: &Query) -> (Rcode, Reply) {
        let refused = |rcode| (rcode, Reply::default());
        let question = match &query.question {
            _ if query.header.opcode() != Opcode::QUERY => return refused(Rcode::NOTIMP),
            // The OPT record makes this BADVERS.
            Some(_) if query.has_unknown_edns() => return refused(Rcode::NOERROR),
            Some(question) => question,
            None => return refused(Rcode::FORMERR),
        };
        let kind = question.qtype();
        if ![Class::IN, Class::ANY].contains(&question.qclass())
            || [Rtype::AXFR, Rtype::IXFR].contains(&kind)
        {
            return refused(Rcode::REFUSED);
        }
        let labels = question.qname().iter().filter(|label| !label.is_root());
        let labels: Vec<String> = labels
            .map(|label| String::from_utf8_lossy(label.as_slice()).to_ascii_lowercase())
            .collect();
        let snapshot = self.catalog.snapshot();
        let found = self.zone.find(
            &labels.iter().map(String::as_str).collect::<Vec<_>>(),
            &snapshot,
        );
        let is_empty = found == Found::Unknown || found == Found::Service(Vec::new());
        let asks_for = |wanted| kind == wanted || kind == Rtype::ANY;
        let (mut rcode, mut reply) = (Rcode::NOERROR, Reply::default());
        reply.is_authoritative = true;
        match found {
            Found::Outside => return refused(Rcode::REFUSED),
            // A resolver that cannot prime the zone avoids its server for a while.
            Found::Apex => {
                reply
                    .answers
                    .extend(asks_for(Rtype::SOA).then(|| self.soa()));
                if asks_for(Rtype::NS) {
                    reply.answers.push(Ns::new(self.server()).into());
                    reply
                        .additional
                        .push((self.server(), address(self.zone.server)));
                }
            }
            Found::Fixed(address) => reply.answers = addresses(vec![address], kind),
            _ if snapshot.refusal(is_empty).is_some() => return refused(Rcode::SERVFAIL),
            Found::Unknown => rcode = Rcode::NXDOMAIN,
            Found::Branch => {}
            Found::Host(address, tags) => {
                reply.answers = addresses(vec![address], kind);
                reply
                    .answers
                    .extend(texts(&tags).take_while(|_| asks_for(Rtype::TXT)));
            }
            Found::Service(endpoints) if kind == Rtype::SRV => self.locate(endpoints, &mut reply),
            Found::Service(endpoints) => {
                reply.answers = addresses(
                    endpoints.iter().map(|(_, addr, _)| addr.ip()).collect(),
                    kind,
                );
            }
            // This zone's SOA does not belong into an answer about another.
            Found::Reverse(prefix) => {
                let name = Name::from_chars(prefix.chars().chain(self.zone.domain.chars()));
                let name = name.ok().filter(|_| asks_for(Rtype::PTR));
                reply.answers.extend(name.map(|name| Ptr::new(name).into()));
                return (rcode, reply);
            }
        }
        reply.soa = reply
            .answers
            .is_empty()
            .then(|| (soa_owner(question.qname(), rcode), self.soa()));
        (rcode, reply)
    }

    fn locate(&self, mut endpoints: Vec<Target>, reply: &mut Reply) {
        fastrand::shuffle(&mut endpoints);
        for (id, addr, weight) in endpoints {
            let target = self.name(&match (id, addr.ip()) {
                (Some(id), _) => format!("{id:0ID_DIGITS$x}.endpoint."),
                (None, IpAddr::V4(ip)) => format!("{:08x}.addr.", ip.to_bits()),
                (None, IpAddr::V6(ip)) => format!("{:032x}.addr.", ip.to_bits()),
            });
            reply
                .answers
                .push(Srv::new(1, weight, addr.port(), target.clone()).into());
            reply.additional.push((target, address(addr.ip())));
        }
    }

    fn server(&self) -> OwnedName {
        self.name(&format!("{SERVER}."))
    }

    fn soa(&self) -> Data {
        let [refresh, retry, expire, minimum] =
            [3600, 600, 86_400, self.zone.ttl].map(Ttl::from_secs);
        Soa::new(
            self.server(),
            self.name("hostmaster."),
            Serial(1),
            refresh,
            retry,
            expire,
            minimum,
        )
        .into()
    }

    /// `prefix` is empty or ends with a dot.
    fn name(&self, prefix: &str) -> OwnedName {
        let name = Name::from_chars(prefix.chars().chain(self.zone.domain.chars()));
        name.expect("the settings limit the domain's length")
    }

    /// Writes as many whole records as fit.
    fn write(
        &self,
        query: &Query,
        (rcode, reply): (Rcode, &Reply),
        transport: Transport,
    ) -> Result<Vec<u8>, PushError> {
        let counters = &self.catalog.counters;
        let (limit, incomplete) = match (transport, query.edns) {
            (Transport::Tcp, _) => (u16::MAX, &counters.dns_subsets),
            (Transport::Udp, edns) => {
                let size = edns.map_or(UDP_BYTES, |edns| edns.bytes);
                (
                    size.clamp(UDP_BYTES, DATAGRAM_BYTES),
                    &counters.dns_truncated,
                )
            }
        };
        let target = StaticCompressor::new(Vec::with_capacity(UDP_BYTES.into()));
        let mut message = MessageBuilder::from_target(target).expect("a vector has no limit");
        // The builder's limit is exclusive.
        let limit = usize::from(limit) + 1;
        message.set_push_limit(limit - query.edns.map_or(0, |_| OPT_BYTES));
        let header = message.header_mut();
        header.set_id(query.header.id());
        header.set_qr(true);
        header.set_opcode(query.header.opcode());
        header.set_rd(query.header.rd());
        header.set_cd(query.header.cd());
        header.set_aa(reply.is_authoritative);
        header.set_rcode(rcode);
        let mut questions = message.question();
        query
            .question
            .iter()
            .try_for_each(|question| questions.push(question))?;
        let (mut answers, ttl) = (questions.answer(), self.zone.ttl);
        let mut is_whole = query.question.iter().all(|question| {
            let mut records = reply
                .answers
                .iter()
                .map(|data| (question.qname(), ttl, data));
            records.all(|record| answers.push(record).is_ok())
        });
        let mut authority = answers.authority();
        if let Some((owner, soa)) = &reply.soa {
            is_whole &= authority.push((owner, ttl, soa)).is_ok();
        }
        let mut additional = authority.additional();
        // A client can ask for the addresses that do not fit.
        for (name, data) in reply.additional.iter().take_while(|_| is_whole) {
            if additional.push((name, ttl, data)).is_err() {
                break;
            }
        }
        if !is_whole {
            incomplete.increment();
            additional.header_mut().set_tc(transport == Transport::Udp);
        }
        if let Some(edns) = query.edns {
            additional.set_push_limit(limit);
            additional.opt(|opt| {
                opt.set_udp_payload_size(EDNS_BYTES);
                opt.set_dnssec_ok(edns.is_dnssec_ok);
                if query.has_unknown_edns() {
                    opt.set_rcode(OptRcode::BADVERS);
                }
                Ok(())
            })?;
        }
        Ok(additional.finish().into_target())
    }
}

impl Query {
    fn parse(input: &[u8]) -> Option<Query> {
        // Answering a response could start an endless exchange with another server.
        let message = Message::from_octets(input)
            .ok()
            .filter(|message| !message.header().qr())?;
        let question = message.sole_question().ok();
        Some(Query {
            header: message.header(),
            question: question
                .map(|asked| Question::new(asked.qname().to_name(), asked.qtype(), asked.qclass())),
            edns: message.opt().map(|opt| Edns {
                version: opt.version(),
                bytes: opt.udp_payload_size(),
                is_dnssec_ok: opt.dnssec_ok(),
            }),
        })
    }

    fn has_unknown_edns(&self) -> bool {
        self.edns.is_some_and(|edns| edns.version > 0)
    }
}

/// A resolver may forward or delegate any part of the domain, and BIND rejects an SOA from above
/// that part. So the owner is the name itself, or its parent if it does not exist.
fn soa_owner(name: &OwnedName, rcode: Rcode) -> OwnedName {
    let parent = name
        .iter_suffixes()
        .nth(1)
        .filter(|_| rcode == Rcode::NXDOMAIN);
    parent.map_or_else(|| name.clone(), |parent| parent.to_name())
}

/// The records of the queried type, shuffled and without duplicates.
fn addresses(mut all: Vec<IpAddr>, kind: Rtype) -> Vec<Data> {
    all.retain(|ip| {
        kind == Rtype::ANY || kind == if ip.is_ipv4() { Rtype::A } else { Rtype::AAAA }
    });
    all.sort_unstable();
    all.dedup();
    fastrand::shuffle(&mut all);
    all.into_iter().map(address).collect()
}

fn address(ip: IpAddr) -> Data {
    match ip {
        IpAddr::V4(ip) => A::new(ip).into(),
        IpAddr::V6(ip) => Aaaa::new(ip).into(),
    }
}

/// One record `KEY=VALUE` for each tag (RFC 1464).
fn texts(tags: &Tags) -> impl Iterator<Item = Data> {
    let text = |(key, value)| Txt::build_from_slice(format!("{key}={value}").as_bytes()).ok();
    tags.iter().filter_map(text).map(Data::Txt)
}
