//! `/api/v1/users`: those of the configuration file are shown, and others can be made here. A password is asked for or told
//! once, when it is set; after that nobody can read it.

use super::App;
use super::answers::Large;
use super::body::{JsonBody, Names, NoParams, Params};
use super::errors::{ApiError, ApiResult};
use super::paging::{PageParams, add};
use super::settings::{drop_name, settings};
use super::shapes;
use crate::audit::{Kind, Record};
use crate::auth::login::{Caller, Listed, Logins, Users};
use crate::auth::passwords::{in_pool, keep, make};
use crate::handoff::admin::{AdminError, AdminHandle, Change};
use crate::startup::define::{USERS, user};
use axum::response::Response as HttpResponse;
use axum::{Extension, Json};
use postroad_api::{Remarks, ask};
use postroad_model::definition::{Noun, Plain, UserSettings};
use postroad_model::fields::Members;
use postroad_model::refusal::Code;
use serde_json::{Value, json};

fn in_file((name, groups, brokers): &Listed) -> Value {
    json!({ "name": name, "made_by": "configuration", "groups": **groups, "brokers": **brokers })
}

/// Those of the file stand on the first page.
pub(super) async fn list(app: App, Params(page): Params<PageParams>) -> ApiResult<Large> {
    let limit = page.limit()?;
    let first = if page.after.is_none() { app.info.logins.in_file() } else { Vec::new() };
    let mut items = app.admin.ask(ask::list_definitions(Noun::User, page.after, limit + 1)).await?;
    let next = items.get(limit - 1).filter(|_| items.len() > limit).map(|item| item.name.clone());
    items.truncate(limit);
    items.retain(|item| first.iter().all(|(name, ..)| *name != item.name));
    let mut page = Large::default();
    first.iter().for_each(|user| page.push(&in_file(user)));
    add(&mut page, &items, limit, |item| item.name.clone(), shapes::definition);
    page.next = page.next.or(next);
    Ok(page)
}

