//! Files as people save and write them.

use crate::{Options, Password, load, parse};

#[test]
fn a_file_of_windows_is_read_and_one_in_an_unknown_encoding_is_refused_with_its_line() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let write = |text: &str| {
        let wide: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(&file, wide).unwrap();
    };
    write("\u{feff}# Süd\r\n[broker]\r\nname = \"east\"\r\n");
    assert_eq!(load(file.path(), &Options::default()).0.unwrap().broker.name, "east");
    write("\u{feff}secret\r\n");
    assert_eq!(Password::File(file.path().to_owned()).read().unwrap(), "secret");
    std::fs::write(&file, b"[broker]\n# S\xfcd\n").unwrap();
    let report = load(file.path(), &Options::default()).1.to_string();
    assert!(report.contains("line 2 is not valid UTF-8") && !report.contains("check the path"), "{report}");
}

#[test]
fn a_file_of_another_product_is_called_by_its_name() {
    let (_, report) = parse("activemq.xml", "<beans>\n<broker/>\n</beans>", &Options::default());
    assert!(
        matches!(&report.diagnostics[..], [only] if only.message.contains("postroad import activemq")),
        "{report}"
    );
}

#[test]
fn values_that_are_not_expanded_get_a_warning() {
    for (text, expected) in [
        ("[broker]\ndata_dir = '~/postroad'", "not expanded"),
        ("[broker]\ndata_dir = \"D:\\temp\\broker\"", "control character"),
        ("[broker]\ndata_dir = 'D:\\temp'", "Windows"),
        ("[[user]]\nname = 'ops'\ngroups = ['admin']\npassword = '${OPS}'", "password_env"),
        ("[[user]]\nname = 'ops'\ngroups = ['admin']\npassword_file = '$HOME/secret'", "not expanded"),
    ] {
        let (config, report) = parse("postroad.toml", text, &Options::default());
        assert!(config.is_some() && report.to_string().contains(expected), "{text}: {report}");
    }
    let (_, report) = parse(
        "postroad.toml",
        "[[user]]\nname = 'ops'\ngroups = ['admin']\npassword = '$3cret~'",
        &Options::default(),
    );
    assert!(report.diagnostics.is_empty(), "{report}");
}
