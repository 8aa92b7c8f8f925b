//! Counters, looked up by name because a newer agent may have more of them.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// An agent's counters since it started. They never decrease.
///
/// ```
/// use muster_client::shapes::Counters;
///
/// let stats: Counters = serde_json::from_str(r#"{"late":3,"dropped":{"malformed":7}}"#)?;
/// assert_eq!(stats.get("late"), 3);
/// assert_eq!(stats.get("dropped.malformed"), 7);
/// assert_eq!(stats.get("unknown_counter"), 0);
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Counters(Value);

impl Counters {
    /// Returns a counter by name, or 0 if the agent does not have it. Use `group.name` for a
    /// counter in a group.
    pub fn get(&self, name: &str) -> u64 {
        let found = name
            .split('.')
            .try_fold(&self.0, |place, part| place.get(part));
        found.and_then(Value::as_u64).unwrap_or_default()
    }
}
