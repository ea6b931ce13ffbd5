//! Reading headers, of either byte order.

use crate::{CHAINED, Command, Description, Fault, MARK, NAMES, UTF_8, Version, is_folder};

/// Bytes of a header of version 1 before its text.
const FIXED_1: usize = 32;
/// Bytes of a header of version 2 before its folders.
const FIXED_2: usize = 36;
/// Charsets of UTF-16 in the header's byte order.
const UTF_16: [u32; 3] = [1200, 13488, 17584];

/// Bytes that the text of a command may have, and its other folders together.
const MAX_COMMAND: usize = 64 * 1024;

/// Reads the command at the beginning of a message; `None` if the message is none.
///
/// # Errors
/// [`Fault`] if there is a header and it is damaged.
pub fn read(message: &[u8]) -> Result<Option<Command>, Fault> {
    let mut header = match Header::read(message, 0)? {
        None => return Ok(None),
        Some(header) => header,
    };
    if header.version == Version::One {
        check_length(header.end, 0)?;
        return read_version_1(message, &header);
    }
    let (mut command, mut folders, mut damage) = (None, Vec::new(), None);
    loop {
        match header.read_folders(message, &mut command, &mut folders) {
            Err(fault) if command.is_none() => return Err(fault),
            read => damage = damage.or(read.err()),
        }
        let next =
            if header.description.format == *CHAINED { Header::read(message, header.end)? } else { None };
        match next {
            Some(next) if next.version == Version::Two => header = next,
            _ => {
                let Header { end: data, description, .. } = header;
                let damage = damage.or(keep_within_limit(&mut folders));
                return Ok(command.map(|command| Command { data, description, folders, damage, ..command }));
            }
        }
    }
}

/// One header of version 2.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Folders {
    /// Its folders, as they were written.
    pub folders: Vec<String>,
    /// Where the data behind it begins.
    pub data: usize,
    /// The form of that data.
    pub description: Description,
}

/// Reads the header of version 2 at the beginning of a message, whatever its folders are.
///
/// # Errors
/// [`Fault`] if there is no such header, or it is damaged.
pub fn folders(message: &[u8]) -> Result<Folders, Fault> {
    let header = Header::read(message, 0)?.filter(|header| header.version == Version::Two);
    let header = header.ok_or_else(|| Fault::structure(0, "the message has no version 2 header"))?;
    let mut folders = Vec::new();
    header.each_folder(message, |text, _| {
        folders.extend(Some(text.to_owned()).filter(|text| !text.is_empty()));
        Ok(())
    })?;
    Ok(Folders { folders, data: header.end, description: header.description })
}

/// Drops the folders that lie beyond the limit, and says so.
fn keep_within_limit(folders: &mut Vec<String>) -> Option<Fault> {
    let mut bytes = 0;
    let first = folders.iter().position(|folder| {
        bytes += folder.len();
        bytes > MAX_COMMAND
    })?;
    folders.truncate(first);
    Some(Fault::text(0, format!("the folders other than the command exceed {MAX_COMMAND} bytes in total")))
}

fn check_length(length: usize, at: usize) -> Result<(), Fault> {
    if length <= MAX_COMMAND {
        return Ok(());
    }
    Err(Fault::text(at, format!("the command is {length} bytes long; the maximum is {MAX_COMMAND}")))
}

/// The fixed part of a header.
struct Header {
    version: Version,
    is_little: bool,
    /// Where it begins in the message, and where what follows it begins.
    at: usize,
    end: usize,
    /// The form of the bytes behind it.
    description: Description,
}

