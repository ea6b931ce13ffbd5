//! Where and how to connect: `MQCD`, `MQSERVER`, JSON channel tables, credentials and TLS (MQI-2, MQI-3).

use crate::channel_order::{self, Preference};
use crate::reason::{Result, check_options, fail, require};
use crate::{field, log};
use libmqm_sys::{self as mq, exits};
use postroad_client::{ConnectOptions, Url};
use postroad_text::secret_variable;
use postroad_tls::{Identity, Trust};
use serde_json::Value as Json;
use std::path::Path;
use std::time::Duration;

const DEFAULT_PORT: u16 = 1414;
/// The time for connecting, and for each attach.
const TIMEOUT: Duration = Duration::from_secs(30);
const RECONNECT: i32 = mq::MQCNO_RECONNECT | mq::MQCNO_RECONNECT_Q_MGR | mq::MQCNO_RECONNECT_DISABLED;
const SHARING: i32 =
    mq::MQCNO_HANDLE_SHARE_NONE | mq::MQCNO_HANDLE_SHARE_BLOCK | mq::MQCNO_HANDLE_SHARE_NO_BLOCK;
/// Options that hold anyway, or that IBM's clients ignore as well.
const MET: i32 = mq::MQCNO_CLIENT_BINDING
    | mq::MQCNO_FASTPATH_BINDING
    | mq::MQCNO_SHARED_BINDING
    | mq::MQCNO_ISOLATED_BINDING
    | mq::MQCNO_NO_CONV_SHARING
    | mq::MQCNO_ALL_CONVS_SHARE
    | mq::MQCNO_ACCOUNTING_MQI_DISABLED
    | mq::MQCNO_ACCOUNTING_Q_DISABLED
    | mq::MQCNO_ACTIVITY_TRACE_DISABLED;
const INEFFECTIVE: i32 = mq::MQCNO_LOCAL_BINDING
    | mq::MQCNO_ACCOUNTING_MQI_ENABLED
    | mq::MQCNO_ACCOUNTING_Q_ENABLED
    | mq::MQCNO_ACTIVITY_TRACE_ENABLED;

/// The arguments of `MQCONNX`, with what their pointers lead to.
#[derive(Clone, Default)]
pub struct ConnectRequest {
    /// The queue manager's name.
    pub manager: String,
    /// The options of MQCNO.
    pub options: i32,
    /// The client channel.
    pub channel: Option<mq::MQCD>,
    /// The TLS options.
    pub tls: Option<mq::MQSCO>,
    /// User and password. A token is the password of any user.
    pub credentials: Option<(String, String)>,
    /// `CCDTUrl`, or empty.
    pub table: String,
    /// `ApplName`, or empty.
    pub application: String,
    /// Whether MQCNO has MQBNO.
    pub has_balancing: bool,
}

/// A client channel.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Channel {
    pub(crate) addresses: Vec<(String, u16)>,
    pub(crate) cipher: String,
    pub(crate) label: String,
    /// One of `MQRCN_*`.
    pub(crate) reconnect: i32,
    /// Its name in a channel table.
    pub(crate) name: String,
    /// `clientWeight`, from 0 to 99.
    pub(crate) weight: u64,
    /// Whether it has `affinity` `none`, so that each connection draws its own order.
    pub(crate) is_unbound: bool,
    /// Its place in the order that the process keeps for `affinity` `preferred`.
    pub(crate) preference: Option<Preference>,
}

/// One address of a channel.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) options: ConnectOptions,
    /// One of `MQRCN_*`, for a connection that begins here.
    pub(crate) reconnect: i32,
    /// Set at a channel's last address, where a failure is that of the whole channel.
    pub(crate) preference: Option<Preference>,
}

/// How a connection is made, now and when it is lost.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The brokers to try, in order.
    pub(crate) targets: Vec<Target>,
    /// The name that the broker must have.
    pub(crate) manager: Option<String>,
    pub(crate) application: String,
    /// `MaxMsgLength` of MQCD, if the application has lowered it.
    max_length: Option<usize>,
    /// Whether the failure of a put with `MQPMO_ASYNC_RESPONSE` is reported by `MQSTAT` and `MQCMIT`, and not by the put.
    pub(crate) defers_failures: bool,
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The time after which a silent broker is given up, if the environment sets one.
fn configured_timeout() -> Result<Option<Duration>> {
    let Some(text) = variable("POSTROAD_MQI_TIMEOUT_SECONDS") else { return Ok(None) };
    match text.parse::<u16>() {
        Ok(seconds @ 1..) => Ok(Some(Duration::from_secs(seconds.into()))),
        _ => Err(fail(
            mq::MQRC_ENVIRONMENT_ERROR,
            format!("POSTROAD_MQI_TIMEOUT_SECONDS is '{text}': set it to a number from 1 to 65535"),
        )),
    }
}

