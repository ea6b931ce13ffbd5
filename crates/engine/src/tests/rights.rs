//! Rights over time and under pressure: groups that come with a login, the administrators' part of disk and memory, and answers.

use super::Draft;
use super::broker::{Broker, Fate};
use super::detours::pass;
use super::network::Network;
use super::script::{check, continue_with, stored};
use crate::admin::{Request, Response, RightOn};
use crate::{ConsumerSource, ConsumerSpec, Lifetime, ProducerTarget, TemporaryNode};
use postroad_model::address::Address;
use postroad_model::definition::{AuthoritySettings, BASE_TOPIC, Definition, LinkSettings, Right};
use postroad_model::fields::Settings;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{BrokerSettings, Limit, UserLimits};

/// Asks for logins. The user `anonymous` is an administrator, and `jo` is none.
pub(super) fn secure(broker: &mut Broker) {
    let users = [("anonymous", vec!["admin".to_owned()]), ("jo", Vec::new()), ("link", Vec::new())];
    let users = users.map(|(name, groups)| (name.to_owned(), groups));
    broker.ask(Request::SetUsers(Some(users.into()))).unwrap();
}

/// Makes an entry for `queue:NAME`, `topic:NAME` or the broker.
pub(super) fn entry(broker: &mut Broker, who: &str, on: &str, allow: &[Right], deny: &[Right]) {
    let named = |kind| on.strip_prefix(kind).unwrap_or_default().to_owned();
    let (queue, topic, allow, deny) = (named("queue:"), named("topic:"), allow.to_vec(), deny.to_vec());
    let definition =
        Definition::Authority(AuthoritySettings { queue, topic, who: who.into(), allow, deny, own: false });
    broker.ask(Request::PutDefinition { name: format!("{who} {on}"), definition }).unwrap();
}

fn admit(broker: &mut Broker, user: &str, groups: &[&str]) -> Result<Response, Refusal> {
    let groups = groups.iter().map(|group| (*group).to_owned()).collect();
    broker.ask(Request::AdmitCompanyUser { user: user.into(), groups, issued: 0 })
}

fn groups_of(broker: &mut Broker, user: &str) -> Vec<String> {
    match broker.ask(Request::ExplainRight { user: user.into(), right: Right::Send, on: RightOn::Broker }) {
        Ok(Response::Right(view)) => view.groups,
        other => panic!("{other:?}"),
    }
}

/// Sends a message; the refusal of its producer or of itself.
fn send(broker: &mut Broker, client: &str, to: &str, draft: &Draft) -> Result<(), Refusal> {
    let producer = broker.producer(client, ProducerTarget::Address(Address::parse(to, None).unwrap()))?;
    let tag = broker.publish(&producer, draft.incoming());
    match broker.fate(&producer, tag) {
        Fate::Accepted => Ok(()),
        Fate::Refused(refusal) => Err(Refusal::clone(&refusal)),
        Fate::Waiting => panic!("not answered"),
    }
}

#[test]
fn the_groups_of_the_latest_login_count() {
    let mut broker = check("queue ORDERS");
    secure(&mut broker);
    entry(&mut broker, "group:shops", "queue:ORDERS", &[Right::Send, Right::Receive], &[]);
    admit(&mut broker, "ldap:ann", &["shops"]).unwrap();
    continue_with(&mut broker, "consume A ORDERS conn=ldap:ann@1\npublish ORDERS 1 by=ldap:ann@1\ngot A = 1");
    let steps = broker.synced.len();
    admit(&mut broker, "ldap:ann", &["shops"]).unwrap();
    assert_eq!(broker.synced.len(), steps, "a login that changes nothing writes nothing");
    admit(&mut broker, "ldap:ann", &[]).unwrap();
    continue_with(&mut broker, "ended A = NOT_AUTHORIZED");
    assert_eq!(
        send(&mut broker, "ldap:ann@1", "ORDERS", &Draft::new("2")).unwrap_err().code,
        Code::NotAuthorized
    );
}

#[test]
fn an_old_token_does_not_bring_back_its_groups() {
    let mut broker = check("");
    secure(&mut broker);
    let token = |broker: &mut Broker, group: &str, issued| {
        let request =
            Request::AdmitCompanyUser { user: "oauth:olga".into(), groups: vec![group.into()], issued };
        broker.ask(request).is_ok()
    };
    assert!(token(&mut broker, "admin", 1) && token(&mut broker, "shops", 5));
    broker.crash();
    secure(&mut broker);
    assert!(token(&mut broker, "admin", 2));
    assert_eq!(groups_of(&mut broker, "oauth:olga"), ["shops"]);
}

