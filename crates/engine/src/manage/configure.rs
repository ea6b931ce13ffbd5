//! Definitions of the configuration file, and where the broker runs differently ([`postroad_api::Written`] gives the
//! rule).

use crate::admin::{Change, Difference, Response, Written, changed, differences, settled};
use crate::engine::Engine;
use crate::join::Join;
use crate::state::State;
use crate::store::Store;
use postroad_model::definition::{
    AliasSettings, AuthoritySettings, BrokerAliasSettings, LinkSettings, Noun, Plain, RemoteSettings,
    SubscriptionSettings, TemplateSettings, TopicSettings, UserSettings,
};
use postroad_model::fields::{Members, Settings};
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::{Changes, ChannelSettings, JoinSettings, NamedObjectSettings, QueueSettings};
use postroad_record::{MadeBy, Owner, Record};
use serde_json::Value;

/// Things that one page of differences looks at.
const PAGE: usize = 500;

/// The file's words about a thing, now and when it was read before.
struct Words {
    before: Option<Members>,
    now: Members,
}

impl Words {
    /// The settings from now on, and what changes by them.
    fn settle<S: Settings>(&self, name: &str, running: Option<&S>) -> Result<(S, Vec<Change>), Refusal> {
        let settings = settled(running, self.before.as_ref(), &self.now).map_err(|faults| {
            let refusal = faults.first().map(|fault| fault.refusal(S::NOUN, name));
            refusal.unwrap_or_else(|| Refusal::new(Code::BadValue, name, S::NOUN.named(name)))
        })?;
        let changes = running.map_or_else(Vec::new, |running| changed(running, &settings));
        Ok((settings, changes))
    }
}

impl Engine {
    /// Takes what the file says anew.
    pub(super) fn configure_thing(&mut self, written: Written) -> Result<Response, Refusal> {
        let Written { noun, name, settings } = written;
        let text = Value::Object(settings.clone()).to_string();
        let before = self.state().said(noun, &name);
        if before.is_some_and(|before| *before == text) {
            return Ok(Response::Configured { created: false, changes: Vec::new() });
        }
        let words = Words { before: before.map(|text| members(text)), now: settings };
        let (created, changes) = match noun {
            Noun::Queue => self.configure_queue(&name, &words)?,
            Noun::Channel => self.configure_channel(&name, &words)?,
            Noun::NamedObject => self.configure_object(&name, &words)?,
            Noun::Join => self.configure_join(&name, &words)?,
            Noun::Alias => self.configure_definition::<AliasSettings>(&name, &words)?,
            Noun::Remote => self.configure_definition::<RemoteSettings>(&name, &words)?,
            Noun::BrokerAlias => self.configure_definition::<BrokerAliasSettings>(&name, &words)?,
            Noun::Link => self.configure_definition::<LinkSettings>(&name, &words)?,
            Noun::Template => self.configure_definition::<TemplateSettings>(&name, &words)?,
            Noun::Topic => self.configure_definition::<TopicSettings>(&name, &words)?,
            Noun::Authority => self.configure_definition::<AuthoritySettings>(&name, &words)?,
            Noun::User => self.configure_definition::<UserSettings>(&name, &words)?,
            Noun::Subscription => self.configure_definition::<SubscriptionSettings>(&name, &words)?,
            Noun::Stream => {
                let running = self.state().stream_settings(&name);
                let (settings, changes) = words.settle(&name, running.as_ref())?;
                (self.define(&name, settings.wrap(), MadeBy::Configuration)?, changes)
            }
        };
        self.storage().record(Record::Said { noun: noun.as_str().to_owned(), name, text }, true);
        Ok(Response::Configured { created, changes })
    }

    fn configure_queue(&mut self, name: &str, words: &Words) -> Result<(bool, Vec<Change>), Refusal> {
        let running = self.state().queue_settings(name);
        let (settings, changes) = words.settle(name, running)?;
        let created = running.is_none();
        // A file that defines both means both.
        if self.state().said(Noun::Channel, name).is_none() {
            self.state().check_diverts_nobody(name)?;
        }
        self.put_queue(name, settings, MadeBy::Configuration)?;
        Ok((created, changes))
    }

    fn configure_channel(&mut self, name: &str, words: &Words) -> Result<(bool, Vec<Change>), Refusal> {
        let running = self.state().channel_settings(name);
        let (settings, changes) = words.settle(name, running)?;
        let created = running.is_none();
        self.put_channel(name, settings, MadeBy::Configuration)?;
        Ok((created, changes))
    }

