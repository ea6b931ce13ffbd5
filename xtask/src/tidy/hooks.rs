//! Keeps the engine's `hooks.rs` a complete index of the direct calls from the message path into features.
//!
//! The message path imports features only from that file. Features add no methods to shared types, because a method is called
//! without an import.

use crate::workspace::Workspace;

const ENGINE: &str = "crates/engine/src";
const MESSAGE_PATH: [&str; 7] =
    ["message", "store", "queue", "channel", "subscription", "ingest", "scheduler"];
const FEATURES: [&str; 6] = ["link", "topic", "session", "manage", "report", "trigger"];
/// The fields of `State` that features own.
const FEATURE_STATE: [&str; 3] = ["links", "topics", "sessions"];
const SHARED_TYPES: [&str; 7] = ["State", "Storage", "Broker", "Work", "Store", "Queue", "Channel"];

/// Checks every source of the engine.
pub(super) fn check(workspace: &Workspace) -> Result<Vec<String>, String> {
    let mut findings = Vec::new();
    for file in workspace.files()? {
        let Some(folder) = file.strip_prefix(ENGINE).ok().and_then(|path| path.iter().next()?.to_str())
        else {
            continue;
        };
        let text = std::fs::read_to_string(workspace.root().join(&file));
        let text = text.map_err(|e| format!("{}: {e}", file.display()))?;
        findings
            .extend(faults(folder, &text).into_iter().map(|fault| format!("{}: {fault}", file.display())));
    }
    Ok(findings)
}

fn faults(folder: &str, text: &str) -> Vec<String> {
    // Without comments and white space, so that a path reads the same however it is wrapped.
    let lines = text.lines().map(|line| line.split("//").next().unwrap_or_default());
    let code: String = lines.flat_map(str::split_whitespace).collect();
    let mut faults = Vec::new();
    if MESSAGE_PATH.contains(&folder) {
        let modules = FEATURES.iter().chain(&["engine"]).filter(|module| names_module(&code, module));
        let fields = FEATURE_STATE.iter().filter(|field| {
            ["state", "self"].iter().any(|owner| {
                let path = format!("{owner}.{field}.");
                // A reader has `topics` of its own, which are an `Option`.
                code.match_indices(&path).any(|(at, _)| !is_option_call(&code[at + path.len()..]))
            })
        });
        faults.extend(
            modules
                .chain(fields)
                .map(|name| format!("the message path names `{name}`: list the call in hooks.rs")),
        );
    }
    if FEATURES.contains(&folder) {
        let extended = SHARED_TYPES.iter().filter(|name| code.contains(&format!("impl{name}{{")));
        faults.extend(
            extended
                .map(|name| format!("a feature adds methods to `{name}`: write a function that borrows it")),
        );
    }
    faults
}

/// Whether the code has the path `crate::module`, by itself or in a list.
fn names_module(code: &str, module: &str) -> bool {
    code.split("crate::").skip(1).any(|path| {
        let list = path.strip_prefix('{').map(|list| list.split(';').next().unwrap_or_default());
        let mut entries = list.map_or_else(|| vec![path], |list| list.split(',').collect()).into_iter();
        entries.any(|entry| entry.split(|c: char| !c.is_alphanumeric() && c != '_').next() == Some(module))
    })
}

fn is_option_call(code: &str) -> bool {
    ["is_some(", "is_none(", "as_ref(", "as_deref("].iter().any(|call| code.starts_with(call))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_path_imports_no_feature_directly() {
        for code in [
            "use crate::link::Links;",
            "use crate::{hooks, report};",
            "self\n    .state\n    .topics\n    .objects",
        ] {
            assert_eq!(faults("queue", code).len(), 1, "{code}");
            assert!(faults("client", code).is_empty(), "{code}");
        }
        for code in ["use crate::hooks;", "use crate::linked;", "// crate::link", "self.topics.is_some()"] {
            assert!(faults("queue", code).is_empty(), "{code}");
        }
    }

    #[test]
    fn a_feature_adds_no_methods_to_shared_types() {
        assert_eq!(faults("link", "impl Broker {\n}").len(), 1);
        assert!(faults("link", "impl Links {\n}").is_empty());
        assert!(faults("store", "impl Broker {\n}").is_empty());
    }
}
