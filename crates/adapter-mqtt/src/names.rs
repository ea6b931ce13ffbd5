//! The names of topics on a listener. ActiveMQ's dialect swaps `/` and `.`, so that `a/b` is the topic `a.b` of JMS (MQTT-17).

use postroad_model::dialect::Dialect;
use postroad_model::ineffective::Advice;
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_topics::{DOTTED, has_wildcards};

/// Subscriptions that several clients share begin with this.
pub(crate) const SHARED: &str = "$share/";
/// First levels that mean the same in both dialects.
const RESERVED: [&str; 3] = ["$queue", "$SYS", "$postroad"];

/// The way in which the clients of a listener write topics.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Names(pub(crate) Dialect);

impl Names {
    /// The broker's name for a client's topic, and the other way round.
    #[inline]
    pub(crate) fn topic(self, topic: String) -> String {
        if self.0 == Dialect::Postroad || is_reserved(&topic) { topic } else { swapped(&topic) }
    }

    /// The broker's filter for a client's, which is well formed.
    ///
    /// # Errors
    /// `BAD_TOPIC` if a level would be a wildcard that the client did not write.
    pub(crate) fn filter(self, filter: &str) -> Result<String, Refusal> {
        if self.0 == Dialect::Postroad {
            return Ok(filter.to_owned());
        }
        let topics =
            filter.strip_prefix(SHARED).and_then(|rest| rest.split_once('/')).map_or(filter, |it| it.1);
        let group = &filter[..filter.len() - topics.len()];
        if is_reserved(topics) {
            return Ok(filter.to_owned());
        }
        if !has_wildcards(topics) {
            return Ok(format!("{group}{}", swapped(topics)));
        }
        if topics.split('/').any(|level| matches!(level, "*" | ">")) {
            let text =
                "on this listener, a wildcard filter can't contain * or > as a level: use + or # instead";
            return Err(Refusal::new(Code::BadTopic, shorten(filter), text));
        }
        Ok(format!("{group}{DOTTED}{}", swapped(topics).replace('+', "*").replace('#', ">")))
    }

    /// Whether the listener has ActiveMQ's dialect.
    pub(crate) fn is_activemq(self) -> bool {
        self.0 != Dialect::Postroad
    }

    /// Whether a client's topic or filter has a meaning in ActiveMQ that it lacks here.
    #[inline]
    pub(crate) fn misses_dialect(self, name: &str) -> bool {
        self.0 == Dialect::Postroad && (name.starts_with("VirtualTopic/") || name.starts_with("ActiveMQ/"))
    }
}

/// The beginning of a topic or filter at which Mosquitto or ActiveMQ has a service, and this broker has none.
#[inline]
pub(crate) fn ineffective(name: &str) -> Option<Advice> {
    const SERVICE: &str =
        "this control topic is not supported, and is treated as an ordinary topic: use the REST API";
    const FIGURE: &str = "this statistic is not published: use the metrics instead";
    const PREFIXES: [Advice; 11] = [
        ("$CONTROL/", SERVICE),
        ("$SYS/broker/log/", "the log is not published to $SYS topics: read the broker's standard error"),
        ("$SYS/broker/clients/expired", FIGURE),
        ("$SYS/broker/messages/inflight", FIGURE),
        ("$SYS/broker/load/sockets/", FIGURE),
        ("$SYS/broker/load/publish/dropped/", FIGURE),
        ("$SYS/broker/shared_subscriptions/", FIGURE),
        ("$SYS/MQ/", FIGURE),
        ("ActiveMQ/Advisory/", SERVICE),
        ("ActiveMQ/Scheduler/", SERVICE),
        ("ActiveMQ/Statistics/", SERVICE),
    ];
    if !name.starts_with(['$', 'A']) {
        return None;
    }
    PREFIXES.iter().find(|(prefix, _)| name.starts_with(prefix)).copied()
}

fn is_reserved(name: &str) -> bool {
    name.split(['/', '.']).next().is_some_and(|first| RESERVED.contains(&first))
}

fn swapped(name: &str) -> String {
    let swap = |letter| match letter {
        '/' => '.',
        '.' => '/',
        other => other,
    };
    name.chars().map(swap).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use postroad_topics::matches;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_dialect_changes_nothing_between_clients_of_mqtt(
            filter in r"((\+|\$SYS|\$?[ab.]{0,2})/){0,2}(\+|#|[ab.]{1,2})",
            topic in r"((\$SYS|\$?[ab.]{0,2})/){0,2}[ab.*>]{1,2}",
        ) {
            let stored = Names(Dialect::ActiveMq).topic(topic.clone());
            prop_assert_eq!(matches(&Names(Dialect::ActiveMq).filter(&filter).unwrap(), &stored), matches(&filter, &topic));
            prop_assert_eq!(Names(Dialect::ActiveMq).topic(stored), topic);
        }
    }

    #[test]
    fn groups_and_queues_keep_their_names() {
        let filter = |filter| Names(Dialect::ActiveMq).filter(filter).unwrap();
        assert_eq!(filter("$share/g.1/a/+"), "$share/g.1/+/$dots/a.*");
        assert_eq!(filter("$queue/A.B"), "$queue/A.B");
        assert!(Names(Dialect::ActiveMq).filter("+/*").is_err());
    }
}
