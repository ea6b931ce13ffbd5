//! AMQP and MQTT over WebSocket (OASIS AMQP WebSocket Binding 1.0; MQTT 5.0, section 6): the bytes of a connection in binary
//! messages. Where a message ends means nothing. STOMP comes in text, too, and goes out with one frame in each message.

use crate::auth::login::Via;
use crate::reactor::entrance::AcceptPace;
use crate::reactor::listener::keep_backlog_out;
use crate::reactor::protocols::{Accepted, Row};
use crate::reactor::socket::{Detached, Wire};
use crate::reactor::stream::Stream;
use crate::reactor::websocket_frames::{PIECE, Pieces};
use crate::reactor::{Reactor, connection};
use bytes::{Buf, Bytes, BytesMut};
use futures_util::{Sink, Stream as Messages};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker, ready};
use tokio::sync::mpsc;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::http::HeaderValue;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

/// Bytes that go out in one message.
const MESSAGE: usize = 64 * 1024;
/// Bytes that a message of a called broker may have. It is in memory as a whole before AMQP sees it.
const MAX_MESSAGE: usize = 4 * 1024 * 1024;
/// Bytes that are read at once.
const READ: usize = 16 * 1024;

/// A connection on which an HTTP client has asked for another protocol over WebSocket, and has been told yes.
#[derive(Debug)]
pub(crate) struct Upgraded {
    /// The connection.
    pub socket: Detached,
    /// Bytes that came behind the request.
    pub read: Bytes,
    /// What is spoken from now on.
    pub protocol: &'static Row,
    /// Another member of the cluster passes it on as it is, without WebSocket.
    pub relayed: bool,
    /// The client.
    pub origin: crate::http::Origin,
}

/// Serves those who came by HTTP, until nobody can come any more.
pub(super) async fn accept(reactor: Rc<Reactor>, mut upgraded: mpsc::UnboundedReceiver<Upgraded>) {
    let mut stop = std::pin::pin!(reactor.stops_accepting());
    let mut pace = AcceptPace::default();
    loop {
        pace.wait().await;
        let next = tokio::select! {
            next = upgraded.recv() => next,
            () = &mut stop => return,
        };
        let Some(Upgraded { socket, read, protocol: row, relayed, origin }) = next else { return };
        let reactor = Rc::clone(&reactor);
        crate::tasks::spawn_local(async move {
            let peer = origin.peer;
            let member = origin.member;
            let stream = match socket.attach() {
                Ok(stream) => stream,
                Err(error) => return tracing::warn!(%peer, %error, "failed to serve a WebSocket connection"),
            };
            if let Some(socket) = stream.socket() {
                keep_backlog_out(socket, row.unsent);
            }
            let Some((seat, mut arrival)) =
                reactor.connections.arrive(Via { protocol: row.protocol, peer }).await
            else {
                return reactor.threads.log.count_over_limit(row.protocol);
            };
            let conn = seat.conn;
            let client = Accepted {
                conn,
                peer: peer.to_string(),
                now_ms: reactor.clock.mono(),
                checks_user_id: origin.checks_user_id,
                dialect: origin.dialect,
                is_websocket: !relayed,
                members: &|| reactor.members(origin.tls).filter(|_| relayed),
            };
            let mut adapter = reactor.adapters.accept(row, client);
            arrival.tls = origin.tls;
            arrival.allow_anonymous(origin.anonymous_user.as_deref(), &mut adapter);
            arrival.certify(origin.certificate(), &mut adapter, &reactor.logins);
            if relayed {
                match stream {
                    Wire::Plain(stream) => {
                        connection::serve_relayed(stream, adapter, conn, Some(arrival), member, reactor).await
                    }
                    Wire::Tls(stream) => {
                        connection::serve_relayed(*stream, adapter, conn, Some(arrival), member, reactor)
                            .await
                    }
                };
                return;
            }
            let stream = Pieces::new(stream, &read, row.is_text);
            let socket = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config(PIECE))).await;
            let socket = WebSocket::new(socket, row.is_text);
            connection::serve_relayed(socket, adapter, conn, Some(arrival), member, reactor).await;
        });
    }
}

/// Asks a server for a protocol over WebSocket at this URL.
pub(crate) async fn connect(stream: Wire, url: &str, subprotocol: &'static str) -> Result<WebSocket, String> {
    let refused = |error: Error| format!("WebSocket handshake failed: {error}");
    let mut request = url.into_client_request().map_err(refused)?;
    request.headers_mut().insert("sec-websocket-protocol", HeaderValue::from_static(subprotocol));
    let (socket, _) = client_async_with_config(request, Pieces::uncut(stream), Some(config(MAX_MESSAGE)))
        .await
        .map_err(refused)?;
    Ok(WebSocket::new(socket, false))
}

fn config(largest: usize) -> WebSocketConfig {
    WebSocketConfig::default()
        .read_buffer_size(READ)
        // Everything that is ready comes at once, so there is nothing to wait for.
        .write_buffer_size(0)
        .max_write_buffer_size(4 * MESSAGE)
        .max_message_size(Some(largest))
        .max_frame_size(Some(largest))
}

