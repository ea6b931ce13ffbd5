//! Compares definitions of a configuration file with those that run, and plans their reload.

use crate::admin::{
    Change, Changed, Comparison, Difference, Refused, Response, Sources, Thing, Written, changed,
};
use crate::channel::switch_off::Switch;
use crate::definition;
use crate::definition::plain;
use crate::manage::configure;
use crate::manage::configure::Words;
use crate::manage::joins;
use crate::state::State;
use crate::state::inherit::Heir;
use crate::store::Store;
use crate::topic::settings;
use postroad_model::definition::{
    AliasSettings, AuthoritySettings, BridgeSettings, BrokerAliasSettings, LinkSettings, Noun, Plain,
    PolicySettings, RemoteSettings, SubscriptionSettings, TemplateSettings, TopicSettings, UserSettings,
};
use postroad_model::fields::{Settings, show};
use postroad_model::inherit::Inherits;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::QueueSettings;
use postroad_record::MadeBy;
use serde_json::Value;

/// Settings that can't change, besides those that count only at creation.
const FIXED: [(Noun, &str); 5] = [
    (Noun::Join, "via"),
    (Noun::Join, "source"),
    (Noun::Join, "destination"),
    (Noun::Join, "archive"),
    (Noun::NamedObject, "persistent"),
];

/// One definition of the file, and the findings so far.
struct Comparer<'a> {
    state: &'a State,
    written: &'a Written,
    found: &'a mut Comparison,
}

pub(super) fn compare_all(state: &State, definitions: &[Written]) -> Response {
    let mut found = Comparison::default();
    for written in definitions {
        Comparer { state, written, found: &mut found }.compare();
    }
    Response::Compared(Box::new(found))
}

/// Where one thing runs differently from the file as it was last read.
pub(super) fn differences_of(state: &State, noun: Noun, name: &str) -> Vec<Difference> {
    let Some(written) = configure::last_read(state, noun, name) else { return Vec::new() };
    let mut found = Comparison::default();
    Comparer { state, written: &written, found: &mut found }.compare();
    // An operator can't have changed these.
    let is_fixed =
        |it: &Difference| found.fixed.iter().any(|(_, setting)| it.setting.as_ref() == Some(setting));
    found.differences.iter().filter(|it| it.noun == noun && !is_fixed(it)).cloned().collect()
}

