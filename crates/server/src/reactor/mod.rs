//! The reactor: sockets, TLS and WebSocket, and the connections that join them to protocol adapters.

pub(crate) mod buffer;
pub(crate) mod connection;
pub(crate) mod dial;
pub(crate) mod entrance;
pub(crate) mod keepalive;
pub(crate) mod listener;
pub(crate) mod protocols;
pub(crate) mod scheduler;
pub(crate) mod socket;
pub(crate) mod stream;
pub(crate) mod tls;
pub(crate) mod unauthenticated;
pub(crate) mod websocket;
pub(crate) mod websocket_frames;
