//! Settings as flags: one for each setting of the model, with its help, so that a new setting needs nothing here.

use super::failure::Outcome;
use super::values::key_value;
use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches};
use postroad_model::fields::{Field, Kind, Members, Settings};
use serde_json::Value;
use std::ffi::OsString;
use std::marker::PhantomData;

/// Settings that are given in another way than by a flag: the ends of a join are its arguments.
const ARGUMENTS: &[&str] = &["source", "destination"];

/// Settings with the name of a global flag, and the name of their own flag.
const RENAMED: &[(&str, &str)] = &[("ca", "neighbour_ca")];

/// Settings of `S` on the command line, as the members of a request.
#[derive(Clone, Debug)]
pub(crate) struct Flags<S> {
    said: Members,
    settings: PhantomData<S>,
}

/// Settings on a command line.
pub(crate) trait Said: Args {
    /// The settings that they belong to.
    type Settings: Settings;

    /// As the members of a request.
    fn said(self) -> Outcome<Members>;
}

impl<S: Settings> Said for Flags<S> {
    type Settings = S;

    fn said(self) -> Outcome<Members> {
        Ok(self.said)
    }
}

impl<S: Settings> FromArgMatches for Flags<S> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let said = flagged::<S>().filter_map(|field| {
            let text = matches.get_one::<String>(id_of(field))?;
            Some((field.name.clone(), field.kind.written(text)))
        });
        Ok(Self { said: said.collect(), settings: PhantomData })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.said.extend(Self::from_arg_matches(matches)?.said);
        Ok(())
    }
}

impl<S: Settings> Args for Flags<S> {
    fn augment_args(command: Command) -> Command {
        command.next_help_heading("Settings").args(flagged::<S>().map(flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

fn flagged<S: Settings>() -> impl Iterator<Item = &'static Field> {
    S::fields().iter().filter(|field| !ARGUMENTS.contains(&field.name.as_str()))
}

fn id_of(field: &'static Field) -> &'static str {
    RENAMED.iter().find(|(name, _)| *name == field.name).map_or(&field.name, |(_, id)| id)
}

fn flag(field: &'static Field) -> Arg {
    let arg = Arg::new(id_of(field)).long(id_of(field).replace('_', "-")).help(field.help.as_str());
    match &field.kind {
        Kind::Boolean => arg
            .value_name("BOOL")
            .num_args(0..=1)
            .default_missing_value("true")
            .value_parser(["true", "false"])
            .hide_possible_values(true),
        Kind::Whole(_) | Kind::Number { .. } => arg.value_name("N").allow_negative_numbers(true),
        Kind::Duration { .. } => arg.value_name("DURATION"),
        Kind::Size(_) => arg.value_name("SIZE"),
        Kind::Word(words) => {
            let words =
                words.iter().map(|word| PossibleValue::new(word.word.as_str()).help(word.help.as_str()));
            arg.value_name("WORD").value_parser(PossibleValuesParser::new(words))
        }
        Kind::QueueName => arg.value_name("QUEUE"),
        Kind::Selector => arg.value_name("SELECTOR"),
        Kind::Start if field.name != "start" => arg.value_name("new|all|ID").visible_alias("start"),
        Kind::Start => arg.value_name("new|all|ID"),
        Kind::Text | Kind::Name => arg.value_name("TEXT"),
        Kind::Texts => arg.value_name("TEXT,..."),
        Kind::Table(_) | Kind::Tables(_) => arg.value_name("JSON"),
    }
}

/// Reads a command line. A flag for a truth value takes the next word only if that is `true` or `false`, so that
/// `join create --archive a b` means what it says.
pub(crate) fn parse<P: FromArgMatches>(
    program: fn() -> Command,
    mut words: Vec<OsString>,
) -> Result<P, clap::Error> {
    let error = match program().try_get_matches_from(&words) {
        Ok(matches) => return P::from_arg_matches(&matches).map_err(|error| error.format(&mut program())),
        Err(error) => without_harmful_tip(error),
    };
    let Some(at) = flag_before_argument(&error, &words) else { return Err(error) };
    words[at].push("=true");
    // A word too many was meant as the flag's value after all.
    let is_surplus = |second: &clap::Error| {
        second.kind() == ErrorKind::UnknownArgument
            && second.get(ContextKind::InvalidArg).is_some_and(|word| !word.to_string().starts_with('-'))
    };
    parse(program, words).map_err(|second| if is_surplus(&second) { error } else { second })
}

/// A slip of the fingers must not be answered with a command that deletes.
fn without_harmful_tip(mut error: clap::Error) -> clap::Error {
    if let Some(ContextValue::Strings(mut tips)) = error.remove(ContextKind::SuggestedSubcommand) {
        tips.retain(|tip| {
            !matches!(tip.as_str(), "purge" | "delete" | "rm" | "remove" | "retire" | "revoke" | "clear")
        });
        if !tips.is_empty() {
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(tips));
        }
    }
    error
}

/// Moves flags that name the broker, and stand before the command, behind its first word.
pub(crate) fn command_first(mut words: Vec<OsString>) -> Vec<OsString> {
    const WITH_VALUE: [&str; 9] = [
        "--context",
        "--url",
        "--at",
        "--user",
        "--password",
        "--password-file",
        "--ca",
        "--tls-cert",
        "--tls-key",
    ];
    let mut at = 1;
    while let Some(word) = words.get(at).and_then(|word| word.to_str()) {
        at += match word.split_once('=') {
            Some((flag, _)) if WITH_VALUE.contains(&flag) => 1,
            None if WITH_VALUE.contains(&word) => 2,
            None if word == "--json" => 1,
            _ => break,
        };
    }
    if let Some(leading) = words.get_mut(1..=at) {
        leading.rotate_right(1);
    }
    words
}

/// The place of the flag for a truth value that has taken another word for its value, if that is the error.
fn flag_before_argument(error: &clap::Error, words: &[OsString]) -> Option<usize> {
    let text = |kind| error.get(kind).map(ToString::to_string);
    let flag = text(ContextKind::InvalidArg)?;
    let (flag, word) = (flag.strip_suffix(" [<BOOL>]")?, text(ContextKind::InvalidValue)?);
    words.windows(2).position(|pair| pair[0] == flag && pair[1] == *word)
}

/// Any setting by its name in the manual.
#[derive(Debug, Args)]
#[command(next_help_heading = "Settings")]
pub(crate) struct AnySettings {
    /// Set a part of a setting, such as --set 'dedupe={"late":"accept"}'; repeatable
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = key_value)]
    set: Vec<(String, Value)>,
    /// Reset a setting to its inherited or default value; repeatable
    #[arg(long = "unset", value_name = "KEY")]
    unset: Vec<String>,
}

impl AnySettings {
    /// Adds what was said to the members of a request.
    pub(crate) fn add_to(self, members: &mut Members) {
        members.extend(self.set);
        members.extend(self.unset.into_iter().map(|key| (key, Value::Null)));
    }
}
