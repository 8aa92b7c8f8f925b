//! Reads a DNS query, and writes its response.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use domain::base::iana::{Class, Opcode, OptRcode, Rcode, Rtype};
use domain::base::message_builder::{PushError, StaticCompressor};
use domain::base::{Header, Message, MessageBuilder, Name, Question, Serial, ToName, Ttl};
use domain::rdata::{A, Aaaa, AllRecordData, Soa, Srv};

use super::zone::{Found, ID_DIGITS, Zone};
use crate::directory::Directory;

/// The size of a UDP response without EDNS, and the most with it (DNS Flag Day 2020).
const UDP_BYTES: u16 = 512;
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

/// Answers queries from the directory.
#[derive(Debug)]
pub(crate) struct Responder {
    pub(crate) zone: Zone,
    pub(crate) directory: Arc<Directory>,
}

struct Query {
    header: Header,
    /// `None` unless there is exactly one valid question.
    question: Option<Question<OwnedName>>,
    /// The version and the UDP size, if the query uses EDNS.
    edns: Option<(u8, u16)>,
}

#[derive(Default)]
struct Reply {
    /// The records of the queried name.
    answers: Vec<Data>,
    /// The addresses of the SRV targets.
    additional: Vec<(OwnedName, Data)>,
    /// Set for a negative answer.
    soa: Option<Data>,
}

/// How much of a reply is written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    Whole,
    WithoutAdditional,
    /// As many answers as fit.
    Subset,
    /// No records, and the flag that makes the client use TCP.
    Truncated,
}

impl Responder {
    /// `None` if the input is not a query.
    pub(crate) fn respond(&self, input: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let query = Query::parse(input)?;
        let (rcode, reply) = self.reply(&query);
        let counters = &self.directory.counters;
        counters.dns[usize::from(rcode.to_int())].increment();
        let (limit, last_resort, counter) = match (transport, query.edns) {
            (Transport::Tcp, _) => (u16::MAX, Extent::Subset, &counters.dns_subsets),
            (Transport::Udp, edns) => {
                let size = edns.map_or(UDP_BYTES, |(_, size)| size.clamp(UDP_BYTES, EDNS_BYTES));
                (size, Extent::Truncated, &counters.dns_truncated)
            }
        };
        let write = |extent| self.write(&query, (rcode, &reply), extent, limit).ok();
        write(Extent::Whole)
            .or_else(|| write(Extent::WithoutAdditional))
            .or_else(|| {
                counter.increment();
                write(last_resort)
            })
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
        let snapshot = self.directory.snapshot();
        let found = self.zone.find(
            &labels.iter().map(String::as_str).collect::<Vec<_>>(),
            &snapshot,
        );
        let is_empty = found == Found::Unknown || found == Found::Service(Vec::new());
        let (mut rcode, mut reply) = (Rcode::NOERROR, Reply::default());
        match found {
            Found::Outside => return refused(Rcode::REFUSED),
            _ if snapshot.refusal(is_empty).is_some() => return refused(Rcode::SERVFAIL),
            Found::Unknown => rcode = Rcode::NXDOMAIN,
            Found::Apex if kind == Rtype::SOA => reply.answers.push(self.soa()),
            Found::Apex | Found::Branch => {}
            Found::Host(address) => reply.answers = addresses(vec![address], kind),
            Found::Service(endpoints) if kind == Rtype::SRV => reply = self.locations(endpoints),
            Found::Service(endpoints) => {
                reply.answers =
                    addresses(endpoints.iter().map(|(_, addr)| addr.ip()).collect(), kind);
            }
        }
        fastrand::shuffle(&mut reply.answers);
        reply.soa = reply.answers.is_empty().then(|| self.soa());
        (rcode, reply)
    }

    fn locations(&self, endpoints: Vec<(u64, SocketAddr)>) -> Reply {
        let mut reply = Reply::default();
        for (id, addr) in endpoints {
            let target = self.name(&format!("{id:0ID_DIGITS$x}.endpoint."));
            reply
                .answers
                .push(Srv::new(1, 1, addr.port(), target.clone()).into());
            reply.additional.push((target, address(addr.ip())));
        }
        reply
    }

    fn soa(&self) -> Data {
        let [refresh, retry, expire, minimum] =
            [3600, 600, 86_400, self.zone.ttl].map(Ttl::from_secs);
        Soa::new(
            self.name(""),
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

    /// Fails if the response would be longer than `limit`.
    fn write(
        &self,
        query: &Query,
        (rcode, reply): (Rcode, &Reply),
        extent: Extent,
        limit: u16,
    ) -> Result<Vec<u8>, PushError> {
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
        header.set_aa(!reply.answers.is_empty() || reply.soa.is_some());
        header.set_tc(extent == Extent::Truncated);
        header.set_rcode(rcode);
        let mut questions = message.question();
        query
            .question
            .iter()
            .try_for_each(|question| questions.push(question))?;
        let (mut answers, ttl) = (questions.answer(), self.zone.ttl);
        if let Some(question) = query
            .question
            .as_ref()
            .filter(|_| extent != Extent::Truncated)
        {
            let pushed = reply
                .answers
                .iter()
                .try_for_each(|data| answers.push((question.qname(), ttl, data)));
            if extent != Extent::Subset {
                pushed?;
            }
        }
        let mut authority = answers.authority();
        if let Some(soa) = reply.soa.as_ref().filter(|_| extent != Extent::Truncated) {
            authority.push((self.name(""), ttl, soa))?;
        }
        let mut additional = authority.additional();
        for (name, data) in reply.additional.iter().filter(|_| extent == Extent::Whole) {
            additional.push((name, ttl, data))?;
        }
        if query.edns.is_some() {
            additional.set_push_limit(limit);
            additional.opt(|opt| {
                opt.set_udp_payload_size(EDNS_BYTES);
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
            edns: message
                .opt()
                .map(|opt| (opt.version(), opt.udp_payload_size())),
        })
    }

    fn has_unknown_edns(&self) -> bool {
        self.edns.is_some_and(|(version, _)| version > 0)
    }
}

/// The records of the queried type, without duplicates.
fn addresses(mut all: Vec<IpAddr>, kind: Rtype) -> Vec<Data> {
    all.retain(|ip| {
        kind == Rtype::ANY || kind == if ip.is_ipv4() { Rtype::A } else { Rtype::AAAA }
    });
    all.sort_unstable();
    all.dedup();
    all.into_iter().map(address).collect()
}

fn address(ip: IpAddr) -> Data {
    match ip {
        IpAddr::V4(ip) => A::new(ip).into(),
        IpAddr::V6(ip) => Aaaa::new(ip).into(),
    }
}
