//! Scripts of IBM MQ.

use super::{checked, entries, fault, options, tables};
use crate::{Fate, Options, mqsc};
use postroad_resolver::{Intent, Place};
use postroad_testkit::proves;

/// The definitions of the specification's examples, as they are at a queue manager.
const FIXTURE: &str = "\
* Queue manager name: A
DEFINE QLOCAL(ORDERS)
DEF QL(NORM)
DEFINE TOPIC('AUDIT.OBJ') TOPICSTR('AUDIT')
DEFINE QLOCAL(B) USAGE(XMITQ) TRIGGER INITQ(SYSTEM.CHANNEL.INITQ)
DEFINE QLOCAL(FAST) LIKE(B)
DEFINE QALIAS(AL.ORD) TARGQ(ORDERS)
DEFINE QALIAS(AL.REM) TARGET(REM1)
DEFINE QALIAS(AL.AL) TARGET(AL.ORD)
DEFINE QALIAS(AL.CH) TARGET('AUDIT.OBJ') TARGTYPE(TOPIC)
DEFINE QREMOTE(REM1) RNAME(PAY) RQMNAME(B)
DEFINE QREMOTE(REM2) RNAME(PAY) RQMNAME(C) +
    XMITQ(B)
DEF QR(REM4) RNAME(PAY) RQMNAME(B) XMITQ(GHOST)
DEFINE QREMOTE(BA.FAST) RNAME(' ') RQMNAME(B) XMITQ(FAST)
DEFINE QREMOTE(C) RQMNAME(C) XMITQ(B)
DEFINE QREMOTE(BA.OWN) RQMNAME(A) XMITQ(GHOST)
DEFINE QREMOTE(BA.ANY)
";

#[test]
fn addresses_lead_where_they_did_at_the_queue_manager() {
    let config = checked(&mqsc(FIXTURE, &options()).unwrap());
    assert_eq!(config.broker.name, "A");
    let place = |address: &str| match config.explain(address, Intent::Put).unwrap().result {
        Ok(Place::Away { queue, broker, xmitq }) => format!("{queue} {broker} {xmitq}"),
        Ok(here) => format!("{here:?}"),
        Err(refusal) => refusal.code.to_string(),
    };
    for (address, expected) in [
        ("PAY@B", "PAY B B"),
        ("PAY@BA.FAST", "PAY B FAST"),
        ("PAY@C", "PAY C B"),
        ("REM1", "PAY B B"),
        ("REM2", "PAY C B"),
        ("REM1@A", "PAY B B"),
        ("AL.REM", "PAY B B"),
        ("PAY@Z", "BROKER_NOT_FOUND"),
        ("REM4", "XMITQ_NOT_FOUND"),
        ("AL.AL", "ALIAS_BASE_TYPE"),
        ("BA.FAST", "REMOTE_QUEUE_NAME"),
        ("FAST", "XMITQ_DIRECT_PUT"),
    ] {
        assert_eq!(place(address), expected, "{address}");
    }
    for address in ["ORDERS", "ORDERS@A", "AL.ORD", "ORDERS@BA.OWN", "ORDERS@BA.ANY"] {
        assert!(place(address).contains("ORDERS"), "{address}: {}", place(address));
    }
    assert!(place("AL.CH").contains("AUDIT"), "{}", place("AL.CH"));
    proves("IMP-2");
}

#[test]
fn the_first_technique_of_compmsg_decides_on_compression() {
    for (techniques, is_on) in
        [("ZLIBFAST", true), ("rle,none", true), ("NONE,ZLIBHIGH", false), ("ANY", false)]
    {
        let script = format!("DEFINE CHANNEL(TO.QM2) CHLTYPE(SDR) CONNAME('qm2') COMPMSG({techniques})");
        let config = mqsc(&script, &options()).unwrap().config;
        assert_eq!(config.contains("compression = \"on\""), is_on, "{techniques}: {config}");
    }
}

