//! GET requests to a broker's plain HTTP listener.

use std::io::{self, Read, Write};
use std::net::{AddrParseError, SocketAddr, TcpStream};
use std::str::FromStr;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};

/// A broker's HTTP listener, written as `[USER:PASSWORD@]HOST:PORT`.
#[derive(Clone, Debug)]
pub struct Endpoint {
    pub(crate) address: SocketAddr,
    credentials: Option<String>,
}

impl From<SocketAddr> for Endpoint {
    fn from(address: SocketAddr) -> Self {
        Self { address, credentials: None }
    }
}

impl FromStr for Endpoint {
    type Err = AddrParseError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(match text.rsplit_once('@') {
            Some((credentials, address)) => {
                Self { address: address.parse()?, credentials: Some(credentials.to_owned()) }
            }
            None => Self { address: text.parse()?, credentials: None },
        })
    }
}

impl Endpoint {
    /// The body of the response.
    ///
    /// # Errors
    /// If the request fails, or its status is not 200.
    pub fn get(&self, path: &str, timeout: Duration) -> io::Result<String> {
        let mut stream = TcpStream::connect_timeout(&self.address, timeout)?;
        stream.set_read_timeout(Some(timeout))?;
        let header =
            |credentials| format!("Authorization: Basic {}\r\n", BASE64_STANDARD.encode(credentials));
        let authorization = self.credentials.as_ref().map(header).unwrap_or_default();
        // With HTTP/1.0, the body is never chunked and ends with the connection.
        let request = format!("GET {path} HTTP/1.0\r\nHost: {}\r\n{authorization}\r\n", self.address);
        stream.write_all(request.as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        let (head, body) = response.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
        match head.split(' ').nth(1).unwrap_or_default() {
            "200" => Ok(body.to_owned()),
            status => Err(io::Error::other(format!("status {status}: {body}"))),
        }
    }
}
