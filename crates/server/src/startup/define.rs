//! The definitions of the configuration file: applied at a start, on SIGHUP and by `config reload`, always in the same way.

use crate::ServeError;
use crate::auth::link_files::LinkFiles;
use crate::auth::login::Users;
use crate::handoff::admin::{AdminError, AdminHandle, typed};
use crate::handoff::mailbox::EffectSender;
use futures_util::FutureExt;
use postroad_api::ask::{self, Ask};
use postroad_api::{
    Change, Changed, DefinitionView, Difference, Refused, Reload, Request, Response, Thing, Written,
};
use postroad_config::{Config, Definition, SecurityMode};
use postroad_durable::DurableEngine;
use postroad_engine::Now;
use postroad_model::definition::{LinkSettings, Noun, Plain, UserSettings};
use postroad_model::refusal::Refusal;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

/// Users that the engine lists at a time.
pub(crate) const USERS: usize = 500;

/// The engine's response or refusal; `None` if it has not answered yet.
type Reply<T = Response> = Option<Result<T, Refusal>>;

/// A file that is being applied: requests to the engine one after the other, and what came of them.
struct Application<'c, F> {
    config: &'c Config,
    engine: F,
    outcome: Reload,
}

/// Applies a file. Without one nothing was said, so nothing is to be applied.
async fn apply<E>(
    config: &Config,
    engine: impl AsyncFnMut(Request) -> Result<Reply, E>,
) -> Result<Reload, E> {
    let mut application = Application { config, engine, outcome: Reload::default() };
    if !config.development {
        application.run().await?;
    }
    if let settings @ 1.. = application.outcome.differences {
        tracing::warn!(settings, "settings run differently from the file: 'postroad config diff' shows them");
    }
    Ok(application.outcome)
}

