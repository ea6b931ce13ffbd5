//! Sources made of pieces that fit together more or less: what comes out passes `postroad check`.

use super::{checked, options};
use crate::{activemq, mqsc};
use proptest::prelude::*;

/// Names and values, also such as nobody should use.
const VALUES: &[&str] = &[
    "A",
    "B",
    "a.b",
    "Consumer.x.VirtualTopic.y",
    "VirtualTopic.y",
    ">",
    "a.>",
    "*",
    "",
    " ",
    "-1",
    "0",
    "1",
    "5",
    "99999999999",
    "true",
    "false",
    "NO",
    "YES",
    "XMITQ",
    "TOPIC",
    "DISABLED",
    "SDR",
    "RCVR",
    "SVRCONN",
    "AMQP",
    "MQTT",
    "CLUSSDR",
    "CLUSRCVR",
    "SYSTEM.BASE.TOPIC",
    "SYSTEM.DEFAULT.LISTENER.TCP",
    "a,topic://b",
    "ENC(a)",
    "host(1414)",
    "host(x)",
    "a''b",
    "queue://A/B",
    "%41",
    "a@b",
    "x = 1",
    "x =",
    "ActiveMQ.DLQ",
    "DLQ",
    "localhost",
    "${x}",
    "tcp://0.0.0.0:61616",
    "amqp://localhost:5672",
    "tcp://h:0",
    "static:(tcp://a:1,tcp://b:2)",
    "static:(failover:(tcp://a))",
    "masterslave:(ssl://a,tcp://b)",
    "static:(",
    "multicast://default",
    "1 gb",
    "ünï\u{7f}",
    "SYSTEM.DEFAULT.LOCAL.QUEUE",
    "FIFO",
    "TCP",
    "8161",
    "1414",
    "::1",
    "NaN",
];

const KEYWORDS: &[&str] = &[
    "MAXDEPTH", "MAXMSGL", "BOTHRESH", "BOQNAME", "USAGE", "DESCR", "RNAME", "RQMNAME", "XMITQ", "TARGET",
    "TARGTYPE", "CHLTYPE", "CONNAME", "TOPICSTR", "TOPICOBJ", "DEST", "DESTQMGR", "SELECTOR", "PORT",
    "IPADDR", "TRPTYPE", "DEADQ", "DEFXMITQ", "PUT", "DEFPRTY", "DEFPSIST", "LIKE", "CUSTOM", "CAPEXPRY",
    "MSGDLVSQ", "MRRTY", "MRTMR", "SSLCIPH", "NOSHARE", "REPLACE", "LOCLADDR", "GET", "PUB",
];

const OBJECTS: &[&str] = &[
    "DEFINE QLOCAL",
    "DEFINE QREMOTE",
    "DEFINE QALIAS",
    "DEFINE CHANNEL",
    "DEFINE TOPIC",
    "DEFINE SUB",
    "DEFINE LISTENER",
    "ALTER QMGR",
    "ALTER QLOCAL",
    "DELETE QLOCAL",
    "DEFINE QMODEL",
    "SET AUTHREC",
];

const ELEMENTS: &[&str] = &[
    "queue",
    "topic",
    "destinations",
    "policyEntry",
    "individualDeadLetterStrategy",
    "sharedDeadLetterStrategy",
    "deadLetterQueue",
    "deadLetterStrategy",
    "networkConnector",
    "excludedDestinations",
    "dynamicallyIncludedDestinations",
    "transportConnector",
    "memoryUsage",
    "authenticationUser",
    "redeliveryPolicy",
    "redeliveryPlugin",
    "compositeTopic",
    "forwardTo",
    "filteredDestination",
    "virtualTopic",
    "kahaDB",
    "authorizationPlugin",
    "authorizationEntry",
];

const ATTRIBUTES: &[&str] = &[
    "name",
    "physicalName",
    "queue",
    "topic",
    "uri",
    "duplex",
    "networkTTL",
    "messageTTL",
    "prefetchSize",
    "userName",
    "password",
    "username",
    "limit",
    "processExpired",
    "prioritizedMessages",
    "maximumRedeliveries",
    "redeliveryDelay",
    "maximumRedeliveryDelay",
    "backOffMultiplier",
    "useExponentialBackOff",
    "selector",
    "prefix",
    "staticBridge",
    "queuePrefix",
    "brokerName",
    "persistent",
    "initialRedeliveryDelay",
    "read",
];

