//! The definitions of the configuration file: applied at a start, on SIGHUP and by `config reload`, always in the same way.

use crate::ServeError;
use crate::auth::identities::Identities;
use crate::auth::link_files::LinkFiles;
use crate::auth::login::Users;
use crate::auth::passwords::Code as PasswordCode;
use crate::handoff::admin::{AdminError, AdminHandle, ReloadFlags, typed};
use crate::handoff::mailbox::EffectSender;
use crate::startup::drift;
use futures_util::FutureExt;
use postroad_api::ask::{self, Ask};
use postroad_api::{
    Change, Changed, Declared, DefinitionView, Difference, Discard, PlanRequest, PoliciesConfigured,
    Proposal, Refused, Reload, Request, Response, Step, Thing, Written,
};
use postroad_config::{Config, Definition, SecurityMode};
use postroad_durable::DurableEngine;
use postroad_engine::{Command, Effect, Engine, Now, Output};
use postroad_model::definition::{LinkSettings, Noun, Plain, UserSettings};
use postroad_model::id::StoreKey;
use postroad_model::refusal::{Code, Refusal};
use postroad_model::settings::BrokerSettings;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;

/// Users that the engine lists at a time.
pub(crate) const USERS: usize = 500;

/// Definitions that the engine compares at a time.
pub(crate) const COMPARED: usize = 256;

/// The engine's response or refusal; `None` if it has not answered yet.
type Reply<T = Response> = Option<Result<T, Refusal>>;

/// A file that is being applied: requests to the engine one after the other, and what came of them.
struct Application<'c, F> {
    config: &'c Config,
    /// The engine's settings from now on.
    settings: &'c BrokerSettings,
    engine: F,
    flags: ReloadFlags,
    outcome: Reload,
}

/// Applies a file. Without a file or a preset, nothing is to be applied.
async fn apply<E>(
    config: &Config,
    settings: &BrokerSettings,
    flags: ReloadFlags,
    engine: impl AsyncFnMut(Request) -> Result<Reply, E>,
) -> Result<Reload, E> {
    let config = &*super::sync::overruling(config, flags);
    let mut application = Application { config, settings, engine, flags, outcome: Reload::default() };
    if !config.is_bare() {
        application.run().await?;
    }
    if let settings @ 1.. = application.outcome.differences {
        tracing::warn!(settings, "running settings differ from the file: see 'postroad config diff'");
    }
    Ok(application.outcome)
}

