//! Topics, streams and queued programs (topics-and-streams, tables A, D and F).

use super::broker::Broker;
use super::script::{attempt, check, check_with, continue_with};
use crate::ProducerTarget;
use postroad_model::address::{Address, Kind};
use postroad_model::refusal::Code;
use postroad_model::settings::BrokerSettings;
use postroad_testkit::proves;

#[test]
fn filters_get_what_is_published_on_topics_that_match() {
    check(
        "consume A topic://news/#
         consume B topic://news/+/sport
         consume C topic://news/eu/sport
         consume D topic://#
         publish topic://news/eu/sport 1
         publish topic://news/eu 2
         publish topic://weather 3
         got A = 1 2
         got B = 1
         got C = 1
         got D = 1 2 3
         ack A 1 2
         release B 1
         got B = 1
         detach D
         publish topic://weather 4
         publish topic://a/+ 5 => BAD_TOPIC",
    );
    proves("WC-7");
    proves("TT-3");
}

#[test]
fn a_publisher_makes_nothing_and_reaches_a_channel_that_is_made_later() {
    for (auto_create, channels) in [(Vec::new(), 0), (vec!["#".to_owned()], 1)] {
        let settings = BrokerSettings { auto_create_channels: auto_create, ..Broker::settings() };
        let mut broker = check_with(
            settings,
            "publish topic://a/b 1
             consume A topic://a/b
             publish topic://a/b 2
             got A = 2",
        );
        assert_eq!(broker.engine.broker.storage.state.channels.len(), channels);
        continue_with(&mut broker, "publish topic://a/c 3\npublish topic://a/b 4\ngot A = 4");
        assert_eq!(broker.engine.broker.storage.state.channels.len(), channels);
    }
}

#[test]
fn a_durable_subscription_to_a_filter_gets_what_came_while_it_was_away() {
    check(
        "consume A topic://a/# durable=S conn=X
         consume B topic://a/# durable=S conn=X => OBJECT_IN_USE
         publish topic://a/1 1
         got A = 1
         detach A
         publish topic://a/2 2 3{mem}
         publish topic://b 4
         crash
         publish topic://a/3 5
         consume A topic://a/# durable=S conn=X
         got A = 1*1 2*1 5
         ack A 1 2 5
         consume C topic://a/+ durable=S conn=X => OBJECT_KIND_CONFLICT
         close A
         publish topic://a/1 6
         consume A topic://a/# durable=S conn=X
         got A =",
    );
    check(
        "consume A topic://a/# shared=S conn=X
         consume B topic://a/# shared=S conn=X
         publish topic://a/1 1..4
         got A = 1 3
         got B = 2 4",
    );
    proves("CH-5");
}

#[test]
fn events_of_channels_reach_filters_whoever_stored_them() {
    check(
        "channel eu/rates
         channel in
         join in->eu/rates
         consume A topic://eu/#
         publish channel://eu/rates 1
         publish in 2
         publish topic://eu/rates 3{delay=100}
         publish topic://eu/other 4{delay=100}
         got A = 1 2
         wait 100
         got A = 3 4
         stored eu/rates = 1 2 3",
    );
    proves("CH-1");
    proves("CH-3");
}

#[test]
fn consumers_leave_out_what_their_own_client_published() {
    check(
        "consume A topic://a/# conn=X no_local
         publish topic://a/b 1 by=X
         publish topic://a/b 2
         got A = 2",
    );
}

