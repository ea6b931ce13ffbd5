//! A message as the broker keeps it: the sender's annotations and its bare message, encoded as AMQP 1.0, shared
//! and never changed; and what is read of it once, when it comes in.

use crate::address::Kind;
use crate::annotations::{self, Delay, Noted};
use crate::ineffective;
use crate::properties::{Asks, delay_of, has_retain_property, of_artemis};
use crate::refusal::{Code, Refusal};
use crate::report::ReportOptions;
use bytes::{Bytes, BytesMut};
use postroad_amqp_codec::composite::decode_composite;
use postroad_amqp_codec::message::{
    Body, Header, MessageId, Properties, PropertiesRef, Sections, Span, ValueRef, check_annotations,
    find_in_map, merge_message_annotations, write_application_properties, write_message_annotations,
};
use postroad_amqp_codec::{DecodeError, Encode, Reader, Symbol, Value};

/// The beginning of an [`Incoming::message_id`] that is made of Artemis' property `_AMQ_DUPL_ID`. Every store recognises it (DUP-13).
pub const DUPLICATE_ID: &str = "_AMQ_DUPL_ID=";

/// The annotation of a message whose protocol has only texts for properties. Selectors read numbers and truth values in them.
pub const UNTYPED: &str = "x-opt-untyped";

/// The annotation in which JMS clients write the kind of a message, and its value for bytes.
const JMS_TYPE: &str = "x-opt-jms-msg-type";
const JMS_BYTES: i8 = 3;

/// An immutable message. Cloning shares the bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    bytes: Bytes,
    annotations: u32,
    properties: Span,
    application: Span,
    body: Span,
}

impl Message {
    /// A message from the bytes that the journal kept: a message-annotations section of `annotations` bytes (0 if
    /// there is none), then the bare message and the footer.
    ///
    /// # Errors
    /// If the sections do not scan, or the annotations are longer than the bytes.
    pub fn from_stored(bytes: Bytes, annotations: u32) -> Result<Self, DecodeError> {
        let sections = Sections::scan(&bytes)?;
        let annotations = annotations.min(sections.len);
        Ok(Self {
            annotations,
            properties: sections.properties.unwrap_or_default(),
            application: sections.application_properties.unwrap_or_default(),
            body: sections.body.unwrap_or_default(),
            bytes,
        })
    }

    /// A message of three sections that were just written: annotations up to the first offset, properties up to the second, and
    /// the body.
    #[must_use]
    pub fn written(bytes: Bytes, annotations: u32, properties_end: u32) -> Self {
        let body = Span { start: properties_end, end: u32::try_from(bytes.len()).unwrap_or(u32::MAX) };
        let properties = Span { start: annotations, end: properties_end };
        Self { annotations, properties, application: Span::default(), body, bytes }
    }

    /// A message whose sections were found where it came from: there its bare message began at `bare`, here it begins
    /// behind `annotations` bytes.
    fn laid_out(bytes: Bytes, annotations: usize, sections: &Sections, bare: u32) -> Self {
        let annotations = u32::try_from(annotations).unwrap_or(u32::MAX);
        let place = |span: Option<Span>| {
            let moved = |at: u32| at.saturating_sub(bare).saturating_add(annotations);
            span.map(|span| Span { start: moved(span.start), end: moved(span.end) }).unwrap_or_default()
        };
        Self {
            annotations,
            properties: place(sections.properties),
            application: place(sections.application_properties),
            body: place(sections.body),
            bytes,
        }
    }

    /// Annotations section and bare message.
    #[must_use]
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Bytes in all.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Whether there are no bytes.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Length of the annotations section in bytes.
    #[must_use]
    pub const fn annotations_len(&self) -> u32 {
        self.annotations
    }

    /// The sender's message-annotations section, if it has one.
    #[must_use]
    pub fn annotations(&self) -> Option<&[u8]> {
        self.bytes.get(..self.annotations as usize).filter(|section| !section.is_empty())
    }

    /// The same message with these annotations besides the sender's, which they go before: `section` is a
    /// message-annotations section.
    ///
    /// # Errors
    /// When either section is no map.
    pub fn annotated(&self, section: &[u8]) -> Result<Self, DecodeError> {
        let mut out = BytesMut::with_capacity(self.len() + section.len());
        merge_message_annotations(&mut out, self.annotations(), section, |_| true)?;
        let annotations = u32::try_from(out.len()).unwrap_or(u32::MAX);
        out.extend_from_slice(&self.bare());
        Self::from_stored(out.freeze(), annotations)
    }

    /// The same message with one more annotation, whose value is `true`.
    ///
    /// # Errors
    /// When its annotations are no map.
    pub fn marked(&self, annotation: &'static str) -> Result<Self, DecodeError> {
        let mut section = Vec::new();
        write_message_annotations(&mut section, None, [(annotation, Value::Bool(true))])?;
        self.annotated(&section)
    }