impl<E, F: AsyncFnMut(Request) -> Result<Reply, E>> Application<'_, F> {
    /// Applies the things that the file defines, and then those that it defined before and does not any more.
    async fn run(&mut self) -> Result<(), E> {
        let config = self.config;
        self.ask(ask::applying(true), None).await?;
        self.ask(ask::set_broker(self.settings.clone()), None).await?;
        let Some(known) = self.ask(ask::list_configured(), None).await? else { return Ok(()) };
        if config.development && !known.is_empty() {
            tracing::warn!(
                "started without a configuration file: keeping stored definitions and defaults from an earlier configuration file"
            );
            // In this order, the users of that file keep their sessions.
            self.ask(ask::applying(false), None).await?;
            return self.ask(ask::set_users(people(config)), None).await.map(drop);
        }
        let file = Arc::new(declared(config));
        let has_policies = self.configure_policies(&file).await?;
        let flags = self.flags;
        // The engine refuses these definitions.
        self.outcome.discards.retain(|it| flags.discard || !it.needs_confirmation);
        let summary = Discard::summary(&self.outcome.discards);
        for defined in config.definitions.iter().filter(|it| it.written.noun != Noun::Policy) {
            self.step(Step::Define(defined.written.clone())).await?;
        }
        if let Some(summary) = summary {
            tracing::warn!(summary, "the configuration file causes stored messages to expire or be evicted");
        }
        // Behind the new authority entries and before the old ones go: who moves to another group keeps his rights all the time.
        self.ask(ask::set_users(people(config)), None).await?;
        // With `--sync`, `sync::prune` deletes them, and only if no definition is refused.
        let gone = known.into_iter().filter(|key| !flags.sync && !file.definitions.contains_key(key));
        for (noun, name) in gone.filter(|(noun, _)| has_policies || *noun != Noun::Policy) {
            self.step(Step::Release(Thing { noun, name })).await?;
        }
        self.ask(ask::applying(false), None).await?;
        // At a start, no message may expire or be evicted by the former settings.
        while self.ask(ask::advance_policies(), None).await? == Some(true) {}
        self.compare(&file).await
    }

    /// Applies the policies and defaults, all or none; whether they are in force. Notes what the rest of the file will discard.
    async fn configure_policies(&mut self, file: &Arc<Declared>) -> Result<bool, E> {
        let applied = match self.discards(proposal(file, self.flags)).await? {
            Ok(found) => match refusal_of_policies(&found).filter(|_| !self.flags.discard) {
                Some(refusal) => Err(refusal),
                None => {
                    self.outcome.discards = found;
                    let request = if self.flags.sync { ask::sync_policies } else { ask::configure_policies };
                    self.try_ask(request(Arc::clone(file))).await?
                }
            },
            Err(refusal) => Err(refusal),
        };
        match applied {
            Ok(applied) => {
                let PoliciesConfigured { created, changed, deleted } = applied.unwrap_or_default();
                let effect = Reload { created, changed, deleted, ..Reload::default() };
                log_steps(&effect);
                self.outcome.add_steps(effect);
                Ok(true)
            }
            Err(refusal) => {
                self.refused(Thing { noun: Noun::Policy, name: refusal.object.clone() }, refusal);
                self.outcome.discards =
                    self.discards(Proposal::Definitions(Arc::clone(file))).await?.unwrap_or_default();
                Ok(false)
            }
        }
    }

    async fn discards(&mut self, proposal: Proposal) -> Result<Result<Vec<Discard>, Refusal>, E> {
        let (proposal, mut found, mut from) = (Arc::new(proposal), Vec::new(), Some(StoreKey(0)));
        while let Some(first) = from {
            let (mut items, next) = match self.try_ask(ask::discards(Arc::clone(&proposal), first)).await? {
                Ok(page) => page.unwrap_or_default(),
                Err(refusal) => return Ok(Err(refusal)),
            };
            found.append(&mut items);
            from = next;
        }
        Ok(Ok(found))
    }

    /// Counts the remaining differences, and reports the settings that no reload can apply.
    async fn compare(&mut self, file: &Declared) -> Result<(), E> {
        for page in self.config.definitions.chunks(COMPARED) {
            let page = page.iter().map(|defined| defined.written.clone()).collect();
            let found = self.ask(ask::compare(page), None).await?.unwrap_or_default();
            for (Refused { thing, message, .. }, _) in found.fixed {
                if !self.outcome.refused.iter().any(|it| it.thing == thing) {
                    let refusal = Refusal::new(Code::BadValue, thing.name.clone(), message);
                    self.refused(thing, refusal);
                }
            }
            let is_refused = |it: &Difference| {
                self.outcome.refused.iter().any(|r| r.thing.noun == it.noun && r.thing.name == it.name)
            };
            let counted =
                found.differences.iter().filter(|it| !is_refused(it) && !is_of_stream(file, it)).count();
            self.outcome.differences += counted;
        }
        Ok(())
    }

    /// The answer, if there is one, or the refusal.
    async fn try_ask<T>(
        &mut self,
        Ask { name, request, read, .. }: Ask<T>,
    ) -> Result<Result<Option<T>, Refusal>, E> {
        let reply = (self.engine)(request).await?.transpose();
        Ok(reply.map(|response| typed(name, read, response?).ok()))
    }

    /// The answer, if there is one. A refusal is noted for the thing that the request is about.
    async fn ask<T>(&mut self, ask: Ask<T>, about: Option<&Thing>) -> Result<Option<T>, E> {
        match (self.try_ask(ask).await?, about) {
            (Ok(answer), _) => return Ok(answer),
            (Err(refusal), Some(thing)) => self.refused(thing.clone(), refusal),
            (Err(error), None) => {
                tracing::warn!(%error, "failed to compare the configuration file with the running broker");
            }
        }
        Ok(None)
    }

    async fn step(&mut self, step: Step) -> Result<(), E> {
        let thing = step.thing();
        let effect =
            self.ask(ask::apply_step(step, self.flags.on_loss()), Some(&thing)).await?.unwrap_or_default();
        log_steps(&effect);
        self.outcome.add_steps(effect);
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
            "failed to apply a definition from the configuration file"
        );
        let (code, message) = (code.to_owned(), refusal.message);
        self.outcome.refused.push(Refused { thing, line, code, message });
    }
}

/// The definitions and defaults of a file.
pub(crate) fn declared(config: &Config) -> Declared {
    let all =
        config.definitions.iter().map(|it| ((it.written.noun, it.written.name.clone()), it.written.clone()));
    Declared { defaults: config.broker.defaults.clone(), definitions: all.collect() }
}

/// Whether a difference only comes from a stream that sets this for the queue or topic object of its name.
pub(crate) fn is_of_stream(file: &Declared, difference: &Difference) -> bool {
    let is_set_by_stream = matches!(
        (difference.noun, difference.setting.as_deref()),
        (Noun::Queue, Some("stream")) | (Noun::Topic, Some("topic_string"))
    );
    is_set_by_stream && file.definitions.contains_key(&(Noun::Stream, difference.name.clone()))
}

