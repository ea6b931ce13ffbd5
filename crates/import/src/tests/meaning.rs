//! "Taken over" is true: the result behaves as the source did, or an entry says otherwise.

use super::{checked, entries, fault, options, tables};
use crate::{Fate, Imported, Options, activemq, mqsc};
use postroad_testkit::proves;

fn broker(body: &str) -> Imported {
    activemq(&format!("<broker brokerName='east'>{body}</broker>"), &options()).unwrap()
}

fn connector(attributes: &str, body: &str) -> Imported {
    let uri = if attributes.contains("uri=") { "" } else { "uri='static:(tcp://west:1)'" };
    broker(&format!(
        "<networkConnectors><networkConnector {uri} {attributes}>{body}</networkConnector></networkConnectors>"
    ))
}

fn listeners(uris: &[&str], more: &str) -> Imported {
    let list: String = uris.iter().map(|uri| format!("<transportConnector uri='{uri}'/>")).collect();
    broker(&format!("<transportConnectors>{list}</transportConnectors>{more}"))
}

fn policies(list: &str) -> String {
    format!(
        "<destinationPolicy><policyMap><policyEntries>{list}</policyEntries></policyMap></destinationPolicy>"
    )
}

fn users(attributes: &str) -> String {
    format!(
        "<plugins><simpleAuthenticationPlugin><users><authenticationUser {attributes}/></users></simpleAuthenticationPlugin></plugins>"
    )
}

fn script(text: &str) -> Imported {
    mqsc(text, &options()).unwrap()
}

/// `+TEXT` stands in the result and `-TEXT` does not. `!A|B` is an entry "changed" or "no counterpart" with all these texts.
#[track_caller]
fn expect(imported: &Imported, claims: &[&str]) {
    let config = tables(imported) + "\n";
    let open = [entries(imported, Fate::Changed), entries(imported, Fate::Missing)].concat();
    for claim in claims {
        let holds = match claim.split_at(1) {
            ("+", text) => config.contains(text),
            ("-", text) => !config.contains(text),
            (_, texts) => open.iter().any(|entry| texts.split('|').all(|text| entry.contains(text))),
        };
        assert!(holds, "{claim}\n{config}\n{open:#?}");
    }
}

#[test]
fn triggers_and_backout_thresholds_are_kept_or_named() {
    let imported = script(
        "ALTER QMGR TRIGINT(5000)\nDEF PROCESS(P) APPLICID('/bin/bill') APPLTYPE(CICS) USERDATA('u') ENVRDATA('&')\n\
         DEF QL(A) TRIGGER INITQ(SYSTEM.DEFAULT.INITIATION.QUEUE) PROCESS(P) TRIGDATA('d') TRIGMPRI(2) BOTHRESH(3)\n\
         DEF QL(B) TRIGGER TRIGTYPE(DEPTH) TRIGDPTH(7) INITQ(NONE) PROCESS(GONE)\n\
         DEF QL(C) TRIGGER TRIGTYPE(SOME) INITQ(A)",
    );
    expect(
        &imported,
        &[
            "+name = \"SYSTEM.DEFAULT.INITIATION.QUEUE\"",
            "+application_id = \"/bin/bill\"",
            "+application_type = 1",
            "+interval = \"5s\"",
            "+min_priority = 2",
            "+depth = 7",
            "+count_released = true",
            "!PROCESS(P)|monitor's file",
            "!QL(B) TRIGGER|stays enabled",
            "!INITQ(NONE)|define the queue",
            "!PROCESS(GONE)|only its name",
            "!QL(C) TRIGGER|TRIGTYPE is not",
        ],
    );
    expect(
        &script("DEF QL(I)\nDEF QL(A) NOTRIGGER INITQ(I) BOTHRESH(0)"),
        &["+type = \"off\"", "-count_released"],
    );
}

#[test]
fn unsaid_defaults_of_activemq_are_written_or_named() {
    let defaults = [
        "+max_priority = 0",
        "+max_delivery_attempts = -1",
        "+delete_after = \"0s\"",
        "+discard_non_persistent = true",
    ];
    expect(&broker(""), &defaults);
    expect(
        &broker(&policies("<policyEntry queue='a' prioritizedMessages='true'/>")),
        &["+\"a\"\nmax_priority = 9"],
    );
    expect(&connector("", ""), &["-hop_priority", "!5.18"]);
    let idle =
        policies("<policyEntry queue='>' gcInactiveDestinations='true' inactiveTimeoutBeforeGC='30000'/>");
    expect(&broker(&idle), &["+delete_after = \"0s\""]);
    let purged = format!("<broker schedulePeriodForDestinationPurge='1000'>{idle}</broker>");
    expect(&activemq(&purged, &options()).unwrap(), &["+delete_after = \"30s\""]);
    proves("IMP-8");
}