/// The founding example: with the stream's own name as topic string, and with another one.
#[test]
fn queued_programs_and_others_see_each_other_over_a_stream() {
    for string in ["Sport", "xyz"] {
        check(&format!(
            "queue R
             queue ANSWERS
             stream Sport topic_string={string}
             command Sport RegSub Topic=Soccer/Results QName=R reply=ANSWERS
             consume A topic-object://Sport/Soccer/Results
             consume B topic://{string}/Soccer/Results
             consume Q R
             consume ANSWERS ANSWERS
             command Sport Publish Topic=Soccer/Results data=2-1 reply=ANSWERS
             got A = 2-1
             got B = 2-1
             got Q = Soccer/Results:2-1
             publish topic-object://Sport/Soccer/Results 3-1
             got A = 3-1
             got B = 3-1
             got Q = Soccer/Results:3-1
             got ANSWERS = ok ok
             ack Q Soccer/Results:2-1 Soccer/Results:3-1
             crash
             publish topic://{string}/Soccer/Results 4-1
             consume Q R
             got Q = Soccer/Results:4-1
             consume ANSWERS ANSWERS
             command Sport DeregSub Topic=Soccer/Results QName=R reply=ANSWERS
             command Sport DeregSub Topic=Soccer/Results QName=R reply=ANSWERS
             publish topic-object://Sport/Soccer/Results 5-1
             got Q =
             got ANSWERS = ok*1 ok*1 ok error:3073"
        ));
    }
    for id in ["topics:A1", "topics:A2", "topics:A3", "topics:A4", "STR-1", "STR-2", "STR-4", "TO-4", "QC-14"]
    {
        proves(id);
    }
}

#[test]
fn the_default_stream_is_there_without_set_up() {
    check(
        "queue R
         consume A topic://Soccer/Results
         command SYSTEM.BROKER.CONTROL.QUEUE RegSub Topic=Soccer/Results QName=R v1
         command SYSTEM.BROKER.DEFAULT.STREAM Publish Topic=Soccer/Results data=2-1
         command SYSTEM.BROKER.CONTROL.QUEUE Publish Topic=Soccer/Results data=2-2 v1
         got A = 2-1 2-2
         consume Q R
         got Q = Soccer/Results:2-1 Soccer/Results:2-2
         stored DLQ =",
    );
    for id in ["STR-3", "STR-17", "topics:A9", "topics:A17", "QC-1"] {
        proves(id);
    }
}

#[test]
fn each_stream_has_topics_of_its_own() {
    check(
        "stream Sport
         stream News
         queue S
         queue N
         queue D
         command Sport RegSub Topic=Results QName=S
         command News RegSub Topic=Results QName=N
         command SYSTEM.BROKER.CONTROL.QUEUE RegSub Topic=Results QName=D
         command Sport Publish Topic=Results data=1
         command News Publish Topic=Results data=2
         consume S S
         got S = Results:1
         consume N N
         got N = Results:2
         stored D =
         stream Other topic_string=Sport => TOPIC_STRING_IN_USE
         stream Other topic_string=Sport/a => STREAM_COLLISION
         stream Other topic_string=Sporty
         stream Sport topic_string=xyz => BAD_VALUE",
    );
    proves("topics:A18");
    proves("STR-8");
    proves("TO-7");
}

#[test]
fn commands_wait_for_the_topic_object_of_their_stream() {
    check(
        "queue Sport stream=true
         consume A topic://Sport/a
         command Sport Publish Topic=a data=1
         view Sport depth=1
         topic Sport
         got A = 1
         view Sport depth=0
         publish queue:///Sport hello
         stored DLQ = hello
         publish topic://Sport/a 2
         got A = 2",
    );
    proves("topics:A11");
    proves("topics:A12");
    proves("STR-5");
}

#[test]
fn a_failed_command_is_answered_or_becomes_a_dead_letter() {
    check(
        "queue R
         stream Sport
         command Sport Publish reply=R
         command Sport Publish Topic=a/+ Topic=b reply=R
         command Sport RegSub Topic=a QName=NONE reply=R
         command Sport RegSub Topic=a SubPoint=USD reply=R
         command Sport Order Topic=a reply=R
         command Sport ReqUpdate Topic=a QName=R reply=R
         command Sport Publish StreamName=News Topic=a reply=R
         command SYSTEM.BROKER.CONTROL.QUEUE RegSub Topic=a StreamName=News QName=R reply=R
         consume A R
         got A = error:2339 warning:3072 error:3076 error:3083 error:2336 error:3073 error:3075 error:3082
         command Sport Order Topic=a data=x
         consume D DLQ
         got D = a:x",
    );
    proves("QC-11");
    proves("QC-12");
    proves("QC-7");
}

