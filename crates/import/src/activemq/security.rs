//! Users, and the plugins of a broker.

use super::Importer;
use super::beside::User;
use super::patterns::{destinations, is_pattern};
use crate::Fate;
use crate::document::{Head, group_name};
use crate::placeholders::{is_known, unknown};
use crate::xml::{Element, Known, children, tag};
use postroad_model::definition::{AuthoritySettings, BASE_TOPIC, Right};
use postroad_model::name::{check_object_name, normalise_channel_name, queue_pattern_matches};
use std::collections::{BTreeMap, BTreeSet};

/// The prefix of the statistics plugin's queues. Its replies need the permission `view` for the broker.
const STATISTICS: &str = "ActiveMQ.Statistics";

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
        "define each user as a [[user]] with its groups, and a password or certificate = true. Without an authorizationPlugin, \
         grant its permissions with an [[authority]]. For an LDAPLoginModule, write an [ldap] table instead",
    ),
    (&["statisticsBrokerPlugin"], Fate::Taken, "mapped to [broker] activemq_tools, for OpenWire and STOMP"),
    (&["loggingBrokerPlugin"], Fate::Missing, "use the REST API, the metrics or the log instead"),
    (&["runtimeConfigurationPlugin"], Fate::Changed, "after editing the file, run 'postroad config reload'"),
];

/// Plugins that keep nobody out. Any other one may.
pub(super) const HARMLESS: [&str; 14] = [
    "statisticsBrokerPlugin",
    "loggingBrokerPlugin",
    "runtimeConfigurationPlugin",
    "discardingDLQBrokerPlugin",
    "timeStampingBrokerPlugin",
    "redeliveryPlugin",
    "destinationsPlugin",
    "destinationDotFilePlugin",
    "connectionDotFilePlugin",
    "traceBrokerPathPlugin",
    "udpTraceBrokerPlugin",
    "multicastTraceBrokerPlugin",
    "forcePersistencyModeBrokerPlugin",
    "virtualSelectorCacheBrokerPlugin",
];