    fn configure_object(&mut self, name: &str, words: &Words) -> Result<(bool, Vec<Change>), Refusal> {
        let (settings, changes) = words.settle(name, self.state().object_settings(name))?;
        let (channel, name) = name.split_once("::").unwrap_or((name, ""));
        if !changes.is_empty() {
            let key = self.state().object_key(channel, None, name)?;
            self.broker.alter_object(key, settings)?;
            return Ok((false, changes));
        }
        let (_, created) = self.storage().make_native(channel, name, settings, MadeBy::Configuration)?;
        Ok((created, changes))
    }

    /// Definitions without messages.
    fn configure_definition<S: Plain>(
        &mut self,
        name: &str,
        words: &Words,
    ) -> Result<(bool, Vec<Change>), Refusal> {
        let running = self.state().plain::<S>(name);
        let (settings, changes) = words.settle(name, running)?;
        let definition = settings.wrap();
        // A refusal would keep the broker from starting.
        if let Err(refusal) = self.state().check_strands_nothing(name, &definition) {
            tracing::warn!(link = %name, error = %refusal, "messages wait until the link has its former settings again");
        }
        let created = self.define(name, definition, MadeBy::Configuration)?;
        Ok((created, changes))
    }

    fn configure_join(&mut self, name: &str, words: &Words) -> Result<(bool, Vec<Change>), Refusal> {
        let running = self.state().join_named(name).map(|join| join.settings.clone());
        let (mut settings, _) = words.settle(name, running.as_ref())?;
        let Some(running) = running else {
            self.storage().create_join(Some(name.to_owned()), settings, MadeBy::Configuration)?;
            return Ok((true, Vec::new()));
        };
        self.state().normalise_ends(&mut settings);
        let enabled = settings.enabled;
        // Whether it runs is asked for by itself: a join that is paused ends its turn first.
        let others = JoinSettings { enabled: running.enabled, ..settings.clone() };
        if others != running {
            self.storage().alter_join(name, others)?;
        }
        if enabled != running.enabled {
            self.enable_join(name, enabled)?;
        }
        Ok((false, changed(&running, &settings)))
    }

    /// Forgets what the file said of a thing. What holds messages stays; the rest goes with its definition.
    pub(super) fn unconfigure(&mut self, noun: Noun, name: &str) -> Response {
        if self.state().said(noun, name).is_none() {
            return Response::Unconfigured { deleted: false, stays: false, not_forwarded: 0 };
        }
        let (word, name) = (noun.as_str().to_owned(), name.to_owned());
        let join = self.state().join_names.get(&name).copied().filter(|_| noun == Noun::Join);
        let stays = match noun {
            Noun::Queue => self.state().queue_settings(&name).is_some(),
            Noun::Channel => self.state().channel_settings(&name).is_some(),
            Noun::NamedObject => self.state().object_settings(&name).is_some(),
            Noun::Stream => self.state().stream_settings(&name).is_some(),
            _ => false,
        };
        let is_defined = self.state().definitions.contains_key(&(noun, name.clone()));
        let in_doubt = Some(noun).filter(|noun| *noun == Noun::Link && is_defined);
        let in_doubt = in_doubt.and_then(|_| self.state().check_nothing_in_doubt(&name).err());
        if let Some(refusal) = &in_doubt {
            tracing::warn!(link = %name, error = %refusal, "a link that left the configuration file stays");
        } else if is_defined {
            self.undefine(noun, &name);
        }
        let (is_defined, stays) = (is_defined && in_doubt.is_none(), stays || in_doubt.is_some());
        self.storage().record(Record::Said { noun: word, name, text: String::new() }, true);
        let not_forwarded = join.map_or(0, |join| self.broker.delete_join_now(join));
        Response::Unconfigured { deleted: join.is_some() || is_defined, stays, not_forwarded }
    }
}

impl State {
    fn said(&self, noun: Noun, name: &str) -> Option<&String> {
        self.said.get(&(noun.as_str().to_owned(), name.to_owned()))
    }

    /// Refuses an operator's change of what the file defines, if the file is law here.
    pub(super) fn check_changeable(&self, noun: Noun, name: &str) -> Result<(), Refusal> {
        if self.settings.changes == Changes::Allow || self.said(noun, name).is_none() {
            return Ok(());
        }
        let text = format!(
            "{} is defined in the configuration file, and operators can't change that here: change the file, then \
             reload it",
            noun.named(name)
        );
        Err(Refusal::new(Code::DefinedInFile, name, text))
    }

    /// Likewise for pausing a join or stopping a link, if the file says whether it runs.
    pub(super) fn check_switchable(&self, noun: Noun, name: &str) -> Result<(), Refusal> {
        let is_said = self.said(noun, name).is_some_and(|text| members(text).contains_key("enabled"));
        if is_said { self.check_changeable(noun, name) } else { Ok(()) }
    }

