//! Headlines: the problems that need an operator, in a sentence or two.

use postroad_api::{Alarm, Severity};

/// The subject of a headline.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Situation<'a> {
    /// The text when nothing needs an operator.
    pub(crate) well: &'a str,
    /// Messages take other ways round every link that is cut.
    pub(crate) other_way: bool,
}

/// A sentence about so many alarms of one kind, and the sum of what they count.
type Sentence = fn((usize, u64), Situation<'_>) -> String;

/// Codes of alarms, the most urgent first, and what is said of them.
const SENTENCES: &[(&str, Sentence)] = &[
    ("DISK_FULL", |_, _| "The disk is full: publishers are refused.".to_owned()),
    ("STANDBY_NOT_SYNCHRONOUS", |_, _| "No standby site is in sync for synchronous replication.".to_owned()),
    ("STANDBY_BEHIND", |(count, _), _| counted(count, "standby site is", "standby sites are", "behind.")),
    ("MEMBER_SILENT", |(count, _), _| counted(count, "member does", "members do", "not respond.")),
    ("MEMBER_EXPECTED", |_, _| "A cluster treats this broker as its member.".to_owned()),
    ("MEMBER_TWICE", |_, _| "Two processes claim to be the same cluster member.".to_owned()),
    ("MEMBER_DAMAGED", |_, _| "The disk of a member is damaged.".to_owned()),
    ("MEMBER_DIFFERS", |_, _| "A member's message counts differ from the leader's.".to_owned()),
    ("BROKER_SILENT", |(count, _), _| counted(count, "broker does", "brokers do", "not respond.")),
    ("LINK_CUT", |(count, _), situation| {
        let way = if situation.other_way { "down; queues use another route." } else { "down." };
        counted(count, "link is", "links are", way)
    }),
    ("QUEUE_BLOCKED", |(count, _), _| {
        counted(count, "queue is waiting", "queues are waiting", "for another broker.")
    }),
    ("LINK_REFUSED", |(count, _), _| counted(count, "peer refuses", "peers refuse", "messages.")),
    ("BRIDGE_CUT", |(count, _), _| counted(count, "bridge is", "bridges are", "down.")),
    ("BRIDGE_REFUSED", |(count, _), _| counted(count, "bridge has", "bridges have", "a blocked rule.")),
    ("BRIDGE_SESSION", |(count, _), _| {
        counted(count, "bridge has", "bridges have", "a shortened or lost session.")
    }),
    ("XMITQ_UNSERVED", |(count, _), _| {
        counted(count, "transmission queue has", "transmission queues have", "messages but no link.")
    }),
    ("BROKER_ABSENT", |(count, _), _| {
        counted(count, "broker with subscribers is", "brokers with subscribers are", "offline.")
    }),
    ("JOIN_WAITS", |(count, _), _| counted(count, "join is", "joins are", "blocked.")),
    ("SUBSCRIPTION_STOPPED", |_, _| "Subscriptions are stopped by a missing permission.".to_owned()),
    ("TRANSACTION_IN_DOUBT", |_, _| "XA transactions are in doubt.".to_owned()),
    ("DISK_LOW", |_, _| "The disk is almost full.".to_owned()),
    ("MEMORY_LOW", |_, _| "Memory usage is near the limit.".to_owned()),
    ("BUDGET_LOW", |(count, _), _| counted(count, "budget is", "budgets are", "nearly exhausted.")),
    ("CERTIFICATE_EXPIRES", |(count, _), _| {
        counted(count, "certificate", "certificates", "must be renewed.")
    }),
    ("CERTIFICATE_UNUSABLE", |(count, _), _| {
        counted(count, "new certificate", "new certificates", "can't be used.")
    }),
    ("MEMBER_FILE_DIFFERS", |_, _| {
        "A member's configuration file differs from the cluster settings.".to_owned()
    }),
    ("CLIENT_STUCK", |(count, _), _| counted(count, "client is", "clients are", "stalled.")),
    ("MESSAGES_REFUSED", |(count, _), _| counted(count, "store refuses", "stores refuse", "messages.")),
    ("LINK_WARNED", |(count, _), _| counted(count, "link has", "links have", "a warning.")),
    ("DEAD_LETTERS", |(_, letters), _| match letters {
        1 => "There is one dead letter.".to_owned(),
        _ => format!("There are {} dead letters.", grouped(letters)),
    }),
    ("QUEUE_UNATTENDED", |(count, _), _| {
        counted(count, "queue has", "queues have", "messages but no consumer.")
    }),
];

/// The two most urgent things, or that all is well.
pub(crate) fn headline(alarms: &[Alarm], situation: Situation<'_>) -> String {
    let sentences = SENTENCES.iter().filter_map(|(code, sentence)| {
        let such = alarms.iter().filter(|alarm| alarm.code == *code);
        let (count, sum) = (such.clone().count(), such.map(|alarm| alarm.count).sum());
        (count > 0).then(|| sentence((count, sum), situation))
    });
    let most_urgent: Vec<String> = sentences.take(2).collect();
    if most_urgent.is_empty() { situation.well.to_owned() } else { most_urgent.join(" ") }
}

/// The worst that is the matter; `None` if nothing is.
pub(super) fn worst<'a>(alarms: impl Iterator<Item = &'a Alarm>) -> Option<Severity> {
    alarms.map(|alarm| alarm.severity).max()
}

/// A number as people read it: 12,345.
pub(super) fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// "One link is down." or "Three links are down."
fn counted(count: usize, one: &str, many: &str, rest: &str) -> String {
    const WORDS: [&str; 13] = [
        "No", "One", "Two", "Three", "Four", "Five", "Six", "Seven", "Eight", "Nine", "Ten", "Eleven",
        "Twelve",
    ];
    let number = WORDS.get(count).map_or_else(|| count.to_string(), |word| (*word).to_owned());
    format!("{number} {} {rest}", if count == 1 { one } else { many })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(codes: &[&'static str], other_way: bool) -> String {
        let alarms: Vec<Alarm> =
            codes.iter().map(|code| Alarm { code: (*code).into(), ..Alarm::default() }).collect();
        headline(&alarms, Situation { well: "All is well.", other_way })
    }

    #[test]
    fn the_most_urgent_comes_first_and_two_things_are_enough() {
        assert_eq!(said(&[], false), "All is well.");
        assert_eq!(said(&["LINK_CUT"], true), "One link is down; queues use another route.");
        assert_eq!(
            said(&["DEAD_LETTERS", "CLIENT_STUCK", "LINK_CUT", "CLIENT_STUCK"], false),
            "One link is down. Two clients are stalled."
        );
        assert_eq!(said(&["JOIN_WAITS"; 2], false), "Two joins are blocked.");
        assert_eq!([0, 999, 1_000, 1_234_567].map(grouped), ["0", "999", "1,000", "1,234,567"]);
    }

    #[test]
    fn every_alarm_has_a_sentence() {
        for code in super::super::alarms::CODES {
            assert_ne!(said(&[code], false), "All is well.", "{code}");
        }
    }
}