impl Header {
    /// The header that begins at `at`; `None` if there is none.
    fn read(message: &[u8], at: usize) -> Result<Option<Self>, Fault> {
        let bytes = message.get(at..).unwrap_or_default();
        if !bytes.starts_with(MARK) {
            return Ok(None);
        }
        let (version, is_little) = match bytes.get(4..8) {
            Some([0, 0, 0, 1]) => (Version::One, false),
            Some([1, 0, 0, 0]) => (Version::One, true),
            Some([0, 0, 0, 2]) => (Version::Two, false),
            Some([2, 0, 0, 0]) => (Version::Two, true),
            Some(_) => return Err(Fault::structure(at + 4, "unsupported header version")),
            None => return Err(Fault::structure(at + bytes.len(), "the header is truncated")),
        };
        let fixed = if version == Version::One { FIXED_1 } else { FIXED_2 };
        if bytes.len() < fixed {
            return Err(Fault::structure(at + bytes.len(), "the header is truncated"));
        }
        let length = usize::try_from(number(bytes, 8, is_little)).unwrap_or(usize::MAX);
        if length < fixed || length > bytes.len() {
            let what =
                format!("invalid header length {length}: the message has {} bytes remaining", bytes.len());
            return Err(Fault::structure(at + 8, what));
        }
        if version == Version::Two && !length.is_multiple_of(4) {
            return Err(Fault::structure(at + 8, format!("the length {length} is not a multiple of 4")));
        }
        let format = bytes[20..].first_chunk().copied().unwrap_or_default();
        let description = Description {
            encoding: number(bytes, 12, is_little),
            charset: number(bytes, 16, is_little),
            format,
        };
        Ok(Some(Self { version, is_little, at, end: at + length, description }))
    }

    /// Reads the folders of a header of version 2: the first `psc` is the command.
    fn read_folders(
        &self,
        message: &[u8],
        command: &mut Option<Command>,
        others: &mut Vec<String>,
    ) -> Result<(), Fault> {
        self.each_folder(message, |text, begin| {
            if !is_folder(text, "psc") {
                others.extend(Some(text.to_owned()).filter(|text| !text.is_empty()));
            } else if command.is_none() {
                *command = Some(read_command(text, begin)?);
            }
            Ok(())
        })
    }

    /// Gives each folder of a header of version 2 to `take`, with its place in the message.
    fn each_folder(
        &self,
        message: &[u8],
        mut take: impl FnMut(&str, usize) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        let charset = number(message, self.at + 32, self.is_little);
        let mut at = self.at + FIXED_2;
        while at < self.end {
            let length = usize::try_from(number(message, at, self.is_little)).unwrap_or(usize::MAX);
            let begin = at + 4;
            let end = begin.checked_add(length).filter(|end| *end <= self.end && length.is_multiple_of(4));
            let Some(folder) = end.and_then(|end| message.get(begin..end)) else {
                return Err(Fault::structure(at, format!("invalid folder length: {length} bytes")));
            };
            let text = decode(folder, charset, self.is_little)
                .ok_or_else(|| {
                    Fault::structure(self.at + 32, format!("the charset {charset} is not supported"))
                })?
                .map_err(|()| {
                    Fault::text(begin, "a folder contains bytes that are invalid in its charset")
                })?;
            take(text.trim_matches(' '), begin)?;
            at = begin + length;
        }
        Ok(())
    }
}

/// A number of 4 bytes; 0 where there are none.
fn number(bytes: &[u8], at: usize, is_little: bool) -> u32 {
    let four = bytes.get(at..).and_then(|bytes| bytes.first_chunk::<4>()).copied().unwrap_or_default();
    if is_little { u32::from_le_bytes(four) } else { u32::from_be_bytes(four) }
}

/// A NUL ends a text, and the bytes behind it mean nothing.
fn before_nul(bytes: &[u8]) -> &[u8] {
    bytes.split(|byte| *byte == 0).next().unwrap_or_default()
}

/// `None` for a charset that is unknown.
fn decode(bytes: &[u8], charset: u32, is_little: bool) -> Option<Result<String, ()>> {
    if charset == UTF_8 || charset == 0 {
        return Some(String::from_utf8(before_nul(bytes).to_vec()).map_err(|_| ()));
    }
    let text =
        bytes.as_chunks::<2>().0.split(|unit| *unit == [0, 0]).next().unwrap_or_default().as_flattened();
    let decode = if is_little { String::from_utf16le } else { String::from_utf16be };
    UTF_16.contains(&charset).then(|| decode(text).map_err(|_| ()))
}

/// Reads the folder `psc`.
fn read_command(text: &str, at: usize) -> Result<Command, Fault> {
    check_length(text.len(), at)?;
    let document = roxmltree::Document::parse(text)
        .map_err(|error| Fault::text(at, format!("the psc folder is not valid XML ({error})")))?;
    let elements = document.root_element().children().filter(roxmltree::Node::is_element);
    let mut fields: Vec<(String, String)> = elements
        .map(|element| (element.tag_name().name().to_owned(), element.text().unwrap_or_default().to_owned()))
        .collect();
    let Some(command) = fields.iter().position(|(name, _)| name == "Command") else {
        return Err(Fault { reason: 2339, at, what: "the psc folder has no Command element".to_owned() });
    };
    let (_, name) = fields.remove(command);
    Ok(Command { name, fields, ..Command::default() })
}

