//! The reference of the command line. Options that many commands share are described once.

use super::settings::{Definition, definitions};
use super::{add, cell};
use clap::{Arg, Command};

/// The headings of `--help` under which the connection options stand.
const CONNECTION_HEADINGS: [&str; 2] = ["Broker", "Connection"];

/// Options of all commands that take settings.
const ANY_SETTING: [&str; 2] = ["set", "unset"];

const COLUMNS: &str = "\n| option | description |\n| --- | --- |\n";

/// Writes the page.
pub(super) fn write(program: &Command, text: &mut String) {
    // The values of environment variables are never printed: they may be credentials.
    let mut program = program.clone().term_width(100);
    program.build();
    let help = program.render_long_help();
    add(text, format_args!("# Commands\n\n## postroad\n```text\n{}\n```\n", help.to_string().trim_end()));
    let shared = shared_options(&program, text);
    for command in subcommands(&program) {
        describe(command, &shared, text);
    }
}

/// Describes the options that commands share, and returns them.
fn shared_options<'p>(program: &'p Command, text: &mut String) -> Vec<&'p Arg> {
    let options_of = |name: &str| -> Vec<&Arg> {
        let all = program.find_subcommand(name).into_iter().flat_map(Command::get_arguments);
        all.filter(|arg| arg.get_help_heading().is_some_and(|heading| CONNECTION_HEADINGS.contains(&heading)))
            .collect()
    };
    let (management, messaging) = (options_of("status"), options_of("send"));
    let (common, management): (Vec<&Arg>, Vec<&Arg>) =
        management.into_iter().partition(|arg| is_among(arg, &messaging));
    let messaging: Vec<&Arg> = messaging.into_iter().filter(|arg| !is_among(arg, &common)).collect();
    let create = program.find_subcommand("queue").and_then(|queue| queue.find_subcommand("create"));
    let settings = create.into_iter().flat_map(Command::get_arguments);
    let settings: Vec<&Arg> = settings.filter(|arg| ANY_SETTING.contains(&arg.get_id().as_str())).collect();
    text.push_str(
        "\n## Common options\nThey are not repeated below. `--help` lists all options of a command.\n",
    );
    let groups = [
        ("Every command that connects to a broker takes these:", common),
        ("Management commands, such as `status` and `queue`, also take these:", management),
        ("Messaging commands, such as `send` and `receive`, also take these:", messaging),
        ("Commands with an option for each [setting](settings.md) also take these:", settings),
    ];
    for (introduction, options) in &groups {
        add(text, format_args!("\n{introduction}\n"));
        table(options, text);
    }
    groups.into_iter().flat_map(|(_, options)| options).collect()
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|below| !below.is_hide_set() && below.get_name() != "help")
}

fn is_among(arg: &Arg, others: &[&Arg]) -> bool {
    others.iter().any(|other| other.get_long() == arg.get_long() && other.get_help() == arg.get_help())
}

/// Whether an option is a setting of a definition, and so has its description in the reference of the settings.
fn is_setting(arg: &Arg, definition: &Definition) -> bool {
    let field = definition.fields.get(arg.get_id().as_str());
    field.zip(arg.get_help()).is_some_and(|(field, help)| field.help == help.to_string())
}

/// Describes a command and its subcommands. `described` has the options that stand further up.
fn describe(command: &Command, described: &[&Arg], text: &mut String) {
    let name = command.get_bin_name().unwrap_or_else(|| command.get_name());
    let level = if name.split(' ').count() > 2 { "###" } else { "##" };
    add(text, format_args!("\n{level} {name}\n"));
    let about = command.get_long_about().or(command.get_about()).map(ToString::to_string).unwrap_or_default();
    for paragraph in about.split("\n\n") {
        match paragraph.split_once(':').filter(|(start, _)| start.starts_with("Example")) {
            Some((start, examples)) => {
                let examples: Vec<&str> = examples.trim().lines().map(str::trim).collect();
                let examples = examples.join("\n");
                add(text, format_args!("{start}:\n```text\n{examples}\n```\n"));
            }
            None => add(text, format_args!("{}.\n\n", escaped(paragraph).trim_end_matches('.'))),
        }
    }
    let is_own = |arg: &&Arg| !arg.is_hide_set() && arg.get_id() != "help" && !is_among(arg, described);
    let mut own: Vec<&Arg> = command.get_arguments().filter(is_own).collect();
    own.sort_by_key(|arg| !arg.is_positional());
    let count = |definition: &Definition| own.iter().filter(|arg| is_setting(arg, definition)).count();
    if let Some(definition) = definitions().into_iter().rev().max_by_key(count).filter(|best| count(best) > 0)
    {
        own.retain(|arg| !is_setting(arg, &definition));
        let (header, anchor) = (definition.header, definition.header.replace(['[', ']', '.'], ""));
        add(text, format_args!("It takes the settings of [`{header}`](settings.md#{anchor}) as options.\n"));
    }
    table(&own, text);
    if let Some(after) = command.get_after_long_help().or(command.get_after_help()) {
        text.truncate(text.trim_end().len());
        add(text, format_args!("\n\n```text\n{}\n```\n", after.to_string().trim_end()));
    }
    text.truncate(text.trim_end().len());
    text.push('\n');
    let described: Vec<&Arg> =
        described.iter().copied().chain(own.into_iter().filter(|arg| arg.is_global_set())).collect();
    subcommands(command).for_each(|below| describe(below, &described, text));
}

fn table(options: &[&Arg], text: &mut String) {
    if !options.is_empty() {
        text.truncate(text.trim_end().len());
        add(text, format_args!("\n{COLUMNS}"));
    }
    for arg in options {
        add(text, format_args!("| `{}` | {} |\n", cell(&arg.to_string()), cell(&description(arg))));
    }
}

/// The help of an option, with its values, default and environment variable.
fn description(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
    let mut sentences = vec![escaped(&help)];
    if arg.get_action().takes_values() && !arg.is_hide_possible_values_set() {
        let values = arg.get_possible_values();
        let (explained, plain): (Vec<_>, Vec<_>) =
            values.iter().partition(|value| value.get_help().is_some());
        let explained = explained.into_iter().filter_map(|value| Some((value.get_name(), value.get_help()?)));
        sentences.extend(explained.map(|(name, help)| format!("`{name}`: {help}")));
        let plain: Vec<String> = plain.into_iter().map(|value| format!("`{}`", value.get_name())).collect();
        sentences.push(plain.join(", "));
        let defaults = arg.get_default_values().iter();
        sentences.extend(defaults.map(|value| format!("Default: `{}`", value.to_string_lossy())));
    }
    sentences.extend(arg.get_env().map(|name| format!("Environment: `{}`", name.to_string_lossy())));
    let sentences =
        sentences.iter().map(|sentence| sentence.trim_end_matches('.')).filter(|it| !it.is_empty());
    sentences.collect::<Vec<_>>().join(". ")
}

/// Help is plain text, in which Markdown must not find emphasis or HTML.
fn escaped(help: &str) -> String {
    help.replace('*', "\\*").replace('<', "\\<")
}
