//! Alarms: lasting conditions that need an operator. `catalog` declares each one, and `detect` finds those that hold.

mod catalog;
mod detect;
#[cfg(test)]
mod tests;

pub(crate) use catalog::{AlarmCode, Condition};
pub(super) use detect::{of_broker, of_store};

use postroad_api::{Alarm, EndCount, StoreKind};

/// An alarm that holds.
#[derive(Clone, Debug)]
pub(crate) struct ActiveAlarm {
    pub(crate) code: AlarmCode,
    pub(crate) subject: Subject,
    /// The form for REST and for other brokers.
    pub(crate) view: Alarm,
    /// The text of the notice that reports its end.
    pub(crate) recovery: String,
    pub(crate) affects: Vec<Affected>,
}

impl ActiveAlarm {
    /// Identifies the alarm from one round to the next.
    pub(super) fn key(&self) -> (AlarmCode, &str, &str) {
        (self.code, &self.view.noun, &self.view.object)
    }
}

/// A destination whose row in `/stores` shows an alarm.
#[derive(Clone, Debug)]
pub(crate) struct Affected {
    pub(crate) kind: StoreKind,
    pub(crate) name: String,
    /// A few words for that row.
    pub(crate) reason: String,
}

/// The reason in the row of a paused queue, with or without an alarm.
pub(crate) const PAUSED: &str = "it is paused";

/// Begins the end of an alarm that names backlogs, which only callers get who may view everything.
pub(crate) const LARGEST: &str = " Largest backlogs: ";

/// The object of an alarm. It decides who may see the alarm.
#[derive(Clone, Debug)]
pub(crate) enum Subject {
    ThisBroker,
    /// The configuration file, which may name any destination.
    File,
    Broker(String),
    Budget(String),
    Member(String),
    Site(String),
    Link(String),
    Bridge(String),
    Store(StoreKind, String),
    Join(String),
    Subscription(String),
    /// A subscription's number in the table, and its name.
    Backlog(u64, String),
    /// A connection's number, and the consumer whose destination the alarm names.
    Client(u64, Box<EndCount>),
}

impl Subject {
    /// The members `noun` and `object` in REST.
    fn noun_and_object(&self) -> (&'static str, String) {
        match self {
            Self::ThisBroker | Self::File => ("broker", String::new()),
            Self::Broker(name) | Self::Budget(name) => ("broker", name.clone()),
            Self::Member(name) => ("member", name.clone()),
            Self::Site(name) => ("site", name.clone()),
            Self::Link(name) => ("link", name.clone()),
            Self::Bridge(name) => ("bridge", name.clone()),
            Self::Store(StoreKind::Queue, name) => ("queue", name.clone()),
            Self::Store(StoreKind::Channel, name) => ("channel", name.clone()),
            Self::Join(name) => ("join", name.clone()),
            Self::Subscription(name) | Self::Backlog(_, name) => ("subscription", name.clone()),
            Self::Client(number, _) => ("client", number.to_string()),
        }
    }
}