impl Plan {
    pub(crate) fn of(request: &ConnectRequest) -> Result<Self> {
        check_options(request.options, RECONNECT | SHARING | MET | INEFFECTIVE, &[RECONNECT, SHARING])?;
        if request.options & INEFFECTIVE != 0 || request.has_balancing {
            log::notice(
                "the MQCNO options for local binding, accounting, activity trace and balancing have no effect",
            );
        }
        if variable("MQCLNTCF").is_some() {
            log::notice("MQCLNTCF has no effect: mqclient.ini is not read");
        }
        let channels = channels(request)?;
        let program = || Some(std::env::current_exe().ok()?.file_name()?.to_string_lossy().into_owned());
        let named = Some(request.application.clone()).filter(|name| !name.is_empty());
        let application = named.or_else(|| variable("MQAPPLNAME")).or_else(program).unwrap_or_default();
        let login = request.credentials.clone().or_else(|| {
            variable("POSTROAD_USER")
                .map(|user| (user, secret_variable("POSTROAD_PASSWORD").unwrap_or_default()))
        });
        let timeout = configured_timeout()?;
        let mut targets = Vec::new();
        for channel in &channels {
            let trust = trust(channel, request.tls.as_ref())?;
            let reconnect = match (request.options & RECONNECT, channel.reconnect) {
                (mq::MQCNO_RECONNECT_DISABLED, _) | (_, exits::MQRCN_DISABLED) => exits::MQRCN_NO,
                (mq::MQCNO_RECONNECT, _) => exits::MQRCN_YES,
                (mq::MQCNO_RECONNECT_Q_MGR, _) => exits::MQRCN_Q_MGR,
                (_, of_channel) => of_channel,
            };
            for (index, (host, port)) in channel.addresses.iter().cloned().enumerate() {
                let (user, password) = login.clone().unzip();
                let mut options =
                    ConnectOptions::new(Url { tls: trust.is_some(), host, port, user, password });
                options.container_id =
                    options.container_id.replace("postroad-client", &format!("mqi-{application}"));
                options.timeout = timeout.unwrap_or(TIMEOUT);
                options.idle_timeout = timeout.or(options.idle_timeout);
                options.trust.clone_from(&trust);
                let is_last = index + 1 == channel.addresses.len();
                let preference = if is_last { channel.preference.clone() } else { None };
                targets.push(Target { options, reconnect, preference });
            }
        }
        let manager = Some(request.manager.clone()).filter(|name| !name.is_empty() && !name.starts_with('*'));
        let lowered =
            request.channel.as_ref().map(|cd| cd.MaxMsgLength).filter(|length| (1..4 << 20).contains(length));
        let max_length = lowered.and_then(|length| length.try_into().ok());
        let defers_failures = variable("POSTROAD_MQI_ASYNC_FAILURES").as_deref() == Some("deferred");
        Ok(Self { targets, manager, application, max_length, defers_failures })
    }

    /// Refuses data that is longer than the channel allows.
    pub(crate) fn check_length(&self, length: usize) -> Result<()> {
        let fits = self.max_length.is_none_or(|limit| length <= limit);
        require(fits, mq::MQRC_DATA_LENGTH_ERROR, "the message exceeds MaxMsgLength in the MQCD")
    }
}

