//! One of several brokers: its disk, and its life while it has one.

use crate::broker::{Broker, Config, Input, Start};
use crate::check::Violation;
use crate::faults::after_death;
use crate::random::Random;
use crate::run::Plan;
use postroad_adapter_amqp::AdapterConfig;
use postroad_durable::{ConnIds, Salvage};
use postroad_journal::MemDisk;
use postroad_model::settings::BrokerSettings;
use std::sync::Arc;

/// A broker and its data folder.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) disk: MemDisk,
    config: Config,
    pub(crate) adapter: Arc<AdapterConfig>,
    /// The broker, while it runs.
    pub(crate) broker: Option<Broker>,
    pub(crate) conns: ConnIds,
}

impl Node {
    /// How the violation begins when a folder can't be opened.
    pub(crate) const NO_START: &'static str = "a broker does not start";

    /// The broker has another name from its next start.
    pub(crate) fn rename(&mut self, name: &str) {
        name.clone_into(&mut self.config.settings.name);
        self.adapter = Arc::new(AdapterConfig { broker: name.to_owned(), ..(*self.adapter).clone() });
    }

    /// The settings of its next start.
    pub(crate) const fn settings(&mut self) -> &mut BrokerSettings {
        &mut self.config.settings
    }

    /// A broker with an empty disk that does not run yet.
    pub(crate) fn new(name: &str, plan: &Plan, random: &mut Random) -> Self {
        let settings = BrokerSettings { name: name.to_owned(), ..BrokerSettings::default() };
        // Nothing that is on disk stays in memory, or all of it.
        let cache = if random.one_in(2) { 0 } else { settings.cache };
        let settings = BrokerSettings { cache, ..settings };
        let checkpoint_every = if random.one_in(3) { u64::MAX } else { random.range(30, 300) << 10 };
        Self {
            disk: MemDisk::new(),
            config: Config { settings, checkpoint_every, sabotage: plan.sabotage, started: 0 },
            adapter: Arc::new(AdapterConfig { broker: name.to_owned(), ..AdapterConfig::default() }),
            broker: None,
            conns: ConnIds::default(),
        }
    }

    /// Starts the broker on what is on its disk.
    pub(crate) fn start(&mut self, random: &mut Random, wall: u64) -> Result<Start, Violation> {
        self.conns = ConnIds::default();
        self.config.started = wall;
        for _ in 0..100 {
            match Broker::start(&self.disk, &self.config, random.bits()) {
                Ok((broker, start)) => {
                    self.broker = Some(broker);
                    return Ok(start);
                }
                // A crash that strikes while the journal is being opened.
                Err(error) if error.is_of_the_disk() => self.die(random),
                Err(error) => {
                    return Err(Violation::new("recovery", format!("{}: {error}", Self::NO_START)));
                }
            }
        }
        Err(Violation::new("recovery", "a broker never starts"))
    }

    /// A sound folder takes the place of the damaged one.
    pub(crate) fn salvage(&mut self, random: &mut Random) -> Result<(), Violation> {
        let failed = |error: &dyn std::fmt::Display| Violation::new("salvage", error.to_string());
        let (damaged, setup) = (std::mem::take(&mut self.disk), self.config.setup(random.bits()));
        let mut salvage = Salvage::read(&damaged, setup).map_err(|error| failed(&error))?;
        salvage.write(Arc::new(self.disk.clone())).map_err(|error| failed(&error))
    }

    /// The process dies, with loss of power or without.
    pub(crate) fn die(&mut self, random: &mut Random) {
        self.broker = None;
        self.disk = after_death(&self.disk, random);
    }

    /// Something for the broker's next turns, if it runs.
    pub(crate) fn push(&mut self, input: Input) {
        if let Some(broker) = &mut self.broker {
            broker.push(input);
        }
    }
}
