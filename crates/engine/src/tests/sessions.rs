//! Sessions of MQTT: groups that last, and wills that are refused.

use super::Draft;
use super::broker::Broker;
use super::script::{check, continue_with};
use crate::{Command, ConnId, OpenSession, SessionRequest, Subscription};
use postroad_model::settings::BrokerSettings;
use postroad_record::{FilterOptions, Will};

fn ask(broker: &mut Broker, conn: ConnId, ask: SessionRequest) {
    broker.send(Command::Session { conn, ask: Box::new(ask) });
}

/// A lasting session remembers the filter of a group. Its adapter attaches a consumer then.
pub(super) fn keep(broker: &mut Broker, client: &str, filter: &str) -> ConnId {
    let (conn, options) = (broker.open_session(client, 3_600), FilterOptions::default());
    let subscription = Subscription { filter: filter.into(), options, retained: false, only_if_new: false };
    ask(broker, conn, SessionRequest::Subscribe { id: 1, subscriptions: vec![subscription] });
    conn
}

#[test]
fn a_group_lasts_from_when_any_member_has_a_lasting_session() {
    // The group reads `$topics`, or a channel.
    for (topic, channels) in [("t/#", vec![]), ("t/x", vec!["#".into()])] {
        let mut broker =
            Broker::with(BrokerSettings { auto_create_channels: channels, ..Broker::settings() });
        let join =
            |name, credit| format!("consume {name} topic://{topic} global=g/{topic} credit={credit}\n");
        let filter = format!("$share/g/{topic}");
        continue_with(&mut broker, &(join("A", 2) + "publish topic://t/x 1..4\ngot A = 1 2"));
        keep(&mut broker, "B", &filter);
        continue_with(
            &mut broker,
            &(join("B", 1)
                + "got B = 3
                   ack B 3
                   ack A 1
                   credit A 3
                   got A = 4
                   ack A 4
                   publish topic://t/x 5
                   cut B
                   close A
                   publish topic://t/x 6
                   wait 5000
                   crash
                   wait 5000"),
        );
        let conn = keep(&mut broker, "B", &filter);
        continue_with(&mut broker, &join("B", 9));
        let got: Vec<&str> = broker.consumers["B"].got.iter().map(|got| got.text.as_str()).collect();
        assert_eq!(got, ["2", "5", "6"], "{topic}");
        ask(&mut broker, conn, SessionRequest::Unsubscribe { id: 2, filters: vec![filter] });
        continue_with(&mut broker, "close B\nwait 5000\nview broker named_objects=0");
    }
}

#[test]
fn a_durable_subscription_with_the_name_of_a_group_is_none() {
    let subscribe = "consume S topic://t/# global=$share/g/t/# durable=$share/g/t/#";
    let mut broker = check(&format!("{subscribe}\ndetach S\npublish topic://t/x 1\ncrash\nwait 5000"));
    keep(&mut broker, "B", "$share/g/t/#");
    continue_with(&mut broker, "consume B topic://t/# global=g/t/# => OBJECT_KIND_CONFLICT");
    continue_with(&mut broker, &format!("{subscribe}\ngot S = 1"));
}

#[test]
fn a_will_that_is_refused_is_a_dead_letter() {
    for (bars, lifts) in [
        ("topic gone publish=disabled", "topic gone delete"),
        ("channel gone max_message_size=1", "channel gone max_message_size=0"),
    ] {
        let mut broker = check("consume S topic://+");
        let message = Draft::new("bye").incoming().message;
        let will = Will {
            topic: "gone".into(),
            annotations: message.annotations_len(),
            message: message.bytes().clone(),
            durable: true,
            retain: false,
            ttl_ms: 0,
            delay: 0,
            grace_ms: 0,
        };
        let open = OpenSession { clean: true, expiry: 0, will: Some(will.into()), stops_when_full: false };
        let conn = ConnId(broker.conn("device"));
        ask(&mut broker, conn, SessionRequest::Open(Box::new(open)));
        continue_with(&mut broker, &format!("{bars}\ncut device\ngot S =\nstored DLQ = bye"));
        continue_with(&mut broker, &format!("{lifts}\nretry\ngot S = bye"));
    }
}
