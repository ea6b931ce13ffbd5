//! Cuts the WebSocket messages of a client into small ones.
//!
//! The library keeps a message in memory until it is whole, before any login and outside all limits. Where a message ends means
//! nothing to our protocols. So their adapters get the bytes as they come, and apply their own limits.

use crate::reactor::socket::Wire;
use crate::reactor::stream::Stream;
use bytes::{Buf, BufMut, BytesMut};
use std::io::{self, Cursor};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};

/// Bytes of a piece: a multiple of four, so that each piece has the mask of its frame.
pub(crate) const PIECE: usize = 16 * 1024;
/// Bytes that are read in search of a header.
const AHEAD: usize = 4 * 1024;

/// A connection on which no message is longer than [`PIECE`].
#[derive(Debug)]
pub(crate) struct Pieces {
    pub(crate) wire: Wire,
    /// Text counts as bytes: a piece may end within a character.
    takes_text: bool,
    /// Bytes that were read ahead.
    ahead: BytesMut,
    /// The frame that is being cut, and its bytes behind this piece.
    frame: Option<(FrameHeader, u64)>,
    /// The header of this piece and the bytes of its payload, as far as they are not passed on.
    head: BytesMut,
    left: u64,
    /// Bytes that were passed on.
    passed: u64,
}

impl Pieces {
    /// For a client, of whose frames these bytes were read already.
    pub(crate) fn new(wire: Wire, read: &[u8], takes_text: bool) -> Self {
        Self { wire, takes_text, ahead: read.into(), frame: None, head: BytesMut::new(), left: 0, passed: 0 }
    }

    /// For a broker that is called: everything passes as it is, the handshake too.
    pub(crate) fn uncut(wire: Wire) -> Self {
        Self { left: u64::MAX, ..Self::new(wire, &[], false) }
    }

    /// As [`Stream::received`].
    pub(crate) fn received(&self) -> u64 {
        if let Wire::Tls(tls) = &self.wire { tls.received() } else { self.passed }
    }

    /// Begins the next piece; false if more must be read first.
    fn begin_piece(&mut self) -> io::Result<bool> {
        if self.frame.is_none() {
            let mut cursor = Cursor::new(&self.ahead[..]);
            self.frame = FrameHeader::parse(&mut cursor).map_err(io::Error::other)?;
            let parsed = self.ahead.len() - cursor.remaining();
            self.ahead.advance(parsed);
        }
        let Some((mut header, length)) = self.frame.take() else { return Ok(false) };
        self.left = length;
        let is_text = header.opcode == OpCode::Data(Data::Text);
        if is_text || matches!(header.opcode, OpCode::Data(Data::Binary | Data::Continue)) {
            (header.is_final, self.left) = (true, length.min(PIECE as u64));
            if self.takes_text || !is_text {
                header.opcode = OpCode::Data(Data::Binary);
            }
        }
        header.format(self.left, &mut (&mut self.head).writer()).map_err(io::Error::other)?;
        self.frame = (length > self.left).then_some((header, length - self.left));
        Ok(true)
    }
}

/// Moves as many bytes as fit.
fn pass(from: &mut BytesMut, to: &mut ReadBuf<'_>) {
    let length = from.len().min(to.remaining());
    to.put_slice(&from[..length]);
    from.advance(length);
}

impl AsyncRead for Pieces {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while this.head.is_empty() && this.left == 0 && !this.begin_piece()? {
            let mut bytes = [0; AHEAD];
            let mut read = ReadBuf::new(&mut bytes);
            ready!(Pin::new(&mut this.wire).poll_read(context, &mut read))?;
            if read.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            this.ahead.extend_from_slice(read.filled());
        }
        if !this.head.is_empty() {
            pass(&mut this.head, buffer);
            return Poll::Ready(Ok(()));
        }
        let most = usize::try_from(this.left).unwrap_or(usize::MAX).min(buffer.remaining());
        let mut payload = ReadBuf::new(buffer.initialize_unfilled_to(most));
        if this.ahead.is_empty() {
            ready!(Pin::new(&mut this.wire).poll_read(context, &mut payload))?;
        } else {
            pass(&mut this.ahead, &mut payload);
        }
        let length = payload.filled().len();
        buffer.advance(length);
        this.left -= length as u64;
        this.passed += length as u64;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Pieces {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.wire).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.wire).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.wire).poll_shutdown(context)
    }
}