/// The plugins of a broker.
pub(super) fn plugins(broker: Element<'_>) -> impl Iterator<Item = Element<'_>> {
    children(broker).filter(|block| tag(*block) == "plugins").flat_map(children)
}

/// Whether the file has users with passwords.
pub(super) fn has_passwords(broker: Element<'_>) -> bool {
    plugins(broker).any(checks_passwords)
}

fn has_statistics(broker: Element<'_>) -> bool {
    plugins(broker).any(|plugin| tag(plugin) == "statisticsBrokerPlugin")
}

fn checks_passwords(plugin: Element<'_>) -> bool {
    matches!(tag(plugin), "simpleAuthenticationPlugin" | "jaasAuthenticationPlugin")
}

/// The advice for a password that is not written into the result.
pub(super) fn password_advice(password: Option<&str>, file: &str) -> String {
    let why = password.filter(|password| password.trim().starts_with("ENC(")).and_then(unknown);
    format!("{}store the password in {file}", why.map(|why| format!("{why}: ")).unwrap_or_default())
}

impl Importer<'_> {
    pub(super) fn plugins(&mut self, broker: Element<'_>) {
        children(broker)
            .filter(|block| tag(*block) == "plugins")
            .for_each(|block| self.reading.container(block));
        let is_property =
            |child: Element<'_>| tag(child) == "property" && child.attribute("name") == Some("plugins");
        self.has_logins |= broker.has_attribute("plugins") || children(broker).any(is_property);
        let note = "externally defined plugins are not read; as they may configure authentication, all clients must authenticate";
        self.reading.attribute(broker, "plugins", Fate::Missing, note);
        let has_rights = plugins(broker).any(|plugin| {
            let class = plugin.attribute("class").or(plugin.attribute("bean")).unwrap_or(tag(plugin));
            class.to_lowercase().contains("authorization") || tag(plugin) == "shiroPlugin"
        });
        let mut names = BTreeSet::new();
        for plugin in plugins(broker) {
            self.has_logins |= !HARMLESS.contains(&tag(plugin));
            if tag(plugin) == "simpleAuthenticationPlugin" {
                self.users(plugin, has_rights, &mut names);
            } else if let Some(users) =
                self.jaas_domain(plugin).and_then(|it| self.users_of_domain(plugin, &it))
            {
                self.jaas_users(plugin, users, &mut names);
            } else if tag(plugin) == "authorizationPlugin" {
                self.rights(plugin);
            } else if let Some((_, fate, note)) =
                PLUGINS.iter().find(|(names, ..)| names.contains(&tag(plugin)))
            {
                self.reading.whole(plugin, *fate, note);
            }
        }
        for name in self.console_admins.keys().copied().collect::<Vec<_>>() {
            if check_object_name(name).is_ok() && !names.contains(name) {
                // Its password was for the console alone. Here it would open every listener.
                let (fate, note) = self.define_user(name, None, vec!["admin"]);
                let name = crate::account::shown(name);
                self.reading.note(broker, fate, &format!("web console administrator '{name}': {note}"));
            }
        }
        self.anonymous_access(broker, &mut names);
        if has_rights {
            self.limit_links(broker);
        }
        let mut logins = plugins(broker).filter(|plugin| checks_passwords(*plugin));
        if let Some(plugin) = logins.next().filter(|_| !has_rights && !names.is_empty())
            && let Err(why) = self.allow_all_destinations(has_statistics(broker))
        {
            self.reading.whole(
                plugin,
                Fate::Missing,
                &format!("the plugin's users are granted no permissions: {why}"),
            );
        }
    }

    /// Without an `authorizationPlugin`, ActiveMQ's users may use, create and delete every destination, and can't administer the broker.
    fn allow_all_destinations(&mut self, has_statistics: bool) -> Result<(), String> {
        let anyone = AuthoritySettings { who: "anyone".to_owned(), ..AuthoritySettings::default() };
        let allow = vec![Right::Send, Right::Receive, Right::Browse, Right::Manage, Right::View];
        let all = AuthoritySettings { allow, ..anyone.clone() };
        self.out.authority(&AuthoritySettings { queue: ">".to_owned(), ..all.clone() })?;
        self.out.authority(&AuthoritySettings { topic: BASE_TOPIC.to_owned(), ..all })?;
        self.allow_composites("anyone", ">")?;
        if has_statistics {
            self.out.authority(&AuthoritySettings { allow: vec![Right::View], ..anyone })?;
        }
        Ok(())
    }

    fn users(&mut self, plugin: Element<'_>, has_rights: bool, names: &mut BTreeSet<String>) {
        self.reading.container(plugin);
        for list in children(plugin) {
            self.reading.container(list);
            for user in children(list).filter(|user| tag(*user) == "authenticationUser") {
                self.reading.container(user);
                let valid = |text: &str| check_object_name(text).is_ok().then(|| text.to_owned());
                let Some(name) = self.reading.parsed(user, "username", valid, "is not a valid user name")
                else {
                    self.reading.whole(user, Fate::Missing, "the user is not imported");
                    continue;
                };
                if !names.insert(name.clone()) {
                    self.reading.whole(user, Fate::Missing, "another user has the same name");
                    continue;
                }
                self.user(user, &name, has_rights);
            }
        }
    }

    /// The domain of a `jaasAuthenticationPlugin`.
    pub(super) fn jaas_domain(&self, plugin: Element<'_>) -> Option<String> {
        let domain =
            self.reading.peek(plugin, "configuration").unwrap_or_else(|| "activemq-domain".to_owned());
        (tag(plugin) == "jaasAuthenticationPlugin").then_some(domain)
    }

    fn jaas_users(&mut self, plugin: Element<'_>, users: Vec<User<'_>>, names: &mut BTreeSet<String>) {
        for User { name, password, groups } in users {
            let (fate, note) = if check_object_name(name).is_ok() && names.insert(name.to_owned()) {
                self.define_user(name, Some(password), groups.into_iter().map(group_name).collect())
            } else {
                (Fate::Missing, "the user name is invalid or already in use".to_owned())
            };
            if fate != Fate::Taken {
                self.reading.note(plugin, fate, &format!("user '{}': {note}", crate::account::shown(name)));
            }
        }
        let note = "mapped to a [[user]] for each user in the properties files; other login modules are not imported";
        self.reading.whole(plugin, Fate::Changed, note);
    }

    /// Adds a user, and returns the report's entry for its password.
    fn define_user(&mut self, name: &str, password: Option<&str>, mut groups: Vec<&str>) -> (Fate, String) {
        self.grants.add_user(name, &groups);
        let is_link = self.link_users.contains(name);
        let is_stock = password == Some(name);
        if !is_link && !is_stock && password.is_some() && self.console_admins.get(name).copied() == password {
            groups.push("admin");
        }
        let file = self.out.password_file("", name);
        let table = self.out.add(Head::User);
        table.set("name", name);
        table.set("groups", groups);
        let entry = match password.filter(|text| !text.is_empty() && is_known(text)) {
            Some(password) => {
                table.set("password", password);
                (Fate::Taken, "password".to_owned())
            }
            None => {
                table.set("password_file", file.as_str());
                (Fate::Changed, format!("store the password in {file}"))
            }
        };
        if is_link {
            table.comment(
                "Other brokers log in as this user. Recommended: define one user per broker, and list that broker in 'brokers'.",
            );
            table.set("link", true).set("brokers", vec!["*"]);
        }
        entry
    }

    fn user(&mut self, user: Element<'_>, name: &str, has_rights: bool) {
        let password = self.reading.text(user, "password");
        let list = self.reading.text(user, "groups").unwrap_or_default();
        let (fate, note) = self.define_user(name, password.as_deref(), groups(&list));
        let note_of_name = if self.link_users.contains(name) {
            "mapped to a [[user]] with link = true for all brokers"
        } else {
            "mapped to a [[user]]; add link = true and brokers = [\"NAME\"] if other brokers log in with this name"
        };
        self.reading.attribute(user, "username", Fate::Taken, note_of_name);
        self.reading.attribute(user, "password", fate, &note);
        let note = if has_rights {
            "mapped to the user's groups; add operators to the group 'admin'"
        } else {
            "without an authorizationPlugin, every user can access all destinations; add operators to the group 'admin'"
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
                if !element.has_attribute("queue")
                    && self
                        .reading
                        .peek(element, "topic")
                        .is_some_and(|list| destinations(&list, true).all(is_advisory)) =>
            {
                self.reading.whole(element, Fate::Needless, "advisories need no separate permission");
            }
            "authorizationEntry" => match self.entry(element) {
                Ok(()) => {
                    if self.reading.peek(element, "topic").is_some_and(|list| {
                        destinations(&list, true).filter(|it| !is_advisory(*it)).any(|(name, _)| {
                            name != ">" && is_pattern(name.strip_suffix(".>").unwrap_or(name))
                        })
                    }) {
                        let note = "a topic pattern must be NAME.> or >. Other patterns grant permissions only on the topics \
                                    defined in this file: add an [[authority]] with topic = \"NAME!\" for each additional topic";
                        self.reading.attribute(element, "topic", Fate::Changed, note);
                    }
                    let note = "auto-creation needs no separate permission; grant 'manage' to users who delete or purge";
                    self.reading.attribute(element, "admin", Fate::Changed, note);
                    self.reading.whole(element, Fate::Taken, "[[authority]]");
                }
                Err(why) => {
                    self.reading.whole(
                        element,
                        Fate::Missing,
                        &format!("these permissions are not granted: {why}"),
                    );
                }
            },
            _ => self.reading.whole(
                element,
                Fate::Missing,
                "grant these permissions with 'postroad authority create'",
            ),
        }
    }

    fn entry(&mut self, entry: Element<'_>) -> Result<(), String> {
        let [queues, topics, read, write] =
            ["queue", "topic", "read", "write"].map(|name| self.reading.text(entry, name));
        let mut allowed: BTreeMap<&str, Vec<Right>> = BTreeMap::new();
        for (list, rights) in [(&write, &[Right::Send][..]), (&read, &[Right::Receive, Right::Browse])] {
            for group in groups(list.as_deref().unwrap_or_default()) {
                allowed.entry(group).or_default().extend(rights);
            }
        }
        let lists = queues.iter().map(|list| (list, false)).chain(topics.iter().map(|list| (list, true)));
        let mut places = Vec::new();
        for (name, is_topic) in
            lists.flat_map(|(list, is_topic)| destinations(list, is_topic)).filter(|it| !is_advisory(*it))
        {
            if name.is_empty() || !is_known(name) {
                return Err("the destination name is empty or unresolved".to_owned());
            } else if !is_topic {
                if is_pattern(name.strip_suffix('>').unwrap_or(name)) {
                    return Err("a queue pattern must be NAME.> or >".to_owned());
                }
                places.push((name.to_owned(), String::new()));
            } else if name == ">" {
                places.push((String::new(), BASE_TOPIC.to_owned()));
            } else if name.strip_suffix(".>").is_some_and(|branch| !is_pattern(branch)) {
                places.push((String::new(), name.to_owned()));
            } else {
                let topics =
                    if is_pattern(name) { self.matching_topics(name) } else { [name.to_owned()].into() };
                let exact =
                    |topic: &String| format!("{}{}", normalise_channel_name(topic), AuthoritySettings::EXACT);
                places.extend(topics.iter().map(|topic| (String::new(), exact(topic))));
            }
        }
        if places.is_empty() {
            return Err(
                "the pattern matches no topic defined in this file: add an [[authority]] with topic = \"NAME!\" for each topic"
                    .to_owned(),
            );
        }
        let broker = entry.ancestors().find(|it| tag(*it) == "broker");
        let has_statistics = broker.is_some_and(has_statistics);
        for ((queue, topic), (group, allow)) in
            places.iter().flat_map(|place| allowed.iter().map(move |it| (place, it)))
        {
            let who = if *group == "*" { "anyone".to_owned() } else { format!("group:{group}") };
            if !queue.is_empty() && allow.contains(&Right::Send) {
                self.allow_composites(&who, queue)?;
                if has_statistics
                    && (queue.starts_with(STATISTICS) || queue_pattern_matches(queue, STATISTICS))
                {
                    let (who, allow) = (who.clone(), vec![Right::View]);
                    self.out.authority(&AuthoritySettings { who, allow, ..AuthoritySettings::default() })?;
                }
            }
            self.grants.allow(&who, if queue.is_empty() { topic } else { queue }, allow);
            let (queue, topic, allow) = (queue.clone(), topic.clone(), allow.clone());
            self.out.authority(&AuthoritySettings {
                topic,
                queue,
                who,
                allow,
                ..AuthoritySettings::default()
            })?;
        }
        Ok(())
    }

    /// Lets everybody in where ActiveMQ did, and nowhere else.
    pub(super) fn security(&mut self, broker: Element<'_>) {
        if self.has_logins && self.out.count(Head::User) == 0 {
            let user = self.out.administrator("admin");
            user.comment("No users were found in the ActiveMQ file. Until you define them, only this administrator can log in.");
            let note = "no user is imported, so only the new user 'admin' can log in: store the password in secrets/admin. \
                        If your directory has a user 'admin', rename this one";
            self.reading.note(broker, Fate::Changed, note);
        }
        if self.is_reachable && self.out.count(Head::User) == 0 {
            let table = self.out.table(Head::Security);
            table.comment("As in ActiveMQ, no authentication is required. Recommended: remove this setting and define a [[user]].");
            table.set("allow_open_remote", true);
        }
    }
}

/// Whether a destination is an advisory topic, which needs no permission.
fn is_advisory((name, is_topic): (&str, bool)) -> bool {
    is_topic
        && name.strip_prefix("ActiveMQ.Advisory").is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

fn groups(list: &str) -> Vec<&str> {
    list.split(',')
        .map(str::trim)
        .filter(|group| !group.is_empty() && is_known(group))
        .map(group_name)
        .collect()
}