#[test]
fn the_searches_of_one_queued_command_are_limited_and_those_of_several_are_not() {
    let mut broker = check("queue R\nqueue Q\nstream Sport\nconsume A R");
    (0..500)
        .for_each(|n| attempt(&mut broker, &format!("command Sport Publish Topic=r/{n} PubOpt=RetainPub")));
    // A level behind a # is tried at each level of each topic.
    let delete =
        |count| format!("command Sport DeletePub{} reply=R", " Topic=#/x/x/x/x/x/x/x/x".repeat(count));
    let script = format!("{}\n{0}\n{}\ngot A = ok ok warning:2479", delete(200), delete(224));
    continue_with(&mut broker, &script);
}

#[test]
fn topic_objects_give_their_settings_to_topics_below() {
    check(
        "topic News topic_string=press/news publish=disabled
         topic Sport topic_string=press/news/sport publish=enabled max_expiry=50
         topic Closed subscribe=disabled
         publish topic://press/news/a 1 => PUBLISH_INHIBITED
         consume A topic://press/#
         publish topic://press/news/sport/a 2
         got A = 2
         detach A
         consume B topic://press/# durable=S conn=X
         detach B
         publish topic-object://Sport/a 3
         wait 60
         consume B topic://press/# durable=S conn=X
         got B =
         consume C topic://Closed/a => SUBSCRIBE_INHIBITED
         consume C topic://Closed/# => SUBSCRIBE_INHIBITED
         consume C topic-object://None/a => TOPIC_OBJECT_NOT_FOUND
         publish topic-object://SYSTEM.BASE.TOPIC 1 => BAD_TOPIC
         topic SYSTEM.BASE.TOPIC publish=disabled
         publish topic://any 1 => PUBLISH_INHIBITED
         publish topic://press/news/sport/a 4
         got B = 4
         topic News delete
         topic SYSTEM.BASE.TOPIC delete
         publish topic://press/news/a 5
         got B = 5",
    );
    for id in ["TT-5", "TT-6", "TT-7", "TO-3", "TO-6"] {
        proves(id);
    }
}

#[test]
fn a_subscription_fills_a_queue_and_what_it_can_not_take_is_a_dead_letter() {
    check(
        "queue Q capacity=2
         subscription s topic=a/# to=Q
         subscription t topic=a/b to=NONE
         publish topic://a/b 1
         publish topic://a/c 2 3
         stored Q = 1 2
         stored DLQ = 1 3
         subscription t delete
         subscription s topic=b to=Q
         purge Q
         crash
         publish topic://a/b 4
         publish topic://b 5
         stored Q = 5
         subscription s delete
         publish topic://b 6
         stored Q = 5
         stored DLQ = 1 3",
    );
    proves("RP-6");
}

#[test]
fn a_subscription_that_is_replaced_or_ended_gets_what_was_published_before() {
    check(
        "queue Q capacity=1
         queue DLQ capacity=1
         queue OTHER
         subscription s topic=a/# to=Q
         publish topic://a/b 1 2 3 4
         subscription s topic=a/# to=OTHER
         stored OTHER = 3 4
         publish topic://a/b 5{retain}
         subscription s topic=a/# to=OTHER form=rfh2
         view OTHER depth=3",
    );
    check(
        "queue Sport stream=true
         queue R
         command Sport RegSub Topic=a QName=R
         command Sport Publish Topic=a data=1
         command Sport RegSub Topic=a QName=R
         command Sport Publish Topic=a data=2
         command Sport DeregSub Topic=a QName=R
         command Sport Publish Topic=a data=3
         topic Sport
         consume R R
         got R = a:1 a:2",
    );
}