const SCRIPT: &str = "\
ALTER QMGR DEADQ(DLQ) DEFXMITQ('QM2') MAXMSGL(1048576) CHLAUTH(ENABLED) CCSID(1208)
DEFINE QLOCAL('Jobs') DESCR('What is to do') MAXDEPTH(100) MAXMSGL(4096) BOTHRESH(3) BOQNAME('Jobs.failed') +
*  ALTDATE(2026-01-01)
   NOSHARE PUT(DISABLED) MSGDLVSQ(FIFO) CUSTOM('CAPEXPRY(600)') DEFPSIST(YES) INITQ(' ')
DEFINE QLOCAL('Jobs.failed') MAXMSGL(9999999)
DEFINE QLOCAL(QM2) USAGE(XMITQ)
DEFINE CHANNEL(QM1.QM2) CHLTYPE(SDR) CONNAME('qm2(1415),qm2b') XMITQ(QM2) BATCHSZ(50)
DEFINE CHANNEL(QM2.QM1) CHLTYPE(RCVR) MRRTY(5) MRTMR(250)
DEFINE CHANNEL(QM1.QM3) CHLTYPE(SDR) CONNAME('qm3') XMITQ(QM3) SSLCIPH(ANY_TLS12)
DEFINE QALIAS(J) TARGET('Jobs') PUT(DISABLED) DEFPRTY(7) DEFPSIST(YES)
DEFINE LISTENER(L) TRPTYPE(TCP) PORT(1414) CONTROL(QMGR)
DEFINE SUB(EU) TOPICSTR('/orders/eu') DEST('Jobs.failed') SELECTOR('size > 3')
DEFINE SUB(ALL) TOPICSTR('orders/*') DEST('Jobs')
";

const CONFIG: &str = r##"[broker]
name = "QM1"
dead_letter_queue = "DLQ"
default_xmitq = "QM2"
max_message_size = "1026KiB"
arrival_rename = "alias"

[[listener]]
protocol = "amqp"
address = "0.0.0.0:1414"

[[listener]]
protocol = "http"
address = "127.0.0.1:8161"

[[user]]
name = "link-QM2.QM1"
password_file = "secrets/link-QM2.QM1"
groups = []
link = true
brokers = ["*"]

[[user]]
name = "postroad"
password_file = "secrets/postroad"
groups = ["admin"]

[[queue]]
name = "Jobs"
capacity = 100
count_released = true
dead_letter_queue = "Jobs.failed"
exclusive = true
expiry_max = "1m"
max_delivery_attempts = 3
max_message_size = "6KiB"
max_priority = 0
mqi = { default_persistent = true, default_priority = 0, max_length = "4KiB" }
put = false

[[queue]]
name = "Jobs.failed"
capacity = 5000
max_delivery_attempts = -1
mqi = { default_persistent = false, default_priority = 0, max_length = "9999999B" }

[[queue]]
name = "QM2"
capacity = 5000
mqi = { default_persistent = false, default_priority = 0, max_length = "4MiB" }
transmission = true

[[alias]]
name = "J"
mqi = { default_persistent = true, default_priority = 7 }
put = false
target = "Jobs"

[[link]]
name = "QM1.QM2"
address = ["amqp://qm2:1415", "amqp://qm2b:1414"]
auth = { password_file = "secrets/link-QM1.QM2", user = "link-QM1.QM2" }
direction = "out"
exclude = [{ kind = "queue", match = ">" }, { kind = "topic", match = "#" }]
xmitq = ["QM2"]

[[link]]
name = "QM2.QM1"
direction = "in"
exclude = [{ kind = "queue", match = ">" }, { kind = "topic", match = "#" }]
initiate = "never"
message_retry_count = 5
message_retry_interval = "250ms"

[[link]]
name = "QM1.QM3"
address = ["amqps://qm3:1414"]
auth = { password_file = "secrets/link-QM1.QM3", user = "link-QM1.QM3" }
direction = "out"
enabled = false
exclude = [{ kind = "queue", match = ">" }, { kind = "topic", match = "#" }]
xmitq = ["QM3"]

[[subscription]]
name = "EU"
selector = "size > 3"
to = "Jobs.failed"
topic = "/orders/eu"

[[authority]]
name = "imported-1"
deny = ["receive"]
queue = ">"
who = "user:link-QM2.QM1"

[[authority]]
name = "imported-2"
allow = ["send"]
who = "user:link-QM2.QM1""##;

