//! The rules of `SET CHLAUTH`: their addresses as `allow_from` and `deny_from` of listeners (IMP-12), and the identities that they assign.
//!
//! IBM MQ decides for each channel, and a client here names none. So a listener admits an address if one of its channels did.

use super::objects::whole;
use super::rights::items;
use super::script::Command;
use super::users::{CERTIFICATE_USER, common_name};
use crate::Fate;
use crate::account::Accountant;
use crate::document::Table;
use ipnet::{IpNet, Ipv4Net, Ipv4Subnets, Ipv6Net};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

/// The verdicts of the rules of one profile.
#[derive(Default)]
struct Profile {
    /// `ADDRESSMAP`: whether a network may connect.
    by_address: BTreeMap<IpNet, bool>,
    /// Networks from which some user, certificate or queue manager may. Such a rule goes first.
    by_name: BTreeSet<IpNet>,
    /// All rules but those that block addresses or users.
    mappings: Vec<Mapping>,
    /// `BLOCKUSER`.
    blocked_users: BTreeSet<String>,
}

/// A rule that assigns an identity, or refuses the connection.
struct Mapping {
    /// `TYPE`.
    kind: String,
    /// The user, distinguished name or queue manager.
    name: String,
    /// It holds for every address.
    is_everywhere: bool,
    /// It also checks the issuer of the certificate.
    has_issuer: bool,
    /// `None`: `USERSRC(NOACCESS)`.
    source: Option<Source>,
}

/// `USERSRC`: where the identity of a connection comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Source {
    Channel,
    Map(String),
    /// The identity of a certificate depends on its address, or on more than its common name.
    Ambiguous,
}

