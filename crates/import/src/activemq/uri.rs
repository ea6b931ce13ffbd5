//! The addresses of ActiveMQ: `tcp://host:61616?option=value`, and those that hold others, such as `static:(tcp://a,tcp://b)`.

/// An address, or a list of addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Uri {
    /// The text before the first colon, in lower case.
    pub(super) scheme: String,
    /// Host and port of an address; the text of a list without its parentheses.
    pub(super) rest: String,
    /// `name=value` behind the question mark.
    pub(super) options: Vec<(String, String)>,
}

impl Uri {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (scheme, rest) = text.trim().split_once(':')?;
        let rest = rest.strip_prefix("//").unwrap_or(rest);
        let (rest, options) = match rest.strip_prefix('(') {
            Some(inner) => {
                let end = closing(inner)?;
                let (inner, after) = inner.split_at(end);
                (inner, after.strip_prefix(')')?.trim_start().strip_prefix('?'))
            }
            // The options of a single address in a list without parentheses are its own.
            None if is_list(scheme) => (rest, None),
            None => rest.split_once('?').map_or((rest, None), |(rest, options)| (rest, Some(options))),
        };
        let options =
            postroad_model::url::parameters(options.unwrap_or_default()).filter(|it| it.name != it.text);
        let options = options.map(|it| (it.name.to_owned(), it.value.to_owned())).collect();
        Some(Self { scheme: scheme.to_lowercase(), rest: rest.trim_end_matches('/').to_owned(), options })
    }

    /// The value of an option, which may be written with `transport.` before it.
    pub(super) fn option(&self, name: &str) -> Option<&str> {
        let found =
            self.options.iter().rfind(|(written, _)| written.trim_start_matches("transport.") == name);
        found.map(|(_, value)| value.as_str())
    }

    /// The addresses in a list.
    pub(super) fn parts(&self) -> Vec<&str> {
        let (mut parts, mut depth, mut start) = (Vec::new(), 0_u32, 0);
        for (at, c) in self.rest.char_indices() {
            match c {
                '(' => depth += 1,
                ')' => depth = depth.saturating_sub(1),
                ',' if depth == 0 => {
                    parts.extend(self.rest.get(start..at));
                    start = at + 1;
                }
                _ => {}
            }
        }
        parts.extend(self.rest.get(start..));
        parts.into_iter().map(str::trim).filter(|part| !part.is_empty()).collect()
    }
}

/// Whether a scheme holds other addresses.
pub(super) fn is_list(scheme: &str) -> bool {
    ["static", "masterslave", "failover", "fixed", "simple"].contains(&scheme.to_lowercase().as_str())
}

/// Where the parenthesis closes that opened before the text.
fn closing(text: &str) -> Option<usize> {
    let mut depth = 1_u32;
    for (at, c) in text.char_indices() {
        match c {
            '(' => depth += 1,
            ')' => depth -= 1,
            _ => {}
        }
        if depth == 0 {
            return Some(at);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(text: &str) -> (String, Vec<String>, usize) {
        let uri = Uri::parse(text).unwrap();
        (uri.scheme.clone(), uri.parts().into_iter().map(str::to_owned).collect(), uri.options.len())
    }

    #[test]
    fn lists_may_be_written_in_every_way() {
        let expected = |scheme: &str, parts: &[&str], options| {
            (scheme.to_owned(), parts.iter().map(|part| (*part).to_owned()).collect::<Vec<_>>(), options)
        };
        for (text, found) in [
            ("static:(tcp://a:1,tcp://b:2)", expected("static", &["tcp://a:1", "tcp://b:2"], 0)),
            ("static://(tcp://a:1)?x=1&y=2", expected("static", &["tcp://a:1"], 2)),
            ("static:tcp://a:1?x=1", expected("static", &["tcp://a:1?x=1"], 0)),
            (
                "static:(failover:(tcp://a,tcp://b)?z=1)",
                expected("static", &["failover:(tcp://a,tcp://b)?z=1"], 0),
            ),
            ("tcp://[::1]:5?x=1", expected("tcp", &["[::1]:5"], 1)),
        ] {
            assert_eq!(parts(text), found, "{text}");
        }
        assert_eq!(Uri::parse("static:(tcp://a"), None);
        assert_eq!(Uri::parse("nothing"), None);
    }
}
