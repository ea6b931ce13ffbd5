//! A client's line: the byte pipes of one connection, between the client's protocol engine and the broker's end.

use crate::end::{End, chunk};
use crate::random::Random;
use bytes::{Buf, BytesMut};
use postroad_adapter_amqp::{Adapter, AdapterConfig};
use postroad_amqp::{Connection, Output};
use postroad_engine::{Command, ConnId};
use std::sync::Arc;

/// One connection between its client's protocol engine and the engine loop.
#[derive(Debug)]
pub struct Line {
    /// The broker's end.
    pub end: End,
    /// On the way to the broker.
    up: BytesMut,
    /// On the way to the client.
    down: BytesMut,
    client_input: BytesMut,
    /// The client's engine stopped for its events to be taken.
    client_stopped: bool,
    client_output: Output,
}

impl Line {
    /// A line that was just accepted.
    #[must_use]
    pub fn new(conn: ConnId, config: &Arc<AdapterConfig>, now_ms: u64) -> Self {
        let adapter = Adapter::new(conn, Arc::clone(config), format!("pipe:{}", conn.0), now_ms);
        Self {
            end: End::new(conn, adapter),
            up: BytesMut::new(),
            down: BytesMut::new(),
            client_input: BytesMut::new(),
            client_stopped: false,
            client_output: Output::new(),
        }
    }

    /// The broker's side: effects go in, some bytes come in, some go out. Commands are appended. Says whether anything moved.
    pub fn broker_side(&mut self, now_ms: u64, random: &mut Random, commands: &mut Vec<Command>) -> bool {
        self.end.turn(now_ms, random, (&mut self.up, &mut self.down), commands)
    }

    /// The client's side: some bytes come in, what is ready goes out. Says whether anything moved.
    pub fn client_side(&mut self, now_ms: u64, random: &mut Random, amqp: &mut Connection) -> bool {
        let mut moved = false;
        let taken = chunk(random, self.down.len());
        if taken > 0 {
            moved = true;
            self.client_input.extend_from_slice(&self.down.split_to(taken));
        }
        if taken > 0 || self.client_stopped {
            self.client_stopped = amqp.handle_input(now_ms, &mut self.client_input);
            moved |= self.client_stopped;
        }
        if amqp.next_deadline().is_some_and(|at| at <= now_ms) {
            amqp.handle_deadline(now_ms);
        }
        amqp.poll_output(&mut self.client_output);
        let written = self.client_output.remaining();
        if written > 0 {
            moved = true;
            self.up.extend_from_slice(&self.client_output.copy_to_bytes(written));
        }
        moved
    }
}
