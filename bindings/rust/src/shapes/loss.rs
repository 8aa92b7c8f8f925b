//! The packet loss of a member.

use serde::{Deserialize, Serialize};

/// The packet loss of a member, which it has measured with new TCP connections to other members.
///
/// ```no_run
/// # let client = muster_client::Client::find(None)?;
/// if let Some(loss) = client.member("n3")?.loss {
///     println!("{}% of its new connections fail", loss.percent);
/// }
/// # Ok::<(), muster_client::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Loss {
    /// The percentage of its new connections that fail.
    #[cfg_attr(feature = "schema", schemars(range(max = 100)))]
    pub percent: u8,
    /// Whether so many fail that its locks move to other members.
    pub severe: bool,
    /// Up to four members to which its connections fail most often.
    pub peers: Vec<String>,
}
