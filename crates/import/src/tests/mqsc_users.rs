//! `MCAUSER`, client certificates and user rules of `CHLAUTH` open nothing that was closed.

use super::{checked, entries, options, tables};
use crate::{Fate, Member, Options, mqsc};
use postroad_testkit::proves;

const DIRECTORY: &str = "DEFINE AUTHINFO(DIR) AUTHTYPE(IDPWLDAP) CONNAME(ldap) BASEDNU('ou=staff') ADOPTCTX(YES)\nALTER QMGR CONNAUTH(DIR)\n";
const BACKSTOP: &str = "SET CHLAUTH('*') TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)\n";
const RECORD: &str =
    "DEFINE QLOCAL(Q)\nSET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(PUT)\n";

/// The users besides `postroad`, and the authority entries, one on each line.
fn access(script: &str) -> Vec<String> {
    let imported = mqsc(script, &options()).unwrap();
    let config = checked(&imported);
    let users = config.users.iter().filter(|user| user.name != "postroad").map(|user| {
        let login = if user.certificate { "certificate" } else { "password" };
        let groups = user.groups.iter().map(|group| [" in ", group].concat()).collect::<String>();
        format!("{} by {login}{groups}", user.name)
    });
    let text = tables(&imported);
    let entries = text.split("\n\n").filter(|table| table.starts_with("[[authority]]")).map(|table| {
        let mut lines: Vec<&str> = table.lines().skip(2).collect();
        lines.sort_unstable();
        let words = lines.join(" ").replace(['"', '[', ']'], "");
        words.replace("queue = ", "").replace("who = ", "").replace(" = ", " ")
    });
    users.chain(entries).collect()
}

#[test]
fn a_channel_with_an_mcauser_admits_only_that_user() {
    let expected =
        ["app by password", "allow connect group:admin", "allow connect user:app", "allow send Q user:app"];
    assert_eq!(access(&format!("{RECORD}DEFINE CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('app')")), expected);
    for locked in ["nobody", "*NOACCESS", "mqm", "postroad"] {
        let script = format!("DEFINE CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('{locked}')");
        assert_eq!(access(&script), ["allow connect group:admin"], "{locked}");
    }
    let unreachable = format!("{BACKSTOP}DEFINE CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('app')");
    assert_eq!(access(&unreachable), ["allow connect group:admin"]);
    proves("IMP-13");
}

#[test]
fn directory_users_connect_only_where_they_kept_their_identity() {
    let channel = format!("{DIRECTORY}DEFINE CHANNEL(A) CHLTYPE(SVRCONN) MCAUSER('app')\n");
    let rule = |user: &str, rest: &str| format!("SET CHLAUTH(A) TYPE(USERMAP) CLNTUSER('{user}') {rest}\n");
    let blocked = "SET CHLAUTH('*') TYPE(BLOCKUSER) USERLIST('al', '*MQADMIN', 'app')\n";
    let open =
        format!("{channel}{blocked}{}{}", rule("bo", "USERSRC(NOACCESS)"), rule("cy", "MCAUSER('other')"));
    let denied = ["al", "app", "bo", "cy"].map(|user| format!("deny connect user:ldap:{user}"));
    assert_eq!(access(&open), [&["other by password".to_owned()], &denied[..]].concat());

    let rules = [rule("jo", "USERSRC(CHANNEL)"), rule("ed", "USERSRC(CHANNEL) ADDRESS('10.*')")].concat();
    let expected = [
        "app by password",
        "deny connect user:ldap:ed",
        "allow connect group:admin",
        "allow connect user:app",
        "allow connect user:ldap:jo",
    ];
    assert_eq!(access(&format!("{channel}{BACKSTOP}{rules}")), expected);
}

#[test]
fn a_certificate_logs_in_a_user_with_the_records_of_its_identity() {
    let channel =
        format!("{RECORD}{DIRECTORY}{BACKSTOP}DEFINE CHANNEL(A) CHLTYPE(SVRCONN) SSLCIPH(ANY_TLS12)\n");
    let rule = |peer: &str, rest: &str| {
        format!("SET CHLAUTH(A) TYPE(SSLPEERMAP) SSLPEER('{peer}') MCAUSER('app') {rest}\n")
    };
    let rules = [
        rule("CN=shop", ""),
        rule("CN=bank,O=Bank", ""),
        rule("CN=near", "ADDRESS('10.*')"),
        rule("CN=any*", ""),
    ];
    let script = channel + &rules.concat();
    let expected = [
        "bank by certificate",
        "shop by certificate",
        "deny connect user:bank",
        "allow connect group:admin",
        "allow connect user:bank",
        "allow connect user:shop",
        "allow send Q user:bank",
        "allow send Q user:shop",
        "allow send Q user:ldap:app",
    ];
    assert_eq!(access(&script), expected);
    assert!(mqsc(&script, &options()).unwrap().config.contains("client_ca = \"tls/client-ca.pem\""));
    proves("IMP-13");
}

