//! `postroad manual`: the reference of this version, made from the program itself.

use super::failure::{Failure, Outcome};
use super::print;
use clap::{Args, Command, ValueEnum};
use postroad_config::Code;
use postroad_model::compatibility::{Behaviour, Compatibility};
use postroad_model::definition::{
    AliasSettings, AuthoritySettings, BridgeSettings, BrokerAliasSettings, LinkSettings, RemoteSettings,
    StreamSettings, SubscriptionSettings, TopicSettings,
};
use postroad_model::fields::{Fields, Kind, Settings};
use postroad_model::settings::{ChannelSettings, JoinSettings, NamedObjectSettings, QueueSettings};
use postroad_server::http::{Metric, metric_list, paths};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// Print a part of the manual, or write all of it into a folder
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  postroad manual codes | less
  postroad manual --markdown docs/reference
  postroad manual --man /usr/share/man/man1")]
pub(crate) struct ManualCommand {
    /// Which part to print
    #[arg(value_enum)]
    part: Option<Part>,
    /// Write a page for each part
    #[arg(long, value_name = "DIR", conflicts_with = "part")]
    markdown: Option<PathBuf>,
    /// Write a man page for each command
    #[arg(long, value_name = "DIR", conflicts_with = "part")]
    man: Option<PathBuf>,
}

/// A part of the manual.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// All commands with their flags
    Commands,
    /// The configuration file, and all settings of queues, channels, joins and so on
    Settings,
    /// The REST interface
    Rest,
    /// The codes of refusals and of dead letters
    Codes,
    /// The metrics for Prometheus
    Metrics,
    /// The behaviours that each value of 'compatibility' selects
    Compatibility,
}

impl ManualCommand {
    /// Does it. `program` is the whole command line.
    pub(crate) fn run(&self, program: Command) -> Outcome {
        if let Some(part) = self.part {
            return print::line(page(part, &program).trim_end());
        }
        if self.markdown.is_none() && self.man.is_none() {
            let parts = Part::value_variants().iter().filter_map(ValueEnum::to_possible_value);
            let parts: Vec<String> = parts.map(|part| part.get_name().to_owned()).collect();
            return Err(Failure::usage("name a part of the manual")
                .with_advice(format!("the parts are: {}", parts.join(", "))));
        }
        if let Some(folder) = &self.markdown {
            make(folder)?;
            for part in Part::value_variants() {
                let name =
                    part.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned());
                let file = folder.join(format!("{name}.md"));
                std::fs::write(&file, page(*part, &program)).map_err(|error| unwritable(&file, &error))?;
            }
        }
        if let Some(folder) = &self.man {
            make(folder)?;
            clap_mangen::generate_to(program, folder).map_err(|error| unwritable(folder, &error))?;
        }
        Ok(())
    }
}

fn make(folder: &Path) -> Outcome {
    std::fs::create_dir_all(folder).map_err(|error| unwritable(folder, &error))
}

fn unwritable(path: &Path, error: &std::io::Error) -> Failure {
    Failure::failed(format!("{} can't be written: {error}", path.display()))
}

fn page(part: Part, program: &Command) -> String {
    let mut text = String::new();
    match part {
        Part::Commands => {
            text.push_str("# Commands\n");
            let mut program = without_environment(program.clone()).term_width(100);
            program.build();
            commands(&program, &mut text);
        }
        Part::Settings => settings(&mut text),
        Part::Rest => rest(&mut text),
        Part::Metrics => metrics(&mut text),
        Part::Codes => codes(&mut text),
        Part::Compatibility => compatibility(&mut text),
    }
    text
}

/// Help shows the values of environment variables. A page must be the same for everybody, and hold nobody's login.
fn without_environment(command: Command) -> Command {
    command
        .mut_args(|arg| if arg.get_env().is_some() { arg.hide_env_values(true) } else { arg })
        .mut_subcommands(without_environment)
}

/// The help of a command and of all below it.
fn commands(command: &Command, text: &mut String) {
    let name = command.get_bin_name().unwrap_or_else(|| command.get_name()).to_owned();
    let help = command.clone().render_long_help();
    add(text, format_args!("\n## {name}\n```text\n{}\n```\n", help.to_string().trim_end()));
    let below = command.get_subcommands().filter(|below| !below.is_hide_set() && below.get_name() != "help");
    below.for_each(|below| commands(below, text));
}

fn compatibility(text: &mut String) {
    text.push_str(
        "# Compatibility\n\n`[broker] compatibility` selects the behaviours that changed between releases.\n",
    );
    text.push_str(
        "[Upgrade](../tasks/upgrade.md#compatibility) explains the default, and how to raise the value.\n",
    );
    for (lower, value) in Compatibility::ALL.into_iter().zip(&Compatibility::ALL[1..]) {
        add(text, format_args!("\n## From {lower} to {value}\n"));
        let changes = Behaviour::ALL.iter().map(|behaviour| behaviour.change());
        let changes: Vec<_> = changes.filter(|change| change.since == *value).collect();
        if changes.is_empty() {
            text.push_str("No behaviour differs.\n");
            continue;
        }
        add(text, format_args!("| name | up to {lower} | from {value} |\n| --- | --- | --- |\n"));
        for change in changes {
            add(text, format_args!("| {} | {} | {} |\n", change.name, change.before, change.after));
        }
    }
}

