//! Configurations of other brokers, from their files to brokers that run.

use super::{Broker, free_port, run, text};
use tempfile::TempDir;

fn path(folder: &TempDir, name: &str) -> String {
    folder.path().join(name).to_str().unwrap().to_owned()
}

/// A queue manager with a channel to another one, as a broker that runs.
fn moved(name: &str, other: &str, port: u16, other_port: u16) -> Broker {
    let (folder, http) = (tempfile::tempdir().unwrap(), free_port());
    let script = format!(
        "DEFINE QLOCAL(IN.{name})\nDEFINE QLOCAL(SAME)\nDEFINE QLOCAL({other}) USAGE(XMITQ)\n\
         DEFINE QREMOTE(OUT) RNAME(IN.{other}) RQMNAME({other})\n\
         DEFINE CHANNEL({name}.{other}) CHLTYPE(SDR) CONNAME('127.0.0.1({other_port})') XMITQ({other})\n\
         DEFINE CHANNEL({other}.{name}) CHLTYPE(RCVR)\n\
         DEFINE LISTENER(L) TRPTYPE(TCP) IPADDR('127.0.0.1') PORT({port})\n"
    );
    let (source, config) = (path(&folder, "qm.mqsc"), path(&folder, "broker.toml"));
    std::fs::write(&source, script).unwrap();
    let output = run(&["import", "mqsc", &source, "--name", name, "--out", &config], &[]);
    assert_eq!(
        (output.status.code(), text(&output.stdout).as_str()),
        (Some(0), ""),
        "{}",
        text(&output.stderr)
    );
    // Both brokers of the test are on one machine.
    let written = std::fs::read_to_string(&config).unwrap();
    std::fs::write(&config, written.replace("127.0.0.1:8161", &format!("127.0.0.1:{http}"))).unwrap();
    std::fs::create_dir(folder.path().join("secrets")).unwrap();
    for user in ["postroad".to_owned(), format!("link-{name}.{other}"), format!("link-{other}.{name}")] {
        std::fs::write(folder.path().join("secrets").join(user), "s3cret").unwrap();
    }
    Broker::in_folder(folder, String::new(), port, http)
}

/// A client's command that must succeed; what it prints.
fn client(broker: &Broker, arguments: &[&str]) -> String {
    let login = [
        ("POSTROAD_URL", broker.amqp.as_str()),
        ("POSTROAD_USER", "postroad"),
        ("POSTROAD_PASSWORD", "s3cret"),
    ];
    let output = run(arguments, &login);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    text(&output.stdout)
}

#[test]
fn two_queue_managers_that_were_moved_exchange_messages() {
    let (a, b) = (free_port(), free_port());
    let (a, b) = (moved("QM1", "QM2", a, b), moved("QM2", "QM1", b, a));
    client(&a, &["send", "SAME", "stays"]);
    client(&a, &["send", "OUT", "to b"]);
    client(&b, &["send", "OUT", "to a"]);
    let receive = ["--count", "1", "--timeout", "60s"];
    assert_eq!(client(&b, &[&["receive", "IN.QM2"], &receive[..]].concat()), "to b\n");
    assert_eq!(client(&a, &[&["receive", "IN.QM1"], &receive[..]].concat()), "to a\n");
    // Queues of one name are two queues, as in IBM MQ, also while somebody waits at the other one.
    assert_eq!(client(&b, &["receive", "SAME", "--timeout", "500ms"]), "");
    assert_eq!(client(&a, &[&["receive", "SAME"], &receive[..]].concat()), "stays\n");
}

#[test]
fn the_account_says_what_became_of_each_line() {
    let folder = tempfile::tempdir().unwrap();
    let (source, config) = (path(&folder, "activemq.xml"), path(&folder, "postroad.toml"));
    std::fs::write(&source, "<broker brokerName='${host}'>\n<sslContext/></broker>").unwrap();
    std::fs::write(path(&folder, "env"), "host = b7\n").unwrap();
    let import = |more: &[&str]| run(&[&["import", "activemq", &source], more].concat(), &[]);
    let account = text(&import(&["--check", "--properties", &path(&folder, "env")]).stdout);
    let expected = "line 1: broker '${host}': taken over: [broker]\n\
                    line 1: broker '${host}' brokerName=\"${host}\": taken over: [broker] name\n\
                    line 2: sslContext: no counterpart: export the certificate and key from the key store to tls/broker.pem and tls/broker.key\n\
                    2 taken over, 0 changed, 1 no counterpart, 0 not needed\n";
    assert_eq!(account, expected);
    let json: serde_json::Value = serde_json::from_slice(&import(&["--check", "--json"]).stdout).unwrap();
    assert_eq!((json[2]["line"].as_u64(), json[2]["fate"].as_str()), (Some(2), Some("missing")));

    assert_eq!(import(&["--out", &config]).status.code(), Some(0));
    let again = import(&["--out", &config]);
    assert_eq!(again.status.code(), Some(1));
    assert!(text(&again.stderr).contains("postroad.toml exists"), "{}", text(&again.stderr));
    std::fs::write(&source, "<broker>\n<sslContext></broker>").unwrap();
    let broken = import(&["--out", &config, "--force"]);
    let expected = format!("error: {source}, line 2: element 'sslContext' is closed by </broker>\n");
    assert_eq!((broken.status.code(), text(&broken.stderr)), (Some(1), expected));
}

#[test]
fn files_of_windows_are_read_and_those_of_other_products_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let file = path(&folder, "input");
    let with = |content: &str, arguments: &[&str]| {
        let wide = format!("\u{feff}{content}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
        std::fs::write(&file, wide).unwrap();
        let output = run(arguments, &[]);
        text(&output.stdout) + &text(&output.stderr)
    };
    for (source, content, expected) in [
        ("mqsc", "* Süd\rDEFINE QLOCAL(ORDERS)\r", "name = \"ORDERS\""),
        ("mqsc", "     1 : DISPLAY QLOCAL(A)\r\nAMQ8409I: Display Queue details.", "dmpmqcfg"),
        ("activemq", "<configuration xmlns='urn:activemq'/>", "Artemis"),
    ] {
        let said = with(content, &["import", source, &file]);
        assert!(said.contains(expected), "{said}");
    }
    let config = path(&folder, "postroad.toml");
    std::fs::write(&config, "[[user]]\nname = 'ops'\ngroups = ['admin']\npassword_file = 'input'").unwrap();
    let said = with("secret \r\n", &["check", &config]);
    assert!(said.contains("ends with a space") && said.contains("0 errors, 1 warning"), "{said}");
}
