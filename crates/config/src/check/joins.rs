//! Joins: both ends exist and are of the right kind.

use super::reach::Edge;
use super::{Directory, Found, Store, near};
use crate::diagnostic::Sink;
use crate::read::{Defined, Draft, Thing};
use crate::value::quote;
use postroad_model::address::{Address, Kind};
use postroad_model::definition::Noun;
use postroad_model::name::normalise_channel_name;
use postroad_model::refusal::Code;
use postroad_model::settings::{JoinRole, JoinSettings};
use std::collections::BTreeMap;

/// Checks every join; gives those that lead from channel to channel or queue, for the checks of the whole.
pub(super) fn check(
    draft: &Draft,
    directory: &Directory<'_>,
    stores_elsewhere: bool,
    sink: &Sink<'_>,
) -> Vec<Edge> {
    let checker = Checker { draft, directory, stores_elsewhere, sink };
    let mut seen = BTreeMap::new();
    let mut edges = Vec::new();
    for join in &draft.joins {
        checker.standby(join);
        checker.via(join);
        let source = checker.source(join);
        let destination = checker.destination(join);
        let (Some(source), Some(destination)) = (source, destination) else { continue };
        if destination == Store::Channel(source.clone()) {
            let message = format!("channel {} can't be joined to itself", quote(&source));
            sink.error(
                Code::JoinSelf,
                join.places.of("destination"),
                message,
                "specify a different destination",
            );
            continue;
        }
        let key = (source.clone(), destination.clone(), join.value.settings.archive);
        if let Some(first) = seen.insert(key, join) {
            let message = format!("join {} has the same source and destination", quote(&first.value.name));
            let advice = "remove one of them; joins with different filters require different destinations";
            // An operator can create such joins under two names, so an export can have them.
            if first.places.has("name") && join.places.has("name") {
                sink.warn(Code::JoinExists, join.places.of("destination"), message, advice);
            } else {
                sink.error(Code::JoinExists, join.places.of("destination"), message, advice);
                continue;
            }
        }
        edges.push(Edge::new(source, destination, join));
    }
    edges.retain(|edge| edge.enabled);
    edges
}

struct Checker<'c> {
    draft: &'c Draft,
    directory: &'c Directory<'c>,
    stores_elsewhere: bool,
    sink: &'c Sink<'c>,
}

