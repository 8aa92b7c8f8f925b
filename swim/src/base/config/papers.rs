//! Presets that reproduce the protocols of the SWIM and Lifeguard papers. They run the same code as
//! Muster's own protocol.

use std::time::Duration;

use super::{Config, Mechanisms, NotifySuspects};

impl Config {
    /// SWIM as memberlist ran it for the Lifeguard paper (section V):
    ///
    /// - One random member is probed per second.
    /// - The ack has 500 ms, and then 3 relays and a stream probe have another 500 ms.
    /// - A suspicion lasts a fixed 5 log10(n) s.
    /// - Gossip goes to 3 members every 200 ms.
    /// - An update is sent 12 times, which is 4 log10(n) for 100 to 1,000 members.
    /// - Push-pull runs every 30 s.
    ///
    /// ```
    /// use muster_swim::Config;
    ///
    /// let swim = Config::swim();
    /// assert_eq!(swim.rings, 0, "it pings random members only");
    /// assert!(!swim.parts.verdicts, "nobody decides for all");
    /// ```
    pub fn swim() -> Config {
        Config {
            period: Duration::from_secs(1),
            rings: 0,
            probe_timeout_min: Duration::from_millis(500),
            probe_timeout_max: Duration::from_millis(500),
            suspicion: Duration::from_secs(5),
            suspicion_max_factor: 1,
            confirmations: 0,
            gossip_interval: Duration::from_millis(200),
            gossip_fanout: 3,
            reconnect_interval: Duration::from_secs(3600),
            parts: Mechanisms {
                verdicts: false,
                local_health: false,
                stretch_period: false,
                tell_suspects: NotifySuspects::Nothing,
                stream_probe: true,
                links: false,
                refusals: false,
                push_pull: Some(Duration::from_secs(30)),
                sends: Some(12),
                eager: false,
                pushes: 4,
            },
            ..Config::lan()
        }
    }

    /// SWIM with local-health-aware probing (Lifeguard section IV-A); see the example of
    /// [`Config::lifeguard`].
    pub fn lha_probe() -> Config {
        let mut config = Config::swim();
        config.parts.local_health = true;
        config.parts.stretch_period = true;
        config
    }

    /// SWIM with local-health-aware suspicion (Lifeguard section IV-B). A suspicion starts six
    /// times as long, and three independent confirmations reduce it to the fixed duration. See the
    /// example of [`Config::lifeguard`].
    pub fn lha_suspicion() -> Config {
        Config {
            suspicion_max_factor: 6,
            confirmations: 3,
            ..Config::swim()
        }
    }

    /// SWIM with the buddy system (Lifeguard section IV-C); see the example of
    /// [`Config::lifeguard`].
    pub fn buddy_system() -> Config {
        let mut config = Config::swim();
        config.parts.tell_suspects = NotifySuspects::Pings;
        config
    }

    /// Lifeguard: SWIM with all three extensions.
    ///
    /// ```
    /// use muster_swim::Config;
    ///
    /// let lifeguard = Config::lifeguard();
    /// assert_eq!(lifeguard.parts.local_health, Config::lha_probe().parts.local_health);
    /// assert_eq!(lifeguard.confirmations, Config::lha_suspicion().confirmations);
    /// assert_eq!(lifeguard.parts.tell_suspects, Config::buddy_system().parts.tell_suspects);
    /// ```
    pub fn lifeguard() -> Config {
        Config {
            parts: Mechanisms {
                tell_suspects: NotifySuspects::Pings,
                ..Config::lha_probe().parts
            },
            ..Config::lha_suspicion()
        }
    }

    /// Lifeguard with its tuned parameters, alpha = 2 and beta = 2 (section V-F). A suspicion lasts
    /// between 2 log10(n) s and twice that.
    ///
    /// ```
    /// use muster_swim::Config;
    ///
    /// assert!(Config::lifeguard_tuned().suspicion < Config::lifeguard().suspicion);
    /// ```
    pub fn lifeguard_tuned() -> Config {
        Config {
            suspicion: Duration::from_secs(2),
            suspicion_max_factor: 2,
            ..Config::lifeguard()
        }
    }

    /// SWIM as published in 2002 (section 5): a period of 2 s, one relay, no stream probe, and
    /// updates only piggybacked on pings and acks. A `suspicion` of zero disables the suspicion
    /// mechanism.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use muster_swim::Config;
    ///
    /// let without_suspicion = Config::swim_2002(Duration::ZERO);
    /// assert!(without_suspicion.check().is_empty());
    /// assert!(!without_suspicion.parts.stream_probe);
    /// ```
    pub fn swim_2002(suspicion: Duration) -> Config {
        Config {
            period: Duration::from_secs(2),
            indirect_probes: 1,
            suspicion,
            gossip_interval: Duration::from_secs(10),
            gossip_fanout: 0,
            parts: Mechanisms {
                stream_probe: false,
                sends: None,
                ..Config::swim().parts
            },
            ..Config::swim()
        }
    }
}