    /// The bare message and the footer, as they were sent.
    #[must_use]
    pub fn bare(&self) -> Bytes {
        self.bytes.slice((self.annotations as usize).min(self.bytes.len())..)
    }

    /// The body sections, encoded; empty if the message has none.
    #[must_use]
    pub fn body(&self) -> &[u8] {
        self.body.of(&self.bytes)
    }

    /// The application-properties section, encoded; empty if the message has none.
    #[must_use]
    pub fn application_properties(&self) -> &[u8] {
        self.application.of(&self.bytes)
    }

    /// The bare message and the footer, parted where the application-properties section stands or would stand: what is
    /// before it, and what is behind it.
    #[must_use]
    pub fn around_application_properties(&self) -> (Bytes, Bytes) {
        let bare = self.annotations as usize;
        let behind_properties = if self.properties.is_empty() { bare } else { self.properties.range().end };
        let (before, behind) = if self.application.is_empty() {
            (behind_properties, behind_properties)
        } else {
            (self.application.range().start, self.application.range().end)
        };
        (self.bytes.slice(bare..before), self.bytes.slice(behind..))
    }

    /// Bytes of what selectors can see.
    #[must_use]
    pub const fn selectable_bytes(&self) -> u32 {
        (self.properties.end - self.properties.start) + (self.application.end - self.application.start)
    }

