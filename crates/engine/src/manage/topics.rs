//! Topic objects, streams and subscriptions for operators. A stream is no thing of its own: it is a queue that takes commands,
//! and a topic object of the same name (STR-1).

use crate::admin::StoreKind;
use crate::broker::Broker;
use crate::client::consume::parse_selector;
use crate::definition::Defined;
use crate::manage::{definitions, stores};
use crate::scheduler::Task;
use crate::state::State;
use crate::store::Store;
use crate::topic::mq::command;
use crate::topic::settings::{ROOTS, implied};
use crate::topic::{deliver, settings};
use crate::{definition, topic};
use postroad_model::definition::{
    AuthoritySettings, DEFAULT_STREAM, DEFAULT_SUBPOINT, Definition, Noun, StreamSettings,
    SubscriptionSettings, TopicSettings,
};
use postroad_model::name::{check_topic_filter, normalise_channel_name};
use postroad_model::refusal::Refusal;
use postroad_model::settings::QueueSettings;
use postroad_record::{MadeBy, Record, StoreDefinition};
use std::collections::BTreeMap;

/// Topics that a warning names.
const NAMED: usize = 3;

/// Makes or alters a definition, with all that follows from it at once; whether it is new.
pub(super) fn define(
    broker: &mut Broker,
    name: &str,
    definition: Definition,
    made_by: MadeBy,
) -> Result<bool, Refusal> {
    match definition {
        Definition::Bridge(settings) => super::bridges::define(broker, name, &settings, made_by),
        Definition::Policy(policy) => {
            super::policies::check_policy(&broker.storage.state, name, &policy)?;
            definitions::define(&mut broker.storage, name, Definition::Policy(policy), made_by)
        }
        Definition::Stream(settings) => make_stream(broker, name, settings, made_by),
        Definition::Subscription(settings) => {
            parse_selector(settings.selector.as_deref())?;
            let definition = Definition::Subscription(settings.clone());
            definition.check(name)?;
            let state = &broker.storage.state;
            let held = definition::plain::<SubscriptionSettings>(state, name);
            // A file or a subscription that earlier releases accepted stays valid.
            if made_by == MadeBy::Operator && held.is_none_or(|held| held.topic != settings.topic) {
                settings::check_filter_cost(state, &settings.topic)?;
                check_topic_filter(
                    &settings.topic,
                    state.settings.max_topic_bytes,
                    state.settings.max_levels,
                )?;
            }
            deliver::check_no_topic(&broker.storage.state, &settings.to)?;
            let created = definitions::define(&mut broker.storage, name, definition, made_by)?;
            topic::subscribe::follow_subscription(broker, name, &settings, made_by);
            Ok(created)
        }
        other => {
            let is_about_rights =
                matches!(other, Definition::Authority(_) | Definition::Topic(_) | Definition::User(_));
            let is_user = matches!(other, Definition::User(_));
            let created = definitions::define(&mut broker.storage, name, other, made_by)?;
            // A new user has no connections yet, and devices get theirs by the thousand.
            let is_fresh = is_user && created && broker.state().former_grants(name).next().is_none();
            if is_about_rights && !is_fresh {
                broker.review_consumers();
            }
            Ok(created)
        }
    }
}

fn make_stream(
    broker: &mut Broker,
    name: &str,
    StreamSettings { topic_string }: StreamSettings,
    made_by: MadeBy,
) -> Result<bool, Refusal> {
    let object = broker.storage.state.definitions.get(&(Noun::Topic, name.to_owned()));
    let topic = match object.map(|object| &object.definition) {
        Some(Definition::Topic(topic)) if topic_string.is_empty() => topic.clone(),
        Some(Definition::Topic(topic)) => TopicSettings { topic_string, ..topic.clone() },
        _ => TopicSettings { topic_string, ..TopicSettings::default() },
    };
    // All of it is refused, or none.
    settings::check_topic_object(&broker.storage.state, name, &topic)?;
    settings::check_stream(&broker.storage.state, name, topic.string_of(name))?;
    let queue = definition::queue_settings(&broker.storage.state, name).cloned();
    let created = queue.as_ref().is_none_or(|queue| !queue.stream);
    let queue = QueueSettings { stream: true, ..queue.unwrap_or_default() };
    stores::put_queue(broker, name, queue, made_by)?;
    definitions::define(&mut broker.storage, name, Definition::Topic(topic), made_by)?;
    Ok(created)
}