#[test]
fn a_queue_manager_is_imported_with_everything_in_it() {
    let named = Options { broker_name: Some("QM1".to_owned()), ..options() };
    let imported = mqsc(SCRIPT, &named).unwrap();
    assert_eq!(tables(&imported), CONFIG);
    let missing = [
        "line 1: ALTER QMGR CHLAUTH(ENABLED): no counterpart: users are defined as [[user]]; any authenticated broker can connect",
        "line 13: SUB(ALL) DEST(Jobs) TOPICSTR(orders/*): no counterpart: wildcards must match whole levels: define a [[subscription]] with + and #",
    ];
    assert_eq!(entries(&imported, Fate::Missing), missing);
    assert!(imported.config.contains("\n# What is to do\n[[queue]]\nname = \"Jobs\"\n"));
    assert_eq!(mqsc(SCRIPT, &named), Ok(imported));
}

#[test]
fn the_last_definition_counts() {
    let text = "\
DEFINE QLOCAL(SYSTEM.DEFAULT.LOCAL.QUEUE) MAXDEPTH(10) REPLACE
DEFINE QLOCAL(A) MAXDEPTH(1)
DEFINE QLOCAL(A) MAXDEPTH(2)
DEFINE QLOCAL(B) LIKE(A) BOTHRESH(4)
DEFINE QLOCAL(A) REPLACE
ALTER QLOCAL(B) MAXDEPTH(3)
DEFINE QLOCAL(C)
DELETE QLOCAL(C)
ALTER QLOCAL(D) MAXDEPTH(5)
";
    let imported = mqsc(text, &options()).unwrap();
    let defaults = "max_message_size = \"4098KiB\"\nmqi = { default_persistent = false, default_priority = 0, max_length = \"4MiB\" }";
    let a = "[[queue]]\nname = \"A\"\ncapacity = 10\nmax_delivery_attempts = -1";
    let b = "[[queue]]\nname = \"B\"\ncapacity = 3\ncount_released = true\nmax_delivery_attempts = 4";
    assert!(
        tables(&imported).ends_with(&format!("{b}\n{defaults}\n\n{a}\n{defaults}")),
        "{}",
        tables(&imported)
    );
    let account: Vec<String> = imported.account.entries.iter().map(ToString::to_string).collect();
    for entry in [
        "line 2: QLOCAL(A) MAXDEPTH(1): not needed: replaced or deleted on line 5",
        "line 3: QLOCAL(A) MAXDEPTH(2): not needed: REPLACE is not specified, so the definition on line 2 applies",
        "line 6: ALTER QLOCAL(B) MAXDEPTH(3): taken over: capacity",
        "line 9: ALTER QLOCAL(D) MAXDEPTH(5): no counterpart: the object is not defined in the script",
    ] {
        assert!(account.iter().any(|line| line == entry), "{entry}\n{account:#?}");
    }
    proves("IMP-3");
}

#[test]
fn passwords_do_not_show() {
    let text = "DEFINE CHANNEL(A) CHLTYPE(SDR) CONNAME(b) XMITQ(B) PASSWORD('tell nobody')";
    assert!(!format!("{:?}", mqsc(text, &options()).unwrap()).contains("tell"));
}

#[test]
fn what_is_no_script_is_refused_with_its_line() {
    assert_eq!(fault(mqsc("\n<broker/>", &options())), (2, "'<BROKER/>' is not an MQSC command".to_owned()));
}

/// As `dmpmqcfg -a` writes it, with some attributes left out.
const DUMP: &str = "\
*******************************************************************************
* Script generated on 2026-01-02   at 03.04.05
* Queue manager name: QM7
* Command issued: dmpmqcfg -m QM7 -a
*******************************************************************************
ALTER QMGR +
*  ALTDATE(2026-01-01) +
*  QMID(QM7_2026-01-01_00.00.00) +
   ACCTQ(OFF) +
   CCSID(1208) +
   CERTLABL('ibmwebspheremqqm7') +
   CHAD(DISABLED) +
   CLWLDATA(' ') +
   DEADQ(' ') +
   DEFXMITQ(' ') +
   DESCR(' ') +
   INHIBTEV(DISABLED) +
   MAXMSGL(4194304) +
   REPOS(' ') +
   SSLKEYR('/var/mqm/qmgrs/QM7/ssl/key') +
   STRSTPEV(ENABLED) +
   FORCE
