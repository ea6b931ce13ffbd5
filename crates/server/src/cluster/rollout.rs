//! Applies a changed configuration file once all members have started with it, as a single broker does at its start (MEM-7).
//!
//! Each member tells the others the fingerprint of the file with which it started, and the cluster records that of the file which
//! it applied last. A reload overrules the files with which the running members started, so they count again only after a restart.

use crate::ServeError;
use crate::auth::company::Providers;
use crate::auth::login::read_password;
use crate::auth::passwords::{Code as PasswordCode, ROUNDS};
use crate::cluster::duplicates::Process;
use crate::cluster::{Amendment, MemberGate, MemberInfo, Transport};
use aws_lc_rs::{digest, pbkdf2};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use postroad_api::{Refused, Reload};
use postroad_cluster::MemberId;
use postroad_config::{Config, OauthSettings};
use postroad_model::id::BrokerId;
use postroad_model::refusal::Code;
use postroad_model::release;
use postroad_model::settings::BrokerSettings;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// How often a leader compares the members' files.
const INTERVAL: Duration = Duration::from_millis(200);

/// How long the member that completes a rollout is not ready at most.
const APPLY_WITHIN: Duration = Duration::from_secs(10);
/// The part [`SETTINGS`] digests no larger `max_message_size`, because stored fingerprints do not. The part [`SIZE`] has the whole value.
const DIGESTED_SIZE: u64 = 16 << 20;
const SIZE: &str = "max_message_size";
const SETTINGS: &str = "settings";
/// Settings that are digested only if they differ from their defaults, so that adding one changes no fingerprint.
const NEWER_SETTINGS: [&str; 8] = [
    "accept_id_tokens",
    "audience_claim",
    "balance_priority",
    "discovery_token_file",
    "force_persistence",
    "pools",
    "populate_user_id",
    "retain_count",
];

/// A digest of each part of a file, by the part's name.
type Parts = BTreeMap<String, String>;

/// The parts of a file that the members share. Empty for a member without a file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Fingerprint {
    /// The parts that every fingerprint has. Members take any other part in this map for a change of the file.
    #[serde(default, rename = "file")]
    parts: Parts,
    /// The parts that count only where both fingerprints have them.
    #[serde(default, rename = "further_parts")]
    further: Parts,
    /// The digests of the part [`SETTINGS`] with each value of `compatibility`, and with none. Release 0.7 includes that key.
    #[serde(skip)]
    spellings: Vec<String>,
}

impl Fingerprint {
    /// Reads the secrets that the file names. New ones take as long as hashing one password.
    pub(crate) fn of(config: &Config, salt: BrokerId) -> Result<Self, ServeError> {
        if config.file.is_none() {
            return Ok(Self::default());
        }
        let mut users = BTreeMap::new();
        for user in &config.users {
            let password = match user.password_hash() {
                Some(hash) => Some(hash.to_owned()),
                None => read_password(user)?,
            };
            users.insert(&user.name, json!([password, user.certificate, user.groups, user.speaks_for()]));
        }
        let has_secrets = !users.is_empty() || config.has_company_logins();
        let mut providers = json!(Providers::read(config)?);
        if let Some(oauth) = providers.pointer_mut("/oauth/settings") {
            *oauth = without_newer_defaults::<OauthSettings>(oauth.take());
        }
        let logins = json!([users, providers]).to_string();

        let written = config.definitions.iter().map(|defined| &defined.written);
        let definitions: BTreeMap<_, _> = written.map(|it| (it.noun.named(&it.name), &it.settings)).collect();
        let mut shared = config.shared("");
        let size = shared.broker.settings.max_message_size;
        shared.broker.settings.max_message_size = size.min(DIGESTED_SIZE);
        // Members of all releases digest these in this form. Each further shared setting is a part of its own.
        let mut further = postroad_model::fields::held(&shared);
        let mut take = |name: &str| further.remove(name).unwrap_or_default();
        let broker = without_newer_defaults::<BrokerSettings>(take("broker"));
        let cluster = json!([take("replication"), take("on_standby_loss")]);
        let mut settings = json!([broker, config.broker.defaults, take("dead_letters"), cluster]);
        let digest = |text: String| STANDARD.encode(digest::digest(&digest::SHA256, text.as_bytes()));
        let mut spelled = |compatibility: Option<&str>| {
            settings[0]["compatibility"] = json!(compatibility);
            digest(settings.to_string())
        };
        let spellings = release::ACCEPTED.map(Some).into_iter().chain([None]).map(&mut spelled).collect();
        let parts = [
            (
                "definitions",
                if definitions.is_empty() { String::new() } else { digest(json!(definitions).to_string()) },
            ),
            (SIZE, size.to_string()),
            (SETTINGS, spelled(Some(release::COMPATIBILITY))),
            ("users or secrets", if has_secrets { slow_digest(&logins, salt) } else { String::new() }),
        ];
        let further = further.into_iter().map(|(part, value)| (part, digest(value.to_string()))).collect();
        Ok(Self { parts: parts.map(|(part, digest)| (part.to_owned(), digest)).into(), further, spellings })
    }

