//! Reports: what the sender of a message wants to hear of it (RPT-1, RPT-2).

use crate::message::Message;
use crate::name::shorten;
use crate::refusal::{Code, Refusal};
use postroad_amqp_codec::message::ValueRef;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The annotation with which a message asks for reports.
pub(crate) const ANNOTATION: &str = "x-opt-postroad-report";
/// The application property that does the same, for clients that can't set annotations.
pub(crate) const PROPERTY: &str = "postroad_report";
/// Prefix of the properties of IBM MQ's JMS client.
pub(crate) const MQ_PREFIX: &str = "JMS_IBM_Report_";

/// The options in words, with the property of IBM MQ's JMS client that sets each; empty if there is none.
const FLAGS: [(&str, &str, u32); 6] = [
    ("pan", "PAN", 0x0000_0001),
    ("nan", "NAN", 0x0000_0002),
    ("pass-correl-id", "Pass_Correl_ID", 0x0000_0040),
    ("pass-msg-id", "Pass_Msg_ID", 0x0000_0080),
    ("pass-discard-and-expiry", "", 0x0000_4000),
    ("discard", "Discard_Msg", 0x0800_0000),
];

/// Set by the broker: the sender may not send to the reply-to, so nobody returns the message there.
const NOT_RETURNED: u32 = 0x8000_0000;
/// Set by the broker: a consumer may have had the message before a restart, at another broker or in another queue (AK-10).
const MAYBE_SENT: u32 = 0x4000_0000;
/// Set by the broker: two bits for the [`CopyMark`].
const COPY_MARK: u32 = 0x3000_0000;

/// The mark that tells whether a message is a copy, or has been copied by its queue (QU-24).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum CopyMark {
    /// The next queue with `copy_to` copies it.
    Uncopied = 0,
    /// It is a copy, so no queue copies it.
    IsCopy = 0x1000_0000,
    /// Its queue has copied it, here or at the broker that forwarded it.
    Copied = 0x2000_0000,
    /// A dead letter that its queue had copied. Any other queue copies it.
    CopiedBeforeFailure = 0x3000_0000,
}

impl CopyMark {
    /// Whether a queue with `copy_to` copies such a message.
    #[must_use]
    pub const fn needs_copy(self) -> bool {
        matches!(self, Self::Uncopied | Self::CopiedBeforeFailure)
    }
}

/// Which reports the sender of a message asked for. The number has the bits of IBM MQ's report options.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReportOptions(u32);

/// The subject of a report. Each has three bits: asked for, with the beginning of the message, with all of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportOn {
    /// The message could not be delivered after its first broker had accepted it (RPT-4).
    Exception,
    /// Its time to live was over.
    Expiration,
    /// The message was stored at its destination.
    Arrival,
    /// A consumer took it.
    Delivery,
}

/// How much of the message a report returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReportContent {
    /// Nothing.
    Nothing,
    /// The first 100 bytes.
    Beginning,
    /// All of it.
    Whole,
}

impl ReportOn {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Exception, Self::Expiration, Self::Arrival, Self::Delivery];

    const fn word(self) -> &'static str {
        match self {
            Self::Exception => "exception",
            Self::Expiration => "expiration",
            Self::Arrival => "coa",
            Self::Delivery => "cod",
        }
    }

    const fn mq_property(self) -> &'static str {
        match self {
            Self::Exception => "Exception",
            Self::Expiration => "Expiration",
            Self::Arrival => "COA",
            Self::Delivery => "COD",
        }
    }

    const fn shift(self) -> u32 {
        match self {
            Self::Exception => 24,
            Self::Expiration => 21,
            Self::Arrival => 8,
            Self::Delivery => 11,
        }
    }
}

impl ReportOptions {
    /// The options with these bits; unknown ones are left out.
    #[must_use]
    pub const fn from_bits(bits: u32) -> Self {
        Self(bits & (Self::known() | NOT_RETURNED))
    }