    /// One message annotation.
    #[must_use]
    pub fn annotation(&self, key: &str) -> Option<ValueRef<'_>> {
        find_in_map(self.annotations()?, key)
    }

    /// Whether an annotation says that its `to` is a topic, as that of a JMS client does.
    #[must_use]
    pub fn is_to_topic(&self) -> bool {
        self.annotation(annotations::KIND).and_then(annotations::kind) == Some(Kind::Topic)
    }

    /// One application property.
    #[must_use]
    pub fn application_property(&self, key: &str) -> Option<ValueRef<'_>> {
        if self.application.is_empty() {
            return None;
        }
        find_in_map(self.application.of(&self.bytes), key)
    }

    /// `user-id`, as its sender wrote it.
    #[must_use]
    pub fn user_id(&self) -> Option<&[u8]> {
        PropertiesRef::parse(self.properties.of(&self.bytes)).ok()?.user_id()
    }

    /// The same as `JMSXUserID`: if it is a text, and not empty.
    #[must_use]
    pub fn user_name(&self) -> Option<&str> {
        str::from_utf8(self.user_id()?).ok().filter(|name| !name.is_empty())
    }

    /// `message-id`.
    #[must_use]
    pub fn message_id(&self) -> Option<ValueRef<'_>> {
        if self.properties.is_empty() {
            return None;
        }
        // The history asks for it at each delivery, and it is the first field.
        let mut reader = Reader::new(self.properties.of(&self.bytes));
        reader.descriptor().ok()?;
        let (mut fields, _) = reader.list().ok().filter(|(_, count)| *count > 0)?;
        ValueRef::read(&mut fields).ok().filter(|id| !matches!(id, ValueRef::Null))
    }

    /// `correlation-id`.
    #[must_use]
    pub fn correlation_id(&self) -> Option<ValueRef<'_>> {
        self.properties()?.correlation_id()
    }

    /// `to`.
    #[must_use]
    pub fn to(&self) -> Option<&str> {
        self.properties()?.to()
    }

    /// `reply-to`.
    #[must_use]
    pub fn reply_to(&self) -> Option<&str> {
        self.properties()?.reply_to()
    }

    /// The properties section, as owned values; the default if there is none.
    ///
    /// # Errors
    /// When it does not decode.
    pub fn owned_properties(&self) -> Result<Properties, DecodeError> {
        if self.properties.is_empty() {
            return Ok(Properties::default());
        }
        decode_composite(&mut Reader::new(self.properties.of(&self.bytes)))
    }

    /// The same message with another `reply-to`.
    ///
    /// # Errors
    /// When the properties section does not decode.
    pub fn with_reply_to(&self, address: &str) -> Result<Self, DecodeError> {
        self.with_properties(address.len(), |properties| properties.reply_to = Some(address.to_owned()))
    }

    /// The same message with another `correlation-id`.
    ///
    /// # Errors
    /// When the properties section does not decode.
    pub fn with_correlation_id(&self, id: MessageId) -> Result<Self, DecodeError> {
        self.with_properties(32, |properties| properties.correlation_id = Some(id))
    }

    /// The message with this content type; `None` if it has one, or its body is no data section.
    #[must_use]
    pub fn labelled(&self, content_type: &Symbol) -> Option<Self> {
        const DATA: [u8; 3] = [0x00, 0x53, 0x75];
        if !self.body().starts_with(&DATA) || self.owned_properties().ok()?.content_type.is_some() {
            return None;
        }
        let label = |properties: &mut Properties| properties.content_type = Some(content_type.clone());
        self.with_properties(content_type.as_str().len(), label).ok()
    }

    /// The same message with a changed properties section, which grows by about `further` bytes.
    ///
    /// # Errors
    /// When that section does not decode.
    pub fn with_properties(
        &self,
        further: usize,
        change: impl FnOnce(&mut Properties),
    ) -> Result<Self, DecodeError> {
        let place = match self.properties.is_empty() {
            true => self.annotations as usize..self.annotations as usize,
            false => self.properties.range(),
        };
        let mut properties = self.owned_properties()?;
        change(&mut properties);
        let mut out = BytesMut::with_capacity(self.len() + further + 8);
        out.extend_from_slice(&self.bytes[..place.start]);
        properties.encode(&mut out);
        out.extend_from_slice(&self.bytes[place.end..]);
        Self::from_stored(out.freeze(), self.annotations)
    }

    /// The bytes of the body: of data sections, or of one binary value or text. `None` for any other body.
    #[must_use]
    pub fn data(&self) -> Option<Vec<u8>> {
        let mut reader = Reader::new(self.body());
        let mut data = Vec::new();
        while !reader.is_at_end() {
            reader.descriptor().ok()?;
            match ValueRef::read(&mut reader).ok()? {
                ValueRef::Binary(bytes) => data.extend_from_slice(bytes),
                ValueRef::Text(text) => data.extend_from_slice(text.as_bytes()),
                // A message without a body.
                ValueRef::Null => {}
                _ => return None,
            }
        }
        Some(data)
    }

    /// The same message with these bytes as body. A footer goes: it may have been a checksum.
    ///
    /// # Errors
    /// When the sections do not scan.
    pub fn with_data(&self, data: Vec<u8>) -> Result<Self, DecodeError> {
        let end = if self.body.is_empty() { self.bytes.len() } else { self.body.range().start };
        let mut out = BytesMut::with_capacity(end + data.len() + 16);
        // JMS clients read the kind of the body there: a text would be no text any more.
        match self.annotations().filter(|section| find_in_map(section, JMS_TYPE).is_some()) {
            Some(section) => {
                write_message_annotations(&mut out, Some(section), [(JMS_TYPE, Value::Byte(JMS_BYTES))])?;
            }
            None => out.extend_from_slice(self.annotations().unwrap_or_default()),
        }
        let annotations = u32::try_from(out.len()).unwrap_or(u32::MAX);
        out.extend_from_slice(&self.bytes[self.annotations as usize..end]);
        Body::Data(vec![data.into()]).encode(&mut out);
        Self::from_stored(out.freeze(), annotations)
    }

    /// `subject`.
    #[must_use]
    pub fn subject(&self) -> Option<ValueRef<'_>> {
        self.properties()?.subject().map(ValueRef::Text)
    }

    /// Whether it came over OpenWire, and no schedule repeats it under the same id.
    #[must_use]
    pub fn is_single_of_openwire(&self) -> bool {
        const REPEATED: u64 = 2;
        let flags = self
            .annotations()
            .and_then(|all| postroad_amqp_codec::message::find_in_map(all, "x-opt-openwire"));
        matches!(flags, Some(ValueRef::Uint(flags)) if flags & REPEATED == 0)
    }

    /// `creation-time`.
    #[must_use]
    pub fn creation_time(&self) -> Option<ValueRef<'_>> {
        self.properties()?.creation_time().map(ValueRef::Timestamp)
    }

    /// Whether it has an `absolute-expiry-time`.
    #[must_use]
    pub fn has_absolute_expiry(&self) -> bool {
        self.properties().and_then(|properties| properties.absolute_expiry_time()).is_some_and(|at| at > 0)
    }

    /// `group-id`.
    #[must_use]
    pub fn group_id(&self) -> Option<ValueRef<'_>> {
        /// Where it stands among the properties (part 3, section 3.2.4).
        const PLACE: u32 = 10;
        if self.properties.is_empty() {
            return None;
        }
        // Each delivery from a queue asks for it, and the properties of most messages end before it.
        let mut reader = Reader::new(self.properties.of(&self.bytes));
        reader.descriptor().ok()?;
        if reader.list().ok()?.1 <= PLACE {
            return None;
        }
        self.group().map(ValueRef::Text)
    }

    /// `group-id` as text.
    #[must_use]
    pub fn group(&self) -> Option<&str> {
        self.properties()?.group_id()
    }

    /// Whether it has no properties but `message-id`, `user-id` and `to`, and none of an application.
    #[must_use]
    pub fn has_only_id_and_address(&self) -> bool {
        let mut reader = Reader::new(self.properties.of(&self.bytes));
        self.application.is_empty()
            && reader.descriptor().and_then(|_| reader.list()).is_ok_and(|(_, count)| count <= 3)
    }

    /// `group-sequence`.
    #[must_use]
    pub fn group_sequence(&self) -> Option<u32> {
        self.properties()?.group_sequence()
    }

    fn properties(&self) -> Option<PropertiesRef<'_>> {
        if self.properties.is_empty() {
            return None;
        }
        PropertiesRef::parse(self.properties.of(&self.bytes)).ok()
    }

    /// The same message with an application property added or replaced.
    ///
    /// # Errors
    /// Its properties can't be decoded.
    pub fn with_application_property(&self, name: &'static str, value: Value) -> Result<Self, DecodeError> {
        let (before, after) = self.around_application_properties();
        let mut out = BytesMut::with_capacity(self.len() + 48);
        out.extend_from_slice(self.annotations().unwrap_or_default());
        out.extend_from_slice(&before);
        let own = Some(self.application_properties()).filter(|section| !section.is_empty());
        write_application_properties(&mut out, own, [(name, value)])?;
        out.extend_from_slice(&after);
        Self::from_stored(out.freeze(), self.annotations_len())
    }
}

