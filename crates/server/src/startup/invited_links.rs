//! The links for `upgrade check` whose invitation is still their password.

use crate::auth::exchange::proof_in;
use crate::auth::link_files::LinkFiles;
use crate::startup::define::reply_offline;
use postroad_api::ask;
use postroad_config::Config;
use postroad_engine::{Engine, Migration, Now};
use postroad_model::definition::{LinkRights, LinkSettings, Noun, Plain};
use std::path::Path;

/// The accepted links in the data of `folder` that are not known to have exchanged their invitation. A backup lacks the passwords, so
/// all of its accepted links are named.
pub(super) fn affected(engine: &mut Engine, folder: &Path, now: Now) -> Vec<Migration> {
    let files = LinkFiles::of(&Config { data_dir: folder.to_owned(), ..Config::development("check") });
    let ask::Ask { name, request, read, .. } = ask::list_definitions(Noun::Link, None, usize::MAX);
    let listed = reply_offline(engine, now, request).and_then(Result::ok);
    let links = listed.and_then(|response| crate::handoff::admin::typed(name, read, response).ok());
    let affected = links.into_iter().flatten().filter_map(|view| {
        let link = LinkSettings::unwrap(&view.definition)?;
        let [password, _] = LinkFiles::names(&link.to);
        link.auth.as_ref()?.password_file.as_ref().filter(|file| Path::new(file).ends_with(&password))?;
        if std::fs::read_to_string(files.path(&password)).is_ok_and(|held| proof_in(&held).is_some()) {
            return None;
        }
        let mut effect = "an invitation of release 0.7 or earlier remains the link's password: when both brokers are upgraded, \
             invite and accept again"
            .to_owned();
        if link.rights == LinkRights::UnlessDenied {
            effect.push_str("; the peer keeps every permission that no ACL entry denies: accept with --allow");
        }
        Some(Migration { change: "invitations", noun: Noun::Link.as_str(), name: view.name, effect })
    });
    affected.collect()
}