    /// The same for the bits that a peer broker sends, which may have all of a broker's marks.
    #[must_use]
    pub const fn from_peer(bits: u32) -> Self {
        Self(bits & (Self::known() | NOT_RETURNED | MAYBE_SENT | COPY_MARK))
    }

    /// The number.
    #[must_use]
    pub const fn bits(self) -> u32 {
        self.0
    }

    const fn known() -> u32 {
        0x0fe0_7fc3
    }

    /// Whether nothing was asked for.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether a report is wanted, and what it returns.
    #[must_use]
    pub const fn asks(self, on: ReportOn) -> Option<ReportContent> {
        match (self.0 >> on.shift()) & 7 {
            0 => None,
            1 => Some(ReportContent::Nothing),
            2 | 3 => Some(ReportContent::Beginning),
            _ => Some(ReportContent::Whole),
        }
    }

    /// The same without one kind of report.
    #[must_use]
    pub const fn without(self, on: ReportOn) -> Self {
        Self(self.0 & !(7 << on.shift()))
    }

    /// An exception report with the whole message, besides what was asked for (RPT-4).
    #[must_use]
    pub const fn returning(self) -> Self {
        Self(self.0 | 7 << ReportOn::Exception.shift())
    }

    /// The same for a message that is not to be returned, because its sender lacks the right to send to its reply-to.
    #[must_use]
    pub const fn not_returned(self) -> Self {
        Self(self.0 | NOT_RETURNED)
    }

    /// The same with or without the mark of a message that a consumer may have had before a restart.
    #[must_use]
    pub const fn with_maybe_sent(self, maybe_sent: bool) -> Self {
        Self(if maybe_sent { self.0 | MAYBE_SENT } else { self.0 & !MAYBE_SENT })
    }

    /// Whether the message has that mark.
    #[must_use]
    pub const fn is_maybe_sent(self) -> bool {
        self.0 & MAYBE_SENT != 0
    }

    /// The same with another copy mark.
    #[must_use]
    pub const fn with_copy_mark(self, mark: CopyMark) -> Self {
        Self(self.0 & !COPY_MARK | mark as u32)
    }

    /// The message's copy mark.
    #[must_use]
    pub const fn copy_mark(self) -> CopyMark {
        match (self.0 & COPY_MARK) >> COPY_MARK.trailing_zeros() {
            0 => CopyMark::Uncopied,
            1 => CopyMark::IsCopy,
            2 => CopyMark::Copied,
            _ => CopyMark::CopiedBeforeFailure,
        }
    }

    /// The same for a message that becomes a dead letter.
    #[must_use]
    pub const fn dead_lettered(self) -> Self {
        match self.copy_mark() {
            CopyMark::Copied => self.with_copy_mark(CopyMark::CopiedBeforeFailure),
            CopyMark::CopiedBeforeFailure => self.with_copy_mark(CopyMark::Uncopied),
            CopyMark::Uncopied | CopyMark::IsCopy => self,
        }
    }

    /// The same for a message that is moved. `is_retry`: a dead letter returns to the queue where it failed.
    #[must_use]
    pub const fn moved(self, is_retry: bool) -> Self {
        match self.copy_mark() {
            CopyMark::IsCopy => self,
            CopyMark::CopiedBeforeFailure if is_retry => self.with_copy_mark(CopyMark::Copied),
            _ => self.with_copy_mark(CopyMark::Uncopied),
        }
    }

    /// What the broker has noted, for a copy that causes no reports.
    #[must_use]
    pub const fn only_marks(self) -> Self {
        Self(self.0 & (NOT_RETURNED | COPY_MARK))
    }

    /// Whether the message may go back to its reply-to.
    #[must_use]
    pub const fn may_return(self) -> bool {
        self.0 & NOT_RETURNED == 0
    }

    /// Whether reports are asked for, which need an address to go to (RPT-3).
    #[must_use]
    pub fn needs_reply_to(self) -> bool {
        self.0 & 3 != 0 || ReportOn::ALL.into_iter().any(|on| self.asks(on).is_some())
    }

