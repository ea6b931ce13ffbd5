//! The table of requests against the engine.

use super::*;
use postroad_api::ask::{self, Ask};
use postroad_api::{
    LinkOrder, ObjectChange, Page, Resend, Retirement, RightOn, SearchPlace, Selection, StoreKind, Written,
};
use postroad_model::definition::{LinkSettings, Noun, Plain, Right};
use postroad_model::settings::{ChannelSettings, JoinSettings, NamedObjectSettings, QueueSettings};
use postroad_resolver::Intent;
use std::collections::BTreeSet;

struct Asker {
    backend: Backend,
    asked: BTreeSet<&'static str>,
}

impl Asker {
    /// Sends a request, and gives the effects.
    fn send<T>(&mut self, ask: &Ask<T>) -> Vec<Effect> {
        self.backend.perform(Command::Admin { reply: 1, request: Box::new(ask.request.clone()) })
    }

    /// The answer, which must be of the declared type.
    fn ask<T>(&mut self, ask: impl Borrow<Ask<T>>) -> T {
        let effects = self.send(ask.borrow());
        self.read(ask.borrow(), effects)
    }

    fn read<T>(&mut self, ask: &Ask<T>, effects: Vec<Effect>) -> T {
        self.asked.insert(ask.name);
        let reply = effects.into_iter().find_map(|effect| match effect {
            Effect::AdminReply { result, .. } => Some(*result),
            _ => None,
        });
        let Some(Ok(response)) = reply else { panic!("{}: {reply:?}", ask.name) };
        (ask.read)(response.clone()).unwrap_or_else(|| panic!("{}: {response:?}", ask.name))
    }

    fn stores(&mut self) {
        let (kind, q, all) = (StoreKind::Queue, || "q".to_owned(), Selection::default);
        let page = || Page { after: None, limit: 5 };
        self.ask(ask::put_queue(q(), QueueSettings::default(), false));
        self.ask(ask::send(q(), encoded("now").into(), None));
        self.ask(ask::drain(postroad_api::Backlog::Queue { name: q() }, Vec::new()));
        self.ask(ask::show_store(kind, q()));
        self.ask(ask::list_stores(kind, None, 5));
        self.ask(ask::browse_store(kind, q(), all(), page()));
        self.ask(ask::search_store(kind, q(), all(), "x".into(), page()));
        self.ask(ask::body(kind, q(), 1, 0..2, false));
        self.ask(ask::custody(kind, q(), 1));
        self.ask(ask::resend(q(), all(), Resend::Retry));
        self.ask(ask::repair(kind, q(), 1, Box::default()));
        self.ask(ask::count_stores(kind, None, 5));
        self.ask(ask::gone_stores());
        self.ask(ask::count_changed_stores(5));
        self.ask(ask::count_stranded(vec!["q".into()]));
        self.ask(ask::routes(q(), Vec::new()));
        self.ask(ask::explain(q(), Intent::Put));
        self.ask(ask::trace(q(), false, postroad_api::Leg::default()));
        self.ask(ask::delete_store(kind, q(), false, false, true));
        let number = self.ask(ask::list_deleted())[0].number;
        self.ask(ask::undelete(number, None));
        self.ask(ask::delete_store(kind, q(), false, false, true));
        let number = self.ask(ask::list_deleted())[0].number;
        self.ask(ask::forget_deleted(number));
        self.ask(ask::put_queue(q(), QueueSettings::default(), false));
        self.backend.publish_delayed("q", &["later"], Some(Delay::For(60_000)));
        let number = self.ask(ask::list_scheduled(kind, q(), page())).0[0].number;
        self.ask(ask::cancel_scheduled(kind, q(), number));
        self.tools();
        self.ask(ask::purge_store(kind, q(), all()));
        let number = self.ask(ask::count_clients(None, 5))[0].number;
        self.ask(ask::close_client(number, "jo".into()));
    }

