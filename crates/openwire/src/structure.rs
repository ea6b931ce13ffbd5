//! Commands, ids and destinations, each with its type byte and its fields in the order of the wire.

// Fields have the names of the protocol. Those whose meaning the name does not tell have a comment.
#![allow(missing_docs)]

use crate::DecodeError;
use crate::field::{Field, Reader, Sink};
use bytes::Bytes;
use std::fmt;

/// Evaluates `$present`, unless the field is newer than the protocol version.
macro_rules! versioned {
    ($version:expr, $present:expr) => {
        $present
    };
    ($version:expr, $present:expr, $since:literal) => {
        if $version >= $since { $present } else { Default::default() }
    };
}

/// Defines a struct whose fields are read and written in their order. `=> N` marks a field that version N added.
macro_rules! layout {
    ($(#[$meta:meta])* $name:ident { $($(#[$about:meta])* $field:ident: $kind:ty $(=> $since:literal)?,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct $name {
            $($(#[$about])* pub $field: $kind,)*
        }

        impl $name {
            fn read_fields(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                Ok(Self { $($field: versioned!(reader.version, reader.read()? $(, $since)?),)* })
            }

            fn write_fields(&self, out: &mut impl Sink) {
                $(versioned!(out.version(), self.$field.write(out) $(, $since)?);)*
            }
        }
    };
}

/// Defines parts of structures, which have no type byte.
macro_rules! parts {
    ($($(#[$meta:meta])* $name:ident $fields:tt)*) => {$(
        layout!($(#[$meta])* $name $fields);

        impl Field for $name {
            fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                Self::read_fields(reader)
            }

            fn write(&self, out: &mut impl Sink) {
                self.write_fields(out);
            }
        }
    )*};
}

/// Defines the structures that have one type byte each, and [`Structure`].
macro_rules! structures {
    ($($(#[$meta:meta])* $code:literal $name:ident $fields:tt)*) => {
        /// Anything that has a type byte: a whole frame, or a field of several possible types.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Structure {
            $($name(Box<$name>),)*
            Message(MessageKind, Box<Message>),
            Destination(Destination),
        }

        impl Field for Structure {
            fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                reader.nested(|reader| match reader.read::<u8>()? {
                    $($code => Ok(Self::$name(Box::new($name::read_fields(reader)?))),)*
                    code => Self::read_other(code, reader),
                })
            }

            fn write(&self, out: &mut impl Sink) {
                match self {
                    $(Self::$name(structure) => structure.write(out),)*
                    Self::Message(kind, message) => kind.write(message, out),
                    Self::Destination(destination) => destination.write(out),
                }
            }
        }

        impl Structure {
            /// Its name in the protocol.
            #[must_use]
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$name(_) => stringify!($name),)*
                    Self::Message(..) => "Message",
                    Self::Destination(_) => "Destination",
                }
            }
        }

        $(
            layout!($(#[$meta])* $name $fields);

            impl Field for $name {
                fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
                    match reader.read::<u8>()? {
                        $code => reader.nested(Self::read_fields),
                        other => Err(DecodeError::Type(other)),
                    }
                }

                fn write(&self, out: &mut impl Sink) {
                    out.put(&[$code]);
                    self.write_fields(out);
                }
            }

            impl From<$name> for Structure {
                fn from(structure: $name) -> Self {
                    Self::$name(Box::new(structure))
                }
            }
        )*
    };
}

parts! {
    /// The beginning of each command.
    #[derive(Copy)]
    Head {
        /// A [`Response`] repeats it.
        id: i32,
        response_required: bool,
    }

    /// A Java exception.
    Throwable {
        class: Option<String>,
        message: Option<String>,
    }

    /// A message of any [`MessageKind`].
    Message {
        head: Head,
        producer: Option<ProducerId>,
        destination: Option<Destination>,
        transaction: Option<Structure>,
        original_destination: Option<Destination>,
        id: Option<MessageId>,
        original_transaction: Option<Structure>,
        group: Option<String>,
        group_sequence: i32,
        correlation_id: Option<String>,
        persistent: bool,
        /// Milliseconds since 1970; 0 for never.
        expiration: i64,
        priority: i8,
        reply_to: Option<Destination>,
        timestamp: i64,
        jms_type: Option<String>,
        content: Option<Content>,
        /// For [`crate::decode_map`].
        properties: Option<Bytes>,
        /// The subject of an advisory.
        data_structure: Option<Structure>,
        target_consumer: Option<ConsumerId>,
        compressed: bool,
        redelivery_counter: i32,
        broker_path: Option<Vec<BrokerId>>,
        arrival: i64,
        user: Option<String>,
        received_by_bridge: bool,
        droppable: bool,
        cluster: Option<Vec<BrokerId>>,
        broker_in_time: i64,
        broker_out_time: i64,
        first_of_group: bool => 10,
    }
}

structures! {
    /// The first frame of both ends. An option holds if both offer it.
    1 WireFormatInfo {
        /// [`MAGIC`].
        magic: [u8; 8],
        version: i32,
        /// For [`crate::decode_map`].
        options: Option<Bytes>,
    }

    /// A broker introduces itself.
    2 BrokerInfo {
        head: Head,
        broker: Option<BrokerId>,
        url: Option<String>,
        peers: Option<Vec<Structure>>,
        name: Option<String>,
        is_slave: bool,
        is_master: bool,
        fault_tolerant: bool,
        duplex: bool,
        is_network: bool,
        connection: i64,
        upload_url: Option<String>,
        network_properties: Option<Secret>,
    }

    /// A client logs in.
    3 ConnectionInfo {
        head: Head,
        connection: Option<ConnectionId>,
        client_id: Option<String>,
        password: Option<Secret>,
        user: Option<String>,
        broker_path: Option<Vec<BrokerId>>,
        master_connector: bool,
        manageable: bool,
        client_master: bool,
        /// The client connects again by itself, and repeats what was not answered.
        fault_tolerant: bool,
        /// It has just done so.
        failover_reconnect: bool,
        client_ip: Option<String>,
    }

    /// A session begins.
    4 SessionInfo {
        head: Head,
        session: Option<SessionId>,
    }

    /// A consumer begins.
    5 ConsumerInfo {
        head: Head,
        consumer: Option<ConsumerId>,
        browser: bool,
        destination: Option<Destination>,
        prefetch: i32,
        pending_limit: i32,
        dispatch_async: bool,
        selector: Option<String>,
        client_id: Option<String> => 10,
        subscription: Option<String>,
        no_local: bool,
        exclusive: bool,
        retroactive: bool,
        priority: i8,
        broker_path: Option<Vec<BrokerId>>,
        predicate: Option<Structure>,
        is_network: bool,
        optimized_acknowledge: bool,
        no_range_acks: bool,
        network_path: Option<Vec<ConsumerId>>,
    }

    /// A producer begins.
    6 ProducerInfo {
        head: Head,
        producer: Option<ProducerId>,
        destination: Option<Destination>,
        broker_path: Option<Vec<BrokerId>>,
        dispatch_async: bool,
        /// Bytes that it sends without a [`ProducerAck`]; 0 if it wants none.
        window: i32,
    }

    /// A transaction begins or ends.
    7 TransactionInfo {
        head: Head,
        connection: Option<ConnectionId>,
        transaction: Option<Structure>,
        operation: u8,
    }

    /// A destination is made or deleted.
    8 DestinationInfo {
        head: Head,
        connection: Option<ConnectionId>,
        destination: Option<Destination>,
        /// One byte that is 0 for a new one.
        is_removed: bool,
        timeout: i64,
        broker_path: Option<Vec<BrokerId>>,
    }

    /// A durable subscription is deleted.
    9 RemoveSubscriptionInfo {
        head: Head,
        connection: Option<ConnectionId>,
        subscription: Option<String>,
        client_id: Option<String>,
    }

    /// A sign of life.
    10 KeepAliveInfo {
        head: Head,
    }

    /// The last frame.
    11 ShutdownInfo {
        head: Head,
    }

    /// A connection, session, producer or consumer ends.
    12 RemoveInfo {
        head: Head,
        object: Option<Structure>,
        /// The [`MessageId::broker_sequence`] of the latest message that the program was given; -1: none; -2: not known.
        last_delivered: i64,
    }

    /// An error that answers no command.
    16 ConnectionError {
        head: Head,
        error: Option<Throwable>,
        connection: Option<ConnectionId>,
    }

    /// Changes the prefetch of a consumer, or closes it.
    17 ConsumerControl {
        head: Head,
        destination: Option<Destination>,
        close: bool,
        consumer: Option<ConsumerId>,
        prefetch: i32,
        flush: bool,
        start: bool,
        stop: bool,
    }

    /// Tells of other brokers, or asks for them.
    18 ConnectionControl {
        head: Head,
        close: bool,
        exit: bool,
        fault_tolerant: bool,
        resume: bool,
        suspend: bool,
        connected_brokers: Option<String>,
        reconnect_to: Option<String>,
        rebalance: bool,
        token: Option<Bytes>,
    }

    /// Gives bytes of its window back to a producer.
    19 ProducerAck {
        head: Head,
        producer: Option<ProducerId>,
        size: i32,
    }

    /// A consumer without prefetch asks for one message.
    20 MessagePull {
        head: Head,
        consumer: Option<ConsumerId>,
        destination: Option<Destination>,
        /// Milliseconds; 0: for ever; -1: not at all.
        timeout: i64,
        correlation_id: Option<String>,
        message: Option<MessageId>,
    }

    /// A message for a consumer. Without one, a pull or a browse is over.
    21 MessageDispatch {
        head: Head,
        consumer: Option<ConsumerId>,
        destination: Option<Destination>,
        message: Option<Structure>,
        redelivery_counter: i32,
    }

    /// A consumer says what became of a range of messages.
    22 MessageAck {
        head: Head,
        destination: Option<Destination>,
        transaction: Option<Structure>,
        consumer: Option<ConsumerId>,
        kind: u8,
        first: Option<MessageId>,
        last: Option<MessageId>,
        count: i32,
        poison_cause: Option<Throwable>,
    }

    /// A command was carried out.
    30 Response {
        head: Head,
        command: i32,
    }

    /// A command was refused.
    31 ExceptionResponse {
        head: Head,
        command: i32,
        error: Option<Throwable>,
    }

    /// A command was carried out, and has a list as its result.
    33 DataArrayResponse {
        head: Head,
        command: i32,
        data: Option<Vec<Structure>>,
    }

    /// A command was carried out, and has a number as its result.
    34 IntegerResponse {
        head: Head,
        command: i32,
        result: i32,
    }

    /// Keeps messages from brokers that they have passed. It is the predicate of a consumer that stands for another broker.
    91 NetworkBridgeFilter {
        broker: Option<BrokerId>,
        message_ttl: i32,
        consumer_ttl: i32,
    }

    /// The durable subscriptions of a broker.
    92 BrokerSubscriptionInfo {
        head: Head,
        broker: Option<BrokerId>,
        name: Option<String>,
        subscriptions: Option<Vec<ConsumerInfo>>,
    }

    /// The identity of a message is its producer and its number there.
    110 MessageId {
        /// The text that programs are shown instead.
        text: Option<String> => 10,
        producer: Option<ProducerId>,
        sequence: i64,
        /// A number that the broker chooses, and acknowledgements repeat.
        broker_sequence: i64,
    }

    /// A transaction of one session.
    111 LocalTransactionId {
        value: i64,
        connection: Option<ConnectionId>,
    }

    /// A branch of a distributed transaction.
    112 XaTransactionId {
        format: i32,
        global: Option<Bytes>,
        branch: Option<Bytes>,
    }

    /// The client chooses it, and keeps it when it connects again.
    120 ConnectionId {
        value: Option<String>,
    }

    /// A session of a connection.
    121 SessionId {
        connection: Option<String>,
        value: i64,
    }

    /// A consumer of a session.
    122 ConsumerId {
        connection: Option<String>,
        session: i64,
        value: i64,
    }

    /// A producer of a session.
    123 ProducerId {
        connection: Option<String>,
        value: i64,
        session: i64,
    }

    /// A broker.
    124 BrokerId {
        value: Option<String>,
    }
}

/// The first bytes of [`WireFormatInfo`].
pub const MAGIC: [u8; 8] = *b"ActiveMQ";

/// Values of `operation`. The others belong to XA.
impl TransactionInfo {
    pub const BEGIN: u8 = 0;
    pub const PREPARE: u8 = 1;
    /// In one phase.
    pub const COMMIT: u8 = 2;
    pub const COMMIT_PREPARED: u8 = 3;
    pub const ROLLBACK: u8 = 4;
    pub const RECOVER: u8 = 5;
    pub const FORGET: u8 = 6;
    pub const END: u8 = 7;
}

/// Values of `kind`.
impl MessageAck {
    /// The program has the messages, and has not finished them.
    pub const DELIVERED: u8 = 0;
    pub const POISON: u8 = 1;
    pub const STANDARD: u8 = 2;
    /// The client gives them to the program again.
    pub const REDELIVERED: u8 = 3;
    pub const INDIVIDUAL: u8 = 4;
    pub const UNMATCHED: u8 = 5;
    pub const EXPIRED: u8 = 6;
}

impl Structure {
    /// Reads the structures that have several type bytes.
    fn read_other(code: u8, reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let Some(kind) = MessageKind::ALL.into_iter().find(|kind| *kind as u8 == code) else {
            return Destination::read_behind(code, reader).map(Self::Destination);
        };
        let mut message: Box<Message> = reader.read()?;
        if kind == MessageKind::Blob {
            // Its URL, its MIME type, and whether the broker deletes it.
            let url = reader.read::<Option<String>>()?;
            message.content = url.map(|url| Bytes::from(url).into()).or(message.content);
            reader.read::<Option<String>>()?;
            reader.read::<bool>()?;
        }
        Ok(Self::Message(kind, message))
    }
}

/// The class of a message, which says what its content is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageKind {
    Plain = 23,
    Bytes = 24,
    Map = 25,
    Object = 26,
    Stream = 27,
    Text = 28,
    /// Its body lies at a URL, which is read as its content.
    Blob = 29,
}

impl MessageKind {
    pub const ALL: [Self; 7] =
        [Self::Plain, Self::Bytes, Self::Map, Self::Object, Self::Stream, Self::Text, Self::Blob];

    fn write(self, message: &Message, out: &mut impl Sink) {
        out.put(&[self as u8]);
        message.write(out);
        if self == Self::Blob {
            out.put(&[0; 3]);
        }
    }
}

/// The body of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// A length that is written before the bytes, so that a text needs no copy. What was read has it among its bytes.
    pub length: Option<usize>,
    pub bytes: Bytes,
}

