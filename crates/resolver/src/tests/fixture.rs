//! Brokers that are nothing but definitions, and the one of the specification.

use crate::{Ask, Intent, Object, Place, Tables, explain, resolve};
use postroad_model::address::{Address, Kind};
use postroad_model::definition::{AliasSettings, BrokerAliasSettings, PolicyTarget, RemoteSettings};
use postroad_model::inherit::Policies;
use postroad_model::pattern::BrokerPatterns;
use postroad_model::settings::BrokerSettings;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug)]
pub(crate) enum Defined {
    Queue,
    Xmitq,
    Template,
    Alias(AliasSettings),
    Remote(RemoteSettings),
    BrokerAlias(BrokerAliasSettings),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Broker {
    pub(crate) settings: BrokerSettings,
    pub(crate) objects: BTreeMap<String, Defined>,
    pub(crate) channels: BTreeSet<String>,
    pub(crate) ways: BTreeMap<String, String>,
}

impl Tables for Broker {
    fn settings(&self) -> &BrokerSettings {
        &self.settings
    }

    fn may_create(&self, target: PolicyTarget, name: &str) -> bool {
        Policies::default().may_create(&BrokerPatterns::new(&self.settings), target, name)
    }

    fn object(&self, name: &str) -> Option<Object<'_>> {
        Some(match self.objects.get(name)? {
            Defined::Queue => Object::Queue,
            Defined::Xmitq => Object::TransmissionQueue,
            Defined::Template => Object::Template,
            Defined::Alias(alias) => Object::Alias(alias),
            Defined::Remote(remote) => Object::Remote(remote),
            Defined::BrokerAlias(alias) => Object::BrokerAlias(alias),
        })
    }

    fn has_channel(&self, name: &str) -> bool {
        self.channels.contains(name)
    }

    fn way_to(&self, broker: &str) -> Option<&str> {
        self.ways.get(broker).map(String::as_str)
    }
}

impl Broker {
    pub(crate) fn new(name: &str) -> Self {
        let settings = BrokerSettings { name: name.into(), ..BrokerSettings::default() };
        Self { settings, ..Self::default() }
    }

    /// Definitions as the specification writes them: `queue ORDERS`, `xmitq B`, `template DYN`, `channel AUDIT`,
    /// `alias AL = ORDERS`, `remote REM = PAY B XMITQ`, `broker-alias BA = B XMITQ` (`-` for a blank name), `way E = B`.
    pub(crate) fn with(mut self, lines: &str) -> Self {
        for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let words: Vec<_> = line.split_whitespace().filter(|&word| word != "=").collect();
            let word =
                |at: usize| words.get(at).filter(|&&word| word != "-").map_or("", |word| *word).to_owned();
            let object = match words[0] {
                "queue" => Defined::Queue,
                "xmitq" => Defined::Xmitq,
                "template" => Defined::Template,
                "alias" => Defined::Alias(AliasSettings { target: word(2), ..AliasSettings::default() }),
                "remote" => Defined::Remote(RemoteSettings {
                    queue: word(2),
                    broker: word(3),
                    xmitq: word(4),
                    ..RemoteSettings::default()
                }),
                "broker-alias" => Defined::BrokerAlias(BrokerAliasSettings {
                    broker: word(2),
                    xmitq: word(3),
                    ..Default::default()
                }),
                "channel" => {
                    self.channels.insert(word(1));
                    continue;
                }
                "way" => {
                    self.ways.insert(word(1), word(2));
                    continue;
                }
                other => panic!("no such definition: {other}"),
            };
            self.objects.insert(word(1), object);
        }
        self
    }

    /// The same with another default transmission queue.
    pub(crate) fn default_xmitq(&self, name: &str) -> Self {
        let mut broker = self.clone();
        broker.settings.default_xmitq = name.into();
        broker
    }

    /// The same where first use creates queues of this pattern.
    pub(crate) fn creating(&self, pattern: &str) -> Self {
        let mut broker = self.clone();
        broker.settings.auto_create_queues = vec![pattern.into()];
        broker
    }

    /// What an address leads to, as the specification writes it: `(PAY, B, FAST)`, `channel AUDIT`, or the error with
    /// its number. Behind it the ids of the rows that decided.
    pub(crate) fn resolve(&self, address: &str, intent: Intent) -> (String, String) {
        self.resolve_kind(address, None, intent)
    }

    pub(crate) fn resolve_kind(&self, text: &str, kind: Option<Kind>, intent: Intent) -> (String, String) {
        let address = match Address::parse(text, kind) {
            Ok(address) => address,
            Err(refusal) => return (refusal.code.to_string(), String::new()),
        };
        let ask = Ask::new(&address, intent);
        let mut log = Vec::new();
        let result = resolve(self, &ask, &mut log);
        if intent != Intent::Reply {
            assert_eq!(explain(self, &ask).result, result, "explain has another answer than a real put");
        }
        let own = &self.settings.name;
        let shown = match result {
            Ok(Place::Queue(name)) => format!("({name}, {own}, -)"),
            Ok(Place::Channel(name)) => format!("channel {name}"),
            Ok(Place::Topic(name)) => format!("topic {name}"),
            Ok(Place::Topics(filter)) => format!("topics {filter}"),
            Ok(Place::Make(_, name)) => format!("create ({name}, {own}, -)"),
            Ok(Place::Dynamic(template)) => format!("dynamic {template}"),
            Ok(Place::Away { queue, broker, xmitq }) => format!("({queue}, {broker}, {xmitq})"),
            Err(refusal) => match refusal.code.mq_code() {
                Some(number) => format!("{} {number}", refusal.code),
                None => refusal.code.to_string(),
            },
        };
        let rows = log.iter().filter(|tried| tried.matched);
        let rows: Vec<_> = rows.map(|tried| tried.row.id().trim_start_matches("RES-")).collect();
        (shown, rows.join(" "))
    }
}

/// Broker A of the examples.
pub(crate) fn broker_a() -> Broker {
    Broker::new("A").with(
        "queue ORDERS
         queue NORM
         channel AUDIT
         xmitq B
         xmitq FAST
         template DYN
         alias AL.ORD = ORDERS
         alias AL.REM = REM1
         alias AL.AL = AL.ORD
         alias AL.GONE = NOPE
         alias AL.CH = AUDIT
         remote REM1 = PAY B
         remote REM2 = PAY C B
         remote REM3 = PAY D1
         remote REM4 = PAY B GHOST
         remote REM5 = PAY B NORM
         remote REM6 = PAY B AL.ORD
         remote REM7 = PAY A
         remote REM8 = PAY NORM
         remote REM9 = PAY B FAST
         remote REM10 = PAY BA.B
         broker-alias BA.B = B
         broker-alias BA.FAST = B FAST
         broker-alias BA.OWN = A GHOST
         broker-alias BA.ANY = -
         broker-alias C = C B
         broker-alias BA.D = D1
         broker-alias BA.BA = BA.B
         broker-alias BA.X = B GHOST",
    )
}
