//! `can_send` and `can_receive` on, off and not set: delivery and `interest explain` against one model (INT-19).

use super::detours::enable;
use super::meaning::{linked, play};
use super::network::Network;
use super::topic_filters::excluding;
use super::virtual_topics::configure;
use crate::admin::{Declared, InterestRequest, InterestView, PolicyRequest, Request, Response};
use postroad_model::definition::{Definition, LinkSettings, PolicySettings, PolicyTarget};
use postroad_model::inherit::{Inheritance, Inherits};
use postroad_model::settings::{ChannelSettings, InterestRule, JoinSettings, Zone};
use postroad_testkit::proves;

const VALUES: [Option<bool>; 3] = [Some(true), Some(false), None];
const NAMES: [&str; 3] = ["a", "b", "c"];

pub(super) fn define(
    net: &mut Network,
    broker: usize,
    name: &str,
    send: Option<bool>,
    receive: Option<bool>,
) {
    let own = [send.and(Some("can_send")), receive.and(Some("can_receive"))];
    let own = own.into_iter().flatten().map(str::to_owned).collect();
    let settings = ChannelSettings {
        can_send: send == Some(true),
        can_receive: receive == Some(true),
        ..Default::default()
    };
    let settings = settings.with_inheritance(Some(Inheritance { own, ..Inheritance::default() }));
    net.brokers[broker].ask(Request::PutChannel { name: name.to_owned(), settings }).unwrap();
}

/// Whether a broker knows no reason against forwarding a channel from `a` to another broker.
fn is_explained(net: &mut Network, at: usize, channel: &str, to: usize) -> bool {
    let request =
        InterestRequest::Explain { channel: channel.into(), from: Some("a".into()), to: NAMES[to].into() };
    let Ok(Response::ExplainedInterest(explained)) = net.brokers[at].ask(Request::Interest(request)) else {
        panic!("no explanation")
    };
    explained.conditions.iter().all(|it| it.holds != Some(false))
}

fn has_event(net: &Network, broker: usize, channel: &str) -> bool {
    let state = net.brokers[broker].engine.state();
    !state.stores[state.channels[channel]].log.is_empty()
}

#[test]
fn delivery_and_its_explanation_follow_both_settings() {
    let mut net = linked(&[(0, 1), (1, 2)]);
    let mut expected = Vec::new();
    for (send, receive) in VALUES.into_iter().flat_map(|send| VALUES.map(|receive| (send, receive))) {
        for subscribers in ["", "b", "c", "bc"] {
            let name = format!("t{}", expected.len());
            define(&mut net, 0, &name, send, None);
            define(&mut net, 1, &name, None, receive);
            define(&mut net, 2, &name, None, None);
            play(&mut net, &format!("{subscribers}: object {name}::reader"));
            let to_peer = matches!((send, receive), (Some(true), Some(true)) | (None, None));
            let to_third = send != Some(false) && receive != Some(true);
            let arrives = [to_peer && subscribers.contains('b'), to_third && subscribers.contains('c')];
            expected.push((name, arrives, format!("{send:?} {receive:?} {subscribers}")));
        }
    }
    play(&mut net, "pass 7");
    for (name, arrives, case) in expected {
        play(&mut net, &format!("a: publish {name} 1"));
        for (to, arrives) in (1..).zip(arrives) {
            assert_eq!(has_event(&net, to, &name), arrives, "delivery to {to}: {case}");
            assert_eq!(is_explained(&mut net, 0, &name, to), arrives, "the sender about {to}: {case}");
            assert!(!arrives || is_explained(&mut net, to, &name, to), "the receiver {to}: {case}");
        }
    }
    proves("INT-19");
}