impl<E, F: AsyncFnMut(Request) -> Result<Reply, E>> Application<'_, F> {
    /// Applies the things that the file defines, and then those that it defined before and does not any more.
    async fn run(&mut self) -> Result<(), E> {
        let config = self.config;
        self.ask(ask::applying(true), None).await?;
        self.ask(ask::set_broker(config.broker.clone()), None).await?;
        let Some(known) = self.ask(ask::list_configured(), None).await? else { return Ok(()) };
        let written = config.definitions.iter().map(|defined| &defined.written);
        for written in written.clone() {
            self.configure(written).await?;
        }
        // Behind the new authority entries and before the old ones go: who moves to another group keeps his rights all the time.
        self.ask(ask::set_users(people(config)), None).await?;
        let defined: BTreeSet<_> = written.map(|written| (written.noun, written.name.as_str())).collect();
        for (noun, name) in known.into_iter().filter(|(noun, name)| !defined.contains(&(*noun, name))) {
            self.unconfigure(Thing { noun, name }).await?;
        }
        self.ask(ask::applying(false), None).await?;
        let mut after = None;
        loop {
            let (items, next) = self.ask(ask::list_differences(after), None).await?.unwrap_or_default();
            self.outcome.differences += items.len();
            after = next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// The answer, if there is one. A refusal is noted for the thing that the request is about.
    async fn ask<T>(
        &mut self,
        Ask { name, request, read, .. }: Ask<T>,
        about: Option<&Thing>,
    ) -> Result<Option<T>, E> {
        match ((self.engine)(request).await?, about) {
            (Some(Ok(response)), _) => return Ok(typed(name, read, response).ok()),
            (Some(Err(refusal)), Some(thing)) => self.refused(thing.clone(), refusal),
            (Some(Err(error)), None) => tracing::warn!(%error, "the file can't be compared with the broker"),
            (None, _) => {}
        }
        Ok(None)
    }

    async fn configure(&mut self, written: &Written) -> Result<(), E> {
        let thing = Thing { noun: written.noun, name: written.name.clone() };
        let (created, changes) =
            self.ask(ask::configure(written.clone()), Some(&thing)).await?.unwrap_or_default();
        self.outcome.changed.extend(changes.into_iter().map(|change| changed(&thing, change)));
        if created {
            let (noun, name) = (thing.noun.as_str(), thing.name.as_str());
            tracing::debug!(noun, name, "created, as the configuration file defines it");
            self.outcome.created.push(thing);
        }
        Ok(())
    }

    async fn unconfigure(&mut self, thing: Thing) -> Result<(), E> {
        let (noun, name) = (thing.noun.as_str(), thing.name.as_str());
        let answer = self.ask(ask::unconfigure(thing.noun, thing.name.clone()), Some(&thing)).await?;
        let (deleted, stays, not_forwarded) = answer.unwrap_or_default();
        if deleted {
            tracing::warn!(
                noun,
                name,
                not_forwarded,
                "deleted, because the configuration file does not define it any more"
            );
            self.outcome.deleted.push(thing);
        } else if stays {
            tracing::warn!(
                noun,
                name,
                "the configuration file does not define it any more. It stays, because it has messages: delete it by hand"
            );
            self.outcome.kept.push(thing);
        }
        Ok(())
    }

    fn refused(&mut self, thing: Thing, refusal: Refusal) {
        let defined = self.config.definitions.iter();
        let line = defined.filter(|defined| is_about(defined, &thing)).map(|defined| defined.line).next();
        let (line, code) = (line.unwrap_or(0), refusal.code.as_str());
        let (noun, name) = (thing.noun.as_str(), thing.name.as_str());
        tracing::error!(
            noun,
            name,
            line,
            code,
            reason = refusal.message,
            "a definition of the file can't be applied"
        );
        let (code, message) = (code.to_owned(), refusal.message);
        self.outcome.refused.push(Refused { thing, line, code, message });
    }
}

/// The users with their groups; `None` where everybody is let in.
fn people(config: &Config) -> Option<BTreeMap<String, Vec<String>>> {
    let users = config.users.iter().map(|user| (user.name.clone(), user.groups.clone()));
    (config.security.mode == SecurityMode::Secure).then(|| users.collect())
}

fn is_about(defined: &Definition, thing: &Thing) -> bool {
    defined.written.noun == thing.noun && defined.written.name == thing.name
}

fn changed(thing: &Thing, change: Change) -> Changed {
    let (noun, name) = (thing.noun.as_str(), thing.name.as_str());
    let Change { setting, from, to } = &change;
    tracing::info!(noun, name, setting, %from, %to, "changed to the settings of the configuration file");
    Changed { thing: thing.clone(), change }
}

/// Applies the definitions before anything is served. What is refused is logged and keeps nobody from starting: what ran
/// before still runs.
///
/// # Errors
/// [`ServeError::DurableEngine`] if they can't be written.
pub(crate) fn define(
    engine: &mut DurableEngine<EffectSender>,
    config: &Config,
    now: Now,
) -> Result<Reload, ServeError> {
    let applied = apply(config, async |request| reply_early(engine, now, request));
    applied.now_or_never().unwrap_or_else(|| unreachable!("the engine answers without waiting"))
}

fn reply_early(
    engine: &mut DurableEngine<EffectSender>,
    now: Now,
    request: Request,
) -> Result<Reply, ServeError> {
    let number = engine.ask(now, Box::new(request));
    engine.flush()?;
    Ok(engine.take_reply_early(number))
}

/// Asks an engine that serves nobody yet.
pub(super) fn ask_early<T>(
    engine: &mut DurableEngine<EffectSender>,
    now: Now,
    Ask { name, request, read, .. }: Ask<T>,
) -> Result<Reply<T>, ServeError> {
    let reply = reply_early(engine, now, request)?;
    Ok(reply.and_then(|reply| reply.map(|response| typed(name, read, response).ok()).transpose()))
}

/// Tells the engine whose rights it must check, and gives the users that operators made. No record holds the former, so every start
/// of an engine needs this, also that of a member which begins to lead.
///
/// # Errors
/// [`ServeError::DurableEngine`] if the engine can't go on.
pub(crate) fn exchange_users(
    engine: &mut DurableEngine<EffectSender>,
    config: &Config,
    now: Now,
) -> Result<Users, ServeError> {
    engine.ask(now, Box::new(ask::set_users(people(config)).request));
    let (mut users, mut after) = (Vec::new(), None);
    loop {
        let listed = ask_early(engine, now, ask::list_definitions(Noun::User, after.take(), USERS))?;
        let items = listed.and_then(Result::ok).unwrap_or_default();
        after = items.last().filter(|_| items.len() == USERS).map(|item| item.name.clone());
        users.extend(items.into_iter().filter_map(user));
        if after.is_none() {
            return Ok(Users::made(users));
        }
    }
}

/// Lets the links of accepted invitations name the files of this data folder, where they name those of another machine.
///
/// # Errors
/// [`ServeError::DurableEngine`] if the engine can't go on.
pub(crate) fn localise_links(
    engine: &mut DurableEngine<EffectSender>,
    config: &Config,
    now: Now,
) -> Result<(), ServeError> {
    let listed = ask_early(engine, now, ask::list_definitions(Noun::Link, None, usize::MAX))?;
    let Some(Ok(items)) = listed else { return Ok(()) };
    let files = LinkFiles::of(config);
    for DefinitionView { name, definition, made_by, .. } in items {
        let Some(held) = LinkSettings::unwrap(&definition).filter(|_| made_by == "operator") else {
            continue;
        };
        let here = files.localise(held.clone());
        if here != *held
            && let Some(Err(refusal)) =
                ask_early(engine, now, ask::put_definition(name.clone(), here.wrap()))?
        {
            let reason = refusal.message;
            tracing::warn!(link = name, reason, "a link still names the secrets of another data folder");
        }
    }
    Ok(())
}

/// The user that a definition describes.
pub(crate) fn user(item: DefinitionView) -> Option<(String, UserSettings)> {
    Some((item.name, UserSettings::unwrap(&item.definition)?.clone()))
}

/// Applies the definitions to a running broker.
///
/// # Errors
/// If the broker stops meanwhile.
pub(crate) async fn redefine(handle: &AdminHandle, config: &Config) -> Result<Reload, AdminError> {
    let (before, mut running) = (handle.file(), config.clone());
    // Logins keep their mode until the broker stops, and rights must go with them.
    running.security.mode = before.started.as_deref().unwrap_or(config).security.mode;
    let engine = async |request| {
        let mut change = handle.change().await;
        if let Request::Configure(written) = &request
            && before.switches(written)
        {
            change.end_drain(&written.name);
        }
        match change.request(request).await {
            Err(AdminError::Refused(refusal)) => Ok(Some(Err(refusal))),
            other => other.map(|response| Some(Ok(response))),
        }
    };
    let mut outcome = apply(&running, engine).await?;
    handle.bridges.follow().await;
    outcome.needs_restart = before.needs_restart(config);
    handle.read_file(config, &outcome);
    Ok(outcome)
}

/// The configuration file as it was read last.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReadFile {
    /// The configuration with which the broker started.
    started: Option<Arc<Config>>,
    /// The line of each definition, and of what it says.
    things: BTreeMap<(Noun, String), Definition>,
    /// Definitions that could not be applied.
    pub(crate) refused: Vec<Refused>,
}

