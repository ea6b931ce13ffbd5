//! Text in the coded character sets that IBM numbers by CCSID.

use encoding_rs::Encoding;
use std::sync::LazyLock;

/// The CCSID of UTF-8, which is that of the broker and of applications that name none.
pub(crate) const UTF_8: i32 = 1208;
const CODE_PAGE_TEXT: &str = include_str!("code_pages.txt");

static CODE_PAGES: LazyLock<Vec<(i32, Vec<char>)>> = LazyLock::new(|| {
    let page = |line: &str| {
        let (ccsid, points) = line.split_once(' ')?;
        let points = points.split(' ').map(|hex| char::from_u32(u32::from_str_radix(hex, 16).ok()?));
        Some((ccsid.parse().ok()?, points.collect::<Option<_>>()?))
    };
    CODE_PAGE_TEXT.lines().filter_map(page).collect()
});

/// A character set.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Charset {
    Utf8,
    Utf16 {
        is_little: bool,
    },
    /// Each byte up to this one is its own code point.
    Direct(u8),
    Table(&'static [char]),
    Standard(&'static Encoding),
}

impl Charset {
    /// The character set of a CCSID. `encoding` is that of MQMD, and gives UTF-16 its byte order.
    pub(crate) fn of(ccsid: i32, encoding: i32) -> Option<Self> {
        let standard = |label: &str| Encoding::for_label(label.as_bytes()).map(Self::Standard);
        match ccsid {
            UTF_8 => Some(Self::Utf8),
            1200 | 13488 | 17584 => Some(Self::Utf16 { is_little: crate::convert::is_little(encoding) }),
            367 => Some(Self::Direct(0x7f)),
            819 => Some(Self::Direct(0xff)),
            912 => standard("iso-8859-2"),
            915 => standard("iso-8859-5"),
            923 => standard("iso-8859-15"),
            943 => standard("shift_jis"),
            1386 => standard("gbk"),
            1250..=1258 => standard(&format!("windows-{ccsid}")),
            5346..=5354 => standard(&format!("windows-{}", ccsid - 4096)),
            _ => CODE_PAGES.iter().find(|(known, _)| *known == ccsid).map(|(_, table)| Self::Table(table)),
        }
    }

    pub(crate) fn is_ebcdic(self) -> bool {
        matches!(self, Self::Table(table) if table[0x40] == ' ')
    }

    /// `None` if the bytes are not valid in it.
    pub(crate) fn decode(self, bytes: &[u8]) -> Option<String> {
        match self {
            Self::Utf8 => String::from_utf8(bytes.to_vec()).ok(),
            Self::Utf16 { is_little: true } => String::from_utf16le(bytes).ok(),
            Self::Utf16 { is_little: false } => String::from_utf16be(bytes).ok(),
            Self::Direct(last) => {
                bytes.iter().map(|byte| (*byte <= last).then_some(char::from(*byte))).collect()
            }
            Self::Table(table) => Some(bytes.iter().map(|byte| table[usize::from(*byte)]).collect()),
            Self::Standard(it) => {
                it.decode_without_bom_handling_and_without_replacement(bytes).map(String::from)
            }
        }
    }

    /// `None` if it lacks one of the characters.
    pub(crate) fn encode(self, text: &str) -> Option<Vec<u8>> {
        match self {
            Self::Utf8 => Some(text.as_bytes().to_vec()),
            Self::Utf16 { is_little } => Some(
                text.encode_utf16()
                    .flat_map(if is_little { u16::to_le_bytes } else { u16::to_be_bytes })
                    .collect(),
            ),
            Self::Direct(last) => {
                text.chars().map(|c| u8::try_from(c).ok().filter(|byte| *byte <= last)).collect()
            }
            Self::Table(table) => {
                let mut inverse: Vec<(char, u8)> = table.iter().copied().zip(0..=u8::MAX).collect();
                inverse.sort_unstable();
                text.chars()
                    .map(|c| inverse.binary_search_by_key(&c, |it| it.0).ok().map(|at| inverse[at].1))
                    .collect()
            }
            Self::Standard(it) => {
                let (bytes, _, has_replacements) = it.encode(text);
                (!has_replacements).then(|| bytes.into_owned())
            }
        }
    }

    /// Converts text to another character set. EBCDIC's new line becomes a line feed outside EBCDIC, as by IBM MQ's default.
    pub(crate) fn convert(self, bytes: &[u8], target: Self) -> Option<Vec<u8>> {
        if self == target {
            return Some(bytes.to_vec());
        }
        let text = self.decode(bytes)?;
        target.encode(&if self.is_ebcdic() && !target.is_ebcdic() {
            text.replace('\u{85}', "\n")
        } else {
            text
        })
    }
}
