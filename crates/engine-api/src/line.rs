//! The network path of a link, as its adapter measures it.

use crate::FlowAttach;
use postroad_api::LineView;

/// The state of a link's line, and the progress of its flows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LineReport {
    /// The flows that have written since the last report, each with the bytes of all messages that it has written.
    pub written: Vec<(FlowAttach, u64)>,
    /// The bytes of unwritten messages that keep the line busy.
    pub ahead: u64,
    /// Whether a message that waits for this line waits for the network, and not for a moment's work.
    pub is_full: bool,
    /// The figures for operators.
    pub view: LineView,
}
