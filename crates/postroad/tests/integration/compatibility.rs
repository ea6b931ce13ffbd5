//! The setting `compatibility` at the start of a broker, and a cluster that runs at an older value.

use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use postroad_testkit::Launcher;
use serde_json::{Value, json};

use crate::{BINARY, free_port};

/// A broker with this line in `[broker]`, and the address of its HTTP listener.
fn broker(directory: &Path, line: &str) -> (Launcher, SocketAddr) {
    let http = SocketAddr::from((Ipv4Addr::LOCALHOST, free_port()));
    let launcher = Launcher::new(BINARY, directory).compatibility("unset");
    let file = format!("[broker]\n{line}\n[[listener]]\nprotocol = 'http'\naddress = '{http}'\n");
    std::fs::write(launcher.config(), file).unwrap();
    (launcher, http)
}

#[test]
fn a_start_warns_once_of_older_values() {
    for (key, flag, warnings) in [
        ("compatibility = '0.3'", None, 1),
        ("", Some("0.6"), 1),
        ("compatibility = '0.3'", Some("0.4"), 1),
        ("compatibility = '0.7'", Some("latest"), 0),
        ("compatibility = 'latest'", Some("0.8"), 0),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let (launcher, http) = broker(directory.path(), key);
        let launcher = launcher.arguments(flag.into_iter().flat_map(|value| ["--compatibility", value]));
        let mut process = launcher.start(http).unwrap();
        // An orderly stop writes the rest of the log.
        let pid = rustix::process::Pid::from_child(&process);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
        assert!(process.wait().unwrap().success());
        assert_eq!(launcher.log().matches("CHANGELOG.md").count(), warnings, "{key} {flag:?}");
    }
}

#[test]
fn an_unknown_value_is_a_usage_error() {
    let directory = tempfile::tempdir().unwrap();
    let (launcher, _) = broker(directory.path(), "");
    let output = launcher.arguments(["--compatibility", "0.9"]).command().output().unwrap();
    assert_eq!(output.status.code(), Some(2));
}

#[test]
fn a_new_member_does_not_ask_to_join_a_broker_at_an_older_value() {
    let older = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let (launcher, _) = broker(directory.path(), "");
    let launcher = launcher.arguments(["--join".to_owned(), older.local_addr().unwrap().to_string()]);
    let mut process = launcher.spawn().unwrap();

    let (mut stream, _) = older.accept().unwrap();
    let head: Vec<String> =
        BufReader::new(&stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
    assert!(head[0].starts_with("GET /api/v1/status "), "{head:?}");
    let status = r#"{"compatibility":"0.6"}"#;
    write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{status}", status.len()).unwrap();

    assert_eq!(process.wait().unwrap().code(), Some(1), "{}", launcher.log());
    older.set_nonblocking(true).unwrap();
    assert_eq!(older.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
}

/// The status and the body of the response to a request with these further header lines.
fn request(http: SocketAddr, line: &str, headers: &str, body: &str) -> std::io::Result<(String, Value)> {
    let mut stream = TcpStream::connect(http)?;
    let head = format!("{line} HTTP/1.0\r\nhost: {http}\r\ncontent-type: application/json\r\n{headers}");
    write!(stream, "{head}content-length: {}\r\n\r\n{body}", body.len())?;
    let response = std::io::read_to_string(stream)?;
    let (head, body) = response.split_once("\r\n\r\n").ok_or(std::io::ErrorKind::UnexpectedEof)?;
    Ok((head.split(' ').nth(1).unwrap().to_owned(), serde_json::from_str(body)?))
}

#[track_caller]
fn eventually<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        if let Some(found) = attempt() {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_member_of_an_older_release_is_refused_and_named_by_an_alarm() {
    let directory = tempfile::tempdir().unwrap();
    let (launcher, http) = broker(directory.path(), "");
    let _process = launcher.start(http).unwrap();
    let address = format!("http://127.0.0.1:{}", free_port());
    let info = |release: &str| {
        json!({
            "address": address, "version": format!("{release}.0"), "formats": [2, 4], "level": 5, "secure": false,
            "newest_compatibility": release,
        })
    };
    let join = |release| {
        let joining = json!({ "info": info(release), "found_at": format!("http://{http}") });
        request(http, "POST /api/v1/members", "", &joining.to_string())
    };
    assert_eq!(join("0.6").unwrap().1["code"], "CONFLICT");
    // The broker restarts as the first member.
    let (_, joined) = eventually(|| join("0.7").ok().filter(|(status, _)| status == "200"));

    let (member, secret) = (&joined["member"], joined["secret"].as_str().unwrap());
    let headers = format!(
        "postroad-member: {member}\r\npostroad-cluster: {secret}\r\npostroad-info: {}\r\n",
        info("0.6")
    );
    assert_eq!(request(http, "GET /cluster/packets", &headers, "").unwrap().1["code"], "CONFLICT");
    let get = |path: &str| request(http, &format!("GET /api/v1/{path}"), "", "").unwrap().1;
    let listed = get("members")["items"][1].take();
    assert_eq!((&listed["too_old"], &listed["version"]), (&json!(true), &json!("0.6.0")));
    eventually(|| get("overview").to_string().contains("MEMBER_TOO_OLD").then_some(()));
}