#[test]
fn off_takes_precedence_over_zones_rules_and_remote_wildcard_subscribers() {
    for is_zone in [true, false] {
        let mut net = linked(&[(0, 1)]);
        configure(&mut net, "ab", |settings| {
            if is_zone {
                let members = vec!["a".into(), "b".into()];
                settings.zone = Some(Zone { name: "z".into(), members, channels: vec!["#".into()] });
            } else {
                settings.interest_rules = vec![InterestRule {
                    channels: "#".into(),
                    can_send: true,
                    can_receive: true,
                    ..Default::default()
                }];
            }
        });
        for (name, send, receive) in
            [("t/kept", Some(false), None), ("refused", None, Some(false)), ("t/open", None, None)]
        {
            define(&mut net, 0, name, send, None);
            define(&mut net, 1, name, None, receive);
            play(&mut net, &format!("b: object {name}::reader"));
        }
        play(
            &mut net,
            "ab: consume W topic://t/#
             pass 2
             a: publish t/kept 1; publish refused 2; publish t/open 3; got W = 1 3
             b: got W = 3; stored t/kept =; stored refused =; stored t/open = 3",
        );
    }
}

#[test]
fn publications_pass_through_a_broker_whose_channel_does_not_send() {
    let mut net = linked(&[(0, 1), (1, 2)]);
    define(&mut net, 1, "t", Some(false), None);
    play(
        &mut net,
        "bc: consume S topic://t
         pass 2
         a: publish topic://t 1
         b: publish t 2; got S = 1 2
         c: got S = 1",
    );
}

#[test]
fn a_defined_join_forwards_although_both_settings_are_off() {
    let mut net = linked(&[(0, 1)]);
    for broker in 0..2 {
        define(&mut net, broker, "t", Some(false), Some(false));
    }
    play(
        &mut net,
        "b: consume W topic://#\na: join t->t@b\npass 2\na: publish t 1\nb: stored t = 1; got W = 1",
    );
}

#[test]
fn retained_publications_and_the_backlog_of_a_network_subscription_stay_at_a_channel_that_does_not_send() {
    let mut net = linked(&[(0, 1)]);
    define(&mut net, 0, "news/kept", Some(false), None);
    play(
        &mut net,
        "ab: topic news subscriptions=network
         pass 1
         b: consume D topic://news/# durable=s conn=app
         pass 2
         a: publish topic://news/kept 1{retain}; publish topic://news/open 2{retain}
         pass 3
         b: consume L topic://news/#; got L = 2; got D = 2; ack D 2; detach D
         a: consume D topic://news/# durable=s conn=app
         pass 3
         a: got D = 1",
    );
}

fn shown(net: &mut Network, at: usize, channel: &str) -> InterestView {
    let request = Request::Interest(InterestRequest::Show { channel: channel.into() });
    let Ok(Response::Interest { mut items, .. }) = net.brokers[at].ask(request) else { panic!("no view") };
    items.remove(0)
}

pub(super) fn send_rule(channels: &str, value: bool) -> InterestRule {
    let switched_off = if value { Vec::new() } else { vec!["can_send".into()] };
    InterestRule { channels: channels.into(), can_send: value, switched_off, ..Default::default() }
}

#[test]
fn the_own_value_wins_then_the_policy_the_most_specific_rule_and_the_defaults() {
    let layers = || VALUES.into_iter().flat_map(|one| VALUES.map(|other| (one, other)));
    for (rule, default) in layers() {
        let mut net = linked(&[(0, 1)]);
        configure(&mut net, "a", |settings| {
            settings.interest_rules =
                rule.into_iter().flat_map(|it| [send_rule("#", !it), send_rule("t/#", it)]).collect();
            settings.defaults.channel.can_send = default == Some(true);
            settings.defaults.switched_off =
                Vec::from_iter((default == Some(false)).then(|| "can_send".into()));
        });
        let file = Declared { defaults: net.brokers[0].settings.defaults.clone(), ..Declared::default() };
        let request = PolicyRequest::Configure(file.into());
        net.brokers[0].ask(Request::Policy(request)).unwrap();
        play(&mut net, "b: consume W topic://t/#");
        let mut arriving = Vec::new();
        for (number, (own, policy)) in layers().enumerate() {
            let name = format!("t/{number}");
            let mut settings = PolicySettings::of(PolicyTarget::Channel, &name);
            settings.values.insert("ttl".into(), 3_600_000.into());
            settings.values.extend(policy.map(|it| ("can_send".into(), it.into())));
            let definition = Definition::Policy(Box::new(settings));
            net.brokers[0].ask(Request::PutDefinition { name: format!("p{number}"), definition }).unwrap();
            define(&mut net, 0, &name, own, None);
            let is_off = own.or(policy).or(rule).or(default) == Some(false);
            let case = format!("{own:?} {policy:?} {rule:?} {default:?}");
            assert_eq!(shown(&mut net, 0, &name).switched_off.len(), usize::from(is_off), "{case}");
            arriving.extend((!is_off).then(|| number.to_string()));
            play(&mut net, &format!("pass 1\na: publish {name} {number}"));
        }
        play(&mut net, &format!("b: got W = {}", arriving.join(" ")));
    }
    proves("INT-19");
}

