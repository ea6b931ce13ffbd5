use super::*;

/// A text in every form of Unicode, with every line end.
fn saved(text: &str) -> Vec<Vec<u8>> {
    let mut forms = Vec::new();
    for end in ["\n", "\r\n", "\r"] {
        let text = text.replace('\n', end);
        let marked = format!("\u{feff}{text}");
        forms.push(marked.encode_utf16().flat_map(u16::to_le_bytes).collect());
        forms.push(marked.encode_utf16().flat_map(u16::to_be_bytes).collect());
        forms.extend([marked.into_bytes(), text.into_bytes()]);
    }
    forms
}

#[test]
fn every_form_of_a_file_gives_the_same() {
    for form in saved("* Süd\n\nsite=Ost €\n") {
        assert_eq!(text(form.clone()).unwrap(), "* Süd\n\nsite=Ost €\n");
        assert_eq!(lines(form.clone()).unwrap(), ["* Süd", "", "site=Ost €"]);
        assert_eq!(properties(form).unwrap()["site"], "Ost €");
    }
    for form in saved("geheim ü\n") {
        assert_eq!(password(form).unwrap(), "geheim ü");
    }
    assert_eq!(text("a\r\r\n\u{feff}b\rc\n\u{1a}").unwrap(), "a\nb\nc\n");
}

#[test]
fn a_declared_encoding_counts() {
    for (label, bytes, expected) in [
        ("ISO-8859-1", &b"S\xfcd"[..], "Süd"),
        ("windows-1251", b"\xde\xe3", "Юг"),
        ("Shift_JIS", b"\x93\xec", "南"),
        ("ISO-8859-1", b"S\xc3\xbcd", "SÃ¼d"),
        ("UTF-16", "Süd".as_bytes(), "Süd"),
    ] {
        let head = format!("<?xml version='1.0' encoding = '{label}'?>\n");
        assert_eq!(text([head.as_bytes(), bytes].concat()).unwrap(), head + expected);
    }
}

#[test]
fn an_encoding_is_never_guessed() {
    for (bytes, cause) in [
        (&b"a\r\n* S\xfcd"[..], "line 2 is not valid UTF-8"),
        (b"<?xml version='1.0' encoding='UTF-8'?>\r\r\xfc", "line 3 is not valid UTF-8"),
        (b"\xff\xfea\0\n\0b", "line 2 is not valid UTF-16LE"),
        (b"\xfe\xff\0a\xd8\x00\0b", "line 1 is not valid UTF-16BE"),
        (b"\xff\xfe\0\0a\0\0\0", "line 1 contains a NUL"),
        (b"a\0b\0", "line 1 contains a NUL"),
        (b"one\n\0t\0w\0o", "line 2 contains a NUL"),
        (b"\xc4\xc5\xc6\x40\xd8\xd3", "line 1 is not valid UTF-8"),
    ] {
        for error in [text(bytes).err(), lines(bytes).err(), password(bytes).err()] {
            let error = error.unwrap();
            assert!(
                error.kind() == io::ErrorKind::InvalidData && error.to_string().starts_with(cause),
                "{error}"
            );
        }
    }
}

#[test]
fn a_stream_follows_its_bom() {
    for form in saved("{\"a\": \"ü\"}") {
        let mut objects = JsonObjects::new(unicode_stream(&form[..]).unwrap());
        assert!(objects.next_object().unwrap() && objects.next_member().unwrap().is_some());
        assert_eq!(objects.string().unwrap(), "ü");
    }
    for invalid in [&b"{\0}\0"[..], b"\0{\0}", b"\xff\xfe{\0\0\xd8}\0"] {
        assert_eq!(unicode_stream(invalid).err().unwrap().kind(), io::ErrorKind::InvalidData);
    }
}

#[test]
fn a_line_keeps_a_cr_that_is_no_line_end() {
    let read = lines("MSH|a\rPID|b\nSüd\r\n\nlast").unwrap();
    assert_eq!(read, ["MSH|a\rPID|b", "Süd", "", "last"]);
    assert!(lines(Vec::new()).unwrap().is_empty());
}

#[test]
fn blanks_belong_to_a_password_and_are_doubted() {
    assert_eq!(password(b"secret \r\n").unwrap(), "secret ");
    let doubts =
        ["secret ", "\u{a0}secret", "# ours\nsecret", "two words"].map(|it| password_doubt(it).is_some());
    assert_eq!(doubts, [true, true, true, false]);
}

#[test]
fn properties_are_read_as_java_reads_them() {
    let file =
        b"# C:\\users\n! x=y\na = made\\=up\\:here\nb: S\xfcd\nc \\u00fc\nd=one\\\n   two\nurl=a=b\ne=last\\";
    let read = properties(file.to_vec()).unwrap();
    let pairs: Vec<_> = read.iter().map(|(name, value)| format!("{name} {value}")).collect();
    assert_eq!(pairs, ["a made=up:here", "b Süd", "c ü", "d onetwo", "e last", "url a=b"]);
    assert!(properties(b"\nhome=C:\\users".to_vec()).unwrap_err().to_string().starts_with("line 2 "));
}

#[test]
fn a_file_above_the_limit_is_refused_unread() {
    let large = tempfile::NamedTempFile::new().unwrap();
    large.as_file().set_len(MAX_BYTES + 1).unwrap();
    assert_eq!(file(large.path()).unwrap_err().to_string(), "it is larger than 512 MiB");
}

#[test]
fn files_of_other_products_are_called_by_their_names() {
    for (text, name) in [
        ("<configuration xmlns=\"urn:activemq\">", "Artemis"),
        ("     1 : DISPLAY QLOCAL(A)\nAMQ8409I: Display Queue details.", "dmpmqcfg"),
        ("* ours\n  define qlocal(a)", "import mqsc"),
        ("<beans><broker/></beans>", "import activemq"),
        ("{\"rabbit_version\": \"3\"}", "RabbitMQ"),
    ] {
        assert!(product(text, "Postroad").unwrap().contains(name), "{text}");
    }
    assert_eq!(product("DEFINE QLOCAL(A", "IBM MQ script"), None);
}

#[test]
fn properties_with_appended_utf16_are_refused() {
    let appended = properties(b"site=berlin\r\nkey=old\r\nk\0e\0y\0=\0n\0\r\0\n\0".to_vec()).unwrap_err();
    assert!(appended.to_string().contains("line 3 contains a NUL"), "{appended}");
}