#[test]
fn a_new_subscriber_gets_the_latest_retained_publication_first() {
    check(
        "publish topic://t 1{retain} 2{retain} 3
         consume A topic://t
         got A = 2
         publish topic://t 4{retain}
         publish topic://u/a 5{retain}
         got A = 4
         crash
         consume B topic://# durable=S conn=X
         publish topic://t 6
         got B = 4 5 6
         ack B 4 5 6
         detach B
         consume B topic://# durable=S conn=X
         got B =
         queue R
         command SYSTEM.BROKER.DEFAULT.STREAM RegSub Topic=u/# QName=R
         consume R R
         got R = u/a:5
         command SYSTEM.BROKER.DEFAULT.STREAM DeletePub Topic=#
         command SYSTEM.BROKER.DEFAULT.STREAM ReqUpdate Topic=u/# QName=R reply=R
         got R = error:3077
         consume C topic://t
         got C =",
    );
    for id in ["RP-1", "RP-3", "topics:F1", "topics:F2", "topics:F3", "topics:F4", "QC-10"] {
        proves(id);
    }
}

#[test]
fn a_queue_that_is_full_does_not_stop_a_publisher() {
    check(
        "channel full capacity=1
         consume A topic://#
         publish topic://full 1
         publish topic://full 2 => CHANNEL_FULL
         got A = 1",
    );
}

#[test]
fn who_wants_to_be_heard_is_not_let_publish_where_nobody_subscribes_and_a_queue_has_the_name() {
    let mut broker = check("queue ORDERS\nqueue both");
    let heard = |name: &str| ProducerTarget::Heard(Address::parse(name, Some(Kind::Topic)).unwrap());
    let refusal = broker.producer("P", heard("ORDERS")).unwrap_err();
    assert_eq!(refusal.code, Code::ChannelNotFound);
    assert!(refusal.to_string().contains("'ORDERS' is a queue"), "{refusal}");
    // Others may: subscribers can come later. So may all where there is no such queue.
    continue_with(&mut broker, "publish topic://ORDERS 1\nstored ORDERS =");
    broker.producer("P", heard("prices")).unwrap();
    continue_with(&mut broker, "consume A topic://both");
    broker.producer("P", heard("both")).unwrap();
    continue_with(&mut broker, "channel ORDERS");
    broker.producer("P", heard("ORDERS")).unwrap();
}

#[test]
fn retained_publications_have_a_limit_and_leave_room_for_links() {
    let mut broker = check(
        "publish topic://a x{retain}
         consume D topic://# durable=D
         detach D
         command SYSTEM.BROKER.DEFAULT.STREAM DeletePub Topic=none",
    );
    // As if clients had used nearly all of it.
    broker.engine.broker.storage.state.topics.remembered += Broker::settings().client_memory / 4 * 3;
    continue_with(
        &mut broker,
        "publish topic://b x{retain} => LIMIT_REACHED
         command SYSTEM.BROKER.DEFAULT.STREAM Publish Topic=b PubOpt=RetainPub data=x
         consume E topic://# durable=E => LIMIT_REACHED
         # What is there can change, and links are attached as ever.
         publish topic://a y{retain}
         publish topic://b y
         consume D topic://# durable=D
         got D = x y y
         consume A topic://+
         got A = y",
    );
    broker.engine.broker.storage.state.topics.remembered -= Broker::settings().client_memory / 4 * 3;
    continue_with(
        &mut broker,
        "command SYSTEM.BROKER.DEFAULT.STREAM DeletePub Topic=#
         close D
         close A
         view DLQ depth=1",
    );
    let state = &broker.engine.broker.storage.state;
    assert_eq!(state.topics.remembered, 0, "all of it was counted off");
}

#[test]
fn retained_publications_pass_selectors_and_leave_named_objects_alone() {
    check(
        "channel c
         object c::w type=shared
         publish c 1 2{retain,color=B}
         publish topic://d 3{retain,color=R}
         consume W c::w
         got W = 1 2
         consume A topic://# selector=\"color = 'R'\"
         publish topic://d 4{color=R}
         got A = 3 4",
    );
}

#[test]
fn a_topic_that_gets_its_channel_later_keeps_what_is_retained_or_delayed() {
    super::script::check_with(
        postroad_model::settings::BrokerSettings {
            auto_create_channels: vec!["#".into()],
            ..Broker::settings()
        },
        "publish topic://t 1{retain} 2{delay=100}
         publish topic://u 3{delay=100}
         consume A topic://t durable=S conn=X
         consume B topic://u
         got A = 1
         ack A 1
         detach A
         wait 100
         got B = 3
         consume A topic://t durable=S conn=X
         got A = 2",
    );
}

