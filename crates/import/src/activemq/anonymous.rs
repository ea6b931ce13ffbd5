//! Anonymous access beside users: `anonymousAccessAllowed`, and the `GuestLoginModule` of JAAS.

use super::security::{HARMLESS, plugins};
use super::{Importer, jaas};
use crate::Fate;
use crate::document::{Head, group_name};
use crate::placeholders::is_known;
use crate::xml::{Element, tag};
use postroad_model::name::check_object_name;
use std::collections::BTreeSet;

const ATTRIBUTES: [&str; 3] = ["anonymousAccessAllowed", "anonymousUser", "anonymousGroup"];

/// The identity that ActiveMQ gives to clients without credentials.
struct Guest {
    user: String,
    group: String,
}

impl Importer<'_> {
    /// `names` are the users so far.
    pub(super) fn anonymous_access(&mut self, broker: Element<'_>, names: &mut BTreeSet<String>) {
        let may_refuse =
            |it: &Element<'_>| !HARMLESS.contains(&tag(*it)) && tag(*it) != "authorizationPlugin";
        let authenticators: Vec<_> = plugins(broker).filter(may_refuse).collect();
        for &plugin in &authenticators {
            let Some(guest) = self.guest_of(plugin) else {
                self.reading.known(plugin, &[(&ATTRIBUTES, Fate::Needless, "all clients must authenticate")]);
                continue;
            };
            let is_valid =
                [&guest.user, &guest.group].iter().all(|it| is_known(it) && check_object_name(it).is_ok());
            let (fate, note) = if authenticators.len() > 1 {
                (
                    Fate::Missing,
                    "anonymous access is not imported, because another plugin may refuse it".to_owned(),
                )
            } else if !is_valid || self.password_listeners.is_empty() {
                (
                    Fate::Missing,
                    "anonymous access needs a valid user and group, and a connector without needClientAuth"
                        .to_owned(),
                )
            } else {
                let user = self.define_guest(guest, names);
                (
                    Fate::Changed,
                    format!(
                        "mapped to anonymous_user = \"{user}\" of the listeners. Wrong credentials are refused"
                    ),
                )
            };
            self.reading.note(plugin, fate, &note);
            ATTRIBUTES.iter().for_each(|name| self.reading.attribute(plugin, name, fate, &note));
        }
    }

    fn guest_of(&mut self, plugin: Element<'_>) -> Option<Guest> {
        if let Some(domain) = self.jaas_domain(plugin) {
            let modules = self.beside.modules(&domain).ok()?;
            let module = jaas::deciding(&modules, "GuestLoginModule")?;
            return Some(Guest {
                user: module.option("org.apache.activemq.jaas.guest.user").unwrap_or("guest").to_owned(),
                group: module.option("org.apache.activemq.jaas.guest.group").unwrap_or("guests").to_owned(),
            });
        }
        let [allowed, user, group] = ATTRIBUTES;
        if tag(plugin) != "simpleAuthenticationPlugin" || !self.reading.flag(plugin, allowed)? {
            return None;
        }
        let [user, group] = [user, group]
            .map(|name| self.reading.text(plugin, name).unwrap_or_else(|| "anonymous".to_owned()));
        Some(Guest { user, group })
    }

    fn define_guest(&mut self, Guest { mut user, group }: Guest, names: &mut BTreeSet<String>) -> String {
        // It must not get the groups of a user with the same name.
        let mut number = 0;
        while user == "admin"
            || self.console_admins.contains_key(user.as_str())
            || !names.insert(user.clone())
        {
            number += 1;
            user = format!("anonymous-{number}");
        }
        self.out.add(Head::User).set("name", user.as_str()).set("groups", vec![group_name(&group)]);
        self.grants.add_user(&user, &[group_name(&group)]);
        self.guest.clone_from(&user);
        for index in &self.password_listeners {
            self.out.nth(Head::Listener, *index).set("anonymous_user", user.as_str());
        }
        user
    }
}