#[test]
fn virtual_topics_keep_their_names_and_prefixes() {
    let with = |rule: &str, plugins: &str| {
        broker(&format!(
            "<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations><virtualTopic {rule}/>
             </virtualDestinations></virtualDestinationInterceptor></destinationInterceptors><plugins>{plugins}</plugins>"
        ))
    };
    let rule = "name='a.>,b' prefix='Readers.*.' selectorAware='true'";
    let written =
        |topic: &str| format!("+topic = \"{topic}\"\nprefix = \"Readers.*.\"\nselector_aware = true");
    expect(&with(rule, ""), &[&written("a.>"), &written("b"), "-VirtualTopic"]);
    expect(
        &with(rule, "<virtualSelectorCacheBrokerPlugin/>"),
        &["-selector_aware", "!selectorAware|not cached"],
    );
    expect(&with("prefix='>.'", ""), &["+virtual_topics = false", "!virtualTopic|prefix"]);
    expect(
        &activemq("<broker useVirtualTopics='false'/>", &options()).unwrap(),
        &["+virtual_topics = false"],
    );
}

#[test]
fn a_memory_limit_bounds_only_a_queue_that_stays_in_memory() {
    let limited = "<policyEntry queue='a.>' memoryLimit='1mb' queuePrefetch='1'><pendingQueuePolicy><vmQueueCursor/></pendingQueuePolicy></policyEntry>";
    let entries = policies(&format!("{limited}<policyEntry queue='a.b.>' memoryLimit='1mb'/>"));
    expect(
        &broker(&entries),
        &[
            "+\"a.>\"\nblock_when_full = true\ndefault_prefetch = 1\nmax_bytes = \"1MiB\"",
            "+\"a.b.>\"\nblock_when_full = false\ndefault_prefetch = 1000\nmax_bytes = 0",
        ],
    );
    let patient = "<systemUsage><systemUsage sendFailIfNoSpaceAfterTimeout='3000'/></systemUsage>";
    expect(
        &broker(&format!("{}{patient}", policies(limited))),
        &["+block_timeout = \"3s\"\nblock_when_full = true"],
    );
    let refusing = "<systemUsage><systemUsage sendFailIfNoSpace='true'/></systemUsage>";
    expect(&broker(&format!("{entries}{refusing}")), &["+max_bytes = \"1MiB\"", "-block_when_full"]);
}

#[test]
fn composite_topics_forward_to_every_name_in_a_list() {
    let imported = broker(
        "<destinations><queue physicalName='Consumer.a.VirtualTopic.b'/></destinations>
         <destinationInterceptors><virtualDestinationInterceptor><virtualDestinations><compositeTopic name='orders'>
         <forwardTo><queue physicalName='billing, audit,topic://copy'/></forwardTo>
         </compositeTopic></virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>",
    );
    let joins = ["+\"orders->billing\"", "+\"orders->audit\"", "+channel://copy", "+virtual_topics = false"];
    expect(&imported, &joins);
    expect(&imported, &["!compositeTopic|subscribers", "!billing|does not split"]);
}

#[test]
fn the_closest_policy_counts_and_its_dead_letter_queue_exists() {
    let imported = broker(&format!(
        "<destinations><queue physicalName='a,a.b.c,a.x,z'/></destinations>{}",
        policies(
            "<policyEntry queue='>'><deadLetterStrategy><sharedDeadLetterStrategy><deadLetterQueue><queue physicalName='DEAD'/>
             </deadLetterQueue></sharedDeadLetterStrategy></deadLetterStrategy></policyEntry>
             <policyEntry queue='a.b.*' allConsumersExclusiveByDefault='true'/><policyEntry queue='a.>' prioritizedMessages='true'/>"
        )
    ));
    let complete = |pattern: &str, exclusive: bool, priority: u8| {
        format!(
            "+queue = \"{pattern}\"\ndead_letter_queue = \"\"\nexclusive = {exclusive}\nexpiry_queue = \"ActiveMQ.DLQ\"\nmax_priority = {priority}\n"
        )
    };
    expect(
        &imported,
        &[&complete("a.>", false, 9), &complete("a.b.*", true, 0), "+\"z\"\n\n", "+name = \"DEAD\""],
    );
}