impl Comparer<'_> {
    fn compare(&mut self) {
        let (state, name) = (self.state, self.written.name.as_str());
        let compared = match self.written.noun {
            Noun::Queue => {
                let store = state.queues.get(name).and_then(|key| state.stores.peek(*key));
                let running = store.as_ref().and_then(|store| store.queue()).map(|queue| &queue.settings);
                self.store(store.as_deref(), running)
            }
            Noun::Channel => {
                let store = state.channels.get(name).and_then(|key| state.stores.peek(*key));
                let running =
                    store.as_ref().and_then(|store| store.channel()).map(|channel| &channel.settings);
                self.store(store.as_deref(), running)
            }
            Noun::NamedObject => {
                let object = definition::native_object(state, name);
                let heir = object.and_then(|it| state.object_heir(it.store, &it.owner, &it.settings));
                self.inheriting(heir, heir, object.map(|object| &*object.settings))
            }
            Noun::Join => {
                let running = definition::join_named(state, name).map(|join| &join.settings);
                self.settings(running, |file| drop(joins::normalise_ends(state, file)))
            }
            Noun::Topic => self.settings(plain::<TopicSettings>(state, name), |file| {
                same_topic(
                    &mut file.topic_string,
                    plain::<TopicSettings>(state, name).map(|it| &it.topic_string),
                    name,
                );
            }),
            Noun::Stream => self.stream(),
            Noun::Alias => self.plain::<AliasSettings>(),
            Noun::Remote => self.plain::<RemoteSettings>(),
            Noun::BrokerAlias => self.plain::<BrokerAliasSettings>(),
            Noun::Link => self.plain::<LinkSettings>(),
            Noun::Bridge => self.plain::<BridgeSettings>(),
            Noun::Authority => self.plain::<AuthoritySettings>(),
            Noun::User => self.plain::<UserSettings>(),
            Noun::Subscription => self.plain::<SubscriptionSettings>(),
            Noun::Template => self.plain::<TemplateSettings>(),
            Noun::Policy => self.plain::<PolicySettings>(),
        };
        if let Err(refusal) = compared {
            self.refuse(refusal);
        }
    }

    fn thing(&self) -> Thing {
        Thing { noun: self.written.noun, name: self.written.name.clone() }
    }

    fn refuse(&mut self, refusal: Refusal) {
        let code = refusal.code.as_str().to_owned();
        self.found.plan.refused.push(Refused {
            thing: self.thing(),
            line: 0,
            code,
            message: refusal.message,
        });
    }

    fn plain<S: Plain>(&mut self) -> Result<(), Refusal> {
        self.settings(plain::<S>(self.state, &self.written.name), |_| ())
    }

    fn settings<S: Settings>(
        &mut self,
        running: Option<&S>,
        normalise: impl Fn(&mut S),
    ) -> Result<(), Refusal> {
        let name = &self.written.name;
        self.with(running, changed, |words, running| {
            let (mut settings, _) = words.settle(name, running)?;
            normalise(&mut settings);
            Ok(settings)
        })
    }

    fn store<S: Inherits>(&mut self, store: Option<&Store>, stored: Option<&S>) -> Result<(), Refusal> {
        let state = self.state;
        self.inheriting(
            store.and_then(|it| state.heir(it)),
            store.and_then(|it| state.declared_heir(it)),
            stored,
        )
    }

    /// Both sides inherit by the rules in force, so a changed policy is one difference and not one for each queue. `declared` is
    /// the destination as a new broker would have it.
    fn inheriting<S: Inherits>(
        &mut self,
        heir: Option<Heir<'_>>,
        declared: Option<Heir<'_>>,
        stored: Option<&S>,
    ) -> Result<(), Refusal> {
        let (state, name) = (self.state, &self.written.name);
        let settle = |words: &Words, running: Option<&S>| {
            let wanted = words.settle_own(state, name, heir.zip(running))?;
            Ok(match if running.is_some() { heir } else { declared } {
                Some(heir) => state.resolver().effective(heir, stored, wanted),
                None => wanted,
            })
        };
        self.with(stored, |from, to| changed_own(from, to), settle)?;
        if let Some(stored) = stored.filter(|_| !state.policy_index().is_empty()) {
            let file = settle(&Words::first(self.written), None)?;
            let sources =
                [(declared, &file), (heir, stored)].map(|(heir, it)| state.resolver().explain(heir, it).1);
            let (mut others, known) = (other_sources(&file, stored, &sources), changed_own(&file, stored));
            others.retain(|other| known.iter().all(|it| it.setting != other.setting));
            self.note(self.written.noun, others);
        }
        Ok(())
    }

    /// `settle` gives the settings that the file's words lead to, for a thing that runs with some or for a new one.
    fn with<S: Settings>(
        &mut self,
        running: Option<&S>,
        changed: impl Fn(&S, &S) -> Vec<Change>,
        settle: impl Fn(&Words, Option<&S>) -> Result<S, Refusal>,
    ) -> Result<(), Refusal> {
        let Written { noun, name, .. } = self.written;
        let news = Words::if_new(self.state, self.written);
        let Some(running) = running else {
            let runs =
                if definition::said(self.state, *noun, name).is_some() { "deleted" } else { "missing" };
            let (noun, name) = (*noun, name.clone());
            self.found.differences.push(Difference {
                noun,
                name,
                setting: None,
                file: "defined".into(),
                runs: runs.into(),
                line: None,
            });
            self.found.plan.created.extend(news.map(|_| self.thing()));
            return Ok(());
        };
        let differing = changed(&settle(&Words::first(self.written), None)?, running);
        let planned = news.map(|words| settle(&words, Some(running))).transpose()?;
        let planned = planned.map_or_else(Vec::new, |planned| changed(running, &planned));
        let is_refused = planned.iter().find(|it| FIXED.contains(&(*noun, &it.setting)));
        if let Some(change) = is_refused {
            self.refuse(cannot_change(*noun, name, &change.setting));
        } else {
            let thing = self.thing();
            self.found
                .plan
                .changed
                .extend(planned.into_iter().map(|change| Changed { thing: thing.clone(), change }));
        }
        for change in &differing {
            if S::fields().get(&change.setting).is_some_and(|field| field.once) {
                let refusal = cannot_change(*noun, name, &change.setting);
                let code = refusal.code.as_str().to_owned();
                let refused = Refused { thing: self.thing(), line: 0, code, message: refusal.message };
                self.found.fixed.push((refused, change.setting.clone()));
            }
        }
        self.note(*noun, differing);
        Ok(())
    }

    fn note(&mut self, noun: Noun, changes: Vec<Change>) {
        let name = &self.written.name;
        let difference = |it: Change| Difference {
            noun,
            name: name.clone(),
            setting: Some(it.setting),
            file: it.from,
            runs: it.to,
            line: None,
        };
        self.found.differences.extend(changes.into_iter().map(difference));
    }

    /// A stream also defines a queue and a topic object of its name, unless those have tables of their own.
    fn stream(&mut self) -> Result<(), Refusal> {
        let (state, name) = (self.state, self.written.name.as_str());
        let running = settings::stream_settings(state, name);
        self.settings(running.as_ref(), |file| {
            same_topic(&mut file.topic_string, running.as_ref().map(|it| &it.topic_string), name);
        })?;
        let is_implied = |noun| running.is_some() && definition::said(state, noun, name).is_none();
        if let Some(topic) = plain::<TopicSettings>(state, name).filter(|_| is_implied(Noun::Topic)) {
            let file = TopicSettings { topic_string: topic.topic_string.clone(), ..TopicSettings::default() };
            self.note(Noun::Topic, changed(&file, topic));
        }
        let heir = state.new_heir(name, MadeBy::Configuration, false).filter(|_| is_implied(Noun::Queue));
        if let Some((heir, queue)) = heir.zip(definition::queue_settings(state, name)) {
            let file = state.resolver().effective(
                heir,
                None,
                QueueSettings { stream: true, ..QueueSettings::default() },
            );
            self.note(Noun::Queue, changed(&file, queue));
        }
        Ok(())
    }
}