impl From<Bytes> for Content {
    fn from(bytes: Bytes) -> Self {
        Self { length: None, bytes }
    }
}

impl Field for Content {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.read::<Bytes>().map(Self::from)
    }

    fn write(&self, out: &mut impl Sink) {
        out.put_length(self.bytes.len() + self.length.map_or(0, |_| size_of::<i32>()));
        if let Some(length) = self.length {
            out.put_length(length);
        }
        out.share(&self.bytes);
    }
}

/// A queue or a topic, or several with commas between their names.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Destination {
    pub name: String,
    pub is_topic: bool,
    pub is_temporary: bool,
}

impl Destination {
    const QUEUE: u8 = 100;

    fn read_behind(code: u8, reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let bits = code.checked_sub(Self::QUEUE).filter(|bits| *bits < 4).ok_or(DecodeError::Type(code))?;
        let name = reader.read::<Option<String>>()?.unwrap_or_default();
        Ok(Self { name, is_topic: bits & 1 != 0, is_temporary: bits & 2 != 0 })
    }
}

impl Field for Destination {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Self::read_behind(reader.read()?, reader)
    }

    fn write(&self, out: &mut impl Sink) {
        out.put(&[Self::QUEUE + u8::from(self.is_topic) + 2 * u8::from(self.is_temporary), 1]);
        self.name.write(out);
    }
}

/// Text that may hold a password; `Debug` does not show it.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

impl Field for Secret {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.read().map(Self)
    }

    fn write(&self, out: &mut impl Sink) {
        self.0.write(out);
    }
}
