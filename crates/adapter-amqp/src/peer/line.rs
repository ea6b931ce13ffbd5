//! The byte stream of a link: AMQP frames go out through the window and the compression, and line frames are read on the way in.

use super::Peer;
use super::compression::{Failure, Streams};
use super::frames::Frame;
use super::window::Window;
use crate::adapter::{Adapter, Stage};
use bytes::BytesMut;
use postroad_amqp_codec::frame::FRAME_HEADER_LEN;
use postroad_engine_api::{Command, LineReport, LineView};
use postroad_model::definition::Compression;
use postroad_model::transit::LineTerms;
use postroad_wire::Output;

/// The most bytes of unwritten messages that the engine is asked for.
const MOST_AHEAD: u64 = 8 << 20;
/// The shortest time between two reports that only operators need.
const REPORT_MS: u64 = 1_000;
/// With `compression = "auto"`, a line with a round trip of this many milliseconds is compressed once messages wait for it.
const LONG_MS: u64 = 10;
/// Compression does not pay above these rates in bytes per second: with high latency, and with low latency, where the limit may be the
/// peer's processor.
const FAST: (u64, u64) = (30_000_000, 1_000_000);
/// The unit of [`Line::ratio`], and the highest ratio that counts. Data that compresses worse may follow at any time.
const ONE: u64 = 16;
const MOST_RATIO: u64 = 8 * ONE;

/// Both directions of a link's connection.
#[derive(Debug)]
pub(super) struct Line {
    /// Monotonic milliseconds.
    pub(super) now: u64,
    pub(super) window: Window,
    /// Our `open` frame has been given out, so line frames may follow.
    is_started: bool,
    /// The peer has sent what can't be read. Nothing behind that is.
    is_broken: bool,
    compression: Compression,
    is_compressing: bool,
    /// The recent ratio of bytes before and after compression, in units of [`ONE`].
    ratio: u64,
    /// The shortest round trip of this connection. A busy machine makes single ones longer.
    shortest: u64,
    streams: Streams,
    plain: Output,
    /// Decompressed bytes that are not a whole frame yet.
    inflated: BytesMut,
    /// The peer's marks that have no echo yet.
    marks: u64,
    /// Bytes of messages since the last output.
    pub(super) unpolled: u64,
    totals: LineView,
    /// The latest report without its flows, and its time.
    reported: (LineReport, u64),
    /// More than heartbeats have crossed since then.
    has_news: bool,
}

impl Default for Line {
    fn default() -> Self {
        Self {
            now: 0,
            window: Window::new(),
            is_started: false,
            is_broken: false,
            compression: Compression::Off,
            is_compressing: false,
            ratio: ONE,
            shortest: u64::MAX,
            streams: Streams::default(),
            plain: Output::new(),
            inflated: BytesMut::new(),
            marks: 0,
            unpolled: 0,
            totals: LineView::default(),
            reported: Default::default(),
            has_news: false,
        }
    }
}

impl Line {
    /// The peer has introduced itself.
    pub(super) fn meet(&mut self, terms: Option<LineTerms>) {
        let objects = terms.is_some_and(|terms| terms.compression == Some(Compression::Off));
        self.compression = if objects { Compression::Off } else { Compression::Auto };
    }

    /// The engine has accepted the peer, and gives the terms of this end.
    pub(super) fn configure(&mut self, terms: Option<LineTerms>) {
        self.window.limit_to(terms.and_then(|terms| terms.bandwidth));
        if self.compression != Compression::Off {
            self.compression = terms.and_then(|terms| terms.compression).unwrap_or(Compression::Off);
        }
    }

    pub(super) fn note_time(&mut self, now: u64) {
        self.now = self.now.max(now);
    }

    /// The bytes of messages in one slice of the window.
    #[inline]
    pub(super) fn slice(&self) -> u64 {
        self.window.slice() * self.ratio / ONE
    }

    /// Whether the next output takes a further message.
    #[inline]
    pub(super) fn has_room(&self) -> bool {
        self.unpolled < self.slice() && self.window.is_open(self.now)
    }

    pub(super) fn next_deadline(&self, is_waiting: bool) -> Option<u64> {
        let report = self.has_news.then_some(self.reported.1 + REPORT_MS);
        self.window.next_deadline(self.now, is_waiting).into_iter().chain(report).min()
    }