    /// This fingerprint with the other one's digest of the settings, if the settings differ only in `compatibility`.
    pub(crate) fn spelled_like(mut self, other: &Self) -> Self {
        let knows = |one: &Self, another: &Self| {
            another.parts.get(SETTINGS).is_some_and(|digest| one.spellings.contains(digest))
        };
        if (knows(&self, other) || knows(other, &self))
            && let Some(digest) = other.parts.get(SETTINGS)
        {
            self.parts.insert(SETTINGS.to_owned(), digest.clone());
        }
        self
    }

    /// Whether this file applies without a reload. One without any of the applied definitions or users does not: a member that joined
    /// needs only its listeners.
    fn supersedes(&self, applied: &Self) -> bool {
        let is_emptied = |(part, digest): (&String, &String)| {
            digest.is_empty() && applied.parts.get(part).is_some_and(|it| !it.is_empty())
        };
        // An upgrade alone changes no file.
        let compared =
            self.parts.iter().filter(|(part, _)| *part != SIZE || applied.parts.contains_key(SIZE));
        let is_changed = compared.ne(&applied.parts) || !self.differences(applied).is_empty();
        is_changed && !self.parts.iter().any(is_emptied)
    }

    /// Whether two members, perhaps of different releases, have the same file.
    pub(crate) fn agrees_with(&self, other: &Self) -> bool {
        self.parts == other.parts && self.differences(other).is_empty()
    }

    /// The parts in which this file differs from another one.
    fn differences(&self, other: &Self) -> Vec<String> {
        let theirs = |part| other.parts.get(part).or_else(|| other.further.get(part));
        let own = self.parts.iter().chain(&self.further);
        let differing = own.filter(|(part, digest)| theirs(*part).is_some_and(|it| it != *digest));
        differing.map(|(part, _)| part.clone()).collect()
    }
}

fn without_newer_defaults<S: Default + Serialize>(mut settings: Value) -> Value {
    let defaults = json!(S::default());
    if let Value::Object(members) = &mut settings {
        members.retain(|name, value| !NEWER_SETTINGS.contains(&name.as_str()) || *value != defaults[name]);
    }
    settings
}

/// The digest of a text with secrets. It is stored, so guessing a password from it must be as slow as from a stored hash.
fn slow_digest(text: &str, salt: BrokerId) -> String {
    // A leader meets the secrets of its start again at each reload.
    static LATEST: Mutex<Option<(BrokerId, PasswordCode, [u8; 32])>> = Mutex::new(None);
    let mut latest = LATEST.lock().unwrap_or_else(PoisonError::into_inner);
    latest.take_if(|(known_salt, code, _)| *known_salt != salt || !code.is(text));
    let (_, _, hashed) = latest.get_or_insert_with(|| {
        let mut hashed = [0; 32];
        pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, ROUNDS, &salt.0, text.as_bytes(), &mut hashed);
        (salt, PasswordCode::of(text), hashed)
    });
    STANDARD.encode(hashed)
}