/// Ends a stream: its topic object goes, and its queue if it is empty. Else that is an ordinary one from now on.
pub(super) fn end_stream(broker: &mut Broker, name: &str) {
    broker.storage.keep_denied_topics(name);
    broker.storage.record(Record::Undefined { noun: Noun::Topic, name: name.to_owned() }, true);
    let Ok(key) = stores::store_key(&broker.storage.state, StoreKind::Queue, name) else { return };
    let Some(store) = broker.storage.state.store(key) else { return };
    if broker.storage.state.is_vacant(store) && store.consumers.is_empty() && store.producers.is_empty() {
        broker.delete_store_now(key);
        return;
    }
    let made_by = store.made_by;
    if let Some(queue) = store.queue() {
        let settings = QueueSettings { stream: false, ..queue.settings.clone() };
        let definition = StoreDefinition::Queue(settings);
        broker.storage.record(Record::StoreAltered { store: key, definition, made_by }, true);
        broker.storage.work.schedule(Task::Dispatch(key));
    }
}

/// All of them, by name.
pub(super) fn all_implied(state: &State, noun: Noun) -> BTreeMap<String, Defined> {
    let mut names: Vec<String> = match noun {
        Noun::Stream => {
            let queues = state.queues.values().filter_map(|key| state.store(*key));
            let streams = queues.filter(|store| store.queue().is_some_and(|queue| queue.settings.stream));
            streams.map(|store: &Store| store.name.to_string()).collect()
        }
        _ => ROOTS.map(str::to_owned).to_vec(),
    };
    if noun == Noun::Stream {
        names.retain(|name| name != postroad_model::definition::CONTROL_QUEUE);
        names.push(DEFAULT_STREAM.to_owned());
    }
    names.into_iter().filter_map(|name| Some((name.clone(), implied(state, noun, &name)?))).collect()
}

/// Warnings about a stream or a topic object (STR-5, STR-8, AU-5).
pub(super) fn topic_warnings(state: &State, noun: Noun, name: &str) -> Vec<String> {
    if let Some(AuthoritySettings { topic, queue, own, allow, .. }) =
        definition::plain(state, name).filter(|_| noun == Noun::Authority)
    {
        if !queue.is_empty()
            && !state.queues.contains_key(queue.as_str())
            && (queue.contains(['#', '+', ',']) || queue.contains("://"))
        {
            return vec![format!(
                "the ACL entry matches only a queue with the exact name '{queue}'. Specify a single queue name, or NAME.> for all \
                 queues below NAME"
            )];
        }
        if *own && topic.ends_with(".>") {
            return vec!["the ACL entry has no effect: 'own' applies only to slash-separated topic levels. Create one entry for each user".to_owned()];
        }
        // `/LOG` and `LOG` are one channel, but two topics.
        if let Some(exact) = topic.strip_suffix(AuthoritySettings::EXACT)
            && let channel = normalise_channel_name(exact)
            && channel != exact
            && state.channels.contains_key(channel.as_str())
        {
            return vec![format!(
                "the ACL entry covers only the topic '{exact}', and not the channel '{channel}'. For the channel, write '{channel}!'"
            )];
        }
        let is_known = topic.is_empty()
            || topic.ends_with(AuthoritySettings::EXACT)
            || topic.strip_suffix(".>").is_some_and(|stem| !stem.contains(['*', '>']))
            || settings::string_of_object(state, topic).is_some()
            || state.channels.contains_key(topic.as_str());
        let unknown = (!is_known && !allow.is_empty()).then(|| {
            format!("the ACL entry's 'allow' has no effect: no topic object or channel is named '{topic}'. Create one with 'postroad topic create'")
        });
        let kept = state.facts.denied_topics.get(name).into_iter().flatten();
        let kept = kept.filter(|kept| *kept != settings::string_of_object(state, topic).unwrap_or(topic)).map(|kept| {
            format!("the ACL entry also denies the topic '{kept}', which '{topic}' stood for. To end that, delete the entry")
        });
        return unknown.into_iter().chain(kept).collect();
    }
    if noun == Noun::Topic {
        let is_ignored = matches!(name, DEFAULT_STREAM | DEFAULT_SUBPOINT)
            && settings::string_of_object(state, name) == Some("")
            && state.definitions.contains_key(&(noun, name.to_owned()));
        let text =
            format!("the settings of '{name}' have no effect: delete it and recreate it with a topic string");
        return Vec::from_iter(is_ignored.then_some(text));
    }
    if noun != Noun::Stream || name == DEFAULT_STREAM {
        return Vec::new();
    }
    let Some(string) = command::string_of_stream(state, name) else {
        let text = "incomplete: missing topic object. Commands remain queued until you create one with 'postroad topic create'";
        return vec![text.to_owned()];
    };
    let topics: Vec<&str> = settings::strangers(state, string).collect();
    if topics.is_empty() {
        return Vec::new();
    }
    let named = topics.iter().take(NAMED).map(|topic| format!("'{topic}'")).collect::<Vec<_>>().join(", ");
    let more = if topics.len() > NAMED { " and others" } else { "" };
    vec![format!(
        "collision: the stream's subscribers also receive messages from applications outside the stream, which publish to {} \
         topics below '{string}' ({named}{more}). Delete the stream and recreate it with a different topic string",
        topics.len()
    )]
}
