//! Configurations of several files, with variables and password hashes.

use super::{options, read, sound};
use crate::{Code, Config, Report, load};

/// Writes files into a new folder, and loads the first. Names in the report are relative to the folder.
fn loaded(files: &[(&str, &str)]) -> (Option<Config>, Report) {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let (config, mut report) = load(&folder.path().join(files[0].0), &options());
    for found in &mut report.diagnostics {
        found.file = found.file.replace(&format!("{}/", folder.path().display()), "");
    }
    (config, report)
}

#[test]
fn included_files_add_definitions_and_settings_in_order() {
    let (config, report) = loaded(&[
        (
            "main.toml",
            "include = ['d/*.toml', 'd/none*.toml', '*.toml']\n[broker]\nname = 'M'\n[[queue]]\nname = 'm'",
        ),
        ("d/b.toml", "\u{feff}include = '../shared.toml'\r\n[[queue]]\r\nname = 'b'\r\n"),
        ("d/a.toml", "include = '../shared.toml'\n[broker]\nmax_window = 7\n[[queue]]\nname = 'a'"),
        ("d/.hidden.toml", "broken"),
        ("d/a.toml.bak", "broken"),
        ("shared.toml", "[defaults.queue]\ncapacity = 3"),
    ]);
    let config = config.unwrap_or_else(|| panic!("{report}"));
    let queues: Vec<_> = config.definitions.iter().map(|it| (it.written.name.as_str(), it.line)).collect();
    assert_eq!(queues, [("m", 4), ("a", 0), ("b", 0)]);
    assert_eq!((config.broker.name.as_str(), config.broker.max_window), ("M", 7));
    assert!(config.definitions.iter().all(|it| it.written.settings["capacity"] == 3));
}

#[test]
fn a_fault_names_the_file_and_line_that_has_it() {
    let main = "include = ['other.toml']\n[broker]\nname = 'M'\n[[queue]]\nname = 'q'";
    for (other, code, line, words) in [
        ("\ninclude = 'main.toml'", Code::Conflict, 2, "circular include"),
        ("include = 'other.toml'", Code::Conflict, 1, "circular include"),
        ("\n\ninclude = 'absent.toml'", Code::FileUnreadable, 3, "absent.toml"),
        ("include = 'absent/*.toml'", Code::FileUnreadable, 1, "absent/"),
        ("include = '*/*.toml'", Code::FileUnreadable, 1, "one * is allowed"),
        ("include = [1]", Code::BadValue, 1, "file names"),
        ("expand_env = true", Code::Conflict, 1, "main file"),
        ("[broker]\nname = 'N'", Code::Conflict, 2, "line 3 of"),
        ("[[queue]]\nname = 'q'", Code::NameTaken, 2, "line 5 of"),
        ("[[queue]]\nname = 'r'\ncapacity = 'many'", Code::BadCapacity, 3, "capacity"),
        ("\n[[queue]]\nname = 'r", Code::Syntax, 3, ""),
    ] {
        let (config, report) = loaded(&[("main.toml", main), ("other.toml", other)]);
        let found = &report.diagnostics[0];
        assert_eq!(
            (config, found.code, found.file.as_str(), found.line),
            (None, code, "other.toml", line),
            "{report}"
        );
        assert!(found.message.contains(words), "{report}");
    }
}

#[test]
fn a_text_that_is_no_file_reads_no_files() {
    assert_eq!(read("include = 'other.toml'").1.diagnostics[0].code, Code::NotSupported);
}

#[test]
fn variables_give_texts_numbers_and_booleans_only_on_request() {
    let text = "[broker]\nmax_window = '${POSTROAD_UNSET:-7}'\n[auto_create]\nenabled = '${POSTROAD_UNSET:-true}'\n\
        [[queue]]\nname = '${POSTROAD_UNSET:-12}'\ncapacity = '${POSTROAD_UNSET:-3}'\nexclusive = '${POSTROAD_UNSET:-true}'";
    let plain = "[broker]\nmax_window = 7\n[auto_create]\nenabled = true\n[[queue]]\nname = '12'\ncapacity = 3\nexclusive = true";
    let (expanded, plain) = (sound(&format!("expand_env = true\n{text}")), sound(plain));
    assert_eq!(
        (&expanded.broker, &expanded.definitions[0].written),
        (&plain.broker, &plain.definitions[0].written)
    );
    assert!(read(text).0.is_none() && read("expand_env = true\n[broker]\nmax_window = '7'").0.is_none());
    let (_, report) = read("expand_env = true\n[broker]\nmax_window = '${POSTROAD_UNSET}'");
    assert!(matches!(&report.diagnostics[..], [it] if it.line == 3 && it.message.contains("POSTROAD_UNSET")));
}

#[test]
fn a_password_hash_has_one_form_and_is_never_quoted() {
    let (salt, hash) = ("c2FsdHNhbHRzYWx0c2FsdA==", format!("{}=", "A".repeat(43)));
    let user =
        |text: &str| read(&format!("[[user]]\nname = 'u'\ngroups = ['admin']\npassword_hash = '{text}'"));
    let good = format!("pbkdf2-sha256:600000:{salt}:{hash}");
    assert_eq!(user(&good).0.unwrap().users[0].password_hash(), Some(good.as_str()));
    for bad in [
        format!("clear{salt}"),
        format!("pbkdf2-sha256:0:{salt}:{hash}"),
        format!("pbkdf2-sha256:4000000000:{salt}:{hash}"),
        format!("pbkdf2-sha256:1:{salt}:"),
        format!("pbkdf2-sha256:1:{salt}:{hash}:"),
        format!("{good}'\npassword = 'x"),
    ] {
        let (config, report) = user(&bad);
        assert!(config.is_none() && !report.to_string().contains(salt), "{report}");
    }
}
