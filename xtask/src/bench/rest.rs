//! Requests to the REST API of a broker that is being measured. A command of the program would take processor time from the broker.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};

use serde_json::Value;

use super::servers::Running;

/// Sends a request such as `GET /metrics`; the body of the answer.
pub(super) fn ask(broker: &Running, line: &str, body: &str) -> Result<String, String> {
    let port = broker.http.ok_or("the broker has no address for operators")?;
    let request = format!("{line} HTTP/1.0\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let mut answer = String::new();
    let asked = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).and_then(|mut stream| {
        stream.write_all(request.as_bytes())?;
        stream.read_to_string(&mut answer)
    });
    asked.map_err(|error| format!("{line}: {error}"))?;
    match answer.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.0 2") => Ok(body.to_owned()),
        _ => Err(format!("{line}: {answer}")),
    }
}

/// A number of a resource such as `queues/bench`.
pub(super) fn number(broker: &Running, resource: &str, field: &str) -> Result<u64, String> {
    let shown = ask(broker, &format!("GET /api/v1/{resource}"), "")?;
    let shown: Value = serde_json::from_str(&shown).map_err(|e| format!("{resource}: {e}"))?;
    shown[field].as_u64().ok_or_else(|| format!("{resource} has no number `{field}`"))
}