/// Where elements may stand, so that many of them are looked at.
const PLACES: &[(&str, &str)] = &[
    ("<destinations>", "</destinations>"),
    ("<destinationPolicy><policyMap><policyEntries>", "</policyEntries></policyMap></destinationPolicy>"),
    ("<networkConnectors>", "</networkConnectors>"),
    ("<transportConnectors>", "</transportConnectors>"),
    ("<systemUsage>", "</systemUsage>"),
    ("<plugins>", "</plugins>"),
    ("<plugins><simpleAuthenticationPlugin><users>", "</users></simpleAuthenticationPlugin></plugins>"),
    (
        "<destinationInterceptors><virtualDestinationInterceptor>",
        "</virtualDestinationInterceptor></destinationInterceptors>",
    ),
];

fn one_of(texts: &'static [&'static str]) -> impl Strategy<Value = &'static str> + Clone {
    prop::sample::select(texts)
}

fn command() -> impl Strategy<Value = String> {
    let parameter = (one_of(KEYWORDS), one_of(VALUES)).prop_map(|(keyword, value)| match keyword {
        "NOSHARE" | "REPLACE" => format!(" {keyword}"),
        _ => format!(" {keyword}('{value}')"),
    });
    let name = one_of(VALUES);
    (one_of(OBJECTS), name, prop::collection::vec(parameter, 0..6))
        .prop_map(|(object, name, parameters)| format!("{object}('{name}'){}\n", parameters.concat()))
}

fn element() -> impl Strategy<Value = String> {
    let attributes = prop::collection::btree_map(one_of(ATTRIBUTES), one_of(VALUES), 0..6);
    let start = (one_of(ELEMENTS), attributes).prop_map(|(tag, attributes)| {
        let attribute = |(name, value): (&str, &str)| format!(" {name}=\"{}\"", value.replace('>', "&gt;"));
        (tag, attributes.into_iter().map(attribute).collect::<String>())
    });
    let leaf = start.clone().prop_map(|(tag, attributes)| format!("<{tag}{attributes}/>\n"));
    leaf.prop_recursive(3, 12, 4, move |inner| {
        (start.clone(), prop::collection::vec(inner, 0..4)).prop_map(|((tag, attributes), inner)| {
            format!("<{tag}{attributes}>\n{}</{tag}>\n", inner.concat())
        })
    })
}

#[test]
fn a_subscription_to_a_queue_with_a_bad_name_is_left_out() {
    checked(&mqsc("DEFINE SUB('A') DEST('::1') TOPICSTR('t')\nDEFINE QLOCAL('::1')\n", &options()).unwrap());
}

proptest! {
    #[test]
    fn any_script_gives_a_configuration_that_a_broker_takes(commands in prop::collection::vec(command(), 1..12)) {
        let text = commands.concat();
        let imported = mqsc(&text, &options()).unwrap();
        checked(&imported);
        let last = text.lines().count();
        prop_assert!(imported.account.entries.iter().all(|entry| (1..=last).contains(&entry.line)));
    }

    #[test]
    fn any_broker_gives_a_configuration_that_a_broker_takes(
        blocks in prop::collection::vec((prop::sample::select(PLACES), prop::collection::vec(element(), 0..4)), 0..5),
        name in one_of(VALUES),
    ) {
        let blocks = blocks.into_iter().map(|((open, close), inner)| format!("{open}\n{}{close}\n", inner.concat()));
        let name = name.replace('>', "&gt;");
        let text = format!("<broker brokerName=\"{name}\">\n{}</broker>", blocks.collect::<String>());
        // Two links of one name are refused.
        if let Ok(imported) = activemq(&text, &options()) {
            checked(&imported);
            let last = text.lines().count();
            prop_assert!(imported.account.entries.iter().all(|entry| (1..=last).contains(&entry.line)));
        }
    }

    #[test]
    fn any_text_is_read_or_refused(text in "(<broker>|DEFINE QL\\(A\\) )?[\\PC\n]{0,60}") {
        for result in [activemq(&text, &options()), mqsc(&text, &options())] {
            match result {
                Ok(imported) => drop(checked(&imported)),
                Err(fault) => prop_assert!((1..=text.split('\n').count()).contains(&fault.line), "{fault}"),
            }
        }
    }
}
