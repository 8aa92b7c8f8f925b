//! The public methods for latency measurements.

use crate::base::Time;
use crate::features::latency::{Latency, LatencyRow, LatencyTicket};
use crate::members::Name;
use crate::node::Node;

/// Latency.
impl Node {
    /// Has these members measure their round-trip times to each other. Only the first
    /// [`LATENCY_MEMBERS`](crate::limits::LATENCY_MEMBERS) are used. [`Node::poll_latency`] returns
    /// one row for each, within three seconds.
    ///
    /// ```
    /// # use muster_swim::doctest::*;
    /// # let (mut node, mut now) = founder()?;
    /// use muster_swim::LatencyRow;
    ///
    /// let ticket = node.measure_latency(&[Name::new("anna")?], now);
    /// drain(&mut node);
    /// assert_eq!(node.poll_latency(), Some((ticket, vec![LatencyRow::Measured(vec![None])])));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn measure_latency(&mut self, members: &[Name], now: Time) -> LatencyTicket {
        self.on_feature(now, |latency: &mut Latency, cx| {
            latency.collect(members, cx)
        })
    }

    /// The next finished measurement. See the example of [`Node::measure_latency`].
    #[must_use]
    pub fn poll_latency(&mut self) -> Option<(LatencyTicket, Vec<LatencyRow>)> {
        self.features.get_mut::<Latency>().poll_result()
    }
}