/// A message that came in, and what the broker reads of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incoming {
    /// The message, in an allocation of its own.
    pub message: Message,
    /// Header: asked to be kept.
    pub durable: bool,
    /// Header: 0 to 9, default 4.
    pub priority: u8,
    /// Header: milliseconds of life.
    pub ttl_ms: Option<u32>,
    /// Properties: end of life, milliseconds since 1970.
    pub absolute_expiry: Option<u64>,
    /// Properties: the address, for an anonymous producer.
    pub to: Option<String>,
    /// The kind of `to`, as `x-opt-jms-dest` gives it (ADR-6).
    pub to_kind: Option<Kind>,
    /// Properties: the message-id as text, or the duplicate id behind [`DUPLICATE_ID`].
    pub message_id: Option<String>,
    /// Annotations or properties: when it is to be delivered at the earliest (QU-8).
    pub delay: Option<Delay>,
    /// It is delivered again and again (OW-18). Only a protocol adapter sets this.
    pub repeat: Option<Box<annotations::Repeat>>,
    /// Annotations or properties: it is to be kept for those who subscribe later (RP-2).
    pub retain: bool,
    /// Annotations and application properties: the reports that its sender wants (RPT-1).
    pub report: ReportOptions,
    /// Its sender waits for no answer, so it is a dead letter if it is refused (RES-10).
    pub is_unanswered: bool,
    /// Its sender has named no kind. The queue in `to` is a topic if only a topic has that name (ADR-6).
    pub may_mean_topic: bool,
    /// Some parts of it are [`ineffective`].
    pub has_ineffective: bool,
    /// For a message with [`annotations::IMPORT`]: its annotations section as it was sent.
    pub import: Option<Box<Bytes>>,
}

/// The highest priority. A higher one counts as this (QU-7).
pub const MAX_PRIORITY: u8 = 9;
/// Bytes that a message may have besides its body. They are read where the message arrives, while others wait.
const MAX_BESIDES_BODY: usize = 1 << 20;

impl Incoming {
    /// Reads a message as a client sent it. The broker's own annotations are taken out, header and delivery
    /// annotations end here. The body is not looked into.
    ///
    /// # Errors
    /// `BAD_MESSAGE` where the sections do not parse, or stand where they do not belong, or hold annotations or
    /// properties whose keys or values have types that AMQP does not allow there (part 3, sections 3.2.5 and 3.2.10), or
    /// a delivery time that is none (QU-8), or ask for unknown reports (RPT-1). `MSG_TOO_BIG` where more than 1 MiB stands besides the body. `NOT_SUPPORTED` where it asks for repeated deliveries (QU-10).
    pub fn parse(sent: &[u8]) -> Result<Self, Refusal> {
        if sent.is_empty() {
            let text = "the message is empty: a body section is required";
            return Err(Refusal::new(Code::BadMessage, "message", text));
        }
        let sections = Sections::scan(sent).map_err(bad_message)?;
        Self::read(sent, None, &sections, false)
    }

    /// As [`Incoming::parse`], for bytes that are the message's own: they are kept instead of copied where that is
    /// possible.
    ///
    /// # Errors
    /// As [`Incoming::parse`].
    pub fn parse_owned(sent: &Bytes) -> Result<Self, Refusal> {
        if sent.is_empty() {
            return Self::parse(sent);
        }
        let sections = Sections::scan(sent).map_err(bad_message)?;
        Self::read(sent, Some(sent), &sections, false)
    }