/// The refusal of a file's policies and defaults, if they discard stored messages and so need a confirmation.
pub(crate) fn refusal_of_policies(found: &[Discard]) -> Option<Refusal> {
    let needs_confirmation = found.iter().any(|it| it.is_inherited && it.needs_confirmation);
    needs_confirmation.then(|| Discard::refusal("or [defaults]", found))
}

/// Waits until the latest change of policies or defaults has reached every destination.
pub(crate) async fn until_policies_applied(handle: &AdminHandle) -> Result<(), AdminError> {
    while handle.ask(ask::advance_policies()).await? {}
    Ok(())
}

/// The users with their groups; `None` where everybody is let in.
pub(super) fn people(config: &Config) -> Option<BTreeMap<String, Vec<String>>> {
    let users = config.users.iter().map(|user| (user.name.clone(), user.groups.clone()));
    (config.security.mode == SecurityMode::Secure).then(|| users.collect())
}

fn is_about(defined: &Definition, thing: &Thing) -> bool {
    defined.written.noun == thing.noun && defined.written.name == thing.name
}

/// Logs the effect of steps that were applied.
pub(super) fn log_steps(effect: &Reload) {
    for Thing { noun, name } in &effect.created {
        tracing::debug!(noun = noun.as_str(), name, "definition created from the configuration file");
    }
    for Changed { thing: Thing { noun, name }, change: Change { setting, from, to } } in &effect.changed {
        tracing::info!(noun = noun.as_str(), name, setting, %from, %to, "definition updated to match the configuration file");
    }
    let not_forwarded: u64 = effect.discards.iter().map(|it| it.messages).sum();
    for Thing { noun, name } in &effect.deleted {
        tracing::warn!(
            noun = noun.as_str(),
            name,
            not_forwarded,
            "definition deleted: no longer in the configuration file"
        );
    }
    for Thing { noun, name } in &effect.kept {
        tracing::warn!(
            noun = noun.as_str(),
            name,
            "definition is no longer in the configuration file, but may contain messages: delete it manually"
        );
    }
}

/// The change of policies, defaults and limits that a reload with these flags makes.
pub(super) fn proposal(file: &Arc<Declared>, flags: ReloadFlags) -> Proposal {
    if flags.sync { Proposal::Sync(Arc::clone(file)) } else { Proposal::File(Arc::clone(file)) }
}

/// Applies the definitions before anything is served. What is refused is logged and keeps nobody from starting: what ran
/// before still runs.
///
/// # Errors
/// [`ServeError::DurableEngine`] if they can't be written.
pub(crate) fn define(
    engine: &mut DurableEngine<EffectSender>,
    config: &Config,
    identities: &mut Identities,
    now: Now,
) -> Result<Reload, ServeError> {
    if config.security.mode == SecurityMode::Secure && !config.development {
        let removed = ask_early(engine, now, ask::removed_users())?.and_then(Result::ok).unwrap_or_default();
        reply_early(engine, now, identities.identify(config, None, removed)?.request)?;
    }
    let applied = apply(config, &config.broker, ReloadFlags::default(), async |request| {
        reply_early(engine, now, request)
    });
    applied.now_or_never().unwrap_or_else(|| unreachable!("the engine answers without waiting"))
}

/// Applies the definitions to an engine that has no journal.
pub(super) fn rehearse(engine: &mut Engine, config: &Config, now: Now) -> Reload {
    let applied = apply(config, &config.broker, ReloadFlags::default(), async |request| {
        Ok::<_, Infallible>(reply_offline(engine, now, request))
    });
    let Ok(outcome) =
        applied.now_or_never().unwrap_or_else(|| unreachable!("the engine answers without waiting"));
    outcome
}