/// The users that may connect as a broker, each with the brokers that it stands for.
fn peers(script: &str, options: &Options) -> Vec<String> {
    let config = checked(&mqsc(script, options).unwrap());
    let peers = config.users.iter().filter(|user| user.link);
    peers.map(|user| format!("{} {:?} {}", user.name, user.groups, user.brokers.join(" "))).collect()
}

#[test]
fn a_peer_may_only_do_what_its_channel_could() {
    let record = RECORD.replace("PUT", "ALL");
    let expected = [
        "link-A by password",
        "link-B by password",
        "link-OUT by password",
        "deny receive > user:link-A",
        "deny receive > user:link-B",
        "allow send user:link-B",
        "allow send Q user:link-A",
        "allow send, receive, browse, manage, view Q user:app",
    ];
    let channels = "DEFINE CHANNEL(A) CHLTYPE(RCVR) MCAUSER('app')\nDEFINE CHANNEL(B) CHLTYPE(RCVR)\n\
                    DEFINE CHANNEL(OUT) CHLTYPE(SVR) XMITQ(X)\nDEFINE CHANNEL(LOCKED) CHLTYPE(RCVR) MCAUSER('nobody')";
    assert_eq!(access(&format!("{record}{channels}")), expected);
    let requester = mqsc("DEFINE CHANNEL(B) CHLTYPE(RQSTR) CONNAME(b) MCAUSER('app')", &options()).unwrap();
    assert!(tables(&requester).contains("rights = \"granted\""));
    proves("IMP-16");
}

#[test]
fn each_peer_that_a_rule_names_has_a_user_of_its_own() {
    let closed = format!("{BACKSTOP}DEFINE CHANNEL(A) CHLTYPE(RCVR)\n");
    let rule =
        |name: &str| format!("SET CHLAUTH(A) TYPE(QMGRMAP) QMNAME({name}) MCAUSER('app') ADDRESS('10.*')\n");
    for (rules, expected) in [
        (String::new(), &[][..]),
        ("SET CHLAUTH(A) TYPE(SSLPEERMAP) SSLPEER('CN=QM2') MCAUSER('app')".to_owned(), &["link-A [] *"]),
        (rule("QM2"), &["link-A [] QM2"]),
        (rule("QM2") + &rule("QM3"), &["link-A-QM2 [] QM2", "link-A-QM3 [] QM3"]),
    ] {
        assert_eq!(peers(&format!("{closed}{rules}"), &options()), expected);
    }
}

#[test]
fn each_member_of_a_cluster_has_a_user_of_its_own() {
    let script =
        |name: &str| format!("DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CLUSTER(C) CONNAME({name})\n");
    let members =
        ["A", "B"].map(|name| Member { name: Some(name.to_owned()), script: script(name) }).to_vec();
    let named = Options { broker_name: Some("C".to_owned()), members, ..options() };
    assert_eq!(peers(&script("C"), &named), ["link-cluster.A.C [] A", "link-cluster.B.C [] B"]);
    let refusal = "SET CHLAUTH(TO.C) TYPE(QMGRMAP) QMNAME(B) USERSRC(NOACCESS)";
    assert_eq!(peers(&(script("C") + refusal), &named), ["link-cluster.A.C [] A"]);
}

#[test]
fn a_cluster_sender_has_the_limits_of_the_own_receiver() {
    let script = "DEFINE CHANNEL(TO.B) CHLTYPE(CLUSSDR) CLUSTER(C) CONNAME(b)\nDEFINE CHANNEL(TO.A) CHLTYPE(CLUSRCVR) CLUSTER(C)";
    let is_limited =
        |script: &str| tables(&mqsc(script, &options()).unwrap()).contains("rights = \"granted\"");
    assert!(!is_limited(script) && is_limited(&format!("{script} MCAUSER('app')")));
}

#[test]
fn any_restriction_turns_authentication_on() {
    let administrators = |script: &str| {
        let config = checked(&mqsc(script, &options()).unwrap());
        config.users.iter().map(|user| format!("{} {:?}", user.name, user.groups)).collect::<Vec<_>>()
    };
    assert_eq!(administrators("DEFINE QLOCAL(Q)"), [""; 0]);
    for script in [
        RECORD,
        BACKSTOP,
        "SET AUTHREC OBJTYPE(QMGR) GROUP('apps') AUTHADD(CONNECT)",
        "ALTER AUTHINFO(SYSTEM.DEFAULT.AUTHINFO.IDPWOS) AUTHTYPE(IDPWOS) CHCKCLNT(REQUIRED)",
        "DEFINE AUTHINFO(OS) AUTHTYPE(IDPWOS) CHCKLOCL(REQDADM)",
        "ALTER QMGR CONNAUTH(ELSEWHERE)",
    ] {
        assert_eq!(administrators(script), ["postroad [\"admin\"]"], "{script}");
    }
    proves("IMP-9");
}