    /// Reads a message as a neighbour broker sent it, which may set all annotations. With it comes its delivery-annotations
    /// section, empty if there is none: that is for this broker alone. `own` is `sent` again if the bytes are the message's own,
    /// as for [`Incoming::parse_owned`].
    ///
    /// # Errors
    /// As [`Incoming::parse`].
    pub fn from_neighbour<'a>(sent: &'a [u8], own: Option<&Bytes>) -> Result<(Self, &'a [u8]), Refusal> {
        let sections = Sections::scan(sent).map_err(bad_message)?;
        let incoming = Self::read(sent, own, &sections, true)?;
        Ok((incoming, sections.delivery_annotations.map_or(&[], |span| span.of(sent))))
    }

    /// Why the first part of a message makes all of it no message, as far as that can be seen.
    ///
    /// # Errors
    /// `BAD_MESSAGE`.
    pub fn check_first_part(first: &[u8]) -> Result<(), Refusal> {
        Sections::scan_head(first).map(|_| ()).map_err(bad_message)
    }

    /// Makes the time to live count from the end of a delay (QU-9). Clients check the expiry time in the message, so that moves too,
    /// and the timestamp with it.
    ///
    /// # Errors
    /// `BAD_MESSAGE` if the properties section does not decode.
    #[cold]
    pub fn postpone_expiry(&mut self, delay_ms: u64, now: u64) -> Result<(), Refusal> {
        let absolute = self.absolute_expiry.filter(|&at| at > 0);
        if absolute.is_some() {
            let postpone = |properties: &mut Properties| {
                for time in properties.absolute_expiry_time.iter_mut().chain(&mut properties.creation_time) {
                    time.0 = time.0.saturating_add_unsigned(delay_ms);
                }
            };
            self.message = self.message.with_properties(0, postpone).map_err(bad_message)?;
        }
        let relative = self.ttl_ms.take().filter(|&ms| ms > 0).map(|ms| now.saturating_add(ms.into()));
        self.absolute_expiry =
            absolute.into_iter().chain(relative).min().map(|at| at.saturating_add(delay_ms));
        Ok(())
    }

    /// `trusted` senders may set annotations that are the broker's.
    fn read(sent: &[u8], own: Option<&Bytes>, sections: &Sections, trusted: bool) -> Result<Self, Refusal> {
        let besides = sent.len() - sections.body.map_or(0, |body| body.of(sent).len());
        if besides > MAX_BESIDES_BODY && !trusted {
            let text = format!(
                "the message's annotations and properties total {besides} bytes, but the limit is {MAX_BESIDES_BODY}: move \
                 data into the body"
            );
            return Err(Refusal::new(Code::MsgTooBig, "message", text));
        }
        let Asks { may_retain, asks_for_reports, has_delay, is_of_artemis, is_doubtful } =
            check_maps(sent, sections, trusted)?;
        let header = match sections.header {
            Some(span) => Header::read(sent, span).map_err(bad_message)?,
            None => Header::default(),
        };
        let annotations = sections.message_annotations.map_or(&[][..], |span| span.of(sent));
        let noted = annotations::note(annotations)?;
        let Noted { to_kind, delay, .. } = noted;
        let is_forged = noted.is_forged && !trusted;
        let message = store_form(sent, own, sections, annotations, is_forged).map_err(bad_message)?;
        let properties = match sections.properties {
            Some(span) => Some(PropertiesRef::parse(span.of(sent)).map_err(bad_message)?),
            None => None,
        };
        // At a neighbour the message has waited already.
        let delay = if has_delay && !trusted { delay.or(delay_of(&message)?) } else { delay };
        let (duplicate_id, time) =
            if is_of_artemis && !trusted { of_artemis(&message) } else { (None, None) };
        let delay = delay.or(time);
        let expiry = properties.as_ref().and_then(PropertiesRef::absolute_expiry_time);
        let message_id = properties.as_ref().and_then(PropertiesRef::message_id);
        let retain = noted.retain || (may_retain && has_retain_property(&message));
        // A neighbour says beside the message which reports are still wanted.
        let asks_for_reports = (asks_for_reports || noted.asks_for_reports) && !trusted;
        let report = if asks_for_reports { ReportOptions::of(&message)? } else { ReportOptions::default() };
        let is_doubtful = is_doubtful || noted.is_doubtful || may_retain || header.priority > MAX_PRIORITY;
        Ok(Self {
            has_ineffective: is_doubtful
                && !trusted
                && ineffective::of_message(&message, header.priority).next().is_some(),
            message,
            durable: header.durable,
            priority: header.priority,
            ttl_ms: header.ttl,
            absolute_expiry: expiry.and_then(|at| u64::try_from(at).ok()),
            to: properties.as_ref().and_then(PropertiesRef::to).map(str::to_owned),
            to_kind,
            message_id: duplicate_id.or_else(|| message_id.map(id_key)),
            delay,
            repeat: None,
            retain,
            report,
            is_unanswered: false,
            may_mean_topic: false,
            import: if is_forged { import_section(annotations) } else { None },
        })
    }
}

#[cold]
fn import_section(section: &[u8]) -> Option<Box<Bytes>> {
    find_in_map(section, annotations::IMPORT).map(|_| Box::new(Bytes::copy_from_slice(section)))
}