DEFINE QLOCAL('SYSTEM.DEFAULT.LOCAL.QUEUE') +
*  ALTDATE(2026-01-01) +
   MAXDEPTH(5000) +
   MAXMSGL(4194304) +
   REPLACE
DEFINE QLOCAL('APP.IN') +
   ACCTQ(QMGR) +
   BOQNAME(' ') +
   BOTHRESH(0) +
   CAPEXPRY(NOLIMIT) +
   CLUSTER(' ') +
   CLWLUSEQ(QMGR) +
   CUSTOM(' ') +
   DEFBIND(OPEN) +
   DEFPRTY(0) +
   DEFPSIST(NO) +
   DEFSOPT(SHARED) +
   GET(ENABLED) +
   HARDENBO +
   INITQ(' ') +
   MAXDEPTH(5000) +
   MAXMSGL(4194304) +
   MSGDLVSQ(PRIORITY) +
   NOTRIGGER +
   PUT(ENABLED) +
   QDPMAXEV(ENABLED) +
   SHARE +
   STREAMQ(' ') +
   STRMQOS(BESTEF) +
   USAGE(NORMAL) +
   REPLACE
SET AUTHREC PROFILE('@class') OBJTYPE(QUEUE) PRINCIPAL('deploy') AUTHADD(CRT)
*******************************************************************************
* Script ended on 2026-01-02   at 03.04.05
*******************************************************************************
";

#[test]
fn a_dump_of_a_queue_manager_is_imported_whole() {
    let imported = mqsc(DUMP, &options()).unwrap();
    let expected = "[broker]\nname = \"QM7\"\nmax_message_size = \"4098KiB\"\n\n\
                    [[user]]\nname = \"postroad\"\npassword_file = \"secrets/postroad\"\ngroups = [\"admin\"]\n\n\
                    [[queue]]\nname = \"APP.IN\"\ncapacity = 5000\nmax_delivery_attempts = -1\n\
                    mqi = { default_persistent = false, default_priority = 0, max_length = \"4MiB\" }";
    assert_eq!(tables(&imported), expected);
    let missing = entries(&imported, Fate::Missing);
    assert_eq!(missing.len(), 1, "{missing:#?}");
    assert!(missing[0].starts_with("line 54: SET AUTHREC"), "{missing:?}");
    proves("IMP-4");
}

#[test]
fn a_keyword_replaces_its_opposite_and_a_topic_may_have_blanks() {
    let script = "DEFINE QL(A) NOSHARE\nALTER QL(A) SHARE\nDEFINE SUB(S) TOPICSTR('Top Stories') DEST(A)";
    let text = tables(&mqsc(script, &options()).unwrap());
    assert!(!text.contains("exclusive") && text.contains("[[subscription]]"), "{text}");
}

#[test]
fn the_directory_that_checks_logins_is_imported_without_its_password() {
    let script = "DEFINE AUTHINFO(DIR) AUTHTYPE(IDPWLDAP) CONNAME('one,two(1636)') SECCOMM(YES) LDAPUSER('cn=mq') LDAPPWD('tell nobody') +
        BASEDNU('ou=people') SHORTUSR('uid') USRFIELD('mail') CLASSUSR('person') AUTHORMD(SEARCHGRP) BASEDNG('ou=groups') FINDGRP('member')
        ALTER QMGR CONNAUTH(DIR)
        SET AUTHREC PROFILE(Q) OBJTYPE(QUEUE) PRINCIPAL('jo') AUTHADD(PUT)";
    let imported = mqsc(script, &options()).unwrap();
    for line in [
        r#"url = ["ldaps://one:636", "ldaps://two:1636"]"#,
        r#"user_attribute = "uid""#,
        r#"user_filter = "(&(objectClass=person)(mail={user}))""#,
        r#"group_filter = "(member={dn})""#,
        r#"who = "user:ldap:jo""#,
    ] {
        assert!(imported.config.lines().any(|written| written == line), "{line}\n{}", imported.config);
    }
    assert_eq!(entries(&imported, Fate::Missing), [""; 0]);
    assert!(!format!("{imported:?}").contains("tell"));
}