/// The channels of the first source that there is, in IBM's order.
fn channels(request: &ConnectRequest) -> Result<Vec<Channel>> {
    if let Some(channel) = &request.channel {
        return Ok(vec![of_structure(channel)?]);
    }
    let path = match (Some(request.table.clone()).filter(|url| !url.is_empty()), variable("MQSERVER")) {
        (None, Some(server)) => return Ok(vec![of_variable(&server)?]),
        (url, _) => url.or_else(|| variable("MQCCDTURL")).or_else(|| {
            let (directory, file) = (variable("MQCHLLIB"), variable("MQCHLTAB"));
            directory.as_ref().or(file.as_ref())?;
            let path = Path::new(&directory.unwrap_or_default())
                .join(file.unwrap_or_else(|| "AMQCLCHL.TAB".to_owned()));
            Some(path.to_string_lossy().into_owned())
        }),
    };
    let advice =
        "no channel is defined: set MQSERVER to CHANNEL/TCP/HOST(PORT), or MQCCDTURL to a JSON channel table";
    let url = path.ok_or_else(|| fail(mq::MQRC_Q_MGR_NAME_ERROR, advice))?;
    let path = url.strip_prefix("file://").or_else(|| url.strip_prefix("file:")).unwrap_or(&url);
    require(!path.contains("://"), mq::MQRC_CCDT_URL_ERROR, "a channel table must be a local file")?;
    let bytes =
        std::fs::read(path).map_err(|error| fail(mq::MQRC_CCDT_URL_ERROR, format!("{path}: {error}")))?;
    let channels = table(&bytes, &request.manager)?;
    match variable("POSTROAD_MQI_CHANNEL_ORDER").as_deref() {
        None | Some("weighted") => Ok(channel_order::by_weight(channels)),
        Some("table") => Ok(channels),
        Some(other) => Err(fail(
            mq::MQRC_ENVIRONMENT_ERROR,
            format!("POSTROAD_MQI_CHANNEL_ORDER is '{other}': set it to weighted or table"),
        )),
    }
}

/// Reads `HOST(PORT),HOST(PORT)`.
fn addresses(names: &str) -> Option<Vec<(String, u16)>> {
    let address = |name: &str| {
        let (host, port) = match name.split_once('(') {
            Some((host, port)) => {
                (host, port.trim_end().strip_suffix(')')?.trim().parse().ok().filter(|it| *it != 0)?)
            }
            None => (name, DEFAULT_PORT),
        };
        Some((host.trim().to_owned(), port)).filter(|(host, _)| !host.is_empty())
    };
    names.split(',').map(address).collect()
}

/// Reads the value of `MQSERVER`.
pub(crate) fn of_variable(value: &str) -> Result<Channel> {
    let addresses = match value.splitn(3, '/').collect::<Vec<_>>()[..] {
        [_, transport, names] if transport.eq_ignore_ascii_case("TCP") => addresses(names),
        _ => None,
    };
    let invalid = || {
        fail(
            mq::MQRC_Q_MGR_NAME_ERROR,
            format!("invalid MQSERVER '{value}': expected CHANNEL/TCP/HOST(PORT)"),
        )
    };
    Ok(Channel { addresses: addresses.ok_or_else(invalid)?, ..Channel::default() })
}

const NO_EXITS: &str = "channel exits are not supported: remove them from the channel";
const NO_PEER_NAME: &str =
    "SSLPEER is not supported: remove it. The broker's certificate must match the host name";

fn of_structure(cd: &mq::MQCD) -> Result<Channel> {
    let has_exits = [&cd.SecurityExit, &cd.SendExit, &cd.ReceiveExit, &cd.MsgExit]
        .iter()
        .any(|it| !field::bytes(*it).is_empty());
    require(
        !has_exits && cd.SendExitsDefined == 0 && cd.ReceiveExitsDefined == 0,
        mq::MQRC_CLIENT_EXIT_LOAD_ERROR,
        NO_EXITS,
    )?;
    require(cd.SSLPeerNameLength == 0, mq::MQRC_SSL_PEER_NAME_ERROR, NO_PEER_NAME)?;
    require(cd.TransportType == mq::MQXPT_TCP, mq::MQRC_CD_ERROR, "TransportType must be MQXPT_TCP")?;
    require(
        field::bytes(&cd.UserIdentifier).is_empty(),
        mq::MQRC_CD_ERROR,
        "UserIdentifier in the MQCD is not supported: use MQCSP",
    )?;
    let is_tuned = cd.HdrCompList[0] > 0
        || cd.MsgCompList[0] > 0
        || !field::bytes(&cd.LocalAddress).is_empty()
        || cd.ClientChannelWeight > 0
        || cd.KeepAliveInterval > 0
        || ![0, 1, 300].contains(&cd.HeartbeatInterval);
    if is_tuned {
        log::notice("the MQCD settings for compression, local address, weight and intervals have no effect");
    }
    let names = field::text(if cd.Version < 2 { &cd.ShortConnectionName[..] } else { &cd.ConnectionName });
    let invalid =
        || fail(mq::MQRC_CD_ERROR, format!("invalid ConnectionName '{names}': expected HOST(PORT)"));
    Ok(Channel {
        addresses: addresses(&names).ok_or_else(invalid)?,
        cipher: field::text(&cd.SSLCipherSpec),
        label: field::text(&cd.CertificateLabel),
        reconnect: cd.DefReconnect,
        ..Channel::default()
    })
}