#[test]
fn groups_end_with_the_settings_that_gave_them() {
    let mut broker = check("");
    secure(&mut broker);
    let users = ["ldap:ann", "ldap:bob", "oauth:cy"];
    for (user, group) in users.into_iter().zip(["ops", "former", "ops"]) {
        admit(&mut broker, user, &["admin", group]).unwrap();
    }
    broker.ask(Request::SetCompanySources([("ldap:".to_owned(), vec!["ops".to_owned()])].into())).unwrap();
    assert_eq!(users.map(|user| groups_of(&mut broker, user).join(" ")), ["admin ops", "former", ""]);
}

#[test]
fn a_bridge_may_do_everything() {
    let mut broker = check("");
    secure(&mut broker);
    let put = || {
        let bridge = r#"{"bridge": {"address": ["amqp://far"], "send": [{"from": "topic://t"}]}}"#;
        Request::PutDefinition { name: "far".into(), definition: serde_json::from_str(bridge).unwrap() }
    };
    broker.ask(put()).unwrap();
    let state = broker.engine.state();
    assert_eq!(state.objects.len(), 1);
    assert_eq!(["$bridge|far", "jo"].map(|user| state.withholds(user, "t")), [false, true]);
    assert!(!state.may_take_last("$bridge|far"), "the administrators' reserve is not for a bridge");
}

#[test]
fn a_company_user_is_no_local_user_and_no_neighbour() {
    let mut broker = check("");
    secure(&mut broker);
    assert_eq!(admit(&mut broker, "jo", &["admin"]).unwrap_err().code, Code::NameTaken);
    entry(&mut broker, "anyone", "", &[Right::Link], &[]);
    admit(&mut broker, "ldap:ann", &["admin"]).unwrap();
    let state = broker.engine.state();
    assert_eq!((state.may_link("jo"), state.may_link("ldap:ann")), (Some(true), Some(false)));
}

#[test]
fn groups_outlive_a_restart_and_are_kept_for_subscribers_only() {
    let mut broker = check("");
    secure(&mut broker);
    entry(&mut broker, "group:shops", &format!("topic:{BASE_TOPIC}"), &[Right::Receive], &[]);
    for user in ["ldap:ann", "ldap:bob"] {
        admit(&mut broker, user, &["shops"]).unwrap();
    }
    continue_with(&mut broker, "consume S topic://t/# durable=S conn=ldap:ann@1\nrestart checkpoint");
    secure(&mut broker);
    continue_with(&mut broker, "publish topic://t/x 1");
    broker.wait(8 * 24 * 3_600_000);
    admit(&mut broker, "ldap:cy", &[]).unwrap();
    assert_eq!(
        [groups_of(&mut broker, "ldap:ann"), groups_of(&mut broker, "ldap:bob")],
        [vec!["shops"], vec![]]
    );
    continue_with(&mut broker, "consume S topic://t/# durable=S conn=ldap:ann@1\ngot S = 1");
}

#[test]
fn the_last_of_the_disk_is_for_administrators() {
    let mut broker = check("queue Q");
    secure(&mut broker);
    entry(&mut broker, "anyone", "queue:Q", &[Right::Send], &[]);
    broker.ask(Request::DiskLow(true)).unwrap();
    // An empty broker has room in its files.
    send(&mut broker, "jo@1", "Q", &Draft::new(&"x".repeat(2 << 20))).unwrap();
    let refusal = send(&mut broker, "jo@1", "Q", &Draft::new("1")).unwrap_err();
    assert!(refusal.code == Code::DiskFull && refusal.message.contains("admin_disk"), "{refusal}");
    send(&mut broker, "admin", "Q", &Draft::new("2")).unwrap();
    broker.ask(Request::DiskLow(false)).unwrap();
    send(&mut broker, "jo@1", "Q", &Draft::new("3")).unwrap();
}

#[test]
fn the_last_of_the_memory_is_for_administrators() {
    let mut broker = Broker::with(BrokerSettings { memory: 50_000, ..Broker::settings() });
    continue_with(&mut broker, "queue Q");
    secure(&mut broker);
    entry(&mut broker, "anyone", "queue:Q", &[Right::Send], &[]);
    broker.engine.set_disk_full(true);
    let draft = Draft { nondurable: true, ..Draft::new(&"x".repeat(100)) };
    let refusal = (0..1_000).find_map(|_| send(&mut broker, "jo@1", "Q", &draft).err()).unwrap();
    assert!(refusal.message.contains("reserved for administrators"), "{refusal}");
    let producer =
        broker.producer("admin", ProducerTarget::Address(Address::parse("Q", None).unwrap())).unwrap();
    assert!(broker.producers[&producer].credit > 0);
    send(&mut broker, "admin", "Q", &draft).unwrap();
}

