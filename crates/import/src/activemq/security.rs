//! Users, and the plugins of a broker.

use super::Importer;
use crate::Fate;
use crate::document::{Head, file_name, group_name};
use crate::xml::{Element, Known, children, tag};
use postroad_model::definition::{AuthoritySettings, BASE_TOPIC, Right, TopicSettings};
use postroad_model::name::{check_object_name, normalise_channel_name};
use std::collections::{BTreeMap, BTreeSet};

/// Plugins that become nothing, with the reason.
const PLUGINS: &[Known] = &[
    (
        &[
            "jaasAuthenticationPlugin",
            "jaasCertificateAuthenticationPlugin",
            "jaasDualAuthenticationPlugin",
            "shiroPlugin",
        ],
        Fate::Missing,
        "define the users as [[user]] with their groups, and a password or certificate = true",
    ),
    (
        &["statisticsBrokerPlugin", "loggingBrokerPlugin"],
        Fate::Missing,
        "ask the REST interface, or read the metrics and the log",
    ),
    (
        &["runtimeConfigurationPlugin"],
        Fate::Changed,
        "after a change of the file, say 'postroad config reload'",
    ),
    (&["discardingDLQBrokerPlugin"], Fate::Missing, "dead letters are kept until somebody deletes them"),
    (
        &["timeStampingBrokerPlugin"],
        Fate::Missing,
        "times to live count from arrival; [defaults.queue] expiry_default and expiry_max bound them",
    ),
];