/// The channels of a JSON table for a queue manager. `*NAME` means those of the group `NAME`.
pub(crate) fn table(bytes: &[u8], manager: &str) -> Result<Vec<Channel>> {
    let invalid = |error| {
        fail(
            mq::MQRC_CCDT_URL_ERROR,
            format!("the channel table is not valid JSON ({error}). Binary tables are not supported"),
        )
    };
    let table: Json =
        serde_json::from_slice(bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes)).map_err(invalid)?;
    let name = manager.strip_prefix('*').unwrap_or(manager);
    let is_meant = |it: &&Json| {
        let client = &it["clientConnection"];
        !client.is_null() && client["queueManager"].as_str().unwrap_or_default().trim() == name
    };
    let channels = table["channel"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(is_meant)
        .map(of_json)
        .collect::<Result<Vec<_>>>()?;
    if channels.is_empty() {
        return Err(fail(
            mq::MQRC_Q_MGR_NAME_ERROR,
            format!("the channel table has no channel for the queue manager '{name}'"),
        ));
    }
    Ok(channels)
}

fn of_json(channel: &Json) -> Result<Channel> {
    let text =
        |pointer| channel.pointer(pointer).and_then(Json::as_str).unwrap_or_default().trim().to_owned();
    let exits = &channel["exits"];
    let has_exits =
        ["send", "receive"].iter().any(|it| exits[it][0]["name"].as_str().is_some_and(|it| !it.is_empty()));
    require(
        !has_exits && text("/exits/security/name").is_empty(),
        mq::MQRC_CLIENT_EXIT_LOAD_ERROR,
        NO_EXITS,
    )?;
    require(
        text("/transmissionSecurity/certificatePeerName").is_empty(),
        mq::MQRC_SSL_PEER_NAME_ERROR,
        NO_PEER_NAME,
    )?;
    let members = ["connectionManagement", "compression", "general"]
        .iter()
        .filter_map(|it| channel[it].as_object())
        .flatten();
    let followed = ["affinity", "clientWeight", "defaultReconnect", "description"];
    for (name, _) in members.filter(|(name, _)| !followed.contains(&name.as_str())) {
        log::notice(&format!("'{name}' in the channel table has no effect"));
    }
    let address = |it: &Json| {
        let port = it.get("port").map_or(Some(DEFAULT_PORT), |port| port.as_u64()?.try_into().ok())?;
        Some((it["host"].as_str()?.to_owned(), port))
    };
    let invalid = |what: &str| {
        fail(mq::MQRC_CHANNEL_CONFIG_ERROR, format!("the channel '{}' has no valid {what}", text("/name")))
    };
    let connections = channel["clientConnection"]["connection"].as_array().filter(|all| !all.is_empty());
    let weight = match &channel["connectionManagement"]["clientWeight"] {
        Json::Null => Some(0),
        Json::String(digits) => digits.parse().ok(),
        number => number.as_u64(),
    };
    // MQI-2 promises that a table with an invalid weight still connects.
    let weight = weight.filter(|it| *it <= 99).unwrap_or_else(|| {
        log::notice("a 'clientWeight' in the channel table is not between 0 and 99, and counts as 0");
        0
    });
    Ok(Channel {
        addresses: connections
            .and_then(|all| all.iter().map(address).collect())
            .ok_or_else(|| invalid("host and port"))?,
        name: text("/name"),
        weight,
        is_unbound: text("/connectionManagement/affinity").eq_ignore_ascii_case("none"),
        preference: None,
        cipher: text("/transmissionSecurity/cipherSpecification"),
        label: text("/transmissionSecurity/certificateLabel"),
        reconnect: match text("/connectionManagement/defaultReconnect").to_lowercase().as_str() {
            "" | "no" => exits::MQRCN_NO,
            "yes" => exits::MQRCN_YES,
            "queuemanager" | "qmgr" => exits::MQRCN_Q_MGR,
            "disabled" => exits::MQRCN_DISABLED,
            _ => return Err(invalid("defaultReconnect")),
        },
    })
}