impl ReadFile {
    /// The file that was read after this one.
    pub(crate) fn then(&self, config: &Config, outcome: &Reload) -> Self {
        let things = config.definitions.iter();
        let things =
            things.map(|defined| ((defined.written.noun, defined.written.name.clone()), defined.clone()));
        Self {
            started: Some(self.started.clone().unwrap_or_else(|| Arc::new(config.clone()))),
            things: things.collect(),
            refused: outcome.refused.clone(),
        }
    }

    /// Where it is, if the broker has one.
    pub(crate) fn path(&self) -> Option<PathBuf> {
        let file = self.started.as_ref()?.file.as_ref()?;
        Some(std::path::absolute(file).unwrap_or_else(|_| file.clone()))
    }

    /// The line of a definition, if the file has it.
    pub(crate) fn line(&self, noun: Noun, name: &str) -> Option<usize> {
        self.things.get(&(noun, name.to_owned())).map(|defined| defined.line).filter(|line| *line > 0)
    }

    /// Says at each difference in which line the file has its word.
    pub(crate) fn place(&self, differences: &mut [Difference]) {
        for difference in differences {
            let Some(defined) = self.things.get(&(difference.noun, difference.name.clone())) else {
                continue;
            };
            let line = match &difference.setting {
                Some(setting) => defined.lines.get(setting).copied(),
                None => Some(defined.line),
            };
            difference.line = line.filter(|line| *line > 0);
        }
    }