#[test]
fn a_join_names_the_subscribers_that_it_cuts_off_unless_a_rule_keeps_the_topic_mode() {
    for (at, is_kept) in [(0, false), (0, true), (1, false), (1, true)] {
        let mut net = linked(&[(0, 1), (0, 2), (1, 2)]);
        let rule = InterestRule { channels: "rates".into(), keep_topic_mode: is_kept, ..Default::default() };
        configure(&mut net, NAMES[at], |settings| settings.interest_rules = vec![rule.clone()]);
        play(&mut net, "ab: channel rates\nc: channel audit\nb: object rates::billing\npass 2");
        assert_eq!(shown(&mut net, 1, "rates").mode.not_set, ["can_send", "can_receive"]);
        let settings =
            JoinSettings { source: "rates".into(), destination: "audit@c".into(), ..Default::default() };
        let Ok(Response::Join(join)) = net.brokers[at].ask(Request::CreateJoin { name: None, settings })
        else {
            panic!("no join")
        };
        let named = ["'b'", "'billing'"][at];
        assert_eq!(join.warnings.iter().any(|it| it.contains(named)), !is_kept, "{:?}", join.warnings);
        play(&mut net, "pass 7\na: publish rates 1");
        assert_eq!(has_event(&net, 1, "rates"), is_kept);
        assert_eq!(shown(&mut net, 1, "rates").mode.mode, if is_kept { "topic" } else { "joins" });
        assert_eq!([0, 1].map(|at| is_explained(&mut net, at, "rates", 1)), [is_kept; 2]);
    }
    proves("INT-18");
}

#[test]
fn a_join_names_a_peer_that_is_offline_or_whose_link_excludes_the_channel() {
    for is_offline in [false, true] {
        let mut net = linked(&[(0, 1), (0, 2), (1, 2)]);
        if !is_offline {
            net.link(0, "b", 1, excluding("rates"));
            net.link(0, "c", 2, excluding("rates"));
        }
        play(&mut net, "ab: channel rates\nc: channel audit\nb: object rates::billing\npass 9");
        net.down = is_offline.then_some(1);
        net.cut();
        play(&mut net, "pass 9");
        let settings =
            JoinSettings { source: "rates".into(), destination: "audit@c".into(), ..Default::default() };
        let Ok(Response::Join(join)) = net.brokers[0].ask(Request::CreateJoin { name: None, settings })
        else {
            panic!("no join")
        };
        assert!(join.warnings.iter().any(|it| it.contains("'b'")), "{is_offline}: {:?}", join.warnings);
        net.down = None;
        play(&mut net, "pass 20");
        assert_eq!(shown(&mut net, 1, "rates").mode.mode, "joins");
    }
}