    pub(super) fn list_configured(&self) -> Response {
        let thing = |(noun, name): &(String, String)| Some((Noun::parse(noun)?, name.clone()));
        Response::ConfiguredThings { items: self.said.keys().filter_map(thing).collect() }
    }

    pub(super) fn list_differences(&self, after: Option<(Noun, String)>) -> Response {
        let after = after.map(|(noun, name)| (noun.as_str().to_owned(), name));
        let behind = self.said.keys().filter(|key| after.as_ref().is_none_or(|after| *key > after));
        let things: Vec<(Noun, &String)> =
            behind.take(PAGE).filter_map(|(noun, name)| Some((Noun::parse(noun)?, name))).collect();
        let next =
            things.last().filter(|_| things.len() == PAGE).map(|(noun, name)| (*noun, (*name).clone()));
        let items = things.into_iter().flat_map(|(noun, name)| self.differences_of(noun, name)).collect();
        Response::Differences { items, next }
    }

    /// Where one thing runs differently from the file, if the file defines it.
    pub(super) fn differences_of(&self, noun: Noun, name: &str) -> Vec<Difference> {
        let Some(file) = self.said(noun, name).map(|text| members(text)) else { return Vec::new() };
        let found = match noun {
            Noun::Queue => compare(name, &file, self.queue_settings(name), |_| ()),
            Noun::Channel => compare(name, &file, self.channel_settings(name), |_| ()),
            Noun::NamedObject => compare(name, &file, self.object_settings(name), |_| ()),
            Noun::Join => {
                let running = self.join_named(name).map(|join| &join.settings);
                compare(name, &file, running, |file| drop(self.normalise_ends(file)))
            }
            Noun::Alias => compare(name, &file, self.plain::<AliasSettings>(name), |_| ()),
            Noun::Remote => compare(name, &file, self.plain::<RemoteSettings>(name), |_| ()),
            Noun::BrokerAlias => compare(name, &file, self.plain::<BrokerAliasSettings>(name), |_| ()),
            Noun::Link => compare(name, &file, self.plain::<LinkSettings>(name), |_| ()),
            Noun::Authority => compare(name, &file, self.plain::<AuthoritySettings>(name), |_| ()),
            Noun::User => compare(name, &file, self.plain::<UserSettings>(name), |_| ()),
            Noun::Topic => compare(name, &file, self.plain::<TopicSettings>(name), |_| ()),
            Noun::Subscription => compare(name, &file, self.plain::<SubscriptionSettings>(name), |_| ()),
            Noun::Stream => compare(name, &file, self.stream_settings(name).as_ref(), |_| ()),
            Noun::Template => compare(name, &file, self.plain::<TemplateSettings>(name), |_| ()),
        };
        let deleted = || Difference {
            noun,
            name: name.to_owned(),
            setting: None,
            file: "defined".into(),
            runs: "deleted".into(),
            line: None,
        };
        found.unwrap_or_else(|| vec![deleted()])
    }

    pub(super) fn queue_settings(&self, name: &str) -> Option<&QueueSettings> {
        self.queues
            .get(name)
            .and_then(|key| self.store(*key))
            .and_then(Store::queue)
            .map(|queue| &queue.settings)
    }

    fn channel_settings(&self, name: &str) -> Option<&ChannelSettings> {
        let store = self.channels.get(name).and_then(|key| self.store(*key))?;
        store.channel().map(|channel| &channel.settings)
    }

    /// Settings of a native object that is named `CHANNEL::NAME`.
    fn object_settings(&self, name: &str) -> Option<&NamedObjectSettings> {
        let (channel, name) = name.split_once("::")?;
        let key = self.find_object(*self.channels.get(channel)?, &Owner::Native, name)?;
        self.objects.get(&key).map(|object| &*object.settings)
    }

    /// The settings of a definition without messages.
    pub(crate) fn plain<S: Plain>(&self, name: &str) -> Option<&S> {
        S::unwrap(&self.definitions.get(&(S::NOUN, name.to_owned()))?.definition)
    }

    fn join_named(&self, name: &str) -> Option<&Join> {
        self.join_names.get(name).and_then(|key| self.joins.get(key))
    }
}

/// The differences between what a file says and what runs; `None` if nothing runs.
fn compare<S: Settings>(
    name: &str,
    file: &Members,
    running: Option<&S>,
    normalise: impl Fn(&mut S),
) -> Option<Vec<Difference>> {
    let running = running?;
    let mut file: S = settled(None, None, file).unwrap_or_else(|_| running.clone());
    normalise(&mut file);
    Some(differences(name, &file, running))
}

/// The settings in a record; one that is no JSON object says nothing.
fn members(text: &str) -> Members {
    serde_json::from_str(text).unwrap_or_default()
}
