//! `AUTHINFO` of the type `IDPWLDAP`: `[ldap]`.

use super::Importer;
use super::channels::addresses;
use super::keywords::Known;
use super::objects::Object;
use crate::Fate;
use crate::document::Head;

const PASSWORD_FILE: &str = "secrets/ldap";

/// The report's note on passwords that the operating system checked.
pub(super) const LOCAL_USERS: &str = "all clients must authenticate: define each user as a [[user]]";

const OTHERS: &[Known] = &[
    (&["AUTHTYPE", "FAILDLAY", "CHCKLOCL"], &[], Fate::Needless, ""),
    (&["CHCKCLNT"], &["REQUIRED"], Fate::Changed, "all clients must authenticate"),
    (&["ADOPTCTX"], &["YES"], Fate::Changed, "connections use their authenticated user's permissions"),
    (
        &["AUTHORMD", "BASEDNG", "CLASSGRP", "FINDGRP", "GRPFIELD", "NESTGRP"],
        &["NO"],
        Fate::Missing,
        "LDAP users get no groups: set group_base in [ldap]",
    ),
];

/// The name of the directory that the queue manager uses for logins.
pub(super) fn in_use(objects: &[Object]) -> Option<String> {
    let name = objects.iter().find(|object| object.kind == "QMGR")?.text("CONNAUTH");
    let directory = objects.iter().find(|object| object.kind == "AUTHINFO" && object.name == name)?;
    let is_complete = ["CONNAME", "BASEDNU"].iter().all(|keyword| !directory.text(keyword).trim().is_empty());
    (directory.text("AUTHTYPE") == "IDPWLDAP" && is_complete).then(|| name.to_owned())
}

/// Whether an object makes the queue manager check passwords. The script that selects an `AUTHINFO` may be another one.
pub(super) fn checks_passwords(object: &Object) -> bool {
    let is_required = |keyword| matches!(object.text(keyword), "REQUIRED" | "REQDADM");
    is_required("CHCKCLNT") || is_required("CHCKLOCL") || !object.text("CONNAUTH").trim().is_empty()
}

/// Whether clients need a password, also if they have a certificate. Without `CONNAUTH`, any `AUTHINFO` may be the one in use.
pub(super) fn requires_password(objects: &[Object]) -> bool {
    let manager = objects.iter().find(|object| object.kind == "QMGR" && object.has("CONNAUTH"));
    let is_used = |it: &&Object| manager.is_none_or(|manager| manager.text("CONNAUTH") == it.name);
    objects
        .iter()
        .filter(|it| it.kind == "AUTHINFO")
        .filter(is_used)
        .any(|it| it.text("CHCKCLNT") == "REQUIRED")
}

/// Whether a connection gets the identity of the user whose password was checked.
pub(super) fn adopts_login(objects: &[Object]) -> bool {
    let name = objects.iter().find(|object| object.kind == "QMGR").map(|manager| manager.text("CONNAUTH"));
    objects
        .iter()
        .any(|it| it.kind == "AUTHINFO" && Some(it.name.as_str()) == name && it.text("ADOPTCTX") == "YES")
}

/// A search filter for entries of a class, if one is named, whose attribute has a value.
fn filter(class: Option<String>, attribute: &str, value: &str) -> String {
    match class {
        Some(class) => format!("(&(objectClass={class})({attribute}={value}))"),
        None => format!("({attribute}={value})"),
    }
}

impl Importer {
    pub(super) fn directory(&mut self, mut object: Object) {
        let description = self.description(&mut object);
        let is_secure = matches!(object.text("SECCOMM"), "YES" | "ANON");
        self.value(&mut object, "SECCOMM", Fate::Taken, "url");
        let servers = self.value(&mut object, "CONNAME", Fate::Taken, "url").unwrap_or_default();
        let (scheme, port) = if is_secure { ("ldaps", "636") } else { ("ldap", "389") };
        let ldap = self.out.table(Head::Ldap).comment(&description);
        ldap.set("url", addresses(&servers, scheme, port));
        if !is_secure {
            ldap.set("start_tls", false);
        }
        if self.copy(&mut object, "LDAPUSER", "bind_dn") {
            let note = format!("store the password in {PASSWORD_FILE}");
            self.value(&mut object, "LDAPPWD", Fate::Changed, &note);
            self.out.table(Head::Ldap).set("bind_password_file", PASSWORD_FILE);
        }
        self.copy(&mut object, "BASEDNU", "user_base");
        self.users(&mut object);
        if object.text("AUTHORMD") == "SEARCHGRP" && !object.text("FINDGRP").trim().is_empty() {
            self.groups(&mut object);
        }
        self.subject(&object, Fate::Taken, "[ldap]");
        self.rest(object, OTHERS);
    }

    /// Copies an attribute into a setting; false if it is blank.
    fn copy(&mut self, object: &mut Object, keyword: &str, setting: &str) -> bool {
        let Some(value) = self.value(object, keyword, Fate::Taken, setting) else { return false };
        self.out.table(Head::Ldap).set(setting, value);
        true
    }

    /// Users log in by `USRFIELD`, and `SHORTUSR` is the name that authority records have.
    fn users(&mut self, object: &mut Object) {
        let short_name = object.text("SHORTUSR").trim().to_owned();
        self.copy(object, "SHORTUSR", "user_attribute");
        let login = self.value(object, "USRFIELD", Fate::Taken, "user_filter").unwrap_or(short_name);
        let class = self.value(object, "CLASSUSR", Fate::Taken, "user_filter");
        if !login.is_empty() {
            self.out.table(Head::Ldap).set("user_filter", filter(class, &login, "{user}"));
        }
    }

    fn groups(&mut self, object: &mut Object) {
        self.value(object, "AUTHORMD", Fate::Taken, "group_filter");
        self.copy(object, "BASEDNG", "group_base");
        self.copy(object, "GRPFIELD", "group_attribute");
        let member = self.value(object, "FINDGRP", Fate::Taken, "group_filter").unwrap_or_default();
        let class = self.value(object, "CLASSGRP", Fate::Taken, "group_filter");
        self.out.table(Head::Ldap).set("group_filter", filter(class, &member, "{dn}"));
        if self.value(object, "NESTGRP", Fate::Taken, "resolve_groups").as_deref() == Some("YES") {
            self.out.table(Head::Ldap).set("resolve_groups", true);
        }
    }
}