impl Importer<'_> {
    pub(super) fn plugins(&mut self, broker: Element<'_>) {
        for block in children(broker).filter(|block| tag(*block) == "plugins") {
            self.reading.container(block);
            for plugin in children(block) {
                // A Java object may be anything, also a login.
                self.has_logins |= tag(plugin).contains("Authentication")
                    || matches!(tag(plugin), "shiroPlugin" | "bean" | "ref");
                if tag(plugin) == "simpleAuthenticationPlugin" {
                    self.users(plugin, children(block).any(|other| tag(other) == "authorizationPlugin"));
                } else if tag(plugin) == "authorizationPlugin" {
                    self.rights(plugin);
                }
                if let Some((_, fate, note)) = PLUGINS.iter().find(|(names, ..)| names.contains(&tag(plugin)))
                {
                    self.reading.whole(plugin, *fate, note);
                }
            }
        }
        for block in children(broker).filter(|block| tag(*block) == "sslContext") {
            self.reading.whole(
                block,
                Fate::Missing,
                "write what is in its key store into tls/broker.pem and tls/broker.key",
            );
        }
    }

    fn users(&mut self, plugin: Element<'_>, has_rights: bool) {
        self.reading.container(plugin);
        self.reading.attribute(plugin, "anonymousAccessAllowed", Fate::Missing, "everybody has to log in");
        let mut names = BTreeSet::new();
        for list in children(plugin) {
            self.reading.container(list);
            for user in children(list).filter(|user| tag(*user) == "authenticationUser") {
                self.reading.container(user);
                let valid = |text: &str| check_object_name(text).is_ok().then(|| text.to_owned());
                let Some(name) = self.reading.parsed(user, "username", valid, "can't be a login name") else {
                    continue;
                };
                if !names.insert(name.clone()) {
                    self.reading.whole(user, Fate::Missing, "there is another user of this name");
                    continue;
                }
                self.user(user, &name, has_rights);
            }
        }
    }

    fn user(&mut self, user: Element<'_>, name: &str, has_rights: bool) {
        let is_link = self.link_users.contains(name);
        let password =
            self.reading.text(user, "password").filter(|text| !text.is_empty() && !text.contains("${"));
        let table = self.out.add(Head::User);
        table.set("name", name);
        if has_rights {
            table.set("groups", groups(&self.reading.text(user, "groups").unwrap_or_default()));
        }
        let file = format!("secrets/{}", file_name(name));
        let (fate, note) = match password {
            Some(password) => {
                table.set("password", password);
                (Fate::Taken, "password".to_owned())
            }
            None => {
                table.set("password_file", file.as_str());
                (Fate::Changed, format!("write the password into {file}"))
            }
        };
        if is_link {
            table.comment(
                "Other brokers log in with this name. Better: a user for each, and its name in brokers.",
            );
            table.set("link", true).set("brokers", vec!["*"]);
        }
        let note_of_name = if is_link {
            "[[user]] with link = true for all brokers"
        } else {
            "[[user]]; add link = true and brokers = [\"NAME\"] if other brokers log in with this name"
        };
        self.reading.attribute(user, "username", Fate::Taken, note_of_name);
        self.reading.attribute(user, "password", fate, &note);
        let note = if has_rights {
            "groups; add 'admin' to those of operators"
        } else {
            "without an authorizationPlugin every user is an administrator"
        };
        self.reading.attribute(user, "groups", Fate::Changed, note);
    }

    /// An `authorizationPlugin`, or an element in it (IMP-7).
    fn rights(&mut self, element: Element<'_>) {
        match tag(element) {
            "authorizationPlugin" | "map" | "authorizationMap" | "authorizationEntries" => {
                self.reading.container(element);
                children(element).for_each(|child| self.rights(child));
            }
            "authorizationEntry"
                if element.attribute("topic").is_some_and(|topic| topic.starts_with("ActiveMQ.Advisory")) =>
            {
                self.reading.whole(element, Fate::Needless, "there are no advisory topics");
            }
            "authorizationEntry" => match self.entry(element) {
                Ok(()) => {
                    let note =
                        "first use needs no right of its own; allow 'manage' to those who delete or purge";
                    self.reading.attribute(element, "admin", Fate::Changed, note);
                    self.reading.whole(element, Fate::Taken, "[[authority]]");
                }
                Err(why) => {
                    self.reading.whole(element, Fate::Missing, &format!("nobody gets these rights: {why}"));
                }
            },
            _ => self.reading.whole(
                element,
                Fate::Missing,
                "give these rights with 'postroad authority create'",
            ),
        }
    }

    /// Defines what rights for a topic stand at; its name. A channel would do, but it gets nothing from other brokers.
    fn topic_object(&mut self, topic: &str) -> Result<String, String> {
        let name = normalise_channel_name(topic);
        if self.topic_objects.insert(name.clone()) {
            let base = TopicSettings::default();
            self.out.define(Head::Topic, &name, &base, &base).map_err(|refusal| refusal.message)?;
        }
        Ok(name)
    }

    fn entry(&mut self, entry: Element<'_>) -> Result<(), String> {
        let [queue, topic, read, write] = ["queue", "topic", "read", "write"]
            .map(|name| self.reading.text(entry, name).unwrap_or_default());
        let topic = match topic.as_str() {
            "" if queue.is_empty() || queue.contains(',') => {
                return Err("write one queue or topic in each entry".to_owned());
            }
            "" => topic,
            ">" => BASE_TOPIC.to_owned(),
            pattern if pattern.contains(['*', '>', ',']) => {
                return Err("levels of topics are split by '/' here: write a [[topic]] and an [[authority]] for each topic"
                    .to_owned());
            }
            name => self.topic_object(name)?,
        };
        let mut allowed: BTreeMap<&str, Vec<Right>> = BTreeMap::new();
        for (list, rights) in [(&write, &[Right::Send][..]), (&read, &[Right::Receive, Right::Browse])] {
            groups(list).into_iter().for_each(|group| allowed.entry(group).or_default().extend(rights));
        }
        allowed.into_iter().try_for_each(|(group, allow)| {
            let who = if group == "*" { "anyone".to_owned() } else { format!("group:{group}") };
            self.out.authority(&AuthoritySettings {
                topic: topic.clone(),
                queue: queue.clone(),
                who,
                allow,
                deny: Vec::new(),
                own: false,
            })
        })
    }

    /// Lets everybody in where ActiveMQ did, and nowhere else.
    pub(super) fn security(&mut self) {
        if self.has_logins && self.out.count(Head::User) == 0 {
            let user = self.out.add(Head::User);
            user.comment("The users of ActiveMQ are not in its file. Until you define them, only this administrator is let in.");
            user.set("name", "admin").set("password_file", "secrets/admin");
        }
        if self.is_reachable && self.out.count(Head::User) == 0 {
            let table = self.out.table(Head::Security);
            table.comment("As before, everybody who reaches a listener is let in. Better: remove this, and define a [[user]].");
            table.set("allow_open_remote", true);
        }
    }
}

fn groups(list: &str) -> Vec<&str> {
    list.split(',').map(str::trim).filter(|group| !group.is_empty()).map(group_name).collect()
}
