//! IBM MQ's Message Queue Interface (MQI) as an AMQP client of Postroad (MQI-1 to MQI-19).
//!
//! Each verb is a safe function on the structures of `libmqm-sys`. The crate `mqi-c` exports them to C and COBOL: it copies the
//! caller's structures into whole ones of the newest version, and follows their pointers. Nothing here reads a pointer.
//!
//! | module | subject |
//! | --- | --- |
//! | `channel`, `connection`, `session` | where to connect, handles and threads, and the AMQP connection with its transaction |
//! | `open`, `put`, `get`, `reader`, `subscribe` | objects and messages |
//! | `encode`, `decode`, `ids`, `rfh2` | MQMD and data as an AMQP message, and back |
//! | `convert`, `charset` | `MQGMO_CONVERT` |
//! | `properties`, `callback` | message handles, and asynchronous consumers |
//! | `attributes`, `pcf` | `MQINQ`, `MQSET` and PCF, on the commands of `postroad-mqsc` |
//!
//! It does not speak IBM's channel protocol, and keeps no message that it has not returned to the application.

mod attributes;
mod callback;
mod channel;
mod channel_order;
mod charset;
mod connection;
mod convert;
mod decode;
mod encode;
pub mod field;
mod get;
mod ids;
mod log;
mod open;
mod pcf;
mod properties;
mod put;
mod reader;
mod reason;
mod rfh2;
mod session;
mod subscribe;
#[cfg(test)]
mod tests;

pub use attributes::{Attributes, inquire, set};
pub use callback::{Callback, Delivered, control, manage_callback};
pub use channel::ConnectRequest;
pub use connection::{ON_THREAD_START, back_out, begin, commit, connect, disconnect, status};
pub use get::{Received, get};
pub use log::report;
pub use open::{OpenRequest, close, open};
pub use properties::{
    Inquired, buffer_to_handle, create_handle, delete_handle, delete_property, handle_to_buffer,
    inquire_property, set_property,
};
pub use put::{put, put_one};
pub use reason::{Failure, Result, Warning, fail};
pub use subscribe::{SubscribeRequest, Subscribed, request_publications, subscribe};

/// Gives bytes to every parser of outside input, for the fuzz target. None of them may panic.
#[doc(hidden)]
pub fn parse_everything(bytes: &[u8]) {
    use libmqm_sys as mq;
    drop(channel::table(bytes, "QM1"));
    drop(channel::of_variable(&String::from_utf8_lossy(bytes)));
    drop(pcf::parse(bytes));
    if let Ok(message) =
        <postroad_client::codec::message::Message as postroad_client::codec::Decode>::decode_all(bytes)
    {
        drop(decode::decode(message, "QM1", decode::Form::Compatible, true));
    }
    let formats = [
        mq::MQFMT_STRING,
        mq::MQFMT_RF_HEADER_2,
        mq::MQFMT_DEAD_LETTER_HEADER,
        mq::MQFMT_ADMIN,
        mq::MQFMT_MD_EXTENSION,
    ];
    for (format, ccsid) in
        formats.into_iter().flat_map(|format| [(format, 1208), (format, 500), (format, 1200)])
    {
        let mut md = mq::MQMD { CodedCharSetId: ccsid, Priority: 4, ..libmqm_default::MQMD_DEFAULT };
        field::set(&mut md.Format, format.to_bytes());
        drop(convert::convert(&mut md.clone(), bytes, convert::Target { ccsid: 37, encoding: 785 }));
        drop(encode::without_extension(&mut md.clone(), bytes));
        if let Ok(message) = encode::encode(&md, bytes, Vec::new(), "QM1") {
            drop(decode::decode(message, "QM1", decode::Form::Compatible, true));
        }
    }
}