#[test]
fn individual_dead_letter_queues_keep_their_names() {
    let entry = |of: &str, attributes: &str| {
        format!(
            "<policyEntry {of}><deadLetterStrategy><individualDeadLetterStrategy {attributes}/></deadLetterStrategy></policyEntry>"
        )
    };
    let list = [
        entry("queue='>'", "queuePrefix='DLQ.'"),
        entry("queue='a.>'", "queuePrefix='' queueSuffix='.dead' processExpired='false'"),
        entry("topic='PRICE.>'", ""),
        "<policyEntry topic='PRICE.eur'/><policyEntry queue='b*'/>".to_owned(),
    ];
    let imported = broker(&policies(&list.concat()));
    checked(&imported);
    let written = [
        "+queue = \">\"\ndead_letter_queue = \"DLQ.{name}\"\nexpiry_queue = \"DLQ.{name}\"",
        "+queue = \"a.>\"\ndead_letter_queue = \"{name}.dead\"\nexpiry_queue = \"\"",
        "+topic = \"+/$dots/PRICE.>\"\ndead_letter_queue = \"ActiveMQ.DLQ.Topic.{name}\"",
        "+topic = \"PRICE.eur\"\ndead_letter_queue = \"\"",
        "!b*|whole level",
    ];
    expect(&imported, &written);
}

#[test]
fn delays_of_redelivery_are_those_of_activemq() {
    let policy = |attributes: &str| {
        broker(&format!(
            "<plugins><redeliveryPlugin><redeliveryPolicy {attributes}/></redeliveryPlugin></plugins>"
        ))
    };
    expect(&policy(""), &["+redelivery_delay = \"1s\""]);
    let both = "initialRedeliveryDelay='60000' redeliveryDelay='1000'";
    expect(
        &policy(both),
        &["+redelivery_delay = \"1s\"", "!initialRedeliveryDelay|a single redelivery_delay"],
    );
    let growing = policy(&format!("{both} useExponentialBackOff='true' maximumRedeliveryDelay='-1'"));
    expect(
        &growing,
        &["+\nredelivery_delay = \"1m\"", "+multiplier = 5.0", "+max_redelivery_delay = \"30d\""],
    );
}

#[test]
fn a_broker_that_may_have_had_logins_is_not_opened() {
    let open = "<transportConnectors><transportConnector uri='tcp://0.0.0.0:61616'/></transportConnectors>";
    let referred = activemq(&format!("<broker plugins='#logins'>{open}</broker>"), &options()).unwrap();
    expect(&referred, &["-allow_open_remote", "!plugins=|authenticat"]);
    for plugin in ["authorizationPlugin", "ourPlugin", "bean"] {
        expect(&broker(&format!("{open}<plugins><{plugin}/></plugins>")), &["-allow_open_remote"]);
    }
    expect(&broker(&format!("{open}<plugins><loggingBrokerPlugin/></plugins>")), &["+allow_open_remote"]);
    let with_passwords =
        listeners(&["ssl://0.0.0.0:1?needClientAuth=true"], &users("username='a' password='b'"));
    expect(
        &with_passwords,
        &["+0.0.0.0:1\"", "+client_certificate = \"required-with-password\"", "!client_ca"],
    );
    expect(&broker(&open.replace("uri=", "autoStart='false' uri=")), &["-61616", "!not imported"]);
    proves("IMP-9");
}

#[test]
fn no_more_crosses_a_link_than_before() {
    let list =
        |name: &str, inner: &str| connector("", &format!("<{name}Destinations>{inner}</{name}Destinations>"));
    expect(
        &connector("uri='static:(https://west:8443)'", ""),
        &["+amqps://west:8443", "+enabled = false", "!enabled = true"],
    );
    expect(&connector("autoStart='false'", ""), &["+enabled = false"]);
    expect(&connector("destinationFilter='a'", ""), &["+enabled = false"]);
    expect(&list("excluded", "<ref bean='private'/>"), &["+enabled = false"]);
    expect(
        &list("excluded", "<queue physicalName='${stage}.a'/>"),
        &["+enabled = false", "!stage|placeholder"],
    );
    expect(
        &list("excluded", "<topic physicalName='private.>'/>"),
        &["+\"+/$dots/private.>\"", "-\"private/#\""],
    );
    expect(&list("dynamicallyIncluded", "<tempQueue physicalName='>'/>"), &["+$none"]);
    expect(&list("dynamicallyIncluded", "<topic physicalName='*'/><topic physicalName='a'/>"), &["-\"+\""]);
    proves("IMP-9");
}

#[test]
fn a_link_gives_up_only_where_static_did() {
    expect(
        &connector("uri='static:(failover:(tcp://a,tcp://b)?maxReconnectAttempts=1)'", ""),
        &["-max_attempts"],
    );
    expect(&connector("uri='static:(tcp://a)?maxReconnectAttempts=3'", ""), &["+max_attempts = 3"]);
    expect(&connector("uri='static:(tcp://a?socketBufferSize=1)'", ""), &["!option socketBufferSize"]);
}