#[test]
fn publications_keep_their_order_whether_they_skip_the_log_or_not() {
    let mut broker = check("consume A topic://t/# durable=S conn=X\ndetach A\npublish topic://t 1 2");
    let state = broker.engine.state();
    assert_eq!(state.stores[state.fanout.log.unwrap()].counters.stored_total, 0);
    continue_with(
        &mut broker,
        "begin T
         publish topic://t 3 txn=T
         commit T
         publish topic://t 4
         crash
         publish topic://t 5
         restart checkpoint
         publish topic://t 6
         consume A topic://t/# durable=S conn=X
         got A = 1..6",
    );
}

#[test]
fn a_subscription_with_wildcards_expires_as_its_terminus_says() {
    let attach = "consume A topic://t/# durable=S conn=X expiry=link-detach";
    for end in ["cut X", "expire A"] {
        check(&format!("{attach}\n{end}\npublish topic://t 1\n{attach}\ngot A ="));
    }
}

#[test]
fn a_queued_publication_that_its_channel_refuses_is_not_retained() {
    check(
        "channel c max_message_size=100
         command SYSTEM.BROKER.DEFAULT.STREAM Publish Topic=c PubOpt=RetainPub data=LONG
         consume A topic://#
         got A ="
            .replace("LONG", &"x".repeat(200))
            .as_str(),
    );
}

#[test]
fn wills_that_wait_leave_room_for_links() {
    let mut broker = Broker::new();
    broker.open_session("device", 3_600);
    broker.cut("device");
    broker.engine.broker.storage.state.topics.remembered += Broker::settings().client_memory / 8 * 7;
    for (delay, is_taken) in [(60, false), (0, true)] {
        let will = postroad_record::Will {
            topic: "t".into(),
            message: vec![0; 1_000].into(),
            annotations: 0,
            durable: true,
            retain: false,
            ttl_ms: 0,
            delay,
            grace_ms: 0,
        };
        let open = crate::OpenSession {
            clean: false,
            expiry: 3_600,
            will: Some(will.into()),
            stops_when_full: false,
        };
        let (conn, before) = (crate::ConnId(broker.conn("device")), broker.engine.state().sessions.memory());
        broker.send(crate::Command::Session {
            conn,
            ask: Box::new(crate::SessionRequest::Open(Box::new(open))),
        });
        assert_eq!(broker.engine.state().sessions.memory() > before, is_taken);
    }
}

#[test]
fn a_defined_channel_is_not_missed_for_a_leading_slash() {
    check(
        "channel shop/orders
         consume A topic:///shop/orders
         consume C shop/orders
         publish topic:///shop/orders 1
         got A = 1
         got C = 1
         consume B topic:///other
         publish topic:///other 2
         got B = 2",
    );
}

#[test]
fn the_retained_publications_of_a_new_subscription_do_not_count_as_pending() {
    for selector in ["", "selector=\"k IS NULL\""] {
        let retained: String = (1..=5).map(|n| format!("publish topic://t/{n} {n}{{retain}}\n")).collect();
        super::script::check_with(
            postroad_model::settings::BrokerSettings { max_pending: 2, ..super::broker::Broker::settings() },
            &format!(
                "{retained}consume S topic://t/# credit=1 {selector}\npublish topic://t/x 6..9\ncredit S 20\ngot S = 1..5 8 9"
            ),
        );
    }
    proves("LIM-2");
}

#[test]
fn a_retained_publication_is_copied_with_its_corrected_expiry() {
    let mut broker = super::script::check("queue q");
    broker.set_clock(|_| 3_600_000_000);
    super::script::continue_with(&mut broker, "publish topic://a/b 1{retain,ttl=600000}");
    broker.set_clock(|wall| wall + 3_600_000);
    let script = "subscription s topic=a/b to=q\nwait 599000\nstored q = 1\nwait 2000\nstored q =";
    super::script::continue_with(&mut broker, script);
}