/// The identity that a connection claims.
#[derive(Clone, Copy, Debug)]
pub(super) enum Claim<'a> {
    /// A user name. A blank one stands for all that no rule names.
    User(&'a str),
    /// The common name of a certificate.
    Certificate(&'a str),
    /// Any client that some rule admits without a certificate.
    AnyClient,
    /// The name of a queue manager. A blank one stands for all that no rule names.
    Manager(&'a str),
}

impl Mapping {
    fn of(command: &Command, name: &str) -> Self {
        let source = match (command.value("USERSRC"), command.value("MCAUSER").trim()) {
            ("NOACCESS", _) => None,
            ("CHANNEL", _) | (_, "") => Some(Source::Channel),
            (_, user) => Some(Source::Map(user.to_owned())),
        };
        Self {
            kind: command.value("TYPE").to_owned(),
            name: name.to_owned(),
            is_everywhere: matches!(command.value("ADDRESS").trim(), "" | "*"),
            has_issuer: !command.value("SSLCERTI").trim().is_empty(),
            source,
        }
    }

    fn names(&self, claim: Claim<'_>) -> bool {
        match (self.kind.as_str(), claim) {
            ("USERMAP", Claim::User(user)) => self.name == user,
            ("QMGRMAP", Claim::Manager(name)) => self.name == name,
            ("SSLPEERMAP", Claim::Certificate(name)) => {
                common_name(&self.name).is_some_and(|it| it.0.eq_ignore_ascii_case(name))
            }
            _ => false,
        }
    }

    /// Whether this rule for certificates names no single common name, and may take precedence over one that does.
    /// Only a wildcard for the common name alone is certain to be less specific.
    fn may_override_common_name(&self) -> bool {
        let name = self.name.trim().to_ascii_uppercase();
        let is_wildcard =
            name == "*" || (name.starts_with("CN=") && name.contains('*') && !name.contains([',', ';']));
        self.kind == "SSLPEERMAP" && common_name(&self.name).is_none() && (self.has_issuer || !is_wildcard)
    }
}

/// The rules that are in force at the end of a script.
#[derive(Default)]
pub(super) struct Rules {
    profiles: BTreeMap<String, Profile>,
    /// `BLOCKADDR`.
    blocked: BTreeSet<IpNet>,
}

pub(super) fn is_rule(command: &Command) -> bool {
    command.verb == "SET" && command.kind() == "CHLAUTH"
}

impl Rules {
    /// Reads the commands, and accounts for them.
    pub(super) fn read(commands: &[Command], are_enabled: bool, accountant: &mut Accountant) -> Self {
        // Profile, type, name, address and issuer identify a rule.
        let mut kept: BTreeMap<[&str; 5], &Command> = BTreeMap::new();
        let mut rules = Self::default();
        for command in commands {
            let [profile, kind, action] = ["CHLAUTH", "TYPE", "ACTION"].map(|keyword| command.value(keyword));
            let name =
                ["CLNTUSER", "SSLPEER", "QMNAME"].map(|keyword| command.value(keyword)).into_iter().max();
            let key = [
                profile,
                kind,
                name.unwrap_or_default(),
                command.value("ADDRESS"),
                command.value("SSLCERTI").trim(),
            ];
            let (fate, note) = match (kind, action) {
                _ if !are_enabled => (Fate::Needless, "the queue manager has CHLAUTH(DISABLED)"),
                ("BLOCKADDR", _) => rules.block(command),
                ("BLOCKUSER", _) => rules.block_users(command),
                ("ADDRESSMAP" | "USERMAP" | "SSLPEERMAP" | "QMGRMAP", "REMOVE" | "REMOVEALL") => {
                    kept.retain(|it, _| *it != key && (action == "REMOVE" || it[..2] != key[..2]));
                    (Fate::Taken, "the rule is not imported")
                }
                ("ADDRESSMAP" | "USERMAP" | "SSLPEERMAP" | "QMGRMAP", _) => {
                    if action == "REPLACE" || !kept.contains_key(&key) {
                        kept.insert(key, command);
                        fate_of(command)
                    } else {
                        (Fate::Needless, "the earlier rule applies, because ACTION(REPLACE) is not specified")
                    }
                }
                _ => (Fate::Missing, "the importer does not support this rule type"),
            };
            whole(accountant, command, fate, note);
        }
        for ([profile, kind, name, address, _], command) in kept.into_iter().filter(|(_, it)| !only_warns(it))
        {
            let (profile, admits) = (rules.profiles.entry(profile.to_owned()).or_default(), admits(command));
            profile.mappings.push(Mapping::of(command, name));
            for net in networks(address).unwrap_or_default() {
                if kind == "ADDRESSMAP" {
                    *profile.by_address.entry(net).or_insert(admits) &= admits;
                } else if admits {
                    profile.by_name.insert(net);
                }
            }
        }
        rules
    }

    fn block(&mut self, command: &Command) -> (Fate, &'static str) {
        let action = command.value("ACTION");
        if matches!(action, "REPLACE" | "REMOVEALL") {
            self.blocked.clear();
        }
        if only_warns(command) {
            return (Fate::Needless, WARNS);
        }
        let lists: Vec<_> = items(command.value("ADDRLIST")).map(networks).collect();
        for net in lists.iter().flatten().flatten() {
            if action == "REMOVE" {
                self.blocked.remove(net)
            } else {
                self.blocked.insert(*net)
            };
        }
        if lists.contains(&None) { (Fate::Missing, UNREAD) } else { (Fate::Taken, "deny_from") }
    }

    fn block_users(&mut self, command: &Command) -> (Fate, &'static str) {
        let blocked =
            &mut self.profiles.entry(command.value("CHLAUTH").to_owned()).or_default().blocked_users;
        let action = command.value("ACTION");
        if matches!(action, "REPLACE" | "REMOVEALL") {
            blocked.clear();
        }
        if command.value("WARN") == "YES" {
            return (Fate::Needless, WARNS);
        }
        for user in items(command.value("USERLIST")) {
            if action == "REMOVE" {
                blocked.remove(user)
            } else {
                blocked.insert(user.to_owned())
            };
        }
        (
            Fate::Changed,
            "blocked users are denied 'connect', unless another channel allows them. No imported user is an administrator",
        )
    }

    /// Whether a channel refuses a user. The list of the most specific profile counts.
    pub(super) fn blocks(&self, channel: &str, user: &str) -> bool {
        let mut lists = self.profiles_of(channel).into_iter().map(|name| &self.profiles[name].blocked_users);
        let is_listed =
            |list: &BTreeSet<String>| list.contains(user) || (user == "mqm" && list.contains("*MQADMIN"));
        lists.find(|list| !list.is_empty()).is_some_and(is_listed)
    }

    /// The sources of the identities that a channel may give to a claim; none if it refuses it.
    ///
    /// A login is not tied to an address here. So a rule that admits a name only from some addresses admits nobody, and one that
    /// refuses it from some refuses it from all.
    pub(super) fn sources(&self, channel: &str, claim: Claim<'_>) -> Vec<Source> {
        let is_certificate = matches!(claim, Claim::Certificate(_));
        let mut sources = Vec::new();
        for mappings in self.profiles_of(channel).into_iter().map(|name| &self.profiles[name].mappings) {
            let named: Vec<&Mapping> = mappings.iter().filter(|rule| rule.names(claim)).collect();
            if named.iter().any(|rule| rule.source.is_none()) {
                return sources;
            } else if let Some(rule) = named.iter().find(|rule| rule.is_everywhere) {
                let overrides =
                    |other: &Mapping| other.may_override_common_name() && other.source != rule.source;
                if is_certificate && mappings.iter().any(overrides) {
                    sources.push(Source::Ambiguous);
                }
                return sources.into_iter().chain(rule.source.clone()).collect();
            }
            let is_pattern = |rule: &Mapping| rule.kind == "SSLPEERMAP" && common_name(&rule.name).is_none();
            let of_kinds = |kinds: &'static [&str]| {
                let rules = mappings.iter().filter(|rule| kinds.contains(&rule.kind.as_str()));
                rules.filter_map(|rule| rule.source.clone())
            };
            match claim {
                // The pattern may match the rest of the certificate's name.
                Claim::Certificate(_) if mappings.iter().any(is_pattern) => return sources,
                Claim::AnyClient => sources.extend(of_kinds(&["USERMAP"])),
                Claim::Manager(name) => {
                    let covers = |rule: &&Mapping| {
                        let is_covered =
                            super::rights::matches(rule.name.bytes(), name.as_bytes(), b'*', |a, b| a == b);
                        rule.kind == "QMGRMAP" && (is_covered || (name.is_empty() && rule.name.contains('*')))
                    };
                    sources.extend(mappings.iter().filter(covers).filter_map(|rule| rule.source.clone()));
                    sources.extend(of_kinds(&["SSLPEERMAP"]));
                    let is_final =
                        |rule: &Mapping| rule.is_everywhere && (!name.is_empty() || rule.name == "*");
                    if mappings.iter().filter(covers).any(is_final) {
                        return sources;
                    }
                }
                _ => {}
            }
            let mut by_address = mappings.iter().filter(|rule| rule.kind == "ADDRESSMAP");
            sources.extend(by_address.clone().filter_map(|rule| rule.source.clone()));
            let maps_some =
                |rule: &Mapping| !rule.is_everywhere && matches!(rule.source, Some(Source::Map(_)));
            if is_certificate && by_address.clone().any(maps_some) {
                sources.push(Source::Ambiguous);
            }
            if by_address.any(|rule| rule.is_everywhere) {
                return sources;
            }
        }
        sources.push(Source::Channel);
        sources
    }

    fn mappings<'r>(&'r self, kind: &'r str) -> impl Iterator<Item = &'r Mapping> {
        self.profiles.values().flat_map(|profile| &profile.mappings).filter(move |rule| rule.kind == kind)
    }

    /// The users that some rule maps or blocks.
    pub(super) fn named_users(&self) -> BTreeSet<&str> {
        let blocked = self.profiles.values().flat_map(|profile| &profile.blocked_users);
        let names = self.mappings("USERMAP").map(|rule| &rule.name).chain(blocked);
        names.map(String::as_str).filter(|name| !name.is_empty() && !name.starts_with('*')).collect()
    }

    /// The queue managers that a rule for this channel names in full.
    pub(super) fn named_managers(&self, channel: &str) -> BTreeSet<String> {
        let rules = self.profiles_of(channel).into_iter().flat_map(|name| &self.profiles[name].mappings);
        let names = rules.filter(|rule| rule.kind == "QMGRMAP").map(|rule| &rule.name);
        names.filter(|name| !name.is_empty() && !name.contains('*')).cloned().collect()
    }

    /// The distinguished names that some rule maps.
    pub(super) fn named_peers(&self) -> Vec<&str> {
        self.mappings("SSLPEERMAP").map(|rule| rule.name.as_str()).collect()
    }

    /// Whether no rule checks more of the certificates with this common name.
    pub(super) fn needs_only_common_name(&self, name: &str) -> bool {
        let mut rules = self.mappings("SSLPEERMAP").filter(|rule| rule.names(Claim::Certificate(name)));
        rules.all(|rule| !rule.has_issuer && common_name(&rule.name) == Some((name, true)))
    }

    /// Writes the rules for a listener with these channels. `BLOCKADDR` holds at those of the queue manager.
    pub(super) fn write(&self, listener: &mut Table, channels: &[String], is_of_manager: bool) {
        // A channel that the script does not define has the rules for all channels.
        let names = channels.iter().map(String::as_str).chain(channels.is_empty().then_some(""));
        let chains: BTreeSet<Vec<&str>> = names.map(|channel| self.profiles_of(channel)).collect();
        let is_blocked = |net: IpNet| is_of_manager && around(net).any(|it| self.blocked.contains(&it));
        let admits = |net| !is_blocked(net) && chains.iter().any(|chain| self.admits(chain, net));
        let named = self.profiles.values().flat_map(|it| it.by_address.keys().chain(&it.by_name));
        let named = named.chain(&self.blocked).copied().chain(everywhere());
        let verdicts: BTreeMap<IpNet, bool> = named.map(|net| (net, admits(net))).collect();
        let differs =
            |net: IpNet, verdict| around(net).skip(1).find_map(|it| verdicts.get(&it)) != Some(&verdict);
        let list = |verdict: bool| -> Vec<IpNet> {
            verdicts
                .iter()
                .filter(|(net, it)| **it == verdict && differs(**net, verdict))
                .map(|(net, _)| *net)
                .collect()
        };
        let (mut allow, mut deny) = (list(true), list(false));
        if allow == everywhere() {
            allow.clear();
        } else if !allow.is_empty() {
            deny.retain(|net| net.prefix_len() > 0);
        }
        for (key, list) in
            [("allow_from", allow), ("deny_from", deny)].into_iter().filter(|(_, list)| !list.is_empty())
        {
            listener.set(key, list.iter().map(ToString::to_string).collect::<Vec<_>>());
        }
    }

    /// The profiles that match a channel, the most specific one first.
    fn profiles_of(&self, channel: &str) -> Vec<&str> {
        let matches =
            |profile: &&str| super::rights::matches(profile.bytes(), channel.as_bytes(), b'*', |a, b| a == b);
        let mut profiles: Vec<&str> = self.profiles.keys().map(String::as_str).filter(matches).collect();
        profiles.sort_by_cached_key(|profile| std::cmp::Reverse(super::rights::rank(profile)));
        profiles
    }

    /// Whether a channel with these profiles admits a network, apart from the smaller ones in it.
    fn admits(&self, chain: &[&str], net: IpNet) -> bool {
        let verdict = |profile: &Profile| {
            let by_name = around(net).any(|it| profile.by_name.contains(&it)).then_some(true);
            by_name.or_else(|| around(net).find_map(|it| profile.by_address.get(&it).copied()))
        };
        chain.iter().filter_map(|name| self.profiles.get(*name)).find_map(verdict).unwrap_or(true)
    }
}

const WARNS: &str = "with WARN(YES), the rule blocks nothing";
const UNREAD: &str = "only IP addresses, optionally ending in * or a range, are imported: set allow_from or deny_from on the listener";

fn admits(command: &Command) -> bool {
    command.value("USERSRC") != "NOACCESS"
}

fn only_warns(command: &Command) -> bool {
    command.value("WARN") == "YES" && (command.value("TYPE") == "BLOCKADDR" || !admits(command))
}

fn fate_of(command: &Command) -> (Fate, &'static str) {
    if only_warns(command) {
        (Fate::Needless, WARNS)
    } else if networks(command.value("ADDRESS")).is_none() {
        (Fate::Missing, UNREAD)
    } else if command.value("TYPE") == "ADDRESSMAP" {
        (
            Fate::Changed,
            "allow_from and deny_from apply per listener, so the listener allows the addresses of all its MQ channels, and is \
             unrestricted if any channel is. Permissions depend only on the user",
        )
    } else {
        fate_of_named(command)
    }
}

/// The fate of a rule for a user, a certificate or a queue manager.
fn fate_of_named(command: &Command) -> (Fate, &'static str) {
    let is_everywhere = matches!(command.value("ADDRESS").trim(), "" | "*");
    match (command.value("TYPE"), admits(command)) {
        ("QMGRMAP", true) => (
            Fate::Changed,
            "the peer gets a [[user]] of its own, with the authority records of the rule's MCAUSER",
        ),
        ("QMGRMAP", false) => {
            (Fate::Changed, "this queue manager gets no [[user]]: do not give it the password of another one")
        }
        (_, false) => (
            Fate::Changed,
            "the rule blocks this identity for all addresses, unless another channel allows it",
        ),
        _ if !is_everywhere => {
            (Fate::Missing, "users can't be restricted to an address, so this rule grants no access")
        }
        ("USERMAP", true) => (
            Fate::Changed,
            "the client logs in as the [[user]] created for the mapped MCAUSER: add that user's groups",
        ),
        _ if common_name(command.value("SSLPEER")).is_some() => (Fate::Changed, CERTIFICATE_USER),
        _ => (
            Fate::Missing,
            "the rule does not specify a single common name: define a [[user]] with certificate = true for each client",
        ),
    }
}

/// A network, and all that contain it, from the smallest on.
fn around(net: IpNet) -> impl Iterator<Item = IpNet> {
    std::iter::successors(Some(net), IpNet::supernet)
}

fn everywhere() -> [IpNet; 2] {
    [Ipv4Net::default().into(), Ipv6Net::default().into()]
}

/// The networks of `*`, `10.1.2.3`, `10.1.*`, `10.1.4-7.*` or `fd00:1:*`. `None` for a host name, or a pattern that no few networks are.
fn networks(pattern: &str) -> Option<Vec<IpNet>> {
    let pattern = pattern.trim();
    if let Ok(address) = pattern.parse::<IpAddr>() {
        return Some(vec![address.to_canonical().into()]);
    } else if matches!(pattern, "" | "*") {
        return Some(everywhere().into());
    } else if let Some(groups) = pattern.strip_suffix(":*").filter(|groups| !groups.contains("::")) {
        return Some(vec![format!("{groups}::/{}", 16 * groups.split(':').count()).parse().ok()?]);
    }
    let mut parts: Vec<&str> = pattern.split('.').collect();
    if parts.len() > 4 || (parts.len() < 4 && parts.last() != Some(&"*")) {
        return None;
    }
    parts.resize(4, "*");
    let (mut first, mut last, mut is_wide) = ([0; 4], [0; 4], false);
    for ((part, first), last) in parts.into_iter().zip(&mut first).zip(&mut last) {
        let (low, high) =
            if part == "*" { ("0", "255") } else { part.split_once('-').unwrap_or((part, part)) };
        (*first, *last) = (low.parse::<u8>().ok()?, high.parse::<u8>().ok()?);
        if *first > *last || (is_wide && (*first, *last) != (0, 255)) {
            return None;
        }
        is_wide |= first != last;
    }
    Some(Ipv4Subnets::new(Ipv4Addr::from(first), Ipv4Addr::from(last), 0).map(IpNet::from).collect())
}

#[cfg(test)]
mod tests {
    #[test]
    fn patterns_of_addresses_are_networks() {
        let shown = |pattern| super::networks(pattern).map(|nets| format!("{nets:?}"));
        for (pattern, nets) in [
            ("10.1.2.3", "[10.1.2.3/32]"),
            ("10.1.*", "[10.1.0.0/16]"),
            ("10.*.*.*", "[10.0.0.0/8]"),
            ("10.1.4-8.*", "[10.1.4.0/22, 10.1.8.0/24]"),
            ("fd00:1:*", "[fd00:1::/32]"),
            ("*", "[0.0.0.0/0, ::/0]"),
        ] {
            assert_eq!(shown(pattern).as_deref(), Some(nets));
        }
        for pattern in
            ["10.*.1", "10.*.2.3", "10.1", "10.1.9-2.*", "*.example.com", "1.2.3.4.5", "1.2.3.256", "x:*"]
        {
            assert_eq!(shown(pattern), None, "{pattern}");
        }
    }
}