#[test]
fn a_retained_publication_names_its_sender() {
    let mut broker = check("");
    secure(&mut broker);
    entry(&mut broker, "anyone", "", &[Right::Send], &[]);
    continue_with(&mut broker, "publish topic://t/x kept{retain} by=jo@1\ncrash");
    for filter in ["t/x", "t/#"] {
        continue_with(&mut broker, &format!("consume {filter} topic://{filter}\ngot {filter} = kept"));
        assert_eq!(broker.consumers[filter].got[0].annotations.sender.as_deref(), Some("jo"));
    }
}

/// A client at the first broker sends a request to this address; the address of its temporary queue.
fn request(net: &mut Network, to: &str) -> String {
    let node = TemporaryNode { lifetime: Lifetime::OnClose, private: false, is_topic: false };
    net.brokers[0].consume("R", "asker", ConsumerSpec::new(ConsumerSource::Temporary(node)), 9).unwrap();
    let name = net.brokers[0].consumers["R"].resolved.as_ref().unwrap().address.clone();
    send(&mut net.brokers[0], "asker", to, &Draft { reply_to: Some(name.clone()), ..Draft::new("ask") })
        .unwrap();
    net.settle();
    name
}

#[test]
fn the_right_to_answer_outlives_a_restart() {
    let mut net = Network::new(&["a", "b"]);
    continue_with(&mut net.brokers[1], "queue ASK");
    secure(&mut net.brokers[1]);
    entry(&mut net.brokers[1], "user:jo", "queue:ASK", &[Right::Receive], &[]);
    net.link(1, "a", 0, LinkSettings::default());
    net.settle();
    let reply_to = request(&mut net, "ASK@b");
    assert_eq!(
        send(&mut net.brokers[1], "jo@1", &reply_to, &Draft::new("early")).unwrap_err().code,
        Code::NotAuthorized
    );
    continue_with(&mut net.brokers[1], "consume A ASK conn=jo@1\ngot A = ask\nack A ask");
    net.crash(1);
    net.cut();
    secure(&mut net.brokers[1]);
    pass(&mut net, 40);
    send(&mut net.brokers[1], "jo@1", &reply_to, &Draft::new("answer")).unwrap();
    net.settle();
    continue_with(&mut net.brokers[0], "got R = answer");
}

/// A broker `a` with logins, which `b` has called as the user `link`.
fn with_partner(names: &[&str]) -> Network {
    let mut net = Network::new(names);
    secure(&mut net.brokers[0]);
    continue_with(&mut net.brokers[1], "queue ASK");
    net.link(1, "a", 0, LinkSettings::default());
    net.settle();
    net
}

#[test]
fn an_entry_for_temporary_queues_lets_in_answers_that_take_another_way() {
    let mut net = with_partner(&["a", "b"]);
    continue_with(&mut net.brokers[0], "queue OWN\nqueue PAYROLL");
    let reply_to = request(&mut net, "OWN");
    send(&mut net.brokers[1], "C", &reply_to, &Draft::new("1")).unwrap();
    net.settle();
    entry(&mut net.brokers[0], "user:link", "queue:$tmp.>", &[Right::Send], &[]);
    for to in [reply_to.as_str(), "PAYROLL@a"] {
        send(&mut net.brokers[1], "C", to, &Draft::new("2")).unwrap();
    }
    net.settle();
    continue_with(&mut net.brokers[0], "got R = 2\nstored PAYROLL =");
}

#[test]
fn late_answers_of_a_partner_make_few_dead_letters_and_hold_nothing_up() {
    let mut net = with_partner(&["a", "b"]);
    let limits = UserLimits { who: "anyone".into(), values: [(Limit::DeadLetters, 3)].into() };
    net.brokers[0].engine.broker.storage.state.settings.user_limits = vec![limits];
    continue_with(&mut net.brokers[0], "queue OPEN");
    entry(&mut net.brokers[0], "user:link", "queue:OPEN", &[Right::Send], &[]);
    let reply_to = request(&mut net, "ASK@b");
    net.brokers[0].cut("asker");
    for to in [reply_to.as_str(); 10].into_iter().chain(["OPEN@a"]) {
        send(&mut net.brokers[1], "C", to, &Draft::new("x")).unwrap();
    }
    net.settle();
    continue_with(&mut net.brokers[0], "view DLQ depth=3\nstored OPEN = x");
}