    fn decide_on_compression(&mut self) {
        let Self { window, shortest, .. } = self;
        let is_long = (LONG_MS..u64::MAX).contains(shortest) || window.bandwidth().is_some();
        self.is_compressing = match self.compression {
            Compression::Off => false,
            Compression::On => true,
            Compression::Auto if window.rate() > if is_long { FAST.0 } else { FAST.1 } => false,
            Compression::Auto if is_long => self.is_compressing || window.waiting_time().is_some(),
            Compression::Auto => self.is_compressing || window.is_full(),
        };
        if !self.is_compressing {
            self.ratio = ONE;
        }
    }

    fn put(frame: Frame, out: &mut Output) {
        let (head, data) = frame.encode();
        out.push(head.into());
        out.push(data);
    }

    /// Moves the AMQP frames of `plain` to the output, with the line frames that are due.
    fn send(&mut self, is_open: bool, out: &mut Output) -> Result<(), Failure> {
        let (start, plain) = (out.len(), self.plain.len() as u64);
        self.totals.sent_uncompressed_bytes += plain;
        self.unpolled = 0;
        if !self.is_started || !is_open {
            out.append(&mut self.plain);
            self.totals.sent_bytes += plain;
            self.is_started = is_open;
            if is_open && self.window.probe(self.now) {
                Self::put(Frame::Mark, out);
            }
            return Ok(());
        }
        while self.marks > 0 {
            let count = u16::try_from(self.marks).unwrap_or(u16::MAX);
            self.marks -= u64::from(count);
            Self::put(Frame::Echo(count), out);
        }
        let is_traffic = plain > FRAME_HEADER_LEN as u64;
        if is_traffic {
            self.has_news = true;
            self.decide_on_compression();
            if self.window.probe(self.now) {
                Self::put(Frame::Mark, out);
            }
        }
        if is_traffic && self.is_compressing {
            while !self.plain.is_empty() {
                let frame = self.streams.compress(&mut self.plain)?;
                Self::put(frame, out);
            }
            let ratio = (plain * ONE / (out.len() - start) as u64).clamp(ONE, MOST_RATIO);
            self.ratio = ratio.min(ratio.midpoint(self.ratio) + 1);
        }
        out.append(&mut self.plain);
        if plain > 0 && self.window.note_sent(self.now, (out.len() - start) as u64) {
            Self::put(Frame::Mark, out);
        }
        self.totals.sent_bytes += (out.len() - start) as u64;
        Ok(())
    }

    /// A report without its flows, if the engine needs one. So many bytes of messages were written since the last.
    fn report(&mut self, written: u64) -> Option<LineReport> {
        let window = &self.window;
        let ahead = (window.size() * self.ratio / ONE).min(MOST_AHEAD);
        let (last, last_at) = &self.reported;
        let is_due = written >= last.ahead / 4
            || window.is_full() != last.view.is_full
            || self.has_news && self.now >= last_at + REPORT_MS;
        if !is_due {
            return None;
        }
        let view = LineView {
            bytes_per_second: window.rate(),
            round_trip_ms: window.round_trip(),
            window_bytes: window.size(),
            is_full: window.is_full(),
            is_compressing: self.is_compressing,
            max_bytes_per_second: window.bandwidth(),
            ..self.totals
        };
        let report = LineReport { written: Vec::new(), ahead, view };
        // The first report comes before the first echo.
        self.has_news = view.round_trip_ms.is_none() && last.ahead == 0;
        self.reported = (report.clone(), self.now);
        Some(report)
    }
}

impl Adapter {
    /// The output of a link: control messages and answers at once, and as many messages as the window takes.
    pub(crate) fn link_output(&mut self, out: &mut Output, commands: &mut Vec<Command>) {
        self.write_waiting(commands);
        let Some(peer) = &mut self.peer else { return };
        let line = &mut peer.line;
        self.amqp.poll_output(&mut line.plain);
        if let Err(failure) = line.send(self.amqp.is_open(), out) {
            line.plain = Output::new();
            return self.break_off_for(format!("failed to compress data for the peer: {failure}"), commands);
        }
        self.review_line(commands);
    }

