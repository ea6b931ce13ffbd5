//! Commands that all nouns have: make, alter, show and list, each over its collection of the REST interface.

use super::api::{Answer, Api, Path, read};
use super::failure::{Failure, Outcome};
use super::flags::{AnySettings, Said};
use super::print::{self, Column, cell};
use super::rows::Rows;
use super::values::name_matches;
use clap::Args;
use postroad_api::Remarks;
use postroad_model::fields::{Fields, Members, Settings};
use postroad_model::pattern;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The words for a kind of thing.
pub(crate) struct Kind<T: 'static> {
    /// The noun on the command line.
    pub(crate) word: &'static str,
    /// Its collection in the REST interface.
    pub(crate) collection: &'static str,
    /// The code of "there is another one of that name".
    pub(crate) exists: &'static str,
    /// Members that are shown first.
    pub(crate) first: &'static [&'static str],
    /// The description of its settings.
    pub(crate) settings: fn() -> &'static Fields,
    /// The columns of the list. The first one has the name.
    pub(crate) columns: &'static [Column<T>],
}

/// Which one.
#[derive(Debug, Args)]
pub(crate) struct Name {
    /// The name
    pub(crate) name: String,
}

/// Which ones.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Pattern {
    /// Only these: a pattern like 'orders.*', or a part of a name
    #[arg(value_name = "PATTERN")]
    pub(super) pattern: Option<String>,
    #[command(flatten)]
    pub(super) rows: Rows,
}

impl Pattern {
    /// Lists the items of which a name matches: so many of the first columns hold `names`. `what` are they.
    pub(crate) fn list<T: DeserializeOwned>(
        &self,
        api: &Api,
        items: Vec<Value>,
        names: usize,
        columns: &[Column<T>],
        what: &str,
    ) -> Outcome {
        let names = |view: &T| columns[..names].iter().map(|(_, name)| name(view)).collect();
        self.list_by(api, items, names, columns, what)
    }

    /// The same for items whose names are not their first columns. The first name tells whether an item is internal.
    pub(crate) fn list_by<T: DeserializeOwned>(
        &self,
        api: &Api,
        items: Vec<Value>,
        names: impl Fn(&T) -> Vec<String>,
        columns: &[Column<T>],
        what: &str,
    ) -> Outcome {
        let (mut meant, mut hidden) = (Vec::new(), 0);
        for item in items {
            let view = read(&item)?;
            let mut names = names(&view).into_iter();
            match &self.pattern {
                Some(pattern) if !names.any(|name| is_meant(pattern, &name)) => {}
                None if api.is_brief && names.next().is_some_and(|name| is_internal(&name)) => hidden += 1,
                _ => meant.push(item),
            }
        }
        let pattern = self.pattern.as_ref().map(|pattern| format!(" match '{}'", print::harmless(pattern)));
        self.rows.table(api, columns, meant, &format!("no {what}{}", pattern.unwrap_or_default()))?;
        if hidden > 0 {
            print::note(&format!("internal {what} not shown: {hidden}. Use --verbose to list them"));
        }
        Ok(())
    }
}

fn is_internal(name: &str) -> bool {
    // An MQTT session is a client's, and may hold a backlog.
    (name.starts_with('$') && name != "$mqtt") || name.starts_with("SYSTEM.")
}

/// The member that shows a setting. `first_event_id` itself shows the oldest stored event.
fn shown_as(setting: &str) -> &str {
    if setting == "first_event_id" { "configured_first_event_id" } else { setting }
}

/// A pattern without * is a part of the name.
fn is_meant(pattern: &str, name: &str) -> bool {
    name_matches(pattern, name) || (!pattern.contains('*') && name.contains(pattern))
}

/// A name with what is said of its settings.
#[derive(Debug, Args)]
pub(crate) struct Definition<S: Args> {
    #[command(flatten)]
    name: Name,
    #[command(flatten)]
    settings: S,
    #[command(flatten)]
    any: AnySettings,
}

impl<T: DeserializeOwned> Kind<T> {
    /// The path of one.
    pub(crate) fn path(&self, name: &Name) -> Path {
        Path::of(self.collection).name(&name.name)
    }

    /// Shows one.
    pub(crate) fn show(&self, api: &Api, name: &Name) -> Outcome {
        let resource = api.get(&self.path(name))?;
        if !api.json {
            print::warnings(&read::<Remarks>(&resource)?.warnings);
        }
        self.print(api, resource)
    }

    /// Prints the state and the settings of one.
    pub(crate) fn print(&self, api: &Api, resource: Value) -> Outcome {
        api.show_definition(resource, self.first, (self.settings)())
    }

    /// Lists those that are meant.
    pub(crate) fn list(&self, api: &Api, pattern: &Pattern) -> Outcome {
        let items = api.list(&Path::of(self.collection))?;
        pattern.list(api, items, 1, self.columns, &self.collection.replace('-', " "))
    }