/// The file that the cluster applied last. It is empty in a state that a release before 0.5 has stored.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct AppliedFile {
    /// False in that case only.
    pub(super) is_known: bool,
    /// The two maps of its [`Fingerprint`].
    fingerprint: Parts,
    #[serde(default)]
    further_parts: Parts,
    /// The members' processes at that time.
    pub(super) overruled: Vec<Process>,
    /// Its definitions that were refused.
    #[serde(default)]
    pub(super) refused: Vec<Refused>,
}

impl AppliedFile {
    pub(super) fn new(fingerprint: Fingerprint, overruled: Vec<Process>, refused: Vec<Refused>) -> Self {
        Self {
            is_known: true,
            fingerprint: fingerprint.parts,
            further_parts: fingerprint.further,
            overruled,
            refused,
        }
    }

    pub(super) fn fingerprint(&self) -> Fingerprint {
        Fingerprint {
            parts: self.fingerprint.clone(),
            further: self.further_parts.clone(),
            spellings: Vec::new(),
        }
    }
}

impl Transport {
    fn has_proposed(&self, member: MemberId, file: &Fingerprint) -> bool {
        self.proposal_of(member).is_some_and(|proposal| proposal.agrees_with(file))
    }

    fn latest_info(&self, member: MemberId) -> Option<MemberInfo> {
        if member == self.me() { Some(self.info().clone()) } else { self.info_of(member) }
    }

    /// The file with which a member started, unless the cluster has applied one since.
    fn proposal_of(&self, member: MemberId) -> Option<Fingerprint> {
        let info = self.latest_info(member)?;
        let is_overruled = self.common().file.overruled.contains(&info.process);
        (!info.file.parts.is_empty() && !is_overruled).then(|| info.file.spelled_like(&self.info().file))
    }

    /// The parts in which the file with which a member started differs from the cluster's, or else from this member's.
    pub(super) fn file_differences(&self, member: MemberId) -> Vec<String> {
        let applied = self.common().file.fingerprint();
        let reference = if applied.parts.is_empty() { &self.info().file } else { &applied };
        self.proposal_of(member).map(|file| file.differences(reference)).unwrap_or_default()
    }

    /// Whether this member may be the last one of a rollout that is not applied yet. It is not ready
    /// then, so the end of a rolling restart means that the change is in force.
    pub(super) fn awaits_rollout(&self) -> bool {
        let own = &self.info().file;
        let may_agree = |member| self.latest_info(member).is_none() || self.has_proposed(member, own);
        self.uptime() < APPLY_WITHIN
            && own.supersedes(&self.common().file.fingerprint())
            && self.addresses().into_keys().all(may_agree)
    }

    /// Whether all members run, and have started with one file that the cluster has not applied.
    fn has_agreed_file(&self) -> bool {
        let own = &self.info().file;
        let agrees = |member| self.reaches(member) && self.has_proposed(member, own);
        let members = self.addresses();
        own.supersedes(&self.common().file.fingerprint())
            && !members.is_empty()
            && members.into_keys().all(agrees)
    }
}

impl MemberGate {
    /// The refusals of the file that was applied last, for a new leader's alarm.
    pub(crate) fn last_reload(&self) -> Reload {
        Reload { refused: self.transport().common().file.refused.clone(), ..Reload::default() }
    }