#[test]
fn unknown_and_encrypted_values_are_named_and_never_used() {
    for uri in ["static:(tcp://a:1,tcp://${b}:1)", "static:(tcp://a:${port})", "${all}"] {
        let imported = connector(&format!("uri='{uri}'"), "");
        expect(&imported, &["!networkConnector|placeholder", "-${"]);
        assert!(!imported.config.contains("discovery"));
    }
    expect(&broker(&users("username='${name}' password='b'")), &["-${", "!username|placeholder"]);
    expect(&broker(&users("username='a' password='ENC(bWFkZQ==)'")), &["-ENC(", "+secrets/a", "!encrypted"]);
    expect(&connector("userName='a' password='ENC(bWFkZQ==)'", ""), &["!encrypted"]);
    let rights = "<plugins><authorizationPlugin><authorizationEntry queue='a' read='${readers}' write='w'/>
                  <authorizationEntry queue='${q}' read='r'/></authorizationPlugin></plugins>";
    let imported = broker(&format!("{}{rights}", users("username='a' password='b' groups='w,${more}'")));
    expect(
        &imported,
        &[
            "-${",
            "+groups = [\"w\"]",
            "+group:w",
            "!readers|placeholder",
            "!more|placeholder",
            "!queue=|placeholder",
        ],
    );
    assert!(!entries(&imported, Fate::Taken).concat().contains("authorizationEntry"));
    let properties = [("secret".to_owned(), "ENC(bWFkZQ==)".to_owned())].into();
    let text = format!("<broker>{}</broker>", users("username='a' password='${secret}'"));
    expect(&activemq(&text, &Options { properties, ..options() }).unwrap(), &["-ENC(", "!encrypted"]);
    proves("IMP-10");
}

#[test]
fn rights_for_a_pattern_of_topics_keep_their_pattern() {
    let imported = broker(
        "<destinations><topic physicalName='shop.eu'/><topic physicalName='shopping'/></destinations>
         <plugins><authorizationPlugin><authorizationEntry topic='shop.>' read='apps' groupClass='Ours'/></authorizationPlugin></plugins>",
    );
    expect(&imported, &["-topic = \"shop\"", "+topic = \"shop.>\"", "-shopping", "!groupClass"]);
}

#[test]
fn the_limit_of_one_connector_binds_no_other() {
    let limited =
        |port: u16| format!("stomp://0.0.0.0:{port}?maximumConnections=5&amp;wireFormat.maxFrameSize=4096");
    expect(
        &listeners(&["tcp://0.0.0.0:1", &limited(2)], ""),
        &["-max_connections", "-max_message_size", "!max_connections"],
    );
    expect(&listeners(&[&limited(1), &limited(2)], ""), &["+max_connections = 10", "+\"4KiB\"", "!the sum"]);
}

#[test]
fn no_text_is_dropped_without_an_entry() {
    expect(&broker("<persistenceAdapter><replicatedLevelDB/></persistenceAdapter>"), &["!failover|cluster"]);
    expect(&broker("<plugins>\nours</plugins>"), &["!line 2: text between elements"]);
    expect(&script("DEF QL(A)\nEND\n* done\nDEF QL(B)\nEND"), &["-\"B\"", "!line 4|after END"]);
    expect(&script("DEF QL(A); END; DEF QL(B)"), &["!after END"]);
    assert!(entries(&script("DEF QL(A)\nEND\n\n* done\nend\n"), Fate::Missing).is_empty());
    for empty in ["", "* a comment\n"] {
        assert!(fault(mqsc(empty, &options())).1.contains("no MQSC commands"));
    }
}

#[test]
fn a_doctype_and_deep_nesting_are_named() {
    expect(
        &activemq("<!-- a -->\n<!DOCTYPE beans PUBLIC 'a' 'b'>\n<broker x='1'/>", &options()).unwrap(),
        &["!line 3|x="],
    );
    let (line, message) = fault(activemq("\n<!DOCTYPE broker [<!ENTITY a 'b'>]><broker/>", &options()));
    assert!(line == 2 && message.contains("DOCTYPE"), "{message}");
    assert!(
        fault(activemq(&("<map a='/>'>".repeat(100_000) + &"</map>".repeat(100_000)), &options()))
            .1
            .contains("nested more than 100")
    );
    let nested = |depth| {
        activemq(&format!("<broker>\n{}{}</broker>", "<a>".repeat(depth), "</a>".repeat(depth)), &options())
    };
    assert!(nested(99).is_ok());
    assert_eq!(fault(nested(100)).0, 2);
    broker(&"<a/><b></b><!-- <c> -->".repeat(200));
}