impl Checker<'_> {
    /// The source is a channel of this broker (JOIN-2); its name without a kind means the channel.
    fn source(&self, join: &Defined<Thing<JoinSettings>>) -> Option<String> {
        let written = join.value.settings.source.as_str();
        let at = join.places.of("source");
        let address = match Address::parse(written, None) {
            Ok(address) => address,
            Err(refusal) => {
                self.sink.error(Code::BadName, at, refusal.message, "specify a channel");
                return None;
            }
        };
        let name = normalise_channel_name(&address.name);
        let elsewhere =
            address.broker.as_ref().is_some_and(|broker| *broker != self.draft.config.broker.name);
        let is_queue = address.kind == Some(Kind::Queue)
            || (address.kind.is_none()
                && !self.directory.has_channel(&name)
                && self.directory.has_queue(&address.name));
        if is_queue {
            let message =
                format!("the source of a join must be a channel, but {} is a queue", quote(written));
            let advice = "publish to a channel, and join that channel to both this queue and the destination";
            self.sink.error(Code::JoinSourceIsQueue, at, message, advice);
            return None;
        }
        if elsewhere {
            let message = format!("the source {} is on another broker", quote(written));
            self.sink.error(
                Code::JoinSourceNotFound,
                at,
                message,
                "define the join on the broker that hosts the source channel",
            );
            return None;
        }
        if !self.directory.has_channel(&name) {
            let made = self.directory.may_create(postroad_model::definition::PolicyTarget::Channel, &name);
            let near = near(self.sink, &name, self.directory.channels.iter().copied());
            self.absent(Code::JoinSourceNotFound, made, "source", join, &near);
        }
        Some(name)
    }

    /// The destination is a channel or queue; for an archive join a queue (ARC-1).
    fn destination(&self, join: &Defined<Thing<JoinSettings>>) -> Option<Store> {
        let settings = &join.value.settings;
        let written = settings.destination.as_str();
        let at = join.places.of("destination");
        match self.directory.find(written) {
            Found::Here(Store::Channel(name)) if settings.archive => {
                let message = format!("an archive join requires a queue, but {} is a channel", quote(&name));
                let advice = "define a queue for the archive, or remove archive = true";
                self.sink.error(Code::ArchiveNeedsQueue, at, message, advice);
                None
            }
            Found::Here(store) => Some(store),
            Found::MadeByUse(_) | Found::Nowhere if settings.allow_missing => None,
            Found::MadeByUse(store) => {
                self.absent(Code::JoinDestNotFound, true, "destination", join, "");
                Some(store)
            }
            Found::Nowhere => {
                let names = self.directory.channels.iter().chain(&self.directory.queues).copied();
                self.absent(
                    Code::JoinDestNotFound,
                    false,
                    "destination",
                    join,
                    &near(self.sink, written, names),
                );
                None
            }
            // That broker knows its stores.
            Found::Elsewhere(_) => None,
            Found::Malformed(why) => {
                self.sink.error(Code::BadName, at, why, "specify a channel or queue");
                None
            }
        }
    }

    /// An end that this file does not define; a warning if first use may make it.
    fn absent(
        &self,
        code: Code,
        made_by_use: bool,
        key: &str,
        join: &Defined<Thing<JoinSettings>>,
        near: &str,
    ) {
        let settings = &join.value.settings;
        let written = if key == "source" { &settings.source } else { &settings.destination };
        let message = format!("the {key} {} is not defined in this file", quote(written));
        let at = join.places.of(key);
        if made_by_use {
            let advice = "the join starts once the queue or channel is auto-created; defining it in this file is recommended";
            self.sink.warn(code, at, message, advice);
        } else if self.stores_elsewhere {
            self.sink.warn(
                code,
                at,
                message,
                "it must already exist on the broker; defining it in this file is recommended",
            );
        } else {
            let also = if key == "source" { "" } else { ", or set allow_missing = true" };
            self.sink.error(code, at, message, format!("define it{also}{near}"));
        }
    }

    /// The link that a join asks for leads to another broker, as its destination does.
    fn via(&self, join: &Defined<Thing<JoinSettings>>) {
        let JoinSettings { via, destination, .. } = &join.value.settings;
        if via == "auto" {
            return;
        }
        let at = join.places.of("via");
        if !matches!(self.directory.find(destination), Found::Elsewhere(_)) {
            let message =
                format!("'via' specifies a link to another broker, but {} is local", quote(destination));
            let advice = "remove 'via', or set destination = \"STORE@BROKER\"";
            // The broker accepts such a join, so an export can have it.
            return self.sink.warn(Code::Conflict, at, message, advice);
        }
        let written = self.draft.others.iter().map(|other| &other.value.written);
        let links = written.filter(|written| written.noun == Noun::Link).map(|link| link.name.as_str());
        if links.clone().any(|link| link == via) {
            return;
        }
        let message = format!("link {} is not defined in this file", quote(via));
        let near = near(self.sink, via, links);
        if self.stores_elsewhere {
            let advice = format!(
                "the link must already exist on the broker; defining it in this file is recommended{near}"
            );
            self.sink.warn(Code::LinkMissing, at, message, advice);
        } else {
            self.sink.error(Code::LinkMissing, at, message, format!("define it{near}"));
        }
    }

    /// A standby names its primary, and only a standby does (ORD-3).
    fn standby(&self, join: &Defined<Thing<JoinSettings>>) {
        let settings = &join.value.settings;
        match (settings.role, &settings.standby_for) {
            (JoinRole::Standby, None) => {
                let message = "a standby join must specify its active join";
                let advice = "set standby_for to the name of the active join";
                self.sink.error(Code::MissingKey, join.places.of("role"), message, advice);
            }
            (JoinRole::Active, Some(_)) => {
                let message = "'standby_for' has no effect while 'role' is active";
                self.sink.warn(
                    Code::Conflict,
                    join.places.of("standby_for"),
                    message,
                    "set role = \"standby\"",
                );
            }
            (_, Some(primary)) if *primary == join.value.name => {
                let message = "a join can't be a standby for itself";
                self.sink.error(
                    Code::Conflict,
                    join.places.of("standby_for"),
                    message,
                    "specify a different join",
                );
            }
            (_, Some(primary)) if !self.draft.joins.iter().any(|other| other.value.name == *primary) => {
                let message = format!("join {} is not defined in this file", quote(primary));
                let names = self.draft.joins.iter().map(|other| other.value.name.as_str());
                let advice = format!("specify the active join{}", near(self.sink, primary, names));
                let report = if self.stores_elsewhere { Sink::warn } else { Sink::error };
                report(self.sink, Code::JoinNotFound, join.places.of("standby_for"), message, advice);
            }
            _ => {}
        }
    }
}
