//! Definitions by which brokers reach each other: aliases, remote queues, broker aliases and links.

use crate::admin::{DefinitionView, Response};
use crate::channel::named_object::made_by_text;
use crate::engine::Engine;
use crate::link::apply::Defined;
use crate::link::peer::connect::Link;
use crate::link::routing::detour::Detours;
use crate::state::State;
use crate::storage::Storage;
use postroad_model::definition::{Definition, Noun};
use postroad_model::name::shorten;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::suggest::{NEIGHBOURS, did_you_mean, nearest};
use postroad_record::{MadeBy, Record};
use postroad_resolver::leads_nowhere;
use std::borrow::Cow;
use std::ops::Bound;

impl Engine {
    /// An operator makes or alters a definition.
    pub(super) fn put_definition(&mut self, name: &str, definition: Definition) -> Result<Response, Refusal> {
        let noun = definition.noun();
        self.state().check_changeable(noun, name)?;
        self.state().check_strands_nothing(name, &definition)?;
        let created = self.define(name, definition, MadeBy::Operator)?;
        if noun == Noun::Link {
            self.follow_settings(name);
        }
        self.state().definition_response(noun, name, created)
    }

    pub(super) fn delete_definition(&mut self, noun: Noun, name: String) -> Result<Response, Refusal> {
        self.state().check_changeable(noun, &name)?;
        self.state().defined(noun, &name)?;
        if noun == Noun::Stream {
            self.end_stream(&name);
            return Ok(Response::Deleted { name });
        }
        if noun == Noun::Link {
            self.state().check_nothing_in_doubt(&name)?;
        }
        self.undefine(noun, &name);
        Ok(Response::Deleted { name })
    }

    /// Takes a definition away, and what the broker had made for it.
    pub(super) fn undefine(&mut self, noun: Noun, name: &str) {
        if noun == Noun::Link {
            self.hang_up_deleted(name);
        }
        let link = self.state().links.named(name).filter(|_| noun == Noun::Link);
        let queue = link.and_then(Link::transmission_queue).map(str::to_owned);
        self.storage().record(Record::Undefined { noun, name: name.to_owned() }, true);
        self.broker.end_subscription_named(noun, name);
        if let Some(queue) = queue {
            Detours::new(&mut self.broker).drop_unserved(&queue);
        }
    }
}

impl Storage {
    /// Makes or alters a definition; whether it is new.
    pub(super) fn define(
        &mut self,
        name: &str,
        definition: Definition,
        made_by: MadeBy,
    ) -> Result<bool, Refusal> {
        definition.check(name)?;
        self.state.check_members_read(name, &definition)?;
        let noun = definition.noun();
        if noun.is_queue_like() {
            self.state.check_name_is_free(name, Some(noun))?;
        }
        if let Definition::Topic(topic) = &definition {
            self.state.check_topic_object(name, topic)?;
            if self.state.is_stream(name) {
                self.state.check_stream(name, topic.string_of(name))?;
            }
        }
        let known = self.state.definitions.get(&(noun, name.to_owned()));
        let created = known.is_none();
        // An operator who changes a setting does not take the thing away from the file.
        let stays = known.is_some_and(|known| known.made_by == MadeBy::Configuration);
        let made_by = if stays && made_by == MadeBy::Operator { MadeBy::Configuration } else { made_by };
        if known.is_none_or(|known| known.definition != definition || known.made_by != made_by) {
            self.state.check_disk(name)?;
            self.record(Record::Defined { name: name.to_owned(), definition, made_by }, true);
        }
        Ok(created)
    }
}

