//! Prometheus metrics. One table defines them, for both the responses and the manual.
//!
//! This module counts nothing itself. Each scrape reads values that the node, the event log and the
//! listeners already keep.

mod process;
mod snapshot;
mod table;

use std::fmt;

use muster_swim::Stats;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, prometheus_text, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

use self::snapshot::Snapshot;
use self::table::table;
use super::state::Shared;

/// The two exposition formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exposition {
    /// OpenMetrics 1.0.
    OpenMetrics,
    /// The Prometheus text format 0.0.4, which is the default.
    Prometheus,
}

#[derive(Clone)]
struct Metric {
    /// The name without the suffixes for its unit and type.
    name: &'static str,
    kind: Kind,
    unit: Option<Unit>,
    /// The help text, as a full sentence.
    help: &'static str,
    read: Read,
}

/// The source of a metric's values.
#[derive(Clone, Copy)]
enum Read {
    Of(fn(&Snapshot) -> Samples),
    /// A counter of the node.
    Counter(fn(&Stats) -> u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Counter,
    Gauge,
    Histogram,
    Info,
}

/// The values of a metric.
enum Samples {
    /// The metric does not apply, and is omitted.
    None,
    One(f64),
    /// A label's name, and one sample for each of its values.
    Each(&'static str, Vec<(String, f64)>),
    /// Samples that have several labels each.
    Labeled(Vec<(Vec<(&'static str, String)>, f64)>),
    /// The labels of an info metric.
    Info(Vec<(&'static str, String)>),
    Histogram(Histogram),
}

impl Exposition {
    /// Chooses the format from the request's `Accept` headers (RFC 9110, 12.5.1).
    pub(super) fn negotiate<'a>(accept: impl Iterator<Item = &'a str>) -> Exposition {
        let mut ranges = accept.flat_map(|field| field.split(','));
        match ranges.any(|range| is_wanted(range, "application/openmetrics-text")) {
            true => Exposition::OpenMetrics,
            false => Exposition::Prometheus,
        }
    }

    pub(super) fn media_type(self) -> &'static str {
        match self {
            Exposition::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
            Exposition::Prometheus => prometheus_text::CONTENT_TYPE,
        }
    }
}

/// Whether a media range names this type with a weight other than 0, which means "not acceptable".
fn is_wanted(range: &str, media_type: &str) -> bool {
    let mut parts = range.split(';').map(str::trim);
    let is_it = parts
        .next()
        .is_some_and(|it| it.eq_ignore_ascii_case(media_type));
    let mut weights = parts.filter_map(|parameter| {
        let (key, value) = parameter.split_once('=')?;
        key.trim().eq_ignore_ascii_case("q").then_some(value.trim())
    });
    is_it && !weights.any(|weight| weight.parse() == Ok(0.0))
}

/// Renders the current values of all metrics.
pub(super) fn render(shared: &Shared, exposition: Exposition) -> String {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Snapshot::take(shared)));
    let mut page = String::new();
    let written = match exposition {
        Exposition::OpenMetrics => text::encode(&mut page, &registry),
        Exposition::Prometheus => prometheus_text::encode(&mut page, &registry),
    };
    written.expect("writing to a string cannot fail");
    page
}

impl Collector for Snapshot {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        table().try_for_each(|metric| metric.encode(self, &mut encoder))
    }
}

impl Metric {
    fn encode(&self, snapshot: &Snapshot, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let samples = match self.read {
            Read::Of(read) => read(snapshot),
            Read::Counter(read) => Samples::One(table::real(read(&snapshot.stats))),
        };
        if matches!(samples, Samples::None) {
            return Ok(());
        }
        let unit = self.unit.as_ref();
        let kind = self.kind.metric_type();
        let mut place = encoder.encode_descriptor(self.name, self.help, unit, kind)?;
        match samples {
            Samples::None => Ok(()),
            Samples::One(value) => self.number(value).encode(place),
            Samples::Each(label, list) => list.into_iter().try_for_each(|(word, value)| {
                let labels = [(label, word)];
                self.number(value).encode(place.encode_family(&labels)?)
            }),
            Samples::Labeled(list) => list.into_iter().try_for_each(|(labels, value)| {
                self.number(value).encode(place.encode_family(&labels)?)
            }),
            Samples::Info(labels) => place.encode_info(&labels),
            Samples::Histogram(histogram) => histogram.encode(place),
        }
    }

    fn number(&self, value: f64) -> Number {
        match self.kind {
            Kind::Counter => Number::Counter(ConstCounter::new(value)),
            Kind::Gauge | Kind::Histogram | Kind::Info => Number::Gauge(ConstGauge::new(value)),
        }
    }

    /// The name that a scraper sees.
    #[cfg(test)]
    fn full_name(&self) -> String {
        let unit = self.unit.as_ref().map(|unit| format!("_{}", unit.as_str()));
        let ending = match self.kind {
            Kind::Counter => "_total",
            Kind::Info => "_info",
            Kind::Gauge | Kind::Histogram => "",
        };
        format!("{}{}{ending}", self.name, unit.unwrap_or_default())
    }
}

/// A sample in the form that `prometheus_client` encodes.
enum Number {
    Counter(ConstCounter<f64>),
    Gauge(ConstGauge<f64>),
}

impl Number {
    fn encode(&self, place: prometheus_client::encoding::MetricEncoder<'_>) -> fmt::Result {
        match self {
            Number::Counter(counter) => counter.encode(place),
            Number::Gauge(gauge) => gauge.encode(place),
        }
    }
}

impl Kind {
    fn metric_type(self) -> MetricType {
        match self {
            Kind::Counter => MetricType::Counter,
            Kind::Gauge => MetricType::Gauge,
            Kind::Histogram => MetricType::Histogram,
            Kind::Info => MetricType::Info,
        }
    }
}

#[cfg(test)]
mod tests;
