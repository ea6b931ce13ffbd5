//! The words that every part of Postroad shares: identities, names, settings, refusals, messages.
//!
//! This crate knows the shapes of things and the rules for writing their names. It must never know how things are
//! stored, routed or carried; any protocol beyond the encoding of a message; clocks, files, sockets. Everything
//! depends on this crate. It depends on the AMQP codec alone, because a message *is* its AMQP 1.0 bare message.

pub mod address;
pub mod annotations;
pub mod definition;
pub mod dialect;
pub mod fields;
pub mod hash;
pub mod id;
pub mod ineffective;
pub mod inherit;
pub mod login;
pub mod mention;
pub mod message;
pub mod message_id;
pub mod name;
pub mod pattern;
pub mod percent;
pub mod properties;
pub mod provenance;
pub mod refusal;
pub mod release;
pub mod report;
pub mod settings;
pub mod small;
pub mod start_option;
pub mod suggest;
pub mod tls;
pub mod transit;
pub mod trigger;
pub mod url;