    /// Whether a command gets its answer: always, unless `pan` asks only for those of success, or `nan` only for those of failure.
    #[must_use]
    pub const fn wants_answer(self, some_done: bool, some_failed: bool) -> bool {
        match self.0 & 3 {
            1 => some_done,
            2 => some_failed,
            _ => true,
        }
    }

    /// Whether a message that can't be delivered is dropped instead of dead-lettered (ARR-9).
    #[must_use]
    pub const fn discards(self) -> bool {
        self.0 & 0x0800_0000 != 0
    }

    /// Whether a report has the message-id of the message, else one of its own.
    #[must_use]
    pub const fn passes_message_id(self) -> bool {
        self.0 & 0x80 != 0
    }

    /// Whether a report has the correlation-id of the message, else its message-id.
    #[must_use]
    pub const fn passes_correlation_id(self) -> bool {
        self.0 & 0x40 != 0
    }

    /// Whether a report expires when the message would have.
    #[must_use]
    pub const fn passes_expiry(self) -> bool {
        self.0 & 0x4000 != 0
    }

    /// Reads the reports that a message asks for: by its annotation, its property, and the properties of IBM MQ's JMS
    /// client.
    ///
    /// # Errors
    /// `BAD_MESSAGE` if one of them has no such value.
    pub(crate) fn of(message: &Message) -> Result<Self, Refusal> {
        let mut asked = 0;
        let annotation = message.annotation(ANNOTATION);
        for (key, value) in [(ANNOTATION, annotation), (PROPERTY, message.application_property(PROPERTY))] {
            match value {
                None | Some(ValueRef::Null) => {}
                Some(ValueRef::Text(text) | ValueRef::Symbol(text)) => {
                    asked |= text.parse::<Self>().map_err(|word| unknown_word(key, &word))?.0;
                }
                Some(_) => return Err(unknown_word(key, "a value that is not a string")),
            }
        }
        let kinds = ReportOn::ALL.map(|on| (on.mq_property(), 7 << on.shift()));
        let flags = FLAGS.map(|(_, property, bit)| (property, bit));
        let flags = flags.into_iter().filter(|(property, _)| !property.is_empty());
        for (property, mask) in kinds.into_iter().chain(flags) {
            let key = format!("{MQ_PREFIX}{property}");
            let bits = match message.application_property(&key) {
                None | Some(ValueRef::Null) => continue,
                Some(ValueRef::Int(bits)) => u32::try_from(bits).ok(),
                Some(ValueRef::Uint(bits)) => u32::try_from(bits).ok(),
                Some(ValueRef::Text(bits)) => bits.parse().ok(),
                Some(_) => None,
            };
            match bits.filter(|bits| bits & !mask == 0) {
                Some(bits) => asked |= bits,
                None => {
                    let text = format!("the value of the property {key} is not a valid IBM MQ value");
                    return Err(Refusal::new(Code::BadMessage, key, text));
                }
            }
        }
        Ok(Self(asked))
    }
}

fn unknown_word(key: &str, found: &str) -> Refusal {
    let found = shorten(found);
    let text = format!("{key} contains unknown report options: '{found}'. Example: 'exception+full, coa'");
    Refusal::new(Code::BadMessage, key, text)
}

impl FromStr for ReportOptions {
    /// The word that is unknown.
    type Err = String;

    /// Reads words with commas between them: `exception+full, coa, discard`.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut asked = 0;
        for word in text.split(',').map(str::trim).filter(|word| !word.is_empty()) {
            let (name, content) = word.split_once('+').unwrap_or((word, ""));
            let content = match content {
                "" => Some(1),
                "data" => Some(3),
                "full" => Some(7),
                _ => None,
            };
            let kind = ReportOn::ALL.into_iter().find(|on| on.word() == name);
            let flag = FLAGS.iter().find(|(flag, ..)| *flag == word).map(|&(_, _, bit)| bit);
            let bits = kind.zip(content).map(|(on, bits)| bits << on.shift()).or(flag);
            asked |= bits.ok_or_else(|| word.to_owned())?;
        }
        Ok(Self(asked))
    }
}