    fn tools(&mut self) {
        let (kind, name) = (StoreKind::Queue, || "tools".to_owned());
        self.ask(ask::provide(kind, name()));
        self.ask(ask::send(name(), encoded("now").into(), None));
        self.backend.publish_delayed("tools", &["later"], Some(Delay::For(60_000)));
        assert_eq!(self.ask(ask::figures(kind, name())).unwrap().size, 1);
        assert!(self.ask(ask::message(name(), 1)).is_some());
        self.ask(ask::list_figures(kind, None));
        self.ask(ask::list_consumers(None));
        self.ask(ask::totals());
        let (jobs, _) = self.ask(ask::list_jobs(postroad_api::JobPlace::FIRST, false));
        assert_eq!(self.ask(ask::cancel_jobs(jobs.iter().map(|job| job.id).collect())).purged, 1);
    }

    fn channels(&mut self) {
        let (c, o, all) = (|| "c".to_owned(), || "o".to_owned(), Selection::default);
        self.ask(ask::put_channel(c(), ChannelSettings::default()));
        self.ask(ask::channel_settings(c()));
        self.ask(ask::create_object(c(), o(), NamedObjectSettings::default()));
        self.ask(ask::show_object(c(), None, o()));
        self.ask(ask::list_objects(None));
        self.ask(ask::page_objects(postroad_api::ObjectQuery::default(), None, 5));
        self.ask(ask::change_object(c(), None, o(), ObjectChange::Enabled(false)));
        self.ask(ask::browse_object(c(), None, o(), all(), Page { after: None, limit: 5 }));
        self.ask(ask::purge_object(c(), None, o(), all()));
        self.ask(ask::delete_object(c(), None, o(), false, true));
        let join = || JoinSettings { source: c(), destination: "q".into(), ..JoinSettings::default() };
        self.ask(ask::check_join(None, join()));
        let name = self.ask(ask::create_join(None, join())).name;
        self.ask(ask::alter_join(name.clone(), join()));
        self.ask(ask::show_join(name.clone()));
        self.ask(ask::enable_join(name.clone(), false));
        self.ask(ask::list_joins(None));
        self.ask(ask::page_joins(None, None, 5));
        self.ask(ask::delete_join(name, false, true));
        self.ask(ask::show_interest(c()));
        self.ask(ask::list_interest(None, 5));
        self.ask(ask::interest_changes());
        self.ask(ask::explain_interest(c(), None, "B".into()));
        self.ask(ask::topic_status(c(), None, 5));
        self.ask(ask::match_topic(c(), 5, postroad_api::Leg::default()));
        self.ask(ask::clear_topic(c()));
        self.ask(ask::retained(c()));
        self.ask(ask::tail_topic(c(), 0));
        self.ask(ask::count_topics());
        self.ask(ask::count_objects(0));
        self.ask(ask::publications("a = 1".into(), SearchPlace::default()));
    }

    fn network(&mut self) {
        let b = || "B".to_owned();
        let link =
            LinkSettings { to: b(), address: vec!["amqp://127.0.0.1:1".into()], ..LinkSettings::default() };
        self.ask(ask::put_definition(b(), link.wrap()));
        self.ask(ask::show_definition(Noun::Link, b()));
        self.ask(ask::settings::<LinkSettings>(b()));
        self.ask(ask::list_definitions(Noun::Link, None, 5));
        self.ask(ask::order_link(b(), LinkOrder::Stop));
        self.ask(ask::retire(Retirement { name: b(), disposal: None, only_here: true }));
        self.ask(ask::instances());
        self.ask(ask::suspend(false));
        self.ask(ask::delete_definition(Noun::Link, b()));
        let bridge =
            serde_json::json!({ "bridge": { "address": ["amqp://127.0.0.1:1"], "send": [{ "from": "q" }] } });
        self.ask(ask::put_definition(b(), serde_json::from_value(bridge).unwrap()));
        self.ask(ask::enable_bridge(b(), false));
        self.ask(ask::topology());
        self.ask(ask::sharing("jobs".into()));
        self.ask(ask::demand());
        self.ask(ask::resting());
        self.ask(ask::activity());
        let question = ask::ask_broker("A".into(), "?".into());
        let number = self.send(&question).into_iter().find_map(|effect| match effect {
            Effect::Remote(request) => Some(request.number),
            _ => None,
        });
        let answer = ask::answer_broker(number.unwrap(), "!".into());
        let request = Box::new(answer.request.clone());
        let effects = self.backend.perform(Command::Admin { reply: 2, request }).into_iter();
        let (asker, answerer) =
            effects.partition(|effect| matches!(effect, Effect::AdminReply { reply: 1, .. }));
        assert_eq!(self.read(&question, asker), "!");
        self.read(&answer, answerer);
    }