#[test]
fn unsaid_and_altered_defaults_of_ibm_mq_count() {
    expect(
        &script("DEF QL(A)"),
        &[
            "+capacity = 5000",
            "+max_delivery_attempts = -1",
            "+max_message_size = \"4098KiB\"",
            "+max_length = \"4MiB\"",
        ],
    );
    let altered = script("DEF QL(A)\nALTER QL(SYSTEM.DEFAULT.LOCAL.QUEUE) MAXDEPTH(200) TRIGGER\nDEF QL(B)");
    expect(&altered, &["+\"A\"\ncapacity = 5000", "+\"B\"\ncapacity = 200", "!line 3: QL(B) TRIGGER"]);
    let tls =
        script("ALTER CHL(SYSTEM.DEF.SENDER) CHLTYPE(SDR) SSLCIPH(ANY)\nDEF CHL(A) CHLTYPE(SDR) CONNAME(b)");
    expect(&tls, &["+amqps://b:1414", "!enabled = true"]);
    proves("IMP-8");
}

#[test]
fn the_listeners_of_ibm_mq_itself_keep_their_port() {
    expect(
        &script("DEF LISTENER('SYSTEM.LISTENER.TCP.1') PORT(1821)\nDEF CHL(A) CHLTYPE(RCVR)"),
        &["+0.0.0.0:1821", "-1414"],
    );
    expect(&script("ALTER LISTENER(SYSTEM.DEFAULT.LISTENER.TCP) PORT(1822)"), &["+0.0.0.0:1822"]);
    expect(&script("DEF LISTENER(SYSTEM.DEFAULT.LISTENER.TCP) PORT(0) CONTROL(MANUAL)"), &["-listener"]);
}

#[test]
fn what_a_queue_manager_had_closed_stays_closed() {
    let amqp = script("DEF CHL(A) CHLTYPE(AMQP) PORT(1) LOCLADDR('127.0.0.1') SSLCIPH(ANY) SSLPEER('CN=a')");
    expect(
        &amqp,
        &[
            "+127.0.0.1:1\"\ntls = true",
            "-0.0.0.0",
            "!SSLPEER",
            "+client_ca = ",
            "+allow = [\"connect\"]",
            "!authenticate by certificate",
        ],
    );
    expect(&script("DEF CHL(A) CHLTYPE(MQTT)"), &["+\"mqtt\"\naddress = \"0.0.0.0:1883\""]);
    expect(&script("DEF LISTENER(L) IPADDR('localhost')"), &["+localhost:1414"]);
    expect(&script("DEF LISTENER(L) IPADDR('a b')"), &["+127.0.0.1:1414", "!IPADDR"]);
    let clients = "DEF CHL(A) CHLTYPE(SVRCONN) SSLCIPH(ANY)\n";
    expect(&script(clients), &["+1414\"\ntls = true"]);
    expect(&script(&format!("{clients}DEF CHL(B) CHLTYPE(RCVR)")), &["-tls", "!SSLCIPH"]);
    expect(&script("DEF CHL(B) CHLTYPE(RCVR)\nSTOP CHANNEL(B)"), &["+enabled = false"]);
    expect(&script("DEF QL(A) PUT(DISABLED)"), &["+put = false", "-deny"]);
    expect(&script("DEF QL(A) MAXDEPTH(0)"), &["+put = false", "!MAXDEPTH"]);
    expect(&script("DEF QL(A) GET(DISABLED)"), &["+paused = true", "+deny = [\"receive\", \"browse\"]"]);
    expect(&script("DEF QR(A) RNAME(Q) RQMNAME(B) PUT(DISABLED)"), &["+reply_only = true", "-deny"]);
    expect(&script("DEF QR(A) RQMNAME(B) PUT(DISABLED)"), &["-[[broker_alias]]", "!can't be disabled"]);
    expect(&script("ALTER TOPIC(SYSTEM.BASE.TOPIC) PUB(DISABLED)"), &["+publish = \"disabled\""]);
    proves("IMP-9");
}

#[test]
fn a_member_of_a_cluster_gets_its_links_and_its_listener() {
    let imported = script(
        "DEF CHL(TO.EAST) CHLTYPE(CLUSRCVR) CONNAME('east(1821)') CLUSTER(SHOP)
         DEF CHL(TO.WEST) CHLTYPE(CLUSSDR) CONNAME('west(1822)') CLUSTER(SHOP)\nDEF QL(ORDERS) CLUSTER(SHOP)",
    );
    expect(
        &imported,
        &[
            "+0.0.0.0:1821",
            "+amqp://west:1822",
            "-direction",
            "+use_advertised = true",
            "+advertise = true",
            "+pools = [\"SHOP\"]",
        ],
    );
    expect(&imported, &["-to = ", "!TO.WEST|set 'to' to its name"]);
    let named = |receiver: &str, sender: &str| {
        let text = format!(
            "DEF CHL({sender}) CHLTYPE(CLUSSDR) CONNAME(west) CLUSTER(C)\nDEF CHL({receiver}) CHLTYPE(CLUSRCVR) CLUSTER(C)"
        );
        mqsc(&text, &Options { broker_name: Some("QM1".into()), ..options() }).unwrap()
    };
    expect(&named("C.QM1", "C.QM2"), &["+to = \"QM2\"", "!C.QM2|verify it"]);
    expect(&named("C.QM10", "C.QM20"), &["-to = "]);
    expect(&named("C.QM1", "TO.QM2"), &["-to = "]);
    proves("IMP-11");
}

