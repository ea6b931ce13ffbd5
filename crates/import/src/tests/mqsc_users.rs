//! `MCAUSER`, client certificates and user rules of `CHLAUTH` open nothing that was closed.

use super::{checked, options, tables};
use crate::mqsc;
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
        assert!(user.groups.is_empty() || user.name == "link-mqm", "{user:?}");
        let login = if user.certificate { "certificate" } else { "password" };
        format!("{} by {login}", user.name)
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

#[test]
fn a_neighbour_is_no_administrator_if_its_channel_had_an_mcauser() {
    let script = format!(
        "{RECORD}DEFINE CHANNEL(A) CHLTYPE(RCVR) MCAUSER('app')\nDEFINE CHANNEL(B) CHLTYPE(RQSTR) CONNAME(b) MCAUSER('app')"
    );
    assert_eq!(
        access(&script),
        ["link-app by password", "allow send Q user:link-app", "allow send Q user:app"]
    );
    let imported = mqsc(&script, &options()).unwrap();
    assert!(checked(&imported).users.iter().all(|user| user.link == (user.name == "link-app")));
    assert!(imported.config.contains("rights = \"granted\""));

    let closed = format!("{BACKSTOP}DEFINE CHANNEL(A) CHLTYPE(RCVR)\n");
    assert!(checked(&mqsc(&closed, &options()).unwrap()).users.iter().all(|user| !user.link));
    let mapped = format!("{closed}SET CHLAUTH(A) TYPE(SSLPEERMAP) SSLPEER('CN=QM2') MCAUSER('app')");
    assert_eq!(access(&mapped), ["link-app by password"]);
}
