//! What the broker of `kill` has: a queue, two channels, and joins that meet in another queue.

use crate::backlog::COLD;

/// The queue in which everything from both channels ends.
pub(crate) const JOINED: &str = "joined";

/// The named object that the clients follow on both channels.
pub(crate) const FOLLOWED: &str = "followed";

/// The named object that nobody reads before the end.
pub(crate) const UNREAD: &str = "unread";

/// From `stream`, two paths lead to the joined queue. The queue gives up on no message: a soak fails more deliveries than any
/// application.
pub(crate) fn definitions() -> String {
    format!(
        r#"[broker]
name = "soak"

[[policy]]
queue = "work"
publisher_dedupe = "message-id"
publisher_dedupe_window = "1h"
max_delivery_attempts = -1

[[queue]]
name = "work"

[[queue]]
name = "{JOINED}"

[[queue]]
name = "{COLD}"

[[channel]]
name = "stream"
retention = "log"
publisher_dedupe = "message-id"
publisher_dedupe_window = "1h"

[[channel.named_object]]
name = "{FOLLOWED}"
start_event_id = 0
max_delivery_attempts = -1

[[channel.named_object]]
name = "{UNREAD}"
start_event_id = 0

[[channel]]
name = "live"
retention = "interest"
publisher_dedupe = "message-id"
publisher_dedupe_window = "1h"

[[channel.named_object]]
name = "{FOLLOWED}"
start_event_id = 0
max_delivery_attempts = -1

[[channel]]
name = "between"
retention = "interest"

[[join]]
source = "stream"
destination = "{JOINED}"

[[join]]
source = "stream"
destination = "between"

[[join]]
source = "between"
destination = "{JOINED}"

[[join]]
source = "live"
destination = "{JOINED}"
"#
    )
}