#[test]
fn limits_for_the_disk_become_max_stored() {
    let usage = |it: &str| {
        broker(&format!(
            "<systemUsage><systemUsage><storeUsage><storeUsage {it}/></storeUsage></systemUsage></systemUsage>"
        ))
    };
    expect(&usage("limit='100 gb'"), &["+max_stored = \"100GiB\"", "!limit|refused"]);
    expect(&usage("limit='1 gb' percentLimit='50' total='100 gb'"), &["+max_stored = \"50GiB\""]);
    expect(&usage("limit='1 gb' percentLimit='50'"), &["-max_stored", "!percentLimit|max_stored"]);
    expect(&usage("limit='${disk}'"), &["-max_stored", "!--properties"]);
    expect(&usage("limit='0'"), &["-max_stored"]);
}

#[test]
fn no_subscriber_gets_a_lower_limit_than_it_had() {
    let entry = |topic: &str, limit: i32| {
        format!(
            "<policyEntry topic='{topic}'><pendingMessageLimitStrategy><constantPendingMessageLimitStrategy limit='{limit}'/></pendingMessageLimitStrategy></policyEntry>"
        )
    };
    let of = |list: &[String]| broker(&policies(&list.concat()));
    expect(
        &of(&[entry(">", 1000), "<policyEntry queue='>'/>".into()]),
        &["+max_pending = 1000", "!max_pending"],
    );
    expect(&of(&[entry(">", 10), entry("a.>", 50)]), &["+max_pending = 50"]);
    for list in [
        [entry("a.>", 10), entry("b", 10)],
        [entry(">", 10), entry("b", -1)],
        [entry(">", 10), "<policyEntry topic='b'/>".into()],
    ] {
        expect(&of(&list), &["-max_pending", "!no counterpart|slow subscribers"]);
    }
}

#[test]
fn only_the_idle_queues_of_a_policy_go() {
    let list = policies(
        "<policyEntry queue='a.>,b.*' gcInactiveDestinations='true' inactiveTimeoutBeforeGC='90000'/>
         <policyEntry queue='c.>' gcInactiveDestinations='true'/><policyEntry queue='d*' gcInactiveDestinations='true'/>",
    );
    let imported =
        activemq(&format!("<broker schedulePeriodForDestinationPurge='1'>{list}</broker>"), &options())
            .unwrap();
    expect(
        &imported,
        &[
            "+delete_after = \"90s\"\ndelete_match = [\"a.>\", \"b.*\", \"c.>\"]",
            "!matching queues are not deleted",
        ],
    );
    expect(&broker(&list), &["+delete_after = \"0s\"", "-delete_match"]);
}

#[test]
fn a_composite_queue_is_an_alias_of_a_channel() {
    let imported = broker(
        "<destinations><queue physicalName='in'/></destinations>
         <destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
           <compositeQueue name='in'><forwardTo><queue physicalName='next'/><topic physicalName='t'/></forwardTo></compositeQueue>
           <compositeQueue name='next' forwardOnly='false'><forwardTo><filteredDestination queue='big' selector='n > 1'/></forwardTo></compositeQueue>
           <compositeQueue name='all.>'><forwardTo><queue physicalName='never'/></forwardTo></compositeQueue>
         </virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>",
    );
    let joins = ["+in->composite-queues/next", "+in->t", "+next->next.own", "+filter = \"n > 1\""];
    expect(&imported, &joins);
    expect(
        &imported,
        &[
            "-[[queue]]\nname = \"in\"",
            "+get = false",
            "+get_from = \"next.own\"",
            "-never",
            "!a single name",
        ],
    );
}

#[test]
fn a_composite_queue_without_a_forward_refuses_senders() {
    let imported = broker(
        "<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
           <compositeQueue name='in'><forwardTo><filteredDestination selector='n > 1'/></forwardTo></compositeQueue>
         </virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>",
    );
    expect(&imported, &["+put = false", "!no forwardTo destination was imported"]);
}