#[test]
fn a_policy_names_the_subscribers_that_it_cuts_off() {
    let changes = [("can_send", true), ("can_send", false), ("can_receive", true), ("can_receive", false)];
    for (at, (setting, value)) in [0, 1].into_iter().flat_map(|at| changes.map(|it| (at, it))) {
        let mut net = linked(&[(0, 1)]);
        play(
            &mut net,
            "ab: channel t/rates; channel news\nb: object t/rates::billing; object news::desk\npass 2",
        );
        let mut settings = PolicySettings::of(PolicyTarget::Channel, "t/#");
        settings.values.insert(setting.into(), value.into());
        let request =
            Request::PutDefinition { name: "p".into(), definition: Definition::Policy(Box::new(settings)) };
        let Ok(Response::Definition(policy)) = net.brokers[at].ask(request) else { panic!("no policy") };
        play(&mut net, "pass 7\na: publish t/rates 1");
        let named = policy.warnings.iter().filter(|it| it.contains(["'b'", "'billing'"][at])).count();
        let expected = usize::from(!has_event(&net, 1, "t/rates"));
        assert_eq!((named, policy.warnings.len()), (expected, expected), "{at} {setting} {value}");
    }
    proves("INT-18");
}

fn put_policy(net: &mut Network, at: usize, channels: &str, setting: &str, value: bool) {
    let mut settings = PolicySettings::of(PolicyTarget::Channel, channels);
    settings.values.insert(setting.into(), value.into());
    let definition = Definition::Policy(Box::new(settings));
    net.brokers[at].ask(Request::PutDefinition { name: "p".into(), definition }).unwrap();
}

#[test]
fn can_send_off_keeps_a_topic_local_with_or_without_an_auto_created_channel() {
    for (is_policy, has_channel) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut net = linked(&[(0, 1), (1, 2)]);
        if is_policy {
            put_policy(&mut net, 1, "t/secret/#", "can_send", false);
        } else {
            configure(&mut net, "b", |it| it.interest_rules = vec![send_rule("t/secret/#", false)]);
        }
        configure(&mut net, "b", |it| {
            it.auto_create_channels = Vec::from_iter(has_channel.then(|| "#".into()));
        });
        play(
            &mut net,
            "ab: topic t subscriptions=network
             b: consume L topic://t/secret/x
             c: consume W topic://t/# durable=W credit=99
             pass 7
             b: publish topic://t/secret/x 1{retain}; publish topic://t/open 2; got L = 1
             a: publish topic://t/secret/x 3
             pass 3
             c: got W = 2 3
             a: consume R topic://t/secret/#; got R =",
        );
    }
    proves("INT-19");
}

#[test]
fn can_receive_off_closes_an_auto_created_channel() {
    let mut net = linked(&[(0, 1)]);
    configure(&mut net, "b", |it| it.auto_create_channels = vec!["#".into()]);
    put_policy(&mut net, 1, "t/#", "can_receive", false);
    play(
        &mut net,
        "b: consume S topic://t/x; consume W topic://t/#
         pass 2
         a: publish topic://t/x 1
         b: got S =; got W = 1",
    );
    put_policy(&mut net, 1, "other", "can_receive", false);
    play(&mut net, "pass 2\na: publish topic://t/x 2\nb: got S = 2");
}

#[test]
fn the_filter_of_a_join_holds_before_its_destination_hears_of_the_join() {
    for (routers, wildcard) in [(2, "t/#"), (2, "other/#"), (1, "t/#"), (1, "other/#")] {
        let mut net = Network::with_leaves(&["a", "b"], routers);
        net.link(1, "a", 0, LinkSettings::default());
        play(
            &mut net,
            &format!(
                "ab: channel t/x\na: object t/x::billing; consume W topic://{wildcard} durable=W\npass 3"
            ),
        );
        enable(&mut net.brokers[1], "a", false);
        play(
            &mut net,
            r#"b: publish t/x 1{color=B}; join t/x->t/x@a filter="color = 'R'"
               pass 1
               b: publish t/x 2{color=B} 3{color=R} 4{color=B}"#,
        );
        enable(&mut net.brokers[1], "a", true);
        let published = if wildcard == "t/#" { "1 2 3 4" } else { "" };
        play(&mut net, &format!("pass 10\na: stored t/x = 1 3; got W = {published}"));
    }
    proves("INT-18");
}