impl State {
    /// Checks that nothing else than a definition of kind `own` has a name among those of queues (ADR-2).
    pub(super) fn check_name_is_free(&self, name: &str, own: Option<Noun>) -> Result<(), Refusal> {
        let nouns = [Noun::Alias, Noun::Remote, Noun::BrokerAlias, Noun::Template].into_iter();
        let others = nouns.filter(|noun| Some(*noun) != own);
        let taken = others.map(|noun| (noun, name.to_owned())).find(|key| self.definitions.contains_key(key));
        let what = match taken {
            Some((noun, _)) => noun.as_str(),
            None if own.is_some() && self.queues.contains_key(name) => "queue",
            None => return Ok(()),
        };
        let text = format!("'{name}' is the name of a {what} already: choose another one");
        Err(Refusal::new(Code::NameTaken, name, text))
    }

    pub(super) fn defined(&self, noun: Noun, name: &str) -> Result<Cow<'_, Defined>, Refusal> {
        let defined = self.definitions.get(&(noun, name.to_owned())).map(Cow::Borrowed);
        defined.or_else(|| self.implied(noun, name).map(Cow::Owned)).ok_or_else(|| {
            let known = self.definitions.keys().filter(|(of, _)| *of == noun).map(|(_, name)| name.as_str());
            let hint = did_you_mean(nearest(name, known.take(NEIGHBOURS)));
            let text = format!("there is no {} on broker {}{hint}", noun.named(name), self.settings.name);
            Refusal::new(noun.not_found(), shorten(name), text)
        })
    }

    /// A definition with what is worth a warning.
    pub(super) fn definition_response(
        &self,
        noun: Noun,
        name: &str,
        created: bool,
    ) -> Result<Response, Refusal> {
        let defined = self.defined(noun, name)?;
        let unserved = if noun == Noun::Link { self.unservable_queue(name) } else { None };
        let warning = unserved.or_else(|| leads_nowhere(self, name, &defined.definition));
        let warnings = warning.map(|refusal| refusal.message).into_iter();
        let warnings = warnings.chain(self.topic_warnings(noun, name));
        let warnings = warnings.chain(self.user_warning(noun, name, created)).collect();
        let differs = self.differences_of(noun, name);
        let view = DefinitionView { created, warnings, differs, ..self.definition_view(name, &defined) };
        Ok(Response::Definition(Box::new(view)))
    }

    pub(super) fn list_definitions(&self, noun: Noun, after: Option<String>, limit: usize) -> Response {
        if matches!(noun, Noun::Stream | Noun::Topic) {
            return self.list_about_topics(noun, after.as_deref(), limit);
        }
        let first =
            after.map_or(Bound::Included((noun, String::new())), |name| Bound::Excluded((noun, name)));
        let of_noun =
            self.definitions.range((first, Bound::Unbounded)).take_while(|((of, _), _)| *of == noun);
        let views = of_noun.take(limit).map(|((_, name), defined)| self.definition_view(name, defined));
        Response::Definitions { items: views.collect() }
    }

    /// Those that are not kept as such stand among the others.
    fn list_about_topics(&self, noun: Noun, after: Option<&str>, limit: usize) -> Response {
        let mut all = self.all_implied(noun);
        let kept = self.definitions.iter().filter(|((of, _), _)| *of == noun);
        all.extend(kept.map(|((_, name), defined)| (name.clone(), defined.clone())));
        let behind = all.iter().filter(|(name, _)| after.is_none_or(|after| name.as_str() > after));
        let views = behind.take(limit).map(|(name, defined)| DefinitionView {
            warnings: self.topic_warnings(noun, name),
            ..self.definition_view(name, defined)
        });
        Response::Definitions { items: views.collect() }
    }

    fn definition_view(&self, name: &str, defined: &Defined) -> DefinitionView {
        let link = self.links.named(name).filter(|_| defined.definition.noun() == Noun::Link);
        DefinitionView {
            name: name.to_owned(),
            created: false,
            made_by: made_by_text(defined.made_by),
            definition: defined.definition.clone(),
            link: link.map(|link| Box::new(self.link_view(link))),
            warnings: Vec::new(),
            differs: Vec::new(),
        }
    }
}