#[test]
fn records_of_the_queue_manager_count_for_users_and_groups() {
    let script = "SET AUTHREC OBJTYPE(QMGR) GROUP('temps') AUTHRMV(CONNECT)\n\
                  SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('watcher') AUTHADD(CONNECT,INQ,DSP,CHG)";
    let expected = [
        "deny connect group:temps",
        "allow view user:watcher",
        "deny view > user:watcher",
        "deny view topic SYSTEM.BASE.TOPIC user:watcher",
    ];
    assert_eq!(access(script), expected);
    let imported = mqsc(script, &options()).unwrap();
    assert_eq!(imported.account.of(Fate::Missing).map(|entry| &entry.parts).collect::<Vec<_>>(), ["CHG"]);
    proves("IMP-6");
}

#[test]
fn a_certificate_does_not_replace_a_required_password() {
    let channel = format!("{TLS_CHANNEL}\n{}", peer_rule("CN=bob", "MCAUSER('app') CHCKCLNT(REQUIRED)"));
    assert!(access(&channel).contains(&"bob by password".to_owned()));
    assert!(tables(&mqsc(&channel, &options()).unwrap()).contains("\"required-with-password\""));
}

const TLS_CHANNEL: &str = "DEFINE CHANNEL(A) CHLTYPE(SVRCONN) SSLCIPH(ANY_TLS12)";

fn peer_rule(peer: &str, rest: &str) -> String {
    format!("SET CHLAUTH(A) TYPE(SSLPEERMAP) SSLPEER('{peer}') {rest}\n")
}

/// Whether the certificate with this common name can connect.
fn admits_certificate(script: &str, name: &str) -> bool {
    let access = access(script);
    access.contains(&format!("{name} by certificate"))
        && !access.contains(&format!("deny connect user:{name}"))
}

#[test]
fn a_certificate_does_not_get_the_identity_of_one_address() {
    let channel = format!("{RECORD}{TLS_CHANNEL} SSLPEER('CN=alice') MCAUSER('low')\n");
    assert!(admits_certificate(&channel, "alice"));
    let mapped = "SET CHLAUTH(A) TYPE(ADDRESSMAP) ADDRESS('10.0.0.1') USERSRC(MAP) MCAUSER('app')\n";
    for script in [format!("{channel}{mapped}"), format!("{channel}{mapped}{BACKSTOP}")] {
        assert!(!admits_certificate(&script, "alice"), "{script}");
        assert!(!access(&script).contains(&"allow send Q user:alice".to_owned()), "{script}");
        let lost = entries(&mqsc(&script, &options()).unwrap(), Fate::Missing);
        assert!(lost.iter().any(|entry| entry.contains("'alice' is denied 'connect'")), "{lost:#?}");
    }
}

#[test]
fn a_refusal_for_one_issuer_is_a_rule_of_its_own() {
    let open = format!("{TLS_CHANNEL}\n{}", peer_rule("CN=bob", "MCAUSER('app')"));
    assert!(admits_certificate(&open, "bob"));
    let closed = open + &peer_rule("CN=bob", "SSLCERTI('CN=OldCA') USERSRC(NOACCESS)");
    assert!(!admits_certificate(&closed, "bob"));
}

#[test]
fn a_refusal_by_another_certificate_field_holds_beside_a_common_name() {
    let open = format!("{TLS_CHANNEL}\n{}", peer_rule("CN=alice", "MCAUSER('app')"));
    for (peer, is_admitted) in [("SERIALNUMBER=01:02", false), ("CN=a*,O=X", false), ("CN=*", true)] {
        let script = format!("{open}{}", peer_rule(peer, "USERSRC(NOACCESS)"));
        assert_eq!(admits_certificate(&script, "alice"), is_admitted, "{peer}");
    }
}

#[test]
fn a_refusal_of_a_common_name_ignores_case() {
    let open = format!("{TLS_CHANNEL} MCAUSER('carl')\n");
    assert!(admits_certificate(&open, "carl"));
    assert!(!admits_certificate(&(open + &peer_rule("CN=Carl,O=X", "USERSRC(NOACCESS)")), "carl"));
}

#[test]
fn a_blocked_user_cannot_log_in_by_certificate() {
    let open = format!("{TLS_CHANNEL}\n{}", peer_rule("CN=alice", "USERSRC(CHANNEL)"));
    assert!(admits_certificate(&open, "alice"));
    assert!(!admits_certificate(&(open + "SET CHLAUTH(A) TYPE(BLOCKUSER) USERLIST('alice')"), "alice"));
}

#[test]
fn a_put_disabled_queue_changes_no_user() {
    let channel = "DEFINE CHANNEL(A) CHLTYPE(RCVR)\n";
    assert_eq!(access(&format!("DEFINE QLOCAL(Q) PUT(DISABLED)\n{channel}")), access(channel));
}

#[test]
fn a_subscription_to_a_put_disabled_queue_is_kept() {
    let script = "DEFINE QLOCAL(Q)\nDEFINE SUB(S) TOPICSTR('news') DEST(Q)\nALTER QLOCAL(Q) PUT(DISABLED)";
    let imported = mqsc(script, &options()).unwrap();
    assert!(tables(&imported).contains("[[subscription]]"));
    assert!(tables(&imported).contains("put = false"));
}