    /// Notes whether messages wait for the line, and tells the engine what it needs to know.
    pub(crate) fn review_line(&mut self, commands: &mut Vec<Command>) {
        let is_linked = |peer: &&mut Box<Peer>| self.stage == Stage::Known && peer.session.is_some();
        let Some(peer) = self.peer.as_mut().filter(is_linked) else { return };
        let line = &mut peer.line;
        if peer.outflows.is_waiting()
            && (!line.window.is_open(line.now) || line.window.waiting_time().is_some())
        {
            line.window.note_waiting(line.now);
        } else {
            line.window.note_idle(line.now);
        }
        if let Some(report) = line.report(peer.outflows.unreported()) {
            let report = Box::new(LineReport { written: peer.outflows.take_progress(), ..report });
            commands.push(Command::Line { conn: self.conn, report });
        }
    }

    /// The input of a link.
    pub(crate) fn link_input(&mut self, now_ms: u64, bytes: &mut BytesMut, commands: &mut Vec<Command>) {
        let (before, mut expansion) = (bytes.len() as u64, 0);
        if let Some(peer) = &mut self.peer {
            peer.line.note_time(now_ms);
        }
        if let Err(fault) = self.read_frames(bytes, Some(&mut expansion), commands) {
            if let Some(peer) = &mut self.peer {
                peer.line.is_broken = true;
            }
            self.break_off_for(fault, commands);
        }
        let Some(peer) = &mut self.peer else { return };
        if peer.line.is_broken {
            bytes.clear();
        }
        let (line, read) = (&mut peer.line, before - bytes.len() as u64);
        line.totals.received_bytes += read;
        line.totals.received_uncompressed_bytes += read.saturating_add_signed(expansion);
        line.has_news |= read > 2 * FRAME_HEADER_LEN as u64;
    }

    /// Reads all whole frames. Compressed ones add the bytes that they save to `expansion`, and are refused without it.
    fn read_frames(
        &mut self,
        bytes: &mut BytesMut,
        mut expansion: Option<&mut i64>,
        commands: &mut Vec<Command>,
    ) -> Result<(), String> {
        loop {
            let Some(line) = self.peer.as_ref().map(|peer| &peer.line).filter(|line| !line.is_broken) else {
                return Ok(());
            };
            if line.inflated.is_empty() {
                self.amqp_input(line.now, bytes, commands);
            } else if bytes.len() >= FRAME_HEADER_LEN && !Frame::is_next(bytes) {
                return Err("the peer's compressed data ends in the middle of a frame".into());
            }
            let Some(peer) = self.peer.as_mut().filter(|_| Frame::is_next(bytes)) else { return Ok(()) };
            let line = &mut peer.line;
            if !self.amqp.takes_extension_frames() {
                return Ok(());
            }
            self.amqp.note_life(line.now);
            let frame =
                Frame::split(bytes).map_err(|error| format!("invalid data from the peer: {error}"))?;
            match frame {
                None => return Ok(()),
                Some(Frame::Mark) => line.marks += 1,
                Some(Frame::Echo(count)) => {
                    if usize::from(count) > line.window.unanswered() {
                        return Err("the peer has answered a mark that was never sent".into());
                    }
                    (0..count).for_each(|_| _ = line.window.note_echo(line.now));
                    line.shortest = line.shortest.min(line.window.round_trip().unwrap_or(u64::MAX));
                    // Heartbeats wait in the same queues as echoes.
                    self.amqp.extend_idle_timeout(
                        u32::try_from(line.window.latest_round_trip()).unwrap_or(u32::MAX),
                    );
                }
                Some(Frame::Compressed { len, checksum, data }) => {
                    let saved = expansion.as_deref_mut().ok_or("the peer has compressed its data twice")?;
                    *saved += i64::from(len) - data.len().cast_signed() as i64;
                    self.read_compressed((len.into(), checksum), &data, commands)?;
                }
                Some(part) => self.part_frame(part, commands),
            }
        }
    }

    fn read_compressed(
        &mut self,
        announced: (usize, u32),
        data: &[u8],
        commands: &mut Vec<Command>,
    ) -> Result<(), String> {
        let Some(peer) = &mut self.peer else { return Ok(()) };
        let mut plain = std::mem::take(&mut peer.line.inflated);
        let result = peer.line.streams.decompress(announced, data, &mut plain);
        result.map_err(|failure| format!("the peer's compressed data is corrupt: {failure}"))?;
        self.read_frames(&mut plain, None, commands)?;
        if let Some(peer) = self.peer.as_mut().filter(|_| !plain.is_empty()) {
            peer.line.inflated = plain;
        }
        Ok(())
    }
}
