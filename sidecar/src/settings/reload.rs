//! Which settings a running agent can change.

use super::file::{self, Scope};
use super::{Access, Settings, SettingsError, TABLE, merge, problem};

/// The settings that a reload applies. [`Settings::take_reloadable`] has the same list.
const RELOADABLE: [&str; 22] = [
    "log_level",
    "tags",
    "key_file",
    "key_grace",
    "plaintext",
    "read_users",
    "read_groups",
    "app_users",
    "app_groups",
    "app_rights",
    "allow_users",
    "allow_groups",
    "http_hosts",
    "consul_write_from",
    "check_subnets",
    "service_dir",
    "restart_grace",
    "outage_tolerance",
    "termination_grace",
    "lease",
    "stall_timeout",
    "suspicion",
];

/// The settings that decide who can reach a listener, and the reloadable ones that guard it.
const GUARDS: [(&str, &[&str]); 4] = [
    ("bind", &["key_file", "plaintext"]),
    ("socket_mode", &["read_users", "read_groups"]),
    ("socket_group", &["read_users", "read_groups"]),
    ("consul_http", &["consul_write_from"]),
];

impl Settings {
    /// Reads the file again, and merges it with the original flags and variables.
    pub(crate) fn reload(&self) -> Result<Settings, SettingsError> {
        let mut problems = Vec::new();
        let mut layers = self.given.clone();
        if let Some(path) = &layers.config {
            layers.file = file::read(path, Scope::Agent, &mut problems);
        }
        let mut settings = merge(layers, &mut problems);
        settings.parent = self.parent;
        problem::into_result(problems).map(|()| settings)
    }

    /// The settings that have changed in the file but take effect only after a restart.
    pub(crate) fn waiting_for_restart(&self, reloaded: &Settings) -> Vec<&'static str> {
        let changed = self.changed_in(reloaded);
        changed.filter(|name| !RELOADABLE.contains(name)).collect()
    }

    /// Refuses to change the guard of a listener whose own change is `waiting` for a restart. A
    /// file that binds to loopback and drops the key would otherwise open the old address to all.
    pub(crate) fn check_partial_reload(
        &self,
        reloaded: &Settings,
        waiting: &[&str],
    ) -> Result<(), String> {
        for (listener, guards) in GUARDS {
            if waiting.contains(&listener)
                && let Some(guard) = self.changed_in(reloaded).find(|name| guards.contains(name))
            {
                return Err(format!(
                    "the change of {guard} may rely on that of {listener}, which needs a restart; \
                     restart the agent"
                ));
            }
        }
        Ok(())
    }

    /// The settings whose line in the file has changed, with an effect on their value.
    fn changed_in(&self, reloaded: &Settings) -> impl Iterator<Item = &'static str> {
        let (before, after) = (&self.given.file, &reloaded.given.file);
        let changed = TABLE.iter().filter(move |setting| {
            before.texts(setting.name).ne(after.texts(setting.name))
                && self.value(setting) != reloaded.value(setting)
        });
        changed.map(|setting| setting.name)
    }

    /// Takes what a reload has applied, so that the next instance in this process does not return
    /// to the settings of the start.
    pub(crate) fn take_reloadable(&mut self, reloaded: Settings) {
        for name in RELOADABLE {
            self.given.file.copy_from(&reloaded.given.file, name);
        }
        self.log_level = reloaded.log_level;
        self.tags = reloaded.tags;
        self.key_file = reloaded.key_file;
        self.key_grace = reloaded.key_grace;
        self.plaintext = reloaded.plaintext;
        self.access = Access {
            mode: self.access.mode,
            group: self.access.group.take(),
            ..reloaded.access
        };
        self.app_users = reloaded.app_users;
        self.app_groups = reloaded.app_groups;
        self.app_rights = reloaded.app_rights;
        self.rights = reloaded.rights;
        self.http_hosts = reloaded.http_hosts;
        self.consul_write_from = reloaded.consul_write_from;
        self.check_subnets = reloaded.check_subnets;
        self.service_dir = reloaded.service_dir;
        self.services = reloaded.services;
        self.restart_grace = reloaded.restart_grace;
        self.tolerance = reloaded.tolerance;
        self.swim.lease = reloaded.swim.lease;
        self.swim.stall_timeout = reloaded.swim.stall_timeout;
        self.swim.suspicion = reloaded.swim.suspicion;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_text(text: &str) -> Settings {
        Settings::of_text("muster.toml".as_ref(), text).expect(text)
    }

    #[test]
    fn the_next_instance_takes_exactly_the_reloadable_settings() {
        let services = tempfile::tempdir().unwrap();
        let reloaded = of_text(&format!(
            "log_level = 'warn'\ntags.a = 'b'\nkey_file = 'k'\nkey_grace = '1s'\n\
             plaintext = 'accept'\nread_users = 1\nread_groups = 2\napp_users = 3\napp_groups = 4\n\
             app_rights = '3 lock:a'\nallow_users = 5\nallow_groups = 6\nhttp_hosts = 'a'\n\
             consul_write_from = '::1'\ncheck_subnets = '::2'\nservice_dir = {:?}\n\
             restart_grace = '1s'\noutage_tolerance = '9s'\ntermination_grace = '3s'\nlease = '4s'\n\
             stall_timeout = '11s'\nsuspicion = '12s'\nname = 'other'\nsocket_mode = '0600'",
            services.path()
        ));
        let mut settings = of_text("");
        settings.take_reloadable(reloaded.clone());
        assert_eq!(settings.tags.value("a"), Some("b"));
        let differs = |one: &Settings, other: &Settings| {
            let settings = TABLE.iter();
            let settings = settings.filter(|setting| one.value(setting) != other.value(setting));
            Vec::from_iter(settings.map(|setting| setting.name))
        };
        assert_eq!(differs(&settings, &reloaded), ["name", "socket_mode"]);
        // The value of `tags` is not one value.
        assert_eq!(differs(&settings, &of_text("")).len(), RELOADABLE.len() - 1);
    }

    #[test]
    fn another_spelling_of_the_same_value_needs_no_restart() {
        let waiting = of_text("period = '1m'").waiting_for_restart(&of_text(
            "period = '60s'\ncluster = 'muster'\nrings = 2\nallow_users = 1",
        ));
        assert_eq!(waiting, ["rings"]);
    }

    #[test]
    fn a_guard_is_not_lifted_before_its_listener_has_changed() {
        for (before, after, is_refused) in [
            ("bind = '0.0.0.0'\nkey_file = 'k'", "", true),
            ("socket_mode = '0666'\nread_users = 1", "", true),
            (
                "consul_http = '::'",
                "consul_http = '::1'\nconsul_write_from = '::/0'",
                true,
            ),
            ("socket_mode = '0666'\nallow_users = 1", "", false),
            ("read_users = 1", "", false),
        ] {
            let (before, after) = (of_text(before), of_text(after));
            let result = before.check_partial_reload(&after, &before.waiting_for_restart(&after));
            assert_eq!(result.is_err(), is_refused, "{result:?}");
        }
    }
}