/// The options in a sum of `MQREGO_*`, `MQPUBO_*` or `MQDELO_*` constants. `None` for any other value.
fn option_words(name: &str, value: &str) -> Option<impl Iterator<Item = &'static str> + use<>> {
    // Each list is in the order of the bits.
    let words = match name {
        "RegOpt" => {
            "CorrelAsId Anon Local DirectReq NewPubsOnly PubOnReqOnly DeregAll InclStreamName InformIfRet DupsOK NonPers Pers \
             PersAsPub PersAsQueue AddName NoAlter FullResp JoinShared JoinExcl LeaveOnly VariableUserId Locked"
        }
        "PubOpt" => "CorrelAsId RetainPub OtherSubsOnly NoReg IsRetainedPub",
        "DelOpt" => "1 2 Local",
        _ => return None,
    };
    let bits = value.parse::<u32>().ok().filter(|bits| bits >> words.split(' ').count() == 0)?;
    Some(words.split(' ').enumerate().filter(move |(bit, _)| bits >> bit & 1 == 1).map(|(_, word)| word))
}

fn read_version_1(message: &[u8], header: &Header) -> Result<Option<Command>, Fault> {
    let begin = header.at + FIXED_1;
    let bytes = before_nul(message.get(begin..header.end).unwrap_or_default());
    let text = std::str::from_utf8(bytes).map_err(|error| {
        Fault::text(begin + error.valid_up_to(), "the names and values are not valid UTF-8")
    })?;
    let mut tokens = Tokens { text, at: 0, begin };
    let mut fields = Vec::new();
    while let Some((at, name)) = tokens.next()? {
        let known = NAMES.iter().find(|(old, _)| *old == name);
        let Some((_, value)) = tokens.next()? else {
            return Err(Fault::text(at, format!("'{name}' has no value")));
        };
        let name = known.map_or(name, |(_, new)| (*new).to_owned());
        match option_words(&name, &value) {
            Some(words) => fields.extend(words.map(|word| (name.clone(), word.to_owned()))),
            None => fields.push((name, value)),
        }
    }
    // A program's own names and values are no command.
    if fields.first().is_none_or(|(name, _)| name != "Command") {
        return Ok(None);
    }
    let (_, name) = fields.remove(0);
    Ok(Some(Command {
        version: Version::One,
        name,
        fields,
        data: header.end,
        description: header.description,
        ..Command::default()
    }))
}

/// Names and values, separated by blanks; in quotes if there are blanks in them.
struct Tokens<'t> {
    text: &'t str,
    at: usize,
    /// Where the text begins in the message.
    begin: usize,
}

impl Tokens<'_> {
    /// The next one, with its place in the message.
    fn next(&mut self) -> Result<Option<(usize, String)>, Fault> {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let token = rest.trim_start_matches(' ');
        let start = self.at + rest.len() - token.len();
        if token.is_empty() {
            return Ok(None);
        }
        let Some(quoted) = token.strip_prefix('"') else {
            let end = token.find(' ').unwrap_or(token.len());
            self.at = start + end;
            return Ok(Some((self.begin + start, token[..end].to_owned())));
        };
        let (mut value, mut from) = (String::new(), 0);
        loop {
            let Some(quote) = quoted.get(from..).and_then(|rest| rest.find('"')) else {
                return Err(Fault::text(self.begin + start, "unterminated quoted string"));
            };
            value.push_str(&quoted[from..from + quote]);
            from += quote + 1;
            if quoted[from..].starts_with('"') {
                value.push('"');
                from += 1;
                continue;
            }
            if !quoted[from..].is_empty() && !quoted[from..].starts_with(' ') {
                return Err(Fault::text(
                    self.begin + start + 1 + from,
                    "a closing quote must be followed by a space",
                ));
            }
            self.at = start + 1 + from;
            return Ok(Some((self.begin + start, value)));
        }
    }
}