#[test]
fn an_entry_for_one_topic_leaves_its_subtopics_to_the_others() {
    let mut broker = check("topic A topic_string=a\ntopic AB topic_string=a/b");
    secure(&mut broker);
    let rights = [Right::Receive, Right::Browse];
    entry(&mut broker, "user:jo", "topic:A", &rights, &[]);
    entry(&mut broker, "user:jo", "topic:AB", &[], &rights);
    entry(&mut broker, "user:jo", "topic:a/b!", &rights, &[]);
    entry(&mut broker, "user:jo", "topic:c!", &rights, &[]);
    continue_with(
        &mut broker,
        "consume A topic://a/# conn=jo@1\nconsume B topic://a/b/# conn=jo@1\nconsume C topic://c/# conn=jo@1
         publish topic://a/b 1\npublish topic://a/b/c 2\npublish topic://c 3\npublish topic://c/d 4
         got A = 1\ngot B = 1\ngot C = 3",
    );
    let may_browse = ["a/b", "a/#", "a/b/#", "c", "c/#"].map(|filter| {
        let on = RightOn::Topic(filter.into());
        let answer = broker.ask(Request::ExplainRight { user: "jo".into(), right: Right::Browse, on });
        matches!(answer.unwrap(), Response::Right(view) if view.allowed)
    });
    assert_eq!(may_browse, [true, false, false, true, false]);
    let (who, allow) = ("anyone".into(), rights.into());
    let valid = AuthoritySettings { topic: "c!".into(), who, allow, ..Default::default() };
    let with_topic = |topic: &str| AuthoritySettings { topic: topic.into(), ..valid.clone() };
    let others = [
        AuthoritySettings { deny: vec![Right::Manage], ..valid.clone() },
        AuthoritySettings { allow: vec![Right::Manage], ..valid.clone() },
        AuthoritySettings { own: true, ..valid.clone() },
    ];
    for entry in ["c/+!", "c.>!", "!"].map(with_topic).into_iter().chain(others) {
        assert_eq!(entry.conflicts().len(), 1, "{entry:?}");
    }
}

#[test]
fn a_denied_topic_stops_addressed_messages_in_both_directions() {
    let mut net = with_partner(&["a", "b", "c"]);
    net.link(0, "c", 2, LinkSettings { to: "c".into(), ..LinkSettings::default() });
    let both = [Right::Send, Right::Receive];
    entry(&mut net.brokers[0], "user:link", "", &both, &[]);
    entry(&mut net.brokers[0], "user:link", "topic:secret", &[], &both);
    for (from, to, name) in [(1, 2, "c"), (2, 1, "b")] {
        continue_with(&mut net.brokers[to], "channel secret\nchannel open");
        pass(&mut net, 2);
        for channel in ["secret", "open"] {
            send(&mut net.brokers[from], "C", &format!("{channel}@{name}"), &Draft::new("x")).unwrap();
        }
        net.settle();
        assert_eq!(
            ["secret", "open"].map(|it| stored(&mut net.brokers[to], it).unwrap().len()),
            [0, 1],
            "to {name}"
        );
    }
    continue_with(&mut net.brokers[0], "view DLQ depth=2");
}

#[test]
fn a_denied_publication_that_is_resent_after_a_crash_is_one_dead_letter() {
    let mut net = Network::new(&["a", "b"]);
    secure(&mut net.brokers[1]);
    entry(&mut net.brokers[1], "user:link", "", &[Right::Send, Right::Receive], &[]);
    entry(&mut net.brokers[1], "user:link", "topic:t.>", &[], &[Right::Send]);
    continue_with(&mut net.brokers[1], "consume S topic://# durable=S credit=9");
    net.link(0, "b", 1, LinkSettings::default());
    pass(&mut net, 2);
    continue_with(&mut net.brokers[0], "publish topic://open 1{mem}");
    pass(&mut net, 2);
    continue_with(&mut net.brokers[1], "got S = 1");
    continue_with(&mut net.brokers[0], "publish topic://t.x 2{mem}");
    // The crash comes before the confirmation leaves.
    while stored(&mut net.brokers[1], "DLQ").unwrap().is_empty() {
        assert!(net.step_all(), "the publication arrives");
    }
    net.crash(1);
    net.cut();
    secure(&mut net.brokers[1]);
    pass(&mut net, 60);
    continue_with(&mut net.brokers[0], "publish topic://t.x 3{mem}");
    pass(&mut net, 2);
    continue_with(&mut net.brokers[1], "stored DLQ = 2 3");
}
