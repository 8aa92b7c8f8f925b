//! Converts between the agent's `CLOCK_BOOTTIME` and that of a client in another time namespace.

use hyper::header::{HeaderMap, HeaderValue};

use crate::api::error::ApiError;
use crate::clock::since_boot;

/// In a request: the offset of the client's time namespace, in nanoseconds.
const OFFSET: &str = "muster-clock-offset";

/// In a response: the current time on the client's clock, as the agent computes it, in seconds.
const NOW: &str = "muster-clock";

/// The boot clock of a client. One that does not send its offset is taken to share the agent's.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClientClock {
    seconds_ahead: f64,
}

impl ClientClock {
    pub(crate) fn of(request: &HeaderMap) -> Result<ClientClock, ApiError> {
        let Some(value) = request.get(OFFSET) else {
            return Ok(ClientClock::default());
        };
        let nanos = value
            .to_str()
            .ok()
            .and_then(|text| text.parse::<i64>().ok());
        let nanos = nanos.ok_or_else(|| {
            ApiError::invalid(format!(
                "Muster-Clock-Offset must be a whole number of nanoseconds, not {value:?}"
            ))
        })?;
        let ahead = i128::from(nanos) - muster_peer::boot_clock_offset();
        Ok(ClientClock {
            seconds_ahead: ahead as f64 / 1e9,
        })
    }

    /// A reading of the agent's clock as one of the client's.
    pub(crate) fn convert(self, seconds: f64) -> f64 {
        seconds + self.seconds_ahead
    }

    /// A reading of the client's clock as one of the agent's.
    pub(crate) fn convert_back(self, seconds: f64) -> f64 {
        seconds - self.seconds_ahead
    }

    pub(crate) fn now(self) -> f64 {
        self.convert(since_boot().as_secs_f64())
    }

    /// Lets the client check that the conversion is right.
    pub(crate) fn stamp(self, response: &mut HeaderMap) {
        let now = HeaderValue::try_from(format!("{:.6}", self.now()));
        response.insert(NOW, now.expect("a number is a valid header value"));
    }
}