/// A WebSocket as a stream of bytes.
#[derive(Debug)]
pub(crate) struct WebSocket {
    socket: WebSocketStream<Pieces>,
    /// Bytes of the latest message that were not read yet.
    incoming: Bytes,
    /// The peer sends nothing any more.
    ended: bool,
    /// A message of ours waits for the connection.
    unsent: bool,
    is_text: bool,
    /// Bytes of a large frame of STOMP that are still to be sent, as fragments of its message.
    rest_of_frame: usize,
    /// The peer has answered a ping, and the reader does not know yet.
    has_answered: bool,
}

impl WebSocket {
    fn new(socket: WebSocketStream<Pieces>, is_text: bool) -> Self {
        Self {
            socket,
            incoming: Bytes::new(),
            ended: false,
            unsent: false,
            is_text,
            rest_of_frame: 0,
            has_answered: false,
        }
    }

    /// Passes on the message that waits.
    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.unsent {
            ready!(Pin::new(&mut self.socket).poll_flush(context)).map_err(io_error)?;
            self.unsent = false;
        }
        Poll::Ready(Ok(()))
    }
}

/// The length of the first frame of STOMP, and whether it is text: browsers end a connection for text that is no UTF-8. A frame is one
/// chunk, or head, body and end.
fn first_frame(chunks: &[IoSlice<'_>]) -> (usize, Data) {
    let is_head = chunks.first().is_some_and(|chunk| chunk.ends_with(b"\n\n"));
    let parts = chunks.iter().take(if is_head { 3 } else { 1 });
    let is_text = parts.clone().all(|part| std::str::from_utf8(part).is_ok());
    (parts.map(|part| part.len()).sum(), if is_text { Data::Text } else { Data::Binary })
}

/// The first bytes, `most` at most.
fn gather(chunks: &[IoSlice<'_>], most: usize) -> Bytes {
    let all: usize = chunks.iter().map(|chunk| chunk.len()).sum();
    let mut bytes = BytesMut::with_capacity(all.min(most));
    for chunk in chunks {
        let room = most - bytes.len();
        bytes.extend_from_slice(&chunk[..chunk.len().min(room)]);
    }
    bytes.freeze()
}

fn io_error(error: Error) -> io::Error {
    match error {
        Error::Io(error) => error,
        other => io::Error::new(io::ErrorKind::InvalidData, other),
    }
}

impl Stream for WebSocket {
    fn tcp(&self) -> Option<&tokio::net::TcpStream> {
        self.socket.get_ref().wire.socket()
    }

    fn poll_readable(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.incoming.is_empty() && !self.ended && !self.has_answered {
            match ready!(Pin::new(&mut self.socket).poll_next(context)) {
                Some(Ok(Message::Binary(bytes))) => self.incoming = bytes,
                Some(Ok(Message::Pong(_))) => self.has_answered = self.is_text,
                Some(Ok(Message::Text(_))) => {
                    let text = "AMQP and MQTT require binary WebSocket messages, not text";
                    return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, text)));
                }
                // Pings and closes are answered by the library.
                Some(Ok(_)) => {}
                Some(Err(error)) => return Poll::Ready(Err(io_error(error))),
                None => self.ended = true,
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_writable(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(context)
    }

    fn try_read(&mut self, input: &mut BytesMut) -> Poll<io::Result<usize>> {
        ready!(self.poll_readable(&mut Context::from_waker(Waker::noop())))?;
        if std::mem::take(&mut self.has_answered) {
            return Poll::Ready(Ok(1));
        }
        let len = self.incoming.len().min(input.capacity() - input.len());
        input.extend_from_slice(&self.incoming[..len]);
        self.incoming.advance(len);
        Poll::Ready(Ok(len))
    }

    fn try_write(&mut self, chunks: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        let mut context = Context::from_waker(Waker::noop());
        ready!(self.poll_flush(&mut context))?;
        let (rest, kind) = match (self.is_text, self.rest_of_frame) {
            (false, _) => (MESSAGE, Data::Binary),
            (true, 0) => first_frame(chunks),
            (true, rest) => (rest, Data::Continue),
        };
        let bytes = gather(chunks, rest.min(MESSAGE));
        let len = bytes.len();
        self.rest_of_frame = if self.is_text { rest - len } else { 0 };
        let message = Message::Frame(Frame::message(bytes, OpCode::Data(kind), self.rest_of_frame == 0));
        Pin::new(&mut self.socket).start_send(message).map_err(io_error)?;
        if self.is_text && len == 1 {
            // A ping goes with each heart-beat. A page in the background sends no heart-beats, but its browser answers.
            Pin::new(&mut self.socket).start_send(Message::Ping(Bytes::new())).map_err(io_error)?;
        }
        self.unsent = true;
        match self.poll_flush(&mut context) {
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            Poll::Ready(Ok(())) | Poll::Pending => Poll::Ready(Ok(len)),
        }
    }

    fn has_unsent(&self) -> bool {
        self.unsent
    }

    fn received(&self) -> u64 {
        self.socket.get_ref().received()
    }

    fn say_goodbye(&mut self) {
        // A peer that does not take it sees the end of the TCP connection.
        let _ = Pin::new(&mut self.socket).poll_close(&mut Context::from_waker(Waker::noop()));
    }
}