pub(super) async fn show(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<Json<Value>> {
    if let Some(user) = app.info.logins.in_file().iter().find(|(known, ..)| *known == name) {
        return Ok(Json(in_file(user)));
    }
    let view = app.admin.ask(ask::show_definition(Noun::User, name)).await?;
    Ok(Json(shapes::definition(&view)))
}

/// Creates, or replaces all settings. Without a password the user gets a new one, which stands in the answer.
pub(super) async fn put(
    app: App,
    Names(name): Names<String>,
    _: NoParams,
    JsonBody(body): JsonBody,
) -> ApiResult<HttpResponse> {
    let mut body = body;
    body.entry("password").or_insert(Value::Null);
    let change = app.admin.change().await;
    define(&app, change, &name, &UserSettings::default(), body).await
}

/// Changes what the body names and keeps the rest. A password that is `null` becomes a new one, which stands in the answer.
pub(super) async fn alter(
    app: App,
    Names(name): Names<String>,
    _: NoParams,
    JsonBody(body): JsonBody,
) -> ApiResult<HttpResponse> {
    check_not_in_file(&app.info.logins, &name)?;
    let change = app.admin.change().await;
    let held = change.read(ask::settings(name.clone())).await?;
    define(&app, change, &name, &held, body).await
}

pub(super) async fn delete(app: App, Names(name): Names<String>, _: NoParams) -> ApiResult<Json<Value>> {
    check_not_in_file(&app.info.logins, &name)?;
    let name = app.admin.change().await.ask(ask::delete_definition(Noun::User, name)).await?;
    follow_one(&app, &name).await?;
    Ok(Json(shapes::deleted(&name, None)))
}

/// Changes the caller's own password: `{"current": …, "password": …}`. The user's logins and connections end.
pub(super) async fn change_own_password(
    app: App,
    caller: Option<Extension<Caller>>,
    _: NoParams,
    JsonBody(body): JsonBody,
) -> ApiResult<Json<Value>> {
    let Some(Extension(caller)) = caller.filter(|caller| !caller.is_of_company()) else {
        return Err(ApiError::coded(
            Code::NotSupported,
            "password",
            "only logged-in local users can change their password on this broker",
        ));
    };
    let text = |key: &str| {
        let value = body.get(key).and_then(Value::as_str);
        value.ok_or_else(|| {
            ApiError::bad_value(&caller.user, key, format!("'{key}' is missing, or is not a string"))
        })
    };
    let members = Members::from_iter([("password".to_owned(), text("password")?.into())]);
    check_not_in_file(&app.info.logins, &caller.user)?;
    // A stolen cookie is not enough.
    let proven = app.info.logins.log_in(&caller.user, text("current")?, caller.via).await;
    if !proven.is_ok_and(|proven| proven.user == caller.user) {
        return Err(ApiError::coded(
            Code::NotAuthorized,
            &caller.user,
            "the current password was not accepted",
        ));
    }
    // A task of its own, so that the old password ends even if the caller hangs up.
    let changed = tokio::spawn(async move {
        let change = app.admin.change().await;
        let held = change.read(ask::settings(caller.user.clone())).await?;
        define(&app, change, &caller.user, &held, members).await?;
        let text = format!("Change the password of user {}", caller.user);
        let mut record = Record::new(Kind::Change, Some(&caller), text, "session/password".to_owned());
        record.resolve(format!("users/{}", caller.user));
        super::gate::note(&app, record).await;
        Ok(Json(json!({ "name": caller.user })))
    });
    changed.await?
}

/// The file's word would count, so a user of the same name would be of no use.
pub(super) fn check_not_in_file(logins: &Logins, name: &str) -> ApiResult<()> {
    if logins.in_file().iter().all(|(known, ..)| known != name) {
        return Ok(());
    }
    let text = format!("user '{name}' is defined in the configuration file: change the file, then reload it");
    Err(ApiError::coded(Code::DefinedInFile, name, text))
}

async fn define(
    app: &App,
    change: Change<'_>,
    name: &str,
    held: &UserSettings,
    mut body: Members,
) -> ApiResult<HttpResponse> {
    check_not_in_file(&app.info.logins, name)?;
    drop_name(name, &mut body)?;
    let mut told = None;
    if let Some(password) = body.get_mut("password") {
        *password = match password.take() {
            Value::Null => {
                let (made, kept) = make();
                told = Some(made);
                kept.into()
            }
            Value::String(text) if !text.is_empty() => in_pool(move || keep(&text)).await?.into(),
            _ => return Err(ApiError::bad_value(name, "password", "a password must be a non-empty string")),
        };
    }
    let mut user = settings(name, held, &body)?;
    if body.contains_key("password") {
        // The new password replaces an invitation.
        user.invited_until = 0;
    }
    let definition = user.wrap();
    let view = change.ask(ask::put_definition(name.to_owned(), definition)).await?;
    follow_one(app, name).await?;
    Ok(shapes::remarked(&view, Remarks { password: told, ..Remarks::default() }))
}

/// Has logins know a user as it is now.
async fn follow_one(app: &App, name: &str) -> ApiResult<()> {
    // Hold the change lock, or a stale read could overwrite newer settings.
    let change = app.admin.change().await;
    let settings = match change.read(ask::settings(name.to_owned())).await {
        Ok(settings) => Some(settings),
        Err(AdminError::Refused(_)) => None,
        Err(error) => {
            // The old password must not go on.
            tracing::error!(user = name, %error, "failed to load an updated user: logins fail until the user is updated again");
            app.info.logins.know_one(name, None);
            return Err(error.into());
        }
    };
    app.info.logins.know_one(name, settings);
    Ok(())
}

/// Has logins know the users that operators made.
pub(super) async fn follow(admin: &AdminHandle, logins: &Logins) -> Result<(), AdminError> {
    // Nobody changes them meanwhile: else an older list could come last.
    let change = admin.change().await;
    let (mut users, mut after) = (Vec::new(), None);
    loop {
        let items = change.read(ask::list_definitions(Noun::User, after.take(), USERS)).await?;
        after = items.last().filter(|_| items.len() == USERS).map(|item| item.name.clone());
        users.extend(items.into_iter().filter_map(user));
        if after.is_none() {
            logins.know(Users::made(users));
            return Ok(());
        }
    }
}