impl fmt::Display for ReportOptions {
    /// The words, as they are read.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kinds = ReportOn::ALL.into_iter().filter_map(|on| {
            let content = match self.asks(on)? {
                ReportContent::Nothing => "",
                ReportContent::Beginning => "+data",
                ReportContent::Whole => "+full",
            };
            Some((on.word(), content))
        });
        let flags = FLAGS.iter().filter(|(.., bit)| self.0 & bit != 0).map(|&(word, ..)| (word, ""));
        for (at, (word, content)) in kinds.chain(flags).enumerate() {
            write!(f, "{}{word}{content}", if at == 0 { "" } else { "," })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::Incoming;
    use postroad_amqp_codec::message::{Body, Message as Whole};
    use postroad_amqp_codec::{Encode, Map, Symbol, Value};

    fn asked(annotation: Option<Value>, properties: &[(&'static str, Value)]) -> Result<String, Code> {
        let map = |entries: Vec<(Value, Value)>| (!entries.is_empty()).then_some(Map(entries));
        let annotation = annotation.map(|value| (Value::Symbol(Symbol::from_static(ANNOTATION)), value));
        let properties = properties.iter().map(|(key, value)| (Value::from(*key), value.clone()));
        let message = Whole {
            message_annotations: map(annotation.into_iter().collect()),
            application_properties: map(properties.collect()),
            body: Body::Value(Value::Null),
            ..Whole::default()
        };
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        Incoming::parse(&bytes).map(|incoming| incoming.report.to_string()).map_err(|refusal| refusal.code)
    }

    #[test]
    fn words_read_back_as_they_are_printed() {
        for text in ["exception+full,discard", "expiration+data,coa,cod,pan,nan,pass-msg-id", "", "coa+full"]
        {
            assert_eq!(text.parse::<ReportOptions>().unwrap().to_string(), text);
        }
        assert_eq!("coa, maybe".parse::<ReportOptions>().unwrap_err(), "maybe");
        assert_eq!("discard+full".parse::<ReportOptions>().unwrap_err(), "discard+full");
        let all = "exception+full,expiration+full,coa+full,cod+full,pan,nan,pass-correl-id,pass-msg-id,\
                   pass-discard-and-expiry,discard";
        assert_eq!(ReportOptions::from_bits(u32::MAX >> 1).to_string(), all);
        assert_eq!(all.parse::<ReportOptions>().unwrap(), ReportOptions::from_bits(u32::MAX >> 1));
    }

    #[test]
    fn messages_ask_by_annotation_by_property_and_as_ibm_mq_does() {
        assert_eq!(asked(None, &[]).unwrap(), "");
        assert_eq!(
            asked(Some("coa".into()), &[(PROPERTY, "cod+data, nan".into())]).unwrap(),
            "coa,cod+data,nan"
        );
        for (property, value, expected) in [
            ("JMS_IBM_Report_Exception", 16_777_216, "exception"),
            ("JMS_IBM_Report_Exception", 50_331_648, "exception+data"),
            ("JMS_IBM_Report_Exception", 117_440_512, "exception+full"),
            ("JMS_IBM_Report_Expiration", 14_680_064, "expiration+full"),
            ("JMS_IBM_Report_COA", 768, "coa+data"),
            ("JMS_IBM_Report_COD", 14_336, "cod+full"),
            ("JMS_IBM_Report_PAN", 1, "pan"),
            ("JMS_IBM_Report_Discard_Msg", 134_217_728, "discard"),
            ("JMS_IBM_Report_Pass_Msg_ID", 0, ""),
        ] {
            assert_eq!(asked(None, &[(property, Value::Int(value))]).unwrap(), expected, "{property}");
        }
        assert_eq!(asked(Some("often".into()), &[]), Err(Code::BadMessage));
        assert_eq!(asked(Some(Value::Bool(true)), &[]), Err(Code::BadMessage));
        assert_eq!(asked(None, &[("JMS_IBM_Report_COA", Value::Int(5))]), Err(Code::BadMessage));
        postroad_testkit::proves("RPT-2");
    }
}