    fn transactions(&mut self) {
        use postroad_engine::{TxnNo, XaOrder, Xid};
        self.ask(ask::put_queue("xa".into(), QueueSettings::default(), false));
        let (producer, conn) = (self.backend.producer("xa"), ConnId(1));
        let (txn, xid) = (TxnNo(1), Xid { format: 1, global: vec![2], branch: vec![3] });
        let message = Box::new(postroad_model::message::Incoming::parse(&encoded("m")).unwrap());
        self.backend.perform(Command::Declare { conn, link: LinkNo(7), tag: 0 });
        self.backend.perform(Command::Publish { producer, tag: 0, message, settled: true, txn: Some(txn) });
        for order in
            [XaOrder::End { xid: xid.clone(), txn, accepted: Vec::new() }, XaOrder::Prepare { xid, stamp: 0 }]
        {
            self.backend.perform(Command::Xa { conn, tag: 1, order: Box::new(order) });
        }
        assert_eq!(self.ask(ask::list_transactions())[0].id, "1:02:03");
        assert_eq!(self.ask(ask::decide_transaction("1:02:03".into(), true)).sends, 1);
    }

    fn broker(&mut self) {
        self.ask(ask::applying(false));
        self.ask(ask::set_broker(BrokerSettings { name: "A".into(), ..BrokerSettings::default() }));
        self.ask(ask::set_users(None));
        self.ask(ask::admit_company_user("jo@corp".into(), Vec::new(), 0));
        self.ask(ask::set_company_sources(std::collections::BTreeMap::new()));
        self.ask(ask::visibility("jo".into()));
        self.ask(ask::grants("jo".into()));
        self.ask(ask::disk_low(false));
        self.ask(ask::reclaim_space(false));
        self.ask(ask::publish_figures(Vec::new()));
        self.ask(ask::configure(Written::new("f", &QueueSettings::default())));
        self.ask(ask::list_configured());
        self.ask(ask::list_differences(None));
        let file = || std::sync::Arc::new(postroad_api::Declared::default());
        self.ask(ask::inherited(Noun::Queue, "q".into()));
        self.ask(ask::discards(postroad_api::Proposal::File(file()).into(), postroad_model::id::StoreKey(0)));
        self.ask(ask::configure_policies(file()));
        self.ask(ask::advance_policies());
        self.ask(ask::sync_policies(file()));
        let step = postroad_api::Step::Define(Written::new("g", &QueueSettings::default()));
        let keep = postroad_api::OnLoss::Keep;
        self.ask(ask::check_steps(vec![step.clone()], keep, Default::default()));
        assert_eq!(self.ask(ask::apply_step(step, keep)).created.len(), 1);
        let bridge = serde_json::json!({ "address": ["amqp://far"], "send": [{ "from": "g" }] });
        self.ask(ask::put_bridge("planned".into(), serde_json::from_value(bridge).unwrap(), keep));
        self.ask(ask::delete_bridge("planned".into(), keep));
        self.ask(ask::leftovers());
        self.ask(ask::removed_users());
        self.ask(ask::identify_users(Default::default(), Vec::new()));
        self.ask(ask::compare(Vec::new()));
        self.ask(ask::export(None));
        self.ask(ask::unconfigure(Noun::Queue, "f".into()));
        self.ask(ask::explain_right("jo".into(), Right::View, RightOn::Broker));
        self.ask(ask::status());
        self.ask(ask::claimed(false, false));
        self.ask(ask::separate());
    }
}

#[test]
fn every_request_gets_the_answer_that_the_table_declares() {
    let mut backend = Backend::with(BrokerSettings { keep_deleted: 60_000, ..BrokerSettings::default() });
    backend.engine.bootstrap(0);
    let mut asker = Asker { backend, asked: BTreeSet::new() };
    asker.stores();
    asker.channels();
    asker.network();
    asker.transactions();
    asker.broker();
    assert_eq!(asker.asked, ask::ALL.iter().copied().collect());
}