    /// Whether a join is now told otherwise whether it is to run.
    fn switches(&self, written: &Written) -> bool {
        let before = self.things.get(&(written.noun, written.name.clone()));
        let before = before.and_then(|defined| defined.written.settings.get("enabled"));
        written.noun == Noun::Join && written.settings.get("enabled") != before
    }

    /// The parts in which a file differs from the one that the broker started with, and that count from a start on.
    fn needs_restart(&self, config: &Config) -> Vec<String> {
        let Some(started) = &self.started else { return Vec::new() };
        let mut broker = started.broker.clone();
        broker.follow(&config.broker);
        // It belongs to `[limits]`.
        broker.max_connections = config.broker.max_connections;
        let parts = [
            ("[broker], [auto_create] or [defaults]", broker != config.broker),
            ("data_dir", started.data_dir != config.data_dir),
            ("dlq_expose_properties or dlq_compat", started.dead_letters != config.dead_letters),
            ("[cluster]", started.cluster != config.cluster),
            ("[storage]", started.storage != config.storage),
            ("[limits]", started.limits != config.limits),
            ("[proxy]", started.proxy != config.proxy),
            ("[log]", started.log != config.log),
            ("[traces]", started.traces != config.traces),
            ("[security]", started.security != config.security),
            ("[[listener]]", started.listeners != config.listeners),
        ];
        let changed = parts.into_iter().filter(|(_, differs)| *differs);
        changed.map(|(part, _)| part.to_owned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use postroad_config::{Options, parse};

    fn config(text: &str) -> Config {
        let options = Options { broker_name: "A".into(), allow_open_remote: false, stores_elsewhere: false };
        let (config, report) = parse("postroad.toml", text, &options);
        config.unwrap_or_else(|| panic!("{report}"))
    }

    /// Answers as a broker that has what is listed, and does what it is asked.
    fn apply(config: &Config, known: &[(Noun, &str)]) -> (Vec<String>, Reload) {
        let mut asked = Vec::new();
        let engine = async |request| {
            Ok::<_, ()>(Some(Ok(match request {
                Request::ListConfigured => {
                    let items = known.iter().map(|(noun, name)| (*noun, (*name).to_owned())).collect();
                    Response::ConfiguredThings { items }
                }
                Request::Configure(written) => {
                    asked.push(written.noun.named(&written.name));
                    Response::Configured { created: true, changes: Vec::new() }
                }
                Request::Unconfigure { noun, name } => {
                    asked.push(format!("no {}", noun.named(&name)));
                    let deleted = noun == Noun::Join;
                    Response::Unconfigured { deleted, stays: !deleted, not_forwarded: 0 }
                }
                _ => Response::Differences { items: Vec::new(), next: None },
            })))
        };
        let outcome = super::apply(config, engine).now_or_never().unwrap().unwrap();
        (asked, outcome)
    }

    const FILE: &str = r#"
        channel = [{ name = "a", named_object = [{ name = "o" }] }, { name = "b" }]
        [[queue]]
        name = "q"
        [[join]]
        source = "a"
        destination = "q"
    "#;

    #[test]
    fn nothing_is_asked_for_before_what_it_names_and_what_the_file_lost_goes_last() {
        let known = [(Noun::Channel, "a"), (Noun::Queue, "old"), (Noun::Join, "x")];
        let (asked, outcome) = apply(&config(FILE), &known);
        let expected = [
            "queue 'q'",
            "channel 'a'",
            "named object 'a::o'",
            "channel 'b'",
            "join 'a->q'",
            "no queue 'old'",
            "no join 'x'",
        ];
        assert_eq!(asked, expected);
        assert_eq!((outcome.kept[0].name.as_str(), outcome.deleted[0].name.as_str()), ("old", "x"));
    }

    #[test]
    fn a_broker_without_a_file_leaves_everything_as_it_is() {
        assert_eq!(apply(&Config::development("A"), &[(Noun::Join, "x")]), (Vec::new(), Reload::default()));
    }

    #[test]
    fn what_counts_from_a_start_on_is_named() {
        let file = ReadFile::default().then(&config(FILE), &Reload::default());
        assert_eq!(file.line(Noun::Queue, "q"), Some(3));
        let changed =
            config(&format!("{FILE}\n[limits]\nmax_links = 5\n[[user]]\nname = \"u\"\npassword = \"p\""));
        assert_eq!(file.needs_restart(&changed), ["[limits]", "[security]"]);
    }
}
