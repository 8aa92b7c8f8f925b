//! Presets: the values that the protocol settings start from.

use muster_swim::Config;
use strum::IntoStaticStr;

use super::layer::Layer;

/// A consistent set of values for the protocol settings.
///
/// An agent accepts `Lan`, `Wan`, `Local` and `Fast`. The others reproduce the SWIM and Lifeguard
/// papers, and only the simulator accepts them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
#[non_exhaustive]
pub enum Preset {
    /// [`Config::lan`].
    Lan,
    /// [`Config::wan`].
    Wan,
    /// [`Config::local`].
    Local,
    /// [`Config::fast`].
    Fast,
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
    pub(super) const DEFAULT: Preset = Preset::Lan;

    /// The presets that an agent accepts.
    const AGENT: [Preset; 4] = [Preset::Lan, Preset::Wan, Preset::Local, Preset::Fast];

    /// The presets from the SWIM and Lifeguard papers, which only the simulator accepts.
    pub(crate) const PAPERS: [Preset; 6] = [
        Preset::Swim,
        Preset::LhaProbe,
        Preset::LhaSuspicion,
        Preset::BuddySystem,
        Preset::Lifeguard,
        Preset::LifeguardTuned,
    ];

    /// The presets that an agent accepts. The simulator also accepts those of the `papers`.
    pub(crate) fn all(papers: bool) -> impl Iterator<Item = Preset> {
        let papers = Preset::PAPERS.into_iter().filter(move |_| papers);
        Preset::AGENT.into_iter().chain(papers)
    }

    pub(super) fn named(word: &str, papers: bool) -> Option<Preset> {
        Preset::all(papers).find(|preset| preset.as_str() == word)
    }

    /// The preset of the highest layer that has a valid one.
    pub(super) fn of_layers(lowest_first: &[&Layer], papers: bool) -> Preset {
        let mut words = lowest_first
            .iter()
            .rev()
            .flat_map(|layer| layer.texts("preset"));
        let chosen = words.find_map(|word| Preset::named(word, papers));
        chosen.unwrap_or(Preset::DEFAULT)
    }

    /// The preset's name.
    pub(crate) fn as_str(self) -> &'static str {
        self.into()
    }

    /// The preset's values.
    pub(crate) fn config(self) -> Config {
        match self {
            Preset::Lan => Config::lan(),
            Preset::Wan => Config::wan(),
            Preset::Local => Config::local(),
            Preset::Fast => Config::fast(),
            Preset::Swim => Config::swim(),
            Preset::LhaProbe => Config::lha_probe(),
            Preset::LhaSuspicion => Config::lha_suspicion(),
            Preset::BuddySystem => Config::buddy_system(),
            Preset::Lifeguard => Config::lifeguard(),
            Preset::LifeguardTuned => Config::lifeguard_tuned(),
        }
    }
}