/// The settings in which two destinations differ. An interest setting that is not set has `null`, because `false` means off (INT-19).
pub(super) fn changed_own<S: Inherits>(from: &S, to: &S) -> Vec<Change> {
    let mut changes = changed(from, to);
    if S::NOUN != Noun::Channel {
        return changes;
    }
    for setting in Switch::BOTH.map(Switch::setting) {
        let [from, to] = [from, to].map(|settings| {
            let is_own = settings.inheritance().is_some_and(|it| it.own.contains(setting));
            show(settings).remove(setting).filter(|value| is_own || *value == true).unwrap_or_default()
        });
        changes.retain(|it| it.setting != setting);
        changes.extend((from != to).then(|| Change { setting: setting.to_owned(), from, to }));
    }
    changes
}

/// The settings that have the same value on both sides, but from a policy on one side only: its next change would reach only that
/// side. That side has `null`.
fn other_sources<S: Settings>(file: &S, running: &S, [of_file, of_running]: &[Sources; 2]) -> Vec<Change> {
    let (file, running) = (show(file), show(running));
    let differing = of_file.iter().filter_map(|(setting, source)| {
        let value = file.get(setting).filter(|value| running.get(setting) == Some(value))?.clone();
        let (from, to) = match (source.as_str(), of_running.get(setting)?.as_str()) {
            ("own", other) if other.starts_with("policy ") => (value, Value::Null),
            (other, "own") if other.starts_with("policy ") => (Value::Null, value),
            _ => return None,
        };
        Some(Change { setting: setting.clone(), from, to })
    });
    differing.collect()
}

/// A blank topic string means the object's name, so the two spellings are no difference.
fn same_topic(file: &mut String, running: Option<&String>, name: &str) {
    let meant = |string: &str| {
        TopicSettings { topic_string: string.to_owned(), ..TopicSettings::default() }
            .string_of(name)
            .to_owned()
    };
    if let Some(running) = running.filter(|running| meant(running) == meant(file)) {
        file.clone_from(running);
    }
}

fn cannot_change(noun: Noun, name: &str, setting: &str) -> Refusal {
    let text = format!(
        "{setting} of {} can't change after creation: restore the previous value in the file, or rename the definition",
        noun.named(name)
    );
    Refusal::new(Code::BadValue, name, text)
}