    /// Says what was done to one, with its warnings and what the file says of the settings that were `changed`.
    pub(crate) fn done(&self, api: &Api, answer: &Value, changed: &Members, what: &str) -> Outcome {
        api.tell(answer, |remarks: Remarks| {
            print::warnings(&remarks.warnings);
            self.said(&remarks, changed, what)
        })
    }

    /// The same as a line, without warnings.
    pub(crate) fn said(&self, remarks: &Remarks, changed: &Members, what: &str) -> String {
        print::file_says(remarks, changed);
        print::file_still_defines(remarks);
        format!("{} '{}' {what}", self.word, cell(&remarks.name))
    }

    /// An existing thing is no reason to fail if it is as asked for. Nobody's settings are overwritten.
    pub(super) fn unchanged<S: Settings>(&self, held: Value, wanted: &Members, name: &str) -> Outcome<Value> {
        // 60m and 1h are the same, so what was read is compared.
        let differs = |setting: &str, wanted: &Value| {
            let shown = held.get(shown_as(setting)).unwrap_or(&Value::Null);
            match S::fields().get(setting) {
                Some(field) => field.read(wanted) != field.read(shown),
                None => wanted != shown,
            }
        };
        // The broker converts new patterns, but keeps a stored one as it was written.
        let mut converted = wanted.clone();
        let is_convertible = pattern::convert(S::NOUN, &mut converted).is_empty();
        let differences: Vec<&str> = wanted
            .iter()
            .filter(|(setting, value)| !value.is_null() && differs(setting, value))
            .filter(|(setting, _)| !is_convertible || differs(setting, &converted[*setting]))
            .map(|(setting, _)| setting.as_str())
            .collect();
        if differences.is_empty() {
            return Ok(held);
        }
        let (word, exists) = (self.word, self.exists);
        let what =
            format!("{word} '{name}' already exists with a different {} [{exists}]", differences.join(", "));
        Err(Failure::failed(what).with_advice(format!("change it with 'postroad {word} alter {name} ...'")))
    }
}

impl Api {
    /// Prints a definition. On a terminal, settings that have their built-in default are omitted.
    pub(crate) fn show_definition(&self, mut resource: Value, first: &[&str], settings: &Fields) -> Outcome {
        let mut hidden = 0;
        if let Some(members) = resource.as_object_mut().filter(|_| self.is_brief) {
            for field in settings.iter().filter(|field| !first.contains(&field.name.as_str())) {
                let name = shown_as(&field.name);
                if members.get(name) == Some(&field.show(&field.default)) {
                    members.remove(name);
                    hidden += 1;
                }
            }
        }
        self.show(&resource, first)?;
        if hidden > 0 {
            print::note(&format!("default settings not shown: {hidden}. Use --verbose to show them"));
        }
        Ok(())
    }
}

impl<S: Said> Definition<S> {
    /// Defines one, unless it is there as it is wanted. `force` also where that takes messages away from others.
    pub(crate) fn create(self, api: &Api, kind: &Kind<impl DeserializeOwned>, force: bool) -> Outcome {
        let (name, body) = self.said()?;
        let path = kind.path(&name);
        // The topic objects of the root are shown also while nobody has defined them (AU-6).
        let is_implied = |held: &Value| kind.word == "topic" && held["made_by"] == "broker";
        let is_auto_created = |held: &Value| {
            S::Settings::NOUN.holds_messages()
                && (held["made_by"] == "first-use" || held["made_by"] == "transit")
        };
        let (answer, done) = match api.find(&path)?.filter(|held| body.is_empty() || !is_implied(held)) {
            Some(held) if !is_auto_created(&held) => {
                (kind.unchanged::<S::Settings>(held, &body, &name.name)?, "already exists")
            }
            _ => (api.put(&path.flag("force", force), body.clone())?.body, "created"),
        };
        kind.done(api, &answer, &body, done)
    }

    /// Changes the settings that were named.
    pub(crate) fn alter(self, api: &Api, kind: &Kind<impl DeserializeOwned>) -> Outcome {
        self.alter_or_discard(api, kind, false)
    }

    /// The same; with `discard` also where that deletes messages.
    pub(crate) fn alter_or_discard(
        self,
        api: &Api,
        kind: &Kind<impl DeserializeOwned>,
        discard: bool,
    ) -> Outcome {
        let (name, body) = self.said()?;
        let Answer { body: answer, .. } =
            api.patch(&kind.path(&name).flag("discard", discard), body.clone())?;
        kind.done(api, &answer, &body, "altered")
    }

    /// The name, and the settings as the body of a request.
    pub(super) fn said(self) -> Outcome<(Name, Members)> {
        let mut body = self.settings.said()?;
        self.any.add_to(&mut body);
        Ok((self.name, body))
    }
}
