//! Loads only the protocol settings, for commands that run the protocol without an agent.

use std::path::Path;

use muster_swim::ProtocolSettings;

use super::file::{self, Scope};
use super::flags::ProtocolFlags;
use super::layer::{self, Layer};
use super::problem::Problem;
use super::{Layers, Preset, Settings, TABLE, apply};

/// Reads the protocol settings in an agent's file, and ignores its other settings.
pub(crate) fn protocol_of_file(path: &Path, problems: &mut Vec<Problem>) -> Layer {
    file::read(path, Scope::ProtocolOfAgent, problems)
}

/// Reads the protocol settings on the command line.
pub(crate) fn protocol_of_flags(flags: &ProtocolFlags) -> Layer {
    layer::from_flags(&flags.values)
}

/// Applies the layers, lowest first, to the preset that they select.
pub(crate) fn merge_protocol(
    lowest_first: &[&Layer],
    problems: &mut Vec<Problem>,
) -> ProtocolSettings {
    let preset = Preset::of_layers(lowest_first, true);
    let mut settings = Settings::of_preset(preset, Layers::default());
    settings.simulated = true;
    let protocol = TABLE.iter().filter(|setting| setting.is_protocol());
    apply(lowest_first, protocol, &mut settings, problems);
    settings.protocol()
}
