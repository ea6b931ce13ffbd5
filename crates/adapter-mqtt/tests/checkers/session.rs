//! Naive sessions say what each client must get, while clients come and go, time passes and the broker crashes.

use crate::Random;
use crate::bugs::Bug;
use crate::world::{World, connect_with, publish, subscribe};
use postroad_engine::ConnId;
use postroad_mqtt::{Ack, AckKind, Connect, Disconnect, Packet, Properties, Publish, QoS, Unsubscribe, Will};
use std::collections::BTreeMap;

/// The one client with a will. It does not subscribe.
const PRESS: &str = "press";
const TOPICS: [&str; 3] = ["a/1", "a/2", "b/1"];
/// Each filter with the topics that it matches.
const FILTERS: [(&str, &[&str]); 4] =
    [("#", &TOPICS), ("a/+", &["a/1", "a/2"]), ("+/1", &["a/1", "b/1"]), ("a/2", &["a/2"])];
const KEEP_ALIVE: u16 = 2;
const GRACE_MS: u64 = 3_000;

#[derive(Default)]
struct Session {
    conn: Option<ConnId>,
    expiry_ms: u64,
    ends: u64,
    filters: BTreeMap<(&'static str, &'static [&'static str]), QoS>,
    expected: Vec<Publish>,
    /// The delay of its will, and when that is due.
    will: Option<(u64, u64)>,
    saw_crash: bool,
}

struct History {
    random: Random,
    world: World,
    sessions: BTreeMap<&'static str, Session>,
    retained: Vec<Publish>,
}

impl Session {
    fn offer(&mut self, message: &Publish, retain: bool) {
        let matching =
            self.filters.iter().filter(|((_, topics), _)| topics.contains(&message.topic.as_str()));
        let qos = matching.map(|(_, qos)| message.qos.min(*qos)).max();
        if let Some(qos) = qos.filter(|qos| self.conn.is_some() || *qos > QoS::AtMostOnce) {
            self.expected.push(Publish { qos, retain, ..message.clone() });
        }
    }

    fn lose(&mut self, now: u64) {
        if self.conn.take().is_some() {
            self.ends = now + self.expiry_ms;
            self.will = self.will.map(|(delay, _)| (delay, now + delay));
        }
    }
}

impl History {
    fn published(&mut self, message: &Publish) {
        self.sessions.values_mut().for_each(|session| session.offer(message, false));
        if message.retain {
            self.retained.retain(|kept| kept.topic != message.topic);
            self.retained.extend(Some(message.clone()).filter(|message| !message.payload.is_empty()));
        }
    }

    fn publish_will(&mut self) {
        self.published(&publish(TOPICS[0], "lost", QoS::AtLeastOnce));
    }

    fn do_what_is_due(&mut self) {
        let now = self.world.broker.now;
        let away = self.sessions.get_mut(PRESS).filter(|press| press.conn.is_none());
        if away.and_then(|press| press.will.take_if(|(_, due)| *due <= now)).is_some() {
            self.publish_will();
        }
        self.sessions
            .retain(|_, session| session.conn.is_some() || session.will.is_some() || session.ends > now);
    }

    fn connect(&mut self, client: &'static str) -> Result<(), String> {
        let (clean, expiry, delay) =
            (self.random.one_in(4), self.random.pick(&[0, 4, 60]), self.random.pick(&[0, 5]));
        self.sessions.entry(client).and_modify(|session| session.lose(self.world.broker.now));
        self.do_what_is_due();
        let mut found = self.sessions.remove(client);
        if found
            .take_if(|old| clean || old.expiry_ms == 0)
            .is_some_and(|old| old.will.is_some() && !old.saw_crash)
        {
            self.publish_will();
        }
        let properties = Properties { will_delay: Some(delay), ..Properties::default() }.boxed();
        let will = Will {
            topic: TOPICS[0].into(),
            payload: "lost".into(),
            qos: QoS::AtLeastOnce,
            retain: false,
            properties,
        };
        let connect =
            connect_with(client, Properties { session_expiry: Some(expiry), ..Properties::default() });
        let conn = self.world.connect(Connect {
            clean,
            keep_alive: KEEP_ALIVE,
            will: (client == PRESS).then_some(will),
            ..connect
        });
        if self.world.is_present(conn) != found.is_some() {
            return Err(format!("{client} should have a session: {}", found.is_some()));
        }
        let will = (client == PRESS).then_some((u64::from(delay.min(expiry)) * 1_000, 0));
        let session = Session {
            conn: Some(conn),
            expiry_ms: u64::from(expiry) * 1_000,
            will,
            saw_crash: false,
            ..found.unwrap_or_default()
        };
        self.sessions.insert(client, session);
        Ok(())
    }

    fn crash(&mut self) {
        self.world.crash();
        for session in self.sessions.values_mut() {
            session.lose(self.world.broker.now);
            session.will =
                session.will.map(|(delay, _)| (delay, self.world.broker.now + delay.max(GRACE_MS)));
            session.saw_crash = true;
        }
    }

    /// A client does something, if it is connected.
    fn act(&mut self, client: &str, step: u32) {
        let Some(session) = self.sessions.get_mut(client) else { return };
        let Some(conn) = session.conn else { return };
        let (filter, qos) =
            (self.random.pick(&FILTERS), self.random.pick(&[QoS::AtMostOnce, QoS::AtLeastOnce]));
        match self.random.below(12) {
            0 => {
                self.world.cut(conn);
                session.lose(self.world.broker.now);
            }
            1 => {
                self.world.send(conn, &Packet::Disconnect(Disconnect::default()));
                session.will = None;
                session.lose(self.world.broker.now);
            }
            2..6 if client != PRESS => {
                self.world.send(conn, &subscribe(filter.0, qos));
                session.filters.insert(filter, qos);
                self.retained
                    .iter()
                    .filter(|kept| filter.1.contains(&kept.topic.as_str()))
                    .for_each(|kept| session.offer(kept, true));
            }
            6 => {
                self.world.send(
                    conn,
                    &Packet::Unsubscribe(Unsubscribe {
                        id: 1,
                        filters: vec![filter.0.into()],
                        properties: None,
                    }),
                );
                session.filters.remove(&filter);
            }
            _ => {
                let payload = if self.random.one_in(4) { String::new() } else { step.to_string() };
                let message = Publish {
                    retain: self.random.one_in(2),
                    ..publish(self.random.pick(&TOPICS), &payload, qos)
                };
                self.world.send(conn, &Packet::Publish(message.clone()));
                self.published(&message);
            }
        }
    }

    /// Each client that is connected has what its naive session says.
    fn check(&mut self) -> Result<(), String> {
        self.do_what_is_due();
        for (client, session) in &mut self.sessions {
            let Some(conn) = session.conn else { continue };
            let mut got = self.world.messages(conn);
            for message in &mut got {
                if message.qos > QoS::AtMostOnce {
                    self.world.send(conn, &Packet::Ack(Ack::new(AckKind::PubAck, message.id)));
                }
                (message.id, message.dup) = (1, false);
            }
            let expected = std::mem::take(&mut session.expected);
            if got != expected {
                return Err(format!("{client} got {got:?}, and not {expected:?}"));
            }
        }
        self.world.turn();
        Ok(())
    }
}

fn history(seed: u64, bug: Bug) -> Result<(), String> {
    let mut history = History {
        random: Random(seed),
        world: World::new(bug),
        sessions: BTreeMap::new(),
        retained: Vec::new(),
    };
    for step in 0..300 {
        let client = history.random.pick(&[PRESS, "hall", "office"]);
        let at = |error| format!("seed {seed}, step {step}: {error}");
        match history.random.below(40) {
            0 => history.crash(),
            1..6 => history.world.broker.now += history.random.pick(&[1_000, 2_000]),
            6..13 => history.connect(client).map_err(at)?,
            _ => history.act(client, step),
        }
        history.check().map_err(at)?;
    }
    Ok(())
}

#[test]
fn each_client_gets_what_a_naive_session_says() {
    (0..30).try_for_each(|seed| history(seed, Bug::None)).unwrap();
}

#[test]
fn bugs_of_sessions_are_found() {
    for bug in [Bug::HastyWill, Bug::ForgottenSession, Bug::RetainedForEver] {
        assert!((0..20).any(|seed| history(seed, bug).is_err()), "{bug:?}");
    }
}