/// Asks an engine that has no journal.
pub(super) fn reply_offline(engine: &mut Engine, now: Now, request: Request) -> Reply {
    engine.handle(now, Command::Admin { reply: 0, request: Box::new(request) });
    let mut output = Output::default();
    engine.take_output(&mut output);
    output.effects.into_iter().find_map(|(_, effect)| match effect {
        Effect::AdminReply { result, .. } => Some(*result),
        _ => None,
    })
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

/// Migrates the data, and gives an engine what no record holds, at each start and each change of leader. Returns the users that
/// operators created.
///
/// # Errors
/// [`ServeError::DurableEngine`] if the engine can't go on.
pub(crate) fn prepare(
    engine: &mut DurableEngine<EffectSender>,
    config: &Config,
    now: Now,
) -> Result<Users, ServeError> {
    super::upgrade::migrate(engine, config);
    localise_links(engine, config, now)?;
    engine.require_voters(config.cluster.min_voters);
    exchange_users(engine, config, now)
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
            tracing::warn!(link = name, reason, "a link still refers to secrets in another data directory");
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
pub(crate) async fn redefine(
    handle: &AdminHandle,
    config: &Config,
    flags: ReloadFlags,
) -> Result<Reload, AdminError> {
    let (before, mut running) = (handle.file(), config.clone());
    // Logins keep their mode until the broker stops, and rights must go with them.
    let started = before.started.as_deref().unwrap_or(config);
    running.security.mode = started.security.mode;
    let settings = started.engine_after_reload(config);
    let engine = async |request| {
        let mut change = handle.change().await;
        if let Request::Plan(PlanRequest::Apply(Step::Define(written), _)) = &request
            && before.switches(written)
        {
            change.end_drain(&written.name);
        }
        match change.request(request).await {
            Err(AdminError::Refused(refusal)) => Ok(Some(Err(refusal))),
            other => other.map(|response| Some(Ok(response))),
        }
    };
    let defaults = async || {
        handle.ask(ask::export(Some((Noun::Policy, char::MAX.into())))).await.map(|(_, defaults)| defaults)
    };
    let earlier = defaults().await?;
    let mut outcome = apply(&running, &settings, flags, engine).await?;
    outcome.settings = drift::changed_defaults(&earlier, &defaults().await?);
    outcome
        .settings
        .extend(before.applied.iter().flat_map(|applied| drift::changed_settings(applied, config)));
    if before.applied.is_some() {
        outcome.settings.extend(drift::changed_users(&before, config, &[], None).await?);
    }
    handle.bridges.follow().await;
    outcome.needs_restart = before.needs_restart(config);
    handle.read_file(config, &outcome);
    Ok(outcome)
}

/// The configuration file as it was read last.
#[derive(Clone, Default)]
pub(crate) struct ReadFile {
    /// The configuration with which the broker started.
    started: Option<Arc<Config>>,
    /// The configuration that was applied last.
    applied: Option<Arc<Config>>,
    /// A code of each user's password at that time.
    pub(crate) passwords: BTreeMap<String, PasswordCode>,
    /// The line of each definition, and of what it says.
    things: BTreeMap<(Noun, String), Definition>,
    /// Definitions that could not be applied.
    pub(crate) refused: Vec<Refused>,
}

/// The codes of passwords are not printed.
impl std::fmt::Debug for ReadFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ReadFile").field("path", &self.path()).finish_non_exhaustive()
    }
}

impl ReadFile {
    /// The file that was read after this one.
    pub(crate) fn then(&self, config: &Config, outcome: &Reload) -> Self {
        let things = config.definitions.iter();
        let things =
            things.map(|defined| ((defined.written.noun, defined.written.name.clone()), defined.clone()));
        let applied = Arc::new(config.clone());
        Self {
            started: Some(self.started.clone().unwrap_or_else(|| Arc::clone(&applied))),
            applied: Some(applied),
            passwords: config
                .users
                .iter()
                .filter_map(|user| Some((user.name.clone(), drift::password_code(user)?)))
                .collect(),
            things: things.collect(),
            refused: outcome.refused.clone(),
        }
    }

    /// The configuration with which the broker started.
    pub(crate) fn started(&self) -> Option<Arc<Config>> {
        self.started.clone()
    }

    /// The configuration that was applied last.
    pub(crate) fn applied(&self) -> Option<Arc<Config>> {
        self.applied.clone()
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
    pub(crate) fn needs_restart(&self, config: &Config) -> Vec<String> {
        self.started.as_ref().map(|started| started.needs_restart(config)).unwrap_or_default()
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
                Request::Plan(PlanRequest::Apply(step, _)) => {
                    let (thing, mut effect) = (step.thing(), Reload::default());
                    let (prefix, list) = match step {
                        Step::Define(_) => ("", &mut effect.created),
                        _ if thing.noun == Noun::Join => ("no ", &mut effect.deleted),
                        _ => ("no ", &mut effect.kept),
                    };
                    asked.push(format!("{prefix}{}", thing.noun.named(&thing.name)));
                    list.push(thing);
                    Response::Planned(postroad_api::Planned::Effect(Box::new(effect)))
                }
                _ => Response::Differences { items: Vec::new(), next: None },
            })))
        };
        let outcome = super::apply(config, &config.broker, ReloadFlags::default(), engine)
            .now_or_never()
            .unwrap()
            .unwrap();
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
        let changed = config(&format!(
            "{FILE}\n[limits]\nmax_links = 5\n[[user]]\nname = \"u\"\ngroups = [\"admin\"]\npassword = \"p\""
        ));
        assert_eq!(file.needs_restart(&changed), ["[limits]", "[security]"]);
    }
}