/// The certificates for a channel with a cipher specification: `STEM.pem` has the CAs, and `STEM.crt` with `STEM.key` the client's own.
fn trust(channel: &Channel, sco: Option<&mq::MQSCO>) -> Result<Option<Trust>> {
    if channel.cipher.is_empty() {
        return Ok(None);
    }
    if !matches!(channel.cipher.as_str(), "ANY" | "ANY_TLS12_OR_HIGHER") {
        log::notice(
            "the cipher specification only enables TLS: the version (1.2 or 1.3) and cipher are negotiated",
        );
    }
    let sco = sco.unwrap_or(&libmqm_default::MQSCO_DEFAULT);
    let is_restricted = sco.FipsRequired != 0 || sco.EncryptionPolicySuiteB[0] > mq::MQ_SUITE_B_NONE;
    require(
        !is_restricted && variable("MQSSLFIPS").is_none_or(|it| it != "YES"),
        mq::MQRC_SSL_CONFIG_ERROR,
        "FIPS mode and Suite B are not supported",
    )?;
    require(
        field::bytes(&sco.CryptoHardware).is_empty(),
        mq::MQRC_CRYPTO_HARDWARE_ERROR,
        "cryptographic hardware is not supported",
    )?;
    require(
        sco.AuthInfoRecCount == 0,
        mq::MQRC_AUTH_INFO_REC_COUNT_ERROR,
        "revocation checking with MQAIR is not supported",
    )?;
    if sco.KeyResetCount != 0
        || sco.KeyRepoPasswordLength != 0
        || sco.CertificateValPolicy != mq::MQ_CERT_VAL_POLICY_ANY
    {
        log::notice("MQSCO's KeyResetCount, KeyRepoPassword and CertificateValPolicy have no effect");
    }
    let filled = |text: String| Some(text).filter(|text| !text.is_empty());
    let Some(repository) = filled(field::text(&sco.KeyRepository)).or_else(|| variable("MQSSLKEYR")) else {
        return Ok(Some(Trust::of_system()));
    };
    let stem =
        [".kdb", ".p12", ".pem"].iter().find_map(|it| repository.strip_suffix(it)).unwrap_or(&repository);
    let unreadable = |error| {
        fail(mq::MQRC_KEY_REPOSITORY_ERROR, format!("{error}. The key repository must be in PEM format"))
    };
    let trust = Trust::of_file(Path::new(&format!("{stem}.pem"))).map_err(unreadable)?;
    let label = filled(field::text(&sco.CertificateLabel))
        .or_else(|| filled(channel.label.clone()))
        .or_else(|| variable("MQCERTLABL"));
    let own = label.as_ref().map_or_else(|| stem.to_owned(), |label| format!("{stem}.{label}"));
    let (certificate, key) = (format!("{own}.crt"), format!("{own}.key"));
    if label.is_none() && !Path::new(&certificate).exists() {
        return Ok(Some(trust));
    }
    Ok(Some(trust.showing(Identity::read(Path::new(&certificate), Path::new(&key)).map_err(unreadable)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_weight_counts_as_zero() {
        for weight in ["100", "-1", "1.5", "true", r#""heavy""#] {
            let json = format!(
                r#"{{"channel": [{{"name": "A", "connectionManagement": {{"clientWeight": {weight}}},
                    "clientConnection": {{"queueManager": "QM", "connection": [{{"host": "localhost"}}]}}}}]}}"#
            );
            assert_eq!(table(json.as_bytes(), "QM").ok().map(|all| all[0].weight), Some(0), "{weight}");
        }
    }

    #[test]
    fn a_server_channel_is_no_candidate_for_a_blank_name() {
        let json = r#"{"channel": [{"name": "S", "type": "serverConnection"},
            {"name": "C", "clientConnection": {"connection": [{"host": "localhost"}]}}]}"#;
        assert_eq!(table(json.as_bytes(), "").ok().map(|all| all.len()), Some(1));
    }

    #[test]
    fn a_plan_follows_the_weights_and_has_each_channels_reconnect_option() {
        let channel = |name: &str, port: u16, management: &str| {
            format!(
                r#"{{"name": "{name}", "connectionManagement": {{{management}}}, "clientConnection":
                    {{"queueManager": "QM", "connection": [{{"host": "127.0.0.1", "port": {port}}}]}}}}"#
            )
        };
        let channels = [
            channel("A", 3, r#""clientWeight": 9"#),
            channel("C", 2, r#""defaultReconnect": "yes""#),
            channel("B", 1, ""),
        ];
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!(r#"{{"channel": [{}]}}"#, channels.join(","))).unwrap();
        let table = file.path().to_string_lossy().into_owned();
        let request = ConnectRequest { manager: "*QM".to_owned(), table, ..ConnectRequest::default() };
        let targets = Plan::of(&request).unwrap().targets;
        let planned: Vec<_> =
            targets.iter().map(|it| (it.options.url.port, it.reconnect, it.preference.is_some())).collect();
        assert_eq!(
            planned,
            [(1, exits::MQRCN_NO, false), (2, exits::MQRCN_YES, false), (3, exits::MQRCN_NO, true)]
        );
    }
}
