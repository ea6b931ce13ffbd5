//! Definitions that lead nowhere (RES-6, RES-11), and brokers that their neighbours can't know by name.

use crate::diagnostic::Sink;
use crate::names::Names;
use crate::read::Draft;
use postroad_model::definition::{
    AliasSettings, BrokerAliasSettings, Definition, LinkSettings, Noun, Plain, RemoteSettings,
};
use postroad_model::fields::merge_held;
use postroad_model::refusal::Code;
use postroad_resolver::leads_nowhere;
use std::collections::BTreeSet;

/// Warns of definitions that nobody can use as the file stands. What they lead to may be created later.
pub(super) fn check(draft: &Draft, sink: &Sink<'_>) {
    // A name may lead nowhere because its definition is wrong.
    if sink.has_errors() {
        return;
    }
    let queues = draft.queues.iter().map(|queue| &queue.value.definition);
    let channels = draft.channels.iter().map(|channel| &channel.channel.value.definition);
    let others = draft.others.iter().map(|other| &other.value);
    let all = queues.chain(channels).chain(others).map(|definition| &definition.written);
    let names = Names::new(&draft.config.broker, all);
    unnamed(draft, sink);
    unserved(draft, sink);
    for defined in &draft.others {
        let written = &defined.value.written;
        let (definition, key) = match written.noun {
            Noun::Alias => (typed::<AliasSettings>(written), "target"),
            Noun::Remote => (typed::<RemoteSettings>(written), "broker"),
            Noun::BrokerAlias => (typed::<BrokerAliasSettings>(written), "broker"),
            _ => continue,
        };
        let refusal = definition.and_then(|definition| leads_nowhere(&names, &written.name, &definition));
        // Another broker may advertise the target.
        let may_be_elsewhere = |code| code == Code::AliasBaseNotFound && draft.config.broker.use_advertised;
        if let Some(refusal) = refusal.filter(|refusal| !may_be_elsewhere(refusal.code)) {
            sink.warn(refusal.code, defined.places.of(key), refusal.message, "");
        }
    }
}

/// Neighbours know a broker by its name. That of the host is a guess, and may change.
fn unnamed(draft: &Draft, sink: &Sink<'_>) {
    let link = draft.others.iter().find(|other| other.value.written.noun == Noun::Link);
    if let Some(link) = link.filter(|_| !draft.is_named) {
        let host = &draft.config.broker.name;
        let text =
            format!("this broker has links but no name: other brokers will use its host name, '{host}'");
        sink.warn(Code::MissingKey, link.places.of("name"), text, "set 'name' in [broker]");
    }
}

/// Transmission queues whose messages no link fetches.
fn unserved(draft: &Draft, sink: &Sink<'_>) {
    let links = draft.others.iter().map(|other| &other.value.written);
    let links = links.filter(|link| link.noun == Noun::Link);
    let links = links.filter_map(|link| Some((&link.name, typed::<LinkSettings>(link)?)));
    let served: BTreeSet<String> = links
        .flat_map(|(name, definition)| match definition {
            Definition::Link(link) if !link.xmitq.is_empty() => link.xmitq.clone(),
            Definition::Link(link) if !link.to.is_empty() => vec![link.to.clone()],
            _ => vec![name.clone()],
        })
        .collect();
    let queues = draft.queues.iter().filter(|queue| queue.value.settings.transmission);
    for queue in queues.filter(|queue| !served.contains(&queue.value.name)) {
        let text = format!(
            "no link serves transmission queue '{}': its messages will not be forwarded",
            queue.value.name
        );
        sink.warn(Code::XmitqUnserved, queue.places.of("name"), text, "add the queue to a link's 'xmitq'");
    }
}

fn typed<S: Plain>(written: &postroad_api::Written) -> Option<Definition> {
    merge_held(&S::default(), written.settings.clone()).ok().map(S::wrap)
}
