//! The console's files. They are in the program as they are in `page/`: nothing builds them but cargo.
//!
//! What the page knows: `/api/v1` as JSON. What it must never know: anything that the command line can't do.

use std::borrow::Cow;

macro_rules! files {
    ($($name:literal: $content_type:literal),* $(,)?) => {
        /// Name, type and content of each file.
        const FILES: &[(&str, &str, &[u8])] = &[
            $(($name, $content_type, include_bytes!(concat!("../page/", $name)))),*
        ];
    };
}

files! {
    "index.html": "text/html; charset=utf-8",
    "style.css": "text/css; charset=utf-8",
    "preact.js": "text/javascript; charset=utf-8",
    "app.js": "text/javascript; charset=utf-8",
    "api.js": "text/javascript; charset=utf-8",
    "advice.js": "text/javascript; charset=utf-8",
    "parts.js": "text/javascript; charset=utf-8",
    "map.js": "text/javascript; charset=utf-8",
    "fold.js": "text/javascript; charset=utf-8",
    "layout.js": "text/javascript; charset=utf-8",
    "network.js": "text/javascript; charset=utf-8",
    "broker.js": "text/javascript; charset=utf-8",
    "store.js": "text/javascript; charset=utf-8",
    "members.js": "text/javascript; charset=utf-8",
    "sites.js": "text/javascript; charset=utf-8",
    "messages.js": "text/javascript; charset=utf-8",
    "dead.js": "text/javascript; charset=utf-8",
    "joins.js": "text/javascript; charset=utf-8",
    "yard.js": "text/javascript; charset=utf-8",
    "explain.js": "text/javascript; charset=utf-8",
    "controls.js": "text/javascript; charset=utf-8",
    "form.js": "text/javascript; charset=utf-8",
    "things.js": "text/javascript; charset=utf-8",
    "topics.js": "text/javascript; charset=utf-8",
    "bridges.js": "text/javascript; charset=utf-8",
    "policies.js": "text/javascript; charset=utf-8",
    "stores.js": "text/javascript; charset=utf-8",
    "subscribers.js": "text/javascript; charset=utf-8",
    "objects.js": "text/javascript; charset=utf-8",
    "day.js": "text/javascript; charset=utf-8",
    "message.js": "text/javascript; charset=utf-8",
    "repair.js": "text/javascript; charset=utf-8",
    "manage.js": "text/javascript; charset=utf-8",
    "connections.js": "text/javascript; charset=utf-8",
    "publications.js": "text/javascript; charset=utf-8",
    "others.js": "text/javascript; charset=utf-8",
}

/// Type and content of a file; `None` if there is none of that name. A debug build reads the file itself where it still
/// exists, so that reloading the page shows an edit.
#[must_use]
pub fn file(name: &str) -> Option<(&'static str, Cow<'static, [u8]>)> {
    let &(name, content_type, content) = FILES.iter().find(|(known, ..)| *known == name)?;
    if cfg!(debug_assertions)
        && let Ok(edited) = std::fs::read(format!("{}/page/{name}", env!("CARGO_MANIFEST_DIR")))
    {
        return Some((content_type, edited.into()));
    }
    Some((content_type, content.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::process::{Command, Stdio};

    #[test]
    fn only_files_of_the_console_are_served() {
        assert!(file("index.html").is_some());
        assert!(file("../src/lib.rs").is_none() && file("").is_none());
    }

    #[test]
    fn every_file_of_the_folder_is_in_the_program() {
        let folder = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/page")).unwrap();
        for entry in folder {
            let name = entry.unwrap().file_name().into_string().unwrap();
            let is_for_developers = name.ends_with(".md") || name.ends_with(".d.ts");
            assert!(is_for_developers || file(&name).is_some(), "{name} is not served");
        }
    }

    /// Operators open it over slow lines, too.
    #[test]
    fn the_console_has_96_kilobytes_at_most() {
        let gzip =
            Command::new("gzip").args(["-9", "-c"]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut gzip = gzip.expect("gzip is on every machine");
        let mut input = gzip.stdin.take().unwrap();
        let writing = std::thread::spawn(move || {
            FILES.iter().for_each(|(.., content)| input.write_all(content).unwrap());
        });
        let compressed = gzip.wait_with_output().unwrap().stdout;
        writing.join().unwrap();
        assert!(compressed.len() <= 96 * 1024, "{} bytes", compressed.len());
    }
}