    /// Waits until all members have started with the same changed file, and returns its fingerprint.
    pub(crate) async fn agreed_file(&self) -> &Fingerprint {
        let transport = self.transport();
        loop {
            if transport.has_agreed_file() {
                if transport.common().file.is_known {
                    return &transport.info().file;
                }
                // An upgrade alone changes nothing. The members' file is the one with which later ones are compared.
                if let Err(why) = self.note_applied(transport.info().file.clone(), &Reload::default()).await {
                    tracing::debug!(why, "failed to record the applied configuration file: retrying later");
                }
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Records that the leader has applied a file, unless it has to try again because the cluster could store nothing.
    pub(crate) async fn note_applied(
        &self,
        fingerprint: Fingerprint,
        outcome: &Reload,
    ) -> Result<(), String> {
        let transport = self.transport();
        let is_postponed = outcome.refused.iter().any(|it| it.code == Code::DiskFull.as_str());
        let before = transport.common().file.clone();
        let fingerprint = fingerprint.spelled_like(&before.fingerprint());
        let is_same = fingerprint.parts == before.fingerprint && fingerprint.further == before.further_parts;
        if is_postponed || (is_same && outcome.refused == before.refused) {
            return Ok(());
        }
        let infos = transport.addresses().into_keys().filter_map(|member| transport.latest_info(member));
        let overruled = if is_same { before.overruled } else { infos.map(|info| info.process).collect() };
        let applied = AppliedFile::new(fingerprint, overruled, outcome.refused.clone());
        let amended = self.amend(Amendment::File(applied)).await;
        amended.ok_or_else(|| "the members have not confirmed the new configuration: reload again".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digested<S: Default + Serialize>(settings: &S) -> usize {
        without_newer_defaults::<S>(json!(settings)).as_object().unwrap().len()
    }

    #[test]
    fn a_further_part_counts_only_where_both_fingerprints_have_it() {
        let of = |tools: bool| {
            let mut config = Config { file: Some("postroad.toml".into()), ..Config::development("A") };
            config.tools.activemq_tools = tools;
            Fingerprint::of(&config, BrokerId([1; 16])).unwrap()
        };
        let (plain, with_tools) = (of(false), of(true));
        let stored = json!(AppliedFile::new(with_tools.clone(), Vec::new(), Vec::new()));
        let names: Vec<_> = stored["fingerprint"].as_object().unwrap().keys().collect();
        assert_eq!(names, ["definitions", SIZE, "settings", "users or secrets"]);
        assert_eq!(json!(plain)["file"], stored["fingerprint"]);

        let without_further: Fingerprint =
            serde_json::from_value(json!({ "file": stored["fingerprint"] })).unwrap();
        assert!(with_tools.agrees_with(&without_further) && !with_tools.supersedes(&without_further));
        assert!(!with_tools.agrees_with(&plain) && with_tools.supersedes(&plain));
    }

    #[test]
    fn files_that_differ_only_in_compatibility_agree() {
        let of = |max_hops| {
            let mut config = Config { file: Some("postroad.toml".into()), ..Config::development("A") };
            config.broker.max_hops = max_hops;
            Fingerprint::of(&config, BrokerId([1; 16])).unwrap()
        };
        let (own, changed) = (of(16), of(17));
        for spelling in &own.spellings {
            let mut of_0_7: Fingerprint = serde_json::from_value(json!(own)).unwrap();
            of_0_7.parts.insert(SETTINGS.to_owned(), spelling.clone());
            assert!(!own.clone().spelled_like(&of_0_7).supersedes(&of_0_7));
            assert!(of_0_7.clone().spelled_like(&own).agrees_with(&own));
            assert!(changed.clone().spelled_like(&of_0_7).supersedes(&of_0_7));
            assert_eq!(of_0_7.spelled_like(&changed).differences(&changed), [SETTINGS]);
        }
    }

    /// A new setting belongs into `NEWER_SETTINGS`.
    #[test]
    fn only_the_settings_of_0_5_are_digested_at_their_defaults() {
        assert_eq!(digested(&BrokerSettings::default()), 45);
        assert_eq!(digested(&OauthSettings::default()), 10);
        assert_eq!(digested(&postroad_config::LdapSettings::default()), 12);
        assert_eq!(digested(&BrokerSettings { retain_count: 2, ..BrokerSettings::default() }), 46);
    }
}
