//! The syntax of `login.config`, as `javax.security.auth.login.Configuration` defines it.

use std::collections::BTreeMap;

/// A login module of a domain.
pub(super) struct Module {
    class: String,
    flag: Flag,
    options: BTreeMap<String, String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Flag {
    /// Also `requisite`.
    Required,
    Sufficient,
    Optional,
}

#[derive(PartialEq, Eq)]
enum Token {
    Text(String),
    Sign(char),
}

impl Module {
    /// Whether it is this module of ActiveMQ.
    pub(super) fn is(&self, name: &str) -> bool {
        self.class.strip_prefix("org.apache.activemq.jaas.") == Some(name)
    }

    pub(super) fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    /// Whether it fails for each client that sends a password.
    fn is_only_for_guests(&self) -> bool {
        self.is("GuestLoginModule")
            && self.option("credentialsInvalidate").is_some_and(|it| it.eq_ignore_ascii_case("true"))
    }
}

/// The first module of this name, if a login succeeds whenever that module accepts it.
pub(super) fn deciding<'m>(modules: &'m [Module], name: &str) -> Option<&'m Module> {
    let (before, rest) = modules.split_at(modules.iter().position(|it| it.is(name))?);
    let (module, after) = rest.split_first()?;
    // An earlier module could accept the same credentials with other groups.
    let is_passed =
        |it: &Module| it.flag != Flag::Required && (it.is_only_for_guests() || module.is("GuestLoginModule"));
    let is_final = module.flag == Flag::Sufficient || after.iter().all(|it| it.flag != Flag::Required);
    (before.iter().all(is_passed) && is_final).then_some(module)
}

/// The modules of each domain. `None` for a syntax error, with which JAAS refuses all logins.
pub(super) fn parse(text: &str) -> Option<BTreeMap<String, Vec<Module>>> {
    use Token::{Sign, Text};
    let tokens = tokens(text)?;
    let mut rest = &tokens[..];
    let mut domains = BTreeMap::new();
    while let [Text(domain), Sign('{'), tail @ ..] = rest {
        rest = tail;
        let mut modules = Vec::new();
        while let [Text(class), Text(flag), tail @ ..] = rest {
            rest = tail;
            let flag = match flag.to_lowercase().as_str() {
                "required" | "requisite" => Flag::Required,
                "sufficient" => Flag::Sufficient,
                "optional" => Flag::Optional,
                _ => return None,
            };
            let mut options = BTreeMap::new();
            while let [Text(key), Sign('='), Text(value), tail @ ..] = rest {
                options.insert(key.clone(), value.clone());
                rest = tail;
            }
            rest = rest.strip_prefix(&[Sign(';')])?;
            modules.push(Module { class: class.clone(), flag, options });
        }
        rest = rest.strip_prefix(&[Sign('}'), Sign(';')])?;
        if domains.insert(domain.clone(), modules).is_some() {
            return None;
        }
    }
    rest.is_empty().then_some(domains)
}

fn tokens(text: &str) -> Option<Vec<Token>> {
    let is_word = |c: &char| c.is_alphanumeric() || "._-$*".contains(*c);
    let mut tokens = Vec::new();
    let mut rest = text.chars().peekable();
    while let Some(first) = rest.next() {
        match first {
            '/' if rest.next_if_eq(&'*').is_some() => {
                while rest.next()? != '*' || rest.next_if_eq(&'/').is_none() {}
            }
            '/' => while rest.next_if(|c| !matches!(c, '\r' | '\n')).is_some() {},
            '"' | '\'' => {
                let mut quoted = String::new();
                while rest.next_if_eq(&first).is_none() {
                    rest.next_if_eq(&'\\');
                    quoted.push(rest.next()?);
                }
                tokens.push(Token::Text(quoted));
            }
            _ if is_word(&first) => {
                let word = std::iter::once(first).chain(std::iter::from_fn(|| rest.next_if(is_word)));
                tokens.push(Token::Text(word.collect()));
            }
            _ if first.is_whitespace() => {}
            sign => tokens.push(Token::Sign(sign)),
        }
    }
    Some(tokens)
}