#[test]
fn a_cluster_queue_that_takes_no_messages_is_advertised_as_disabled() {
    let imported = script("DEF QL(ORDERS) CLUSTER(SHOP) PUT(DISABLED)");
    expect(&imported, &["+\nadvertise = true", "+put = false"]);
}

#[test]
fn a_connector_for_websocket_opens_no_rest_interface() {
    let imported = listeners(&["ws://0.0.0.0:61614", "wss://0.0.0.0:61619"], "");
    expect(
        &imported,
        &[
            "+61614\"\nwebsocket_only = true",
            "+61619\"\ntls = true\nwebsocket_only = true",
            "+127.0.0.1:8161",
        ],
    );
}

#[test]
fn a_listener_admits_the_addresses_that_one_of_its_channels_did() {
    let admitted = |rules: &str| {
        let config = checked(&script(&format!(
            "DEF CHL(APP.A) CHLTYPE(SVRCONN)\nDEF CHL(APP.B) CHLTYPE(SVRCONN)\n{rules}"
        )));
        let clients = ["10.1.0.1", "10.1.2.3", "10.2.0.1", "::1"];
        clients.map(|client| config.listeners[0].options.admits(client.parse().unwrap()))
    };
    let map = |profile: &str, address: &str, more: &str| {
        format!("SET CHLAUTH('{profile}') TYPE(ADDRESSMAP) ADDRESS('{address}') {more}\n")
    };
    let (closed, open) = (map("*", "*", "USERSRC(NOACCESS)"), map("APP.A", "10.1.*", "USERSRC(CHANNEL)"));
    let block = "SET CHLAUTH('*') TYPE(BLOCKADDR) ADDRLIST('10.1.2.1-9', '::1')\n";
    let user = "SET CHLAUTH(APP.B) TYPE(USERMAP) CLNTUSER('u') ADDRESS('10.2.*') USERSRC(CHANNEL)";
    for (rules, wanted) in [
        (closed.clone(), [false; 4]),
        (format!("{closed}{open}"), [true, true, false, false]),
        (format!("{closed}{open}{block}"), [true, false, false, false]),
        (format!("{closed}{user}"), [false, false, true, false]),
        (format!("{closed}{open}{}", map("APP.A", "10.1.*", "ACTION(REMOVE)")), [false; 4]),
        (format!("{closed}{}", map("APP.A", "*.example.com", "USERSRC(CHANNEL)")), [false; 4]),
        (
            format!(
                "{}{}",
                map("*", "10.1.2.3", "USERSRC(CHANNEL)"),
                map("APP.*", "10.*", "USERSRC(NOACCESS)")
            ),
            [false, false, false, true],
        ),
        (block.to_owned(), [true, false, true, false]),
        (map("APP.A", "*", "USERSRC(NOACCESS)"), [true; 4]),
        (map("*", "*", "USERSRC(NOACCESS) WARN(YES)"), [true; 4]),
        (format!("{closed}ALTER QMGR CHLAUTH(DISABLED)"), [true; 4]),
    ] {
        assert_eq!(admitted(&rules), wanted, "{rules}");
    }
    expect(&script(&map("*", "*.example.com", "USERSRC(NOACCESS)")), &["!no counterpart|deny_from"]);
    proves("IMP-12");
}

#[test]
fn options_of_subscriptions_and_policies_have_their_own_entries() {
    let imported = script(
        "DEF QL(A)\nDEF SUB(S) TOPICSTR('t') DEST(A) REQONLY(YES) EXPIRY(600) PUBPRTY(9)\nSET POLICY(A) ENCALG(AES256)",
    );
    expect(&imported, &["+[[subscription]]", "!REQONLY", "!EXPIRY", "!PUBPRTY", "!POLICY|encrypted"]);
}

#[test]
fn thousands_of_queues_keep_their_rights_and_policies() {
    let each = |item: &dyn Fn(usize) -> String| (0..1_500).map(item).collect::<String>();
    let record = |n| {
        format!("DEF QL(Q{n}.A)\nSET AUTHREC PROFILE('Q{n}.*') OBJTYPE(QUEUE) GROUP('apps') AUTHADD(PUT)\n")
    };
    assert_eq!(checked(&script(&each(&record))).definitions.len(), 3_000);
    let entries = policies(&each(&|n| format!("<policyEntry queue='q{n}.>' prioritizedMessages='true'/>")));
    let queues = each(&|n| format!("<queue physicalName='q{n}.a'/>"));
    let imported = broker(&format!("{entries}<destinations>{queues}</destinations>"));
    assert_eq!(imported.config.matches("max_priority = 9").count(), 1_500);
}