/// A message whose sections are none.
#[allow(clippy::needless_pass_by_value)] // as what `map_err` hands on
#[must_use]
pub fn bad_message(error: DecodeError) -> Refusal {
    let text = format!("failed to decode the message as AMQP 1.0 sections: {error}");
    Refusal::new(Code::BadMessage, "message", text)
}

/// Checks what consumers will read of the message besides its body.
fn check_maps(sent: &[u8], sections: &Sections, from_neighbour: bool) -> Result<Asks, Refusal> {
    // The link reads the delivery annotations of a neighbour itself, and they end there.
    let delivery = sections.delivery_annotations.filter(|_| !from_neighbour);
    let check =
        |section: Option<Span>| section.map_or(Ok(()), |it| check_annotations(sent, it).map_err(bad_message));
    check(delivery)?;
    check(sections.message_annotations)?;
    check(sections.footer)?;
    let Some(section) = sections.application_properties else { return Ok(Asks::default()) };
    Asks::read(sent, section)
}

/// The bytes that are kept: allowed annotations, then everything behind them.
fn store_form(
    sent: &[u8],
    own: Option<&Bytes>,
    sections: &Sections,
    annotations: &[u8],
    is_forged: bool,
) -> Result<Message, DecodeError> {
    let bare = sections.bare_message().start;
    let bare_at = bare as usize;
    // The annotations stand right before the bare message.
    let cut_off = bare_at.saturating_sub(annotations.len());
    // A slice keeps the whole buffer, and no budget counts the part that is cut off.
    if let Some(own) = own.filter(|own| !is_forged && cut_off <= 64 + own.len() / 16) {
        let kept = own.slice(cut_off.min(own.len())..);
        return Ok(Message::laid_out(kept, annotations.len(), sections, bare));
    }
    let behind = sent.get(bare_at..).unwrap_or_default();
    let mut bytes = Vec::with_capacity(annotations.len() + behind.len());
    if is_forged {
        annotations::keep_allowed(annotations, &mut bytes)?;
    } else {
        bytes.extend_from_slice(annotations);
    }
    let length = bytes.len();
    bytes.extend_from_slice(behind);
    Ok(Message::laid_out(bytes.into(), length, sections, bare))
}

/// Two texts as one, for the way of each message: `concat` is not inlined, and slower.
#[inline]
#[must_use]
pub fn prefixed(prefix: &str, text: &str) -> String {
    let mut both = String::with_capacity(prefix.len() + text.len());
    both.push_str(prefix);
    both.push_str(text);
    both
}

