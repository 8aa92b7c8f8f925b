//! Presets: the values that the protocol settings start from.

use muster_swim::Config;

use super::layer::Layer;

/// A consistent set of values for the protocol settings.
///
/// Programs may match all variants, so later presets such as `fast` have none.
/// [`Settings::preset_name`](super::Settings::preset_name) covers those too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preset {
    /// [`Config::lan`].
    Lan,
    /// [`Config::wan`].
    Wan,
    /// [`Config::local`].
    Local,
    /// [`Config::swim`].
    Swim,
    /// [`Config::lha_probe`].
    LhaProbe,
    /// [`Config::lha_suspicion`].
    LhaSuspicion,
    /// [`Config::buddy_system`].
    BuddySystem,
    /// [`Config::lifeguard`].
    Lifeguard,
    /// [`Config::lifeguard_tuned`].
    LifeguardTuned,
}

impl Preset {
    /// The variants that an agent accepts.
    pub const ALL: [Preset; 3] = [Preset::Lan, Preset::Wan, Preset::Local];

    /// The presets from the SWIM and Lifeguard papers, which only the simulator accepts.
    pub const PAPERS: [Preset; 6] = [
        Preset::Swim,
        Preset::LhaProbe,
        Preset::LhaSuspicion,
        Preset::BuddySystem,
        Preset::Lifeguard,
        Preset::LifeguardTuned,
    ];

    /// Looks up an agent's preset by name.
    pub fn named(word: &str) -> Option<Preset> {
        let mut all = Preset::ALL.into_iter();
        all.find(|preset| preset.as_str() == word)
    }

    /// Looks up any preset by name, including those of the papers.
    pub fn simulated(word: &str) -> Option<Preset> {
        let mut all = Preset::ALL.into_iter().chain(Preset::PAPERS);
        all.find(|preset| preset.as_str() == word)
    }

    /// The preset's name.
    pub fn as_str(self) -> &'static str {
        match self {
            Preset::Lan => "lan",
            Preset::Wan => "wan",
            Preset::Local => "local",
            Preset::Swim => "swim",
            Preset::LhaProbe => "lha-probe",
            Preset::LhaSuspicion => "lha-suspicion",
            Preset::BuddySystem => "buddy-system",
            Preset::Lifeguard => "lifeguard",
            Preset::LifeguardTuned => "lifeguard-tuned",
        }
    }

    /// The preset's values.
    pub fn config(self) -> Config {
        match self {
            Preset::Lan => Config::lan(),
            Preset::Wan => Config::wan(),
            Preset::Local => Config::local(),
            Preset::Swim => Config::swim(),
            Preset::LhaProbe => Config::lha_probe(),
            Preset::LhaSuspicion => Config::lha_suspicion(),
            Preset::BuddySystem => Config::buddy_system(),
            Preset::Lifeguard => Config::lifeguard(),
            Preset::LifeguardTuned => Config::lifeguard_tuned(),
        }
    }
}

/// Any value of the `preset` setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AnyPreset {
    Listed(Preset),
    /// [`Config::fast`].
    Fast,
}

impl AnyPreset {
    pub(super) const DEFAULT: AnyPreset = AnyPreset::Listed(Preset::Lan);

    /// The presets that an agent accepts. The simulator also accepts those of the `papers`.
    pub(crate) fn all(papers: bool) -> impl Iterator<Item = AnyPreset> {
        let papers = Preset::PAPERS.into_iter().filter(move |_| papers);
        let agents = Preset::ALL.into_iter().map(AnyPreset::Listed);
        agents
            .chain([AnyPreset::Fast])
            .chain(papers.map(AnyPreset::Listed))
    }

    pub(super) fn named(word: &str, papers: bool) -> Option<AnyPreset> {
        AnyPreset::all(papers).find(|preset| preset.as_str() == word)
    }

    /// The preset of the highest layer that has a valid one.
    pub(super) fn of_layers(lowest_first: &[&Layer], papers: bool) -> AnyPreset {
        let mut words = lowest_first.iter().rev().flat_map(|of| of.texts("preset"));
        let chosen = words.find_map(|word| AnyPreset::named(word, papers));
        chosen.unwrap_or(AnyPreset::DEFAULT)
    }

    /// Its variant, or that of the preset from which it is derived.
    pub(super) fn listed(self) -> Preset {
        match self {
            AnyPreset::Listed(preset) => preset,
            AnyPreset::Fast => Preset::Lan,
        }
    }

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            AnyPreset::Listed(preset) => preset.as_str(),
            AnyPreset::Fast => "fast",
        }
    }

    pub(crate) fn config(self) -> Config {
        match self {
            AnyPreset::Listed(preset) => preset.config(),
            AnyPreset::Fast => Config::fast(),
        }
    }
}
