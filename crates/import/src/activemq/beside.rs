//! The files beside `activemq.xml`: the web console in `jetty.xml`, and the users and groups of JAAS (NET-1404).

use super::Importer;
use crate::Fate;
use crate::document::is_host;
use crate::placeholders::is_known;
use crate::xml::{self, Element, children};
use std::collections::BTreeMap;

const USERS: &str = "users.properties";
const GROUPS: &str = "groups.properties";
/// The users of the console of ActiveMQ 5, as `NAME: PASSWORD, ROLE`.
const REALM: &str = "jetty-realm.properties";

/// The settings of the console from ActiveMQ 6.3 on.
const JETTY_SPRING: &str = "jetty-spring.properties";

/// The files in the directory of an ActiveMQ configuration, as far as they exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Beside {
    /// The text of `jetty.xml`.
    pub jetty: Option<String>,
    /// The text of `login.config`.
    pub login_config: Option<String>,
    /// The entries of the files that [`Self::property_files`] names.
    pub properties: BTreeMap<String, BTreeMap<String, String>>,
}

/// A user from a properties file.
pub(super) struct User<'b> {
    pub(super) name: &'b str,
    pub(super) password: &'b str,
    pub(super) groups: Vec<&'b str>,
}

impl Beside {
    /// The names of the properties files that an import may use. None leads into another directory.
    #[must_use]
    pub fn property_files(&self) -> Vec<String> {
        let quoted = self.login_config.iter().flat_map(|text| text.split('"'));
        let named = quoted.filter(|name| name.ends_with(".properties") && !name.contains(['/', '\\', '\n']));
        [USERS, GROUPS, REALM, JETTY_SPRING].into_iter().chain(named).map(str::to_owned).collect()
    }

    /// The users of a JAAS domain, if a `PropertiesLoginModule` alone admits them. Without `login.config` the files have their usual names.
    pub(super) fn jaas_users(&self, domain: &str) -> Option<Vec<User<'_>>> {
        let (users, groups) = match &self.login_config {
            Some(text) => files_of_domain(text, domain)?,
            None => (USERS.to_owned(), GROUPS.to_owned()),
        };
        let mut memberships = BTreeMap::<&str, Vec<&str>>::new();
        for (group, members) in self.properties.get(&groups).into_iter().flatten() {
            members.split(',').for_each(|member| memberships.entry(member.trim()).or_default().push(group));
        }
        let users = self.properties.get(&users)?.iter();
        Some(
            users
                .map(|(name, password)| User {
                    name,
                    password,
                    groups: memberships.remove(name.as_str()).unwrap_or_default(),
                })
                .collect(),
        )
    }

    fn realm_users(&self) -> Vec<User<'_>> {
        let entries = self.properties.get(REALM).into_iter().flatten();
        let users = entries.map(|(name, value)| {
            let mut parts = value.split(',').map(str::trim);
            // Jetty's hashes are no passwords.
            let is_plain = |text: &&str| !["OBF:", "MD5:", "CRYPT:"].iter().any(|it| text.starts_with(it));
            User {
                name,
                password: parts.next().filter(is_plain).unwrap_or_default(),
                groups: parts.collect(),
            }
        });
        users.collect()
    }
}

/// The files of users and of groups that the first module of a domain names.
fn files_of_domain(login_config: &str, domain: &str) -> Option<(String, String)> {
    let blocks = login_config.split("/*").enumerate();
    let text: String =
        blocks.filter_map(|(at, it)| if at == 0 { Some(it) } else { Some(it.split_once("*/")?.1) }).collect();
    let text = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join(" ");
    let mut domains = text.split('}').filter_map(|block| block.split_once('{'));
    let (_, modules) = domains.find(|(name, _)| name.trim_matches([';', '"', ' ', '\t']) == domain)?;
    let (module, others) = modules.split_once(';')?;
    let mut words = module.split_whitespace();
    let is_enough = words.next()?.ends_with(".PropertiesLoginModule")
        && (words.next()? == "sufficient" || others.trim().is_empty());
    let file = |option: &str, default: &str| {
        module.split_once(option).and_then(|(_, rest)| rest.split('"').nth(1)).unwrap_or(default).to_owned()
    };
    is_enough.then(|| (file("jaas.properties.user", USERS), file("jaas.properties.group", GROUPS)))
}

impl Importer<'_> {
    /// Takes the address and the administrators of the web console from `jetty.xml`. Without users at the broker, the address stays
    /// local: Postroad's HTTP listener has no logins of its own.
    pub(super) fn console(&mut self, import: Element<'_>, has_passwords: bool) {
        let beside = self.beside;
        let is_beside = import.attribute("resource").is_some_and(|name| name.ends_with("jetty.xml"));
        let wrapped = beside.jetty.as_deref().filter(|_| is_beside).and_then(|text| xml::wrap(text).ok());
        let jetty = wrapped.as_deref().and_then(|text| xml::parse(text).ok());
        let is_spring = import.attribute("resource").is_some_and(|name| name.ends_with("jetty-spring.xml"));
        let spring = beside.properties.get(JETTY_SPRING).filter(|_| is_spring);
        if jetty.is_none() && spring.is_none() {
            let note = "no readable jetty.xml was found next to this file: Jolokia, /api/message, the REST API and metrics are served \
                 on 127.0.0.1:8161";
            return self.reading.whole(import, Fate::Changed, note);
        }
        let bean = |attribute, text: &str| {
            jetty
                .as_ref()?
                .descendants()
                .find(|it| it.attribute(attribute).is_some_and(|it| it.contains(text)))
        };
        let value = |bean: Option<Element<'_>>, name: &str| {
            let property = children(bean?).find(|it| it.attribute("name") == Some(name))?;
            self.reading.peek(property, "value").filter(|value| is_known(value))
        };
        let setting = |name: &str| match spring {
            Some(all) => all.get(&format!("jetty.http.{name}")).cloned(),
            None => value(bean("id", "jettyPort"), name),
        };
        let has_tls = bean("class", "SslContextFactory").is_some()
            || spring.and_then(|all| all.get("httpsEnabled")).is_some_and(|it| it == "true");
        let host = setting("host").filter(|host| is_host(host) && has_passwords && !has_tls);
        let port = setting("port").and_then(|port| port.parse().ok());
        let roles = value(bean("id", "adminSecurityConstraint"), "roles").unwrap_or_default();
        let users = match value(bean("class", "JAASLoginService"), "loginModuleName") {
            Some(domain) => beside.jaas_users(&domain).unwrap_or_default(),
            None if is_spring => Vec::new(),
            None => beside.realm_users(),
        };
        let is_admin = |user: &User<'_>| {
            has_passwords && roles.split(',').any(|role| user.groups.contains(&role.trim()))
        };
        self.console_admins =
            users.iter().filter(|it| is_admin(it)).map(|it| (it.name, it.password)).collect();
        self.http_address = (host.unwrap_or_else(|| "127.0.0.1".to_owned()), port.unwrap_or(8161));
        let (host, port) = &self.http_address;
        let logins = if has_passwords && is_spring {
            "the console's roles in jetty-security.xml are not imported: add its administrators to the group admin"
        } else if has_passwords {
            "web console administrators are imported as users in the group admin, except those with the same name as a broker user \
             but a different password"
        } else {
            "web console users were not imported, because defining users would require all clients to authenticate"
        };
        let note = format!(
            "HTTP is served on {host}:{port}, with Jolokia, /api/message, the REST API and metrics; {logins}"
        );
        self.reading.whole(import, Fate::Changed, &note);
    }
}