/// A message-id as text that is equal exactly for equal ids of one type.
#[must_use]
pub fn id_key(id: ValueRef<'_>) -> String {
    match id {
        ValueRef::Text(text) | ValueRef::Symbol(text) => text.to_owned(),
        ValueRef::Uint(number) => format!("ulong:{number}"),
        ValueRef::Uuid(bytes) => {
            prefixed("uuid:", uuid::Uuid::from_bytes(bytes).hyphenated().encode_lower(&mut [0; 36]))
        }
        ValueRef::Binary(bytes) => {
            let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
            "binary:".chars().chain(digits.filter_map(|digit| char::from_digit(digit.into(), 16))).collect()
        }
        other => format!("{other:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::properties::{DELAY, REPEATS};
    use postroad_amqp_codec::message::Message as Whole;
    use postroad_amqp_codec::{Map, Symbol, Value};

    fn encode(message: &Whole) -> Vec<u8> {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        bytes
    }

    fn annotated(entries: &[(&'static str, Value)]) -> Whole {
        let mut map = Map::default();
        for (key, value) in entries {
            map.0.push((Value::Symbol(Symbol::from_static(key)), value.clone()));
        }
        let properties = Properties { to: Some("orders".into()), ..Properties::default() };
        Whole {
            header: Some(Header { durable: true, priority: 7, ttl: Some(5), ..Header::default() }),
            message_annotations: Some(map),
            properties: Some(properties),
            body: Body::Value(Value::String("hello".into())),
            ..Whole::default()
        }
    }

    #[test]
    fn a_client_cannot_forge_what_is_the_brokers() {
        let sent = annotated(&[
            ("x-opt-postroad-origin", Value::Ulong(1)),
            ("x-opt-jms-dest", Value::Byte(1)),
            ("x-opt-postroad-report", Value::String("discard".into())),
        ]);
        let incoming = Incoming::parse(&encode(&sent)).unwrap();
        let kept = incoming.message.annotations().unwrap();
        assert_eq!(find_in_map(kept, "x-opt-postroad-origin"), None);
        assert_eq!(find_in_map(kept, "x-opt-postroad-report"), Some(ValueRef::Text("discard")));
        assert_eq!(incoming.to_kind, Some(Kind::Topic));
        assert_eq!(Incoming::parse_owned(&encode(&sent).into()).unwrap(), incoming);
        postroad_testkit::proves("ENV-3");
    }

    #[test]
    fn a_neighbour_sets_the_brokers_annotations_and_has_some_for_this_one_alone() {
        let mut sent = annotated(&[("x-opt-postroad-origin", Value::Ulong(1))]);
        let mut own = Map::default();
        own.0.push((Value::Symbol(Symbol::from_static("x")), Value::Ulong(7)));
        sent.delivery_annotations = Some(own);
        let encoded = Bytes::from(encode(&sent));
        for own in [None, Some(&encoded)] {
            let (incoming, delivery) = Incoming::from_neighbour(&encoded, own).unwrap();
            let kept = incoming.message.annotations().unwrap();
            assert_eq!(find_in_map(kept, "x-opt-postroad-origin"), Some(ValueRef::Uint(1)));
            assert_eq!(find_in_map(delivery, "x"), Some(ValueRef::Uint(7)));
        }
        sent.delivery_annotations = None;
        assert!(Incoming::from_neighbour(&encode(&sent), None).unwrap().1.is_empty());
    }

    #[test]
    fn what_is_large_belongs_into_the_body() {
        let text = "x".repeat(MAX_BESIDES_BODY);
        let sent = annotated(&[("a", Value::String(text.clone()))]);
        assert_eq!(Incoming::parse(&encode(&sent)).unwrap_err().code, Code::MsgTooBig);
        let sent = Whole { body: Body::Value(Value::String(text)), ..annotated(&[]) };
        assert!(Incoming::parse(&encode(&sent)).is_ok());
    }

    #[test]
    fn header_facts_are_read_and_the_bare_message_is_kept_to_the_byte() {
        let sent = annotated(&[("a", Value::Byte(1))]);
        let encoded = encode(&sent);
        let incoming = Incoming::parse(&encoded).unwrap();
        assert!(incoming.durable);
        assert_eq!((incoming.priority, incoming.ttl_ms), (7, Some(5)));
        assert_eq!(incoming.to.as_deref(), Some("orders"));
        let bare = incoming.message.bare();
        assert!(encoded.ends_with(&bare) && !bare.is_empty());
        let again =
            Message::from_stored(incoming.message.bytes().clone(), incoming.message.annotations_len());
        assert_eq!(again.unwrap(), incoming.message);
        let own = Bytes::from(encoded);
        assert_eq!(Incoming::parse_owned(&own).unwrap(), incoming);
    }

    #[test]
    fn another_reply_to_changes_nothing_else() {
        let mut whole = annotated(&[("a", Value::Byte(1))]);
        whole.properties.as_mut().unwrap().reply_to = Some("REPLY".into());
        let message = Incoming::parse(&encode(&whole)).unwrap().message;
        assert_eq!(message.reply_to(), Some("REPLY"));
        let moved = message.with_reply_to("REPLY@munich").unwrap();
        whole.properties.as_mut().unwrap().reply_to = Some("REPLY@munich".into());
        assert_eq!(moved, Incoming::parse(&encode(&whole)).unwrap().message);
    }

    #[test]
    fn a_bare_message_is_parted_where_application_properties_stand() {
        let mut whole = annotated(&[("a", Value::Byte(1))]);
        let without = Incoming::parse(&encode(&whole)).unwrap().message;
        let mut map = Map::default();
        map.0.push(("k".into(), "v".into()));
        whole.application_properties = Some(map);
        let with = Incoming::parse(&encode(&whole)).unwrap().message;
        let (before, behind) = without.around_application_properties();
        assert_eq!([&before[..], &behind].concat(), without.bare());
        assert_eq!(with.around_application_properties(), (before, behind.clone()));
        assert_eq!(behind, without.body());
        whole.properties = None;
        let bare = Incoming::parse(&encode(&whole)).unwrap().message;
        assert_eq!(bare.around_application_properties(), (Bytes::new(), behind));
    }

    /// A message with these sections before a small body, and why it is refused.
    fn refusal(sections: &[&[u8]]) -> String {
        let mut sent = sections.concat();
        sent.extend_from_slice(b"\x00\x53\x77\xa1\x01x");
        let refusal = Incoming::parse(&sent).unwrap_err();
        assert_eq!(refusal.code, Code::BadMessage);
        refusal.message
    }

    #[test]
    fn annotations_have_symbols_or_numbers_as_keys() {
        let string_key = b"\xc1\x06\x02\xa1\x01k\xa1\x00";
        for section in [b"\x00\x53\x71", b"\x00\x53\x72"] {
            let said = refusal(&[section, string_key]);
            assert!(said.contains("at byte 6: expected an annotation's key: symbol or ulong"), "{said}");
        }
        let mut footed = b"\x00\x53\x77\x40\x00\x53\x78".to_vec();
        footed.extend_from_slice(string_key);
        assert_eq!(Incoming::parse(&footed).unwrap_err().code, Code::BadMessage);
        // A key that is no ASCII, a value that is no UTF-8, a list cut short, more entries than there is room for.
        for map in [
            &b"\xc1\x05\x02\xa3\x01\xff\x40"[..],
            b"\xc1\x07\x02\xa3\x01k\xa1\x01\xff",
            b"\xc1\x08\x02\xa3\x01k\xc0\x02\x05\x40",
            b"\xc1\x05\x04\xa3\x01k\x40",
            b"\xc1\x06\x02\xa3\x01k\x40\x40",
        ] {
            refusal(&[b"\x00\x53\x72", map]);
        }
        let good = b"\x00\x53\x72\xc1\x07\x04\xa3\x01k\x40\x44\x45\x00\x53\x77\x40";
        assert!(Incoming::parse(good).is_ok());
    }

    #[test]
    fn properties_have_strings_as_keys_and_simple_values() {
        for map in [
            // A symbol as key; a list, a map, an array, a described list as value; a text that is no UTF-8.
            &b"\xc1\x05\x02\xa3\x01k\x40"[..],
            b"\xc1\x05\x02\xa1\x01k\x45",
            b"\xc1\x07\x02\xa1\x01k\xc1\x01\x00",
            b"\xc1\x08\x02\xa1\x01k\xe0\x02\x00\x40",
            b"\xc1\x08\x02\xa1\x01k\x00\xa3\x01d\x45",
            b"\xc1\x07\x02\xa1\x01k\xa1\x01\xff",
        ] {
            refusal(&[b"\x00\x53\x74", map]);
        }
        let described = b"\x00\x53\x74\xc1\x09\x02\xa1\x01k\x00\xa3\x01d\x41\x00\x53\x77\x40";
        assert!(Incoming::parse(described).is_ok());
    }

    #[test]
    fn the_delay_of_activemq_is_a_property() {
        let sent = |value: Value| {
            let mut sent = annotated(&[]);
            sent.application_properties.get_or_insert_default().insert(DELAY, value);
            encode(&sent)
        };
        let delay = |value| Incoming::parse(&sent(value)).map(|incoming| incoming.delay).map_err(|r| r.code);
        for value in [Value::Long(500), Value::Int(500), Value::String("500".into())] {
            assert_eq!(delay(value), Ok(Some(Delay::For(500))));
        }
        assert_eq!(delay(Value::Long(0)), Ok(None));
        for value in [Value::Long(-1), Value::String("soon".into())] {
            assert_eq!(delay(value), Err(Code::BadMessage));
        }
        assert_eq!(Incoming::from_neighbour(&sent(Value::Long(500)), None).unwrap().0.delay, None);
    }

    #[test]
    fn what_asks_for_repeated_deliveries_is_refused() {
        let with = |name: &str| {
            let mut sent = annotated(&[]);
            let mut properties = Map::default();
            properties.insert("AMQ_SCHEDULED_DELAY", 5_i64);
            properties.insert(name, 3_i32);
            sent.application_properties = Some(properties);
            Incoming::parse(&encode(&sent))
        };
        for name in REPEATS {
            let refusal = with(name).unwrap_err();
            assert_eq!((refusal.code, refusal.object.as_str()), (Code::NotSupported, name));
        }
        assert!(with("AMQ_SCHEDULED_REPEATS").is_ok());
    }

    #[test]
    fn sections_stand_in_their_order_and_once() {
        let (header, annotations) = (b"\x00\x53\x70\x45", b"\x00\x53\x72\xc1\x01\x00");
        assert!(refusal(&[annotations, header]).contains("is out of order"));
        assert!(refusal(&[annotations, annotations]).contains("is out of order"));
        assert!(refusal(&[header, b"\x00\x53\x69\x45"]).contains("a message section"));
        assert!(refusal(&[b"\x00\x53\x77\x40"]).contains("is out of order"));
    }

    #[test]
    fn long_delivery_annotations_are_not_kept_in_memory() {
        let mut sent = Vec::new();
        postroad_amqp_codec::message::write_delivery_annotations(&mut sent, [("x-opt-a", "a".repeat(9_000))]);
        sent.extend_from_slice(b"\x00\x53\x77\x40");
        let own = Bytes::from(sent);
        let incoming = Incoming::parse_owned(&own).unwrap();
        assert!(own.is_unique() && incoming.message.len() == 4);
    }

    #[test]
    fn what_is_no_message_is_refused() {
        assert_eq!(Incoming::parse(b"no message").unwrap_err().code, Code::BadMessage);
        assert_eq!(Incoming::parse(b"").unwrap_err().code, Code::BadMessage);
        assert_eq!(Incoming::parse_owned(&Bytes::new()).unwrap_err().code, Code::BadMessage);
    }
}
