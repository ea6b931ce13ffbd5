//! The settings that a reload can't apply.

use crate::config::{Config, LimitSettings};
use crate::telemetry::LogSettings;
use postroad_model::settings::BrokerSettings;

impl Config {
    /// The parts in which `config` differs from this configuration, and which take effect only after a restart.
    #[must_use]
    pub fn needs_restart(&self, config: &Self) -> Vec<String> {
        let mut broker = BrokerSettings { defaults: config.broker.defaults.clone(), ..self.broker.clone() };
        broker.follow(&config.broker);
        let of_limits = |it: &BrokerSettings| (it.memory, it.client_memory, it.cache, it.max_pending);
        let has_new_limits = of_limits(&broker) != of_limits(&config.broker);
        (broker.memory, broker.client_memory, broker.cache, broker.max_pending) = of_limits(&config.broker);
        broker.max_connections = config.broker.max_connections;
        // Without the key, the next start keeps the value in effect.
        broker.compatibility = config.broker.compatibility.and(broker.compatibility);
        let of_mqtt = |it: &LimitSettings| (it.max_session_expiry, it.show_sender, it.sys_interval);
        let mut limits = LimitSettings { sized: config.limits.sized, ..self.limits.clone() };
        (limits.max_session_expiry, limits.show_sender, limits.sys_interval) = of_mqtt(&config.limits);
        let crate::ClusterSettings { replication, on_standby_loss, .. } = config.cluster;
        let cluster = crate::ClusterSettings { replication, on_standby_loss, ..self.cluster.clone() };
        let parts = [
            ("[broker]", broker != config.broker),
            ("data_dir", self.data_dir != config.data_dir),
            ("dlq_expose_properties or dlq_compat", self.dead_letters != config.dead_letters),
            ("activemq_tools or activemq_name", self.tools != config.tools),
            ("[cluster]", cluster != config.cluster),
            ("[storage]", self.storage != config.storage),
            ("[limits]", has_new_limits || limits != config.limits),
            ("[mqtt]", of_mqtt(&self.limits) != of_mqtt(&config.limits)),
            ("[proxy]", self.proxy != config.proxy),
            ("[log]", LogSettings { level: config.log.level, ..self.log.clone() } != config.log),
            ("[traces]", self.traces != config.traces),
            ("[security]", self.security != config.security),
            ("[[listener]]", self.listeners != config.listeners),
        ];
        let changed = parts.into_iter().filter(|(_, differs)| *differs);
        changed.map(|(part, _)| part.to_owned()).collect()
    }
}