#[test]
fn the_wait_before_the_first_dispatch_is_kept() {
    for (attributes, consumers, delay) in [
        ("consumersBeforeDispatchStarts='3'", 3, "1s"),
        ("consumersBeforeDispatchStarts='3' timeBeforeDispatchStarts='5000'", 3, "5s"),
        ("timeBeforeDispatchStarts='5000'", 1_000, "5s"),
    ] {
        let imported = broker(&policies(&format!("<policyEntry queue='>' {attributes}/>")));
        let settings = [
            format!("+consumers_before_dispatch = {consumers}\n"),
            format!("+delay_before_dispatch = \"{delay}\""),
        ];
        expect(&imported, &[&settings[0], &settings[1]]);
    }
}

#[test]
fn an_alias_does_not_open_a_queue_that_is_disabled() {
    expect(&script("DEF QA(A) TARGET(Q)\nDEF QL(Q) PUT(DISABLED)"), &["+put = false", "-get = false"]);
    expect(&script("DEF QA(A) TARGET(Q)\nDEF QL(Q) GET(DISABLED)"), &["+get = false", "-put = false"]);
}

#[test]
fn streaming_and_mirrored_queues_become_copies() {
    let streaming = script("DEF QL(A) STREAMQ(B) STRMQOS(MUSTDUP)\nDEF QL(B)");
    expect(&streaming, &["+copy_to = \"B\"", "+copy_required = true"]);
    expect(&script("DEF QL(A) USAGE(XMITQ) STREAMQ(B)"), &["-copy_to", "!STREAMQ|transmission queue"]);
    let mirror = |rule| broker(&format!("<destinationInterceptors>{rule}</destinationInterceptors>"));
    expect(&mirror("<mirroredQueue/>"), &["+copy_to = \"topic://VirtualTopic.Mirror.{name}\""]);
    expect(
        &mirror("<mirroredQueue prefix='' postfix='.qmirror'/>"),
        &["+copy_to = \"topic://{name}.qmirror\""],
    );
    expect(&mirror("<mirroredQueue prefix='a|b'/>"), &["-copy_to", "!mirroredQueue"]);
}

#[test]
fn a_cluster_receiver_gives_the_broker_its_priority() {
    let receiver =
        |name, priority| format!("DEF CHL({name}) CHLTYPE(CLUSRCVR) CLUSTER({name}) CLWLPRTY({priority})\n");
    expect(&script(&receiver("A", 0)), &["-balance_priority"]);
    expect(
        &script(&(receiver("A", 5) + &receiver("B", 2))),
        &["+balance_priority = 5", "!one balance_priority"],
    );
}

#[test]
fn an_insert_without_a_value_is_refused() {
    let named = Options { broker_name: Some("ONE".into()), ..options() };
    for (text, flag) in [("CLUSTER(+AUTOCL+)", "--uniform"), ("CONNAME('+Host+')", "--variable ONE:Host=")] {
        let (line, message) =
            fault(mqsc(&format!("DEF QL(A)\nDEF CHL(C.+QMNAME+) CHLTYPE(CLUSRCVR) {text}"), &named));
        assert!(line == 2 && message.contains(flag), "{message}");
    }
    expect(&script("DEF TOPIC(T) TOPICSTR('a+b+c')"), &["+a+b+c"]);
    proves("IMP-15");
}

#[test]
fn a_queue_with_an_audit_copy_keeps_its_name() {
    let imported = broker(
        "<destinations><queue physicalName='sold'/></destinations>
         <destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
           <compositeQueue name='sold' forwardOnly='false'><forwardTo><queue physicalName='audit'/></forwardTo></compositeQueue>
         </virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>",
    );
    expect(&imported, &["+name = \"sold\"\ncopy_to = ", "+sold->audit", "-[[alias]]", "-sold.own"]);
}

#[test]
fn a_connector_with_limited_permissions_becomes_a_disabled_link() {
    let imported = |duplex: bool, queues: &str| {
        broker(&format!(
            "<networkConnectors><networkConnector uri='static:(tcp://west:1)' userName='jo' duplex='{duplex}'/></networkConnectors>
             <plugins><simpleAuthenticationPlugin><users><authenticationUser username='jo' password='p' groups='links'/></users>
             </simpleAuthenticationPlugin><authorizationPlugin><map><authorizationMap><authorizationEntries>
               <authorizationEntry queue='{queues}' topic='>' read='links'/>
             </authorizationEntries></authorizationMap></map></authorizationPlugin></plugins>"
        ))
    };
    expect(&imported(false, ">"), &["-enabled = false"]);
    for limited in [imported(false, "shared.>"), imported(true, ">")] {
        expect(&limited, &["+enabled = false", "!the link is disabled"]);
    }
    proves("IMP-16");
}