fn settings(text: &mut String) {
    text.push_str("# Settings\n\n`postroad init` writes this file:\n\n```toml\n");
    text.push_str(postroad_config::example());
    text.push_str("```\n\nEvery setting has one name: in the file, as a flag (`--max-hops`), and in JSON (`max_hops`).\n");
    text.push_str("[Limits](../limits.md) has the further keys of `[broker]`, and [Rights](../behaviour/rights.md) has `[[user_limits]]`.\n");
    text.push_str("[Virtual topics](../behaviour/virtual-topics.md) has `[[virtual_topic]]`.\n");
    text.push_str("A `[[template]]` has the settings of a queue.\n");
    text.push_str("A `[[policy]]` gives settings of queues, channels or named objects by name pattern: see [Policies](../tasks/policies.md).\n");
    settings_of::<QueueSettings>("[[queue]]", text);
    settings_of::<ChannelSettings>("[[channel]]", text);
    settings_of::<NamedObjectSettings>("[[channel.named_object]]", text);
    settings_of::<JoinSettings>("[[join]]", text);
    settings_of::<LinkSettings>("[[link]]", text);
    settings_of::<BridgeSettings>("[[bridge]]", text);
    settings_of::<AliasSettings>("[[alias]]", text);
    settings_of::<RemoteSettings>("[[remote]]", text);
    settings_of::<BrokerAliasSettings>("[[broker_alias]]", text);
    settings_of::<TopicSettings>("[[topic]]", text);
    settings_of::<StreamSettings>("[[stream]]", text);
    settings_of::<SubscriptionSettings>("[[subscription]]", text);
    settings_of::<AuthoritySettings>("[[authority]]", text);
}

fn settings_of<S: Settings>(title: &str, text: &mut String) {
    add(text, format_args!("\n## `{title}`\n| setting | default | meaning |\n| --- | --- | --- |\n"));
    setting_rows(S::fields(), "", text);
}

/// A row for each field, and for each key of a field that is a table.
fn setting_rows(fields: &Fields, prefix: &str, text: &mut String) {
    for field in fields.iter() {
        let default = match (field.required, field.show(&field.default)) {
            (true, _) => "must be written".to_owned(),
            (false, value) if value.is_null() || value.as_array().is_some_and(Vec::is_empty) => {
                "none".to_owned()
            }
            (false, value) if value == "" => "blank".to_owned(),
            (false, value) => format!("`{}`", cell(&print::shown(&value))),
        };
        add(text, format_args!("| `{prefix}{}` | {default} | {} |\n", field.name, cell(&field.help)));
        if let Kind::Table(keys) = &field.kind {
            setting_rows(keys, &format!("{prefix}{}.", field.name), text);
        }
    }
}

fn rest(text: &mut String) {
    text.push_str(
        "# REST interface\n\nJSON over HTTP, port 8161. Names in paths are percent-encoded. With users, log in with HTTP Basic. A refusal has a \
         `code` for programs and a `message` for people. `GET /api/v1/openapi.json` describes the parameters, bodies and answers. \
         Write the names `.` and `..` as `@.` and `@..`, because browsers and proxies resolve them.\n\n| request | right | purpose |\n| --- | --- | --- |\n",
    );
    for path in paths() {
        add(
            text,
            format_args!(
                "| `{} {}` | {} | {} |\n",
                path.method,
                path.path,
                path.right.as_str(),
                cell(&path.does)
            ),
        );
    }
}

fn metrics(text: &mut String) {
    text.push_str(
        "# Metrics\n\n`GET /metrics` gives them as OpenMetrics text. Counters begin at 0 with each start. Labels name the store, \
         object, join, link or bridge.\n\n| metric | type | meaning |\n| --- | --- | --- |\n",
    );
    for Metric { name, kind, help } in metric_list() {
        add(text, format_args!("| `{name}` | {kind} | {} |\n", cell(help)));
    }
}

fn codes(text: &mut String) {
    text.push_str(
        "# Codes\n\nRefusals and dead letters have a code that does not change. AMQP clients find it in the `reason` of the error. \
         REST and the command line have some more of their own, such as `NO_QUORUM` and `QUEUE_EXISTS`.\n\n\
         | code | HTTP | AMQP | meaning |\n| --- | --- | --- | --- |\n",
    );
    for code in Code::ALL {
        let (name, http, amqp) = (code.as_str(), code.http_status(), code.amqp_condition());
        add(text, format_args!("| `{name}` | {http} | `{amqp}` | {} |\n", cell(code.help())));
    }
}

/// Text for a cell of a table.
fn cell(text: &str) -> String {
    text.trim().replace('|', "\\|").replace('\n', " ")
}

fn add(text: &mut String, more: std::fmt::Arguments<'_>) {
    text.write_fmt(more).expect("text takes everything");
}
