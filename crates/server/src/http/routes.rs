//! The one table of routes: paths, rights, and what each route does. The router is made from it, `GET /api/v1` lists it, and
//! every change that it lets through is logged and noted with who made it.

use super::App;
use super::gate::{Gate, permit};
use super::handlers::{delete, get, patch, post, put};
use super::policies;
use super::rights::Subject;
use super::{
    AdminHandle, ServerInfo, backups, bridges, busy, causes, clients, configuration, dead_letters,
    definitions, deleted, interest, invitations, joins, members, named_objects, network, overview, remote,
    rights, scheduled, send, session, sites, status, stores, streams, topics, trace, transactions, users,
};
use axum::Json;
use axum::Router;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::MethodRouter;
use postroad_api::StoreKind;
use postroad_model::definition::{
    AliasSettings, AuthoritySettings, BrokerAliasSettings, LinkSettings, Noun, Plain, PolicySettings,
    RemoteSettings, Right, StreamSettings, SubscriptionSettings, TemplateSettings, TopicSettings,
};
use serde_json::{Value, json};
use std::sync::{Arc, LazyLock};

/// One route.
pub(super) struct Route {
    pub(super) method: &'static str,
    /// Below `/api/v1`.
    pub(super) path: String,
    /// The right that the caller needs.
    pub(super) right: Right,
    /// The thing for which the caller needs it.
    subject: Subject,
    /// It takes `?dry_run=true`, and then changes nothing.
    has_dry_run: bool,
    /// Its handler holds a list of any length, so it waits for a turn ([`super::Answers::turn`]).
    takes_turns: bool,
    /// Its action. For a change this is also the notice, with the names of the path in their places.
    pub(super) does: String,
    handler: MethodRouter<App>,
}

impl Route {
    fn needs(self, right: Right) -> Self {
        Self { right, ..self }
    }

    fn about(self, subject: Subject) -> Self {
        Self { subject, ..self }
    }

    fn in_turns(self) -> Self {
        Self { takes_turns: true, ..self }
    }

    fn with_dry_run(self) -> Self {
        Self { has_dry_run: true, ..self }
    }
}

fn look(path: impl Into<String>, does: impl Into<String>, handler: MethodRouter<App>) -> Route {
    change("GET", path, does, handler).needs(Right::View)
}

fn change(
    method: &'static str,
    path: impl Into<String>,
    does: impl Into<String>,
    handler: MethodRouter<App>,
) -> Route {
    let (path, does) = (path.into(), does.into());
    let (right, subject) = (Right::Manage, Subject::Broker);
    Route { method, path, right, subject, has_dry_run: false, takes_turns: false, does, handler }
}

/// All routes below `/api/v1`.
pub(super) fn table(app: &App) -> Vec<Route> {
    let mut routes = vec![
        look("/overview", "Overview of this broker", get(overview::overview)).about(Subject::Any),
        look("/network", "Overview of the network", get(overview::network)).about(Subject::Any),
        look("/activity", "Recent events", get(overview::activity)).about(Subject::Any),
        look("/status", "Identity and state of the broker", get(status::status)),
        look("/rights", "The caller's permissions for the broker, a queue or a topic", get(rights::own))
            .about(Subject::Any),
        look("/openapi.json", "OpenAPI document of this API", get(super::openapi::show)).about(Subject::Any),
        look("/clients", "Clients with their producers and consumers", get(clients::list))
            .about(Subject::Any),
        look("/clients/{number}", "One client", get(clients::show)).about(Subject::Any),
        change(
            "DELETE",
            "/clients/{number}",
            "Close the connection of client {number}",
            delete(clients::close),
        ),
    ];
    routes.extend(of_messages());
    routes.extend(of_statistics());
    routes.extend(of_network());
    routes.extend(of_files());
    routes.extend(of_transactions());
    routes.extend(of_links());
    routes.extend(of_bridges());
    routes.extend(stores_of(app, StoreKind::Queue, "queue"));
    routes.extend(stores_of(app, StoreKind::Channel, "channel"));
    routes.extend(of_interest());
    routes.extend(of_members());
    routes.extend(of_joins());
    routes.extend(of_named_objects());
    routes.extend(of_policies());
    routes.extend(of_definitions::<AliasSettings>("aliases"));
    routes.extend(of_definitions::<RemoteSettings>("remotes"));
    routes.extend(of_definitions::<BrokerAliasSettings>("broker-aliases"));
    routes.extend(of_definitions::<LinkSettings>("links"));
    routes.extend(of_definitions::<TemplateSettings>("templates"));
    routes.extend(of_definitions::<TopicSettings>("topics"));
    routes.extend(of_topic_strings());
    routes.extend(of_definitions::<StreamSettings>("streams"));
    routes.extend(of_definitions::<AuthoritySettings>("authorities"));
    routes.extend(of_users());
    // Their list has those of clients, too.
    let [_list, single @ ..] = of_definitions::<SubscriptionSettings>("subscriptions");
    routes.extend(single);
    routes.extend(of_other_brokers());
    routes
}

fn of_topic_strings() -> [Route; 5] {
    let string = "/topic-strings/{topic}";
    let retained = format!("{string}/retained");
    [
        look(
            string,
            "Effective settings of a topic, or of all topics that match a filter",
            get(topics::status),
        )
        .in_turns(),
        look(format!("{string}/subscriptions"), "Subscriptions that match a topic", get(topics::matches))
            .in_turns(),
        look(format!("{string}/tail"), "Live tail of a topic or filter", get(topics::tail))
            .needs(Right::Browse),
        look(&retained, "The retained publication of a topic", get(topics::retained)).needs(Right::Browse),
        change("DELETE", &retained, "Delete the retained publications of {topic}", delete(topics::clear)),
    ]
    .map(|route| route.about(Subject::Topic))
}

fn of_other_brokers() -> Vec<Route> {
    let further = "/at/{broker}/{*path}";
    let mut routes = vec![look(further, "Read {path} at broker {broker}", get(remote::ask))];
    for (method, handler) in [
        ("POST", post(remote::ask)),
        ("PUT", put(remote::ask)),
        ("PATCH", patch(remote::ask)),
        ("DELETE", delete(remote::ask)),
    ] {
        routes.push(change(method, further, "Change {path} at broker {broker}", handler).with_dry_run());
    }
    routes.into_iter().map(|route| route.about(Subject::Any)).collect()
}

fn of_statistics() -> Vec<Route> {
    vec![
        look("/stores", "Queues and channels with their current rates", get(busy::list)).about(Subject::Any),
        look("/stores/{kind}/{name}", "Details of a queue or channel", get(busy::show)).about(Subject::Store),
        look(
            "/stores/{kind}/{name}/history",
            "Rates and depth of a queue or channel for the last day",
            get(busy::history),
        )
        .about(Subject::Store),
        look(
            "/disconnects",
            "The last 100 disconnects of clients, with their causes",
            get(clients::disconnects),
        ),
        look("/listeners", "Listeners of the broker", get(status::listeners)),
        look("/history", "Rates and depth of the broker for the last day", get(busy::whole_history)),
    ]
}

/// Routes for the network of brokers, and the decisions in it.
fn of_network() -> Vec<Route> {
    vec![
        look("/explain", "Explain how messages to an address are routed", get(super::explain::explain))
            .about(Subject::Any),
        look("/explain/message", "Trace a message to its current locations", get(trace::message))
            .about(Subject::Any),
        look(
            "/explain/right",
            "Check a user's permission, and show the ACL entry that applies",
            get(rights::explain),
        )
        .about(Subject::Any),
        look("/network/topology", "Brokers, links, and the route to each broker", get(network::topology))
            .about(Subject::Any)
            .in_turns(),
        look("/network/demand", "Remote consumers of each queue", get(network::demand))
            .about(Subject::Any)
            .in_turns(),
        look(
            "/network/routes/{queue}",
            "Links over which a queue's messages are routed",
            get(network::routes),
        )
        .about(Subject::Any),
        look("/network/activity", "Work in progress at this broker and on its links", get(network::activity))
            .in_turns(),
        look("/network/streams", "Overlapping and missing streams in the network", get(streams::conflicts)),
        look(
            "/network/brokers/{name}",
            "Messages pending for a broker that is to be retired",
            get(network::waiting),
        )
        .in_turns(),
        change("POST", "/network/brokers/{name}/retire", "Retire broker {name}", post(network::retire)),
        look("/network/instances", "Instances of advertised names", get(network::instances)).in_turns(),
        change("POST", "/network/suspend", "Suspend this broker from load balancing", post(network::suspend)),
        change("POST", "/network/resume", "Resume load balancing to this broker", post(network::resume)),
        look("/network/resting", "Messages with no route to their consumers", get(network::resting))
            .about(Subject::Any)
            .in_turns(),
    ]
}

fn of_transactions() -> [Route; 3] {
    [
        look("/transactions", "Prepared XA transactions", get(transactions::list)).in_turns(),
        change(
            "POST",
            "/transactions/{id}/commit",
            "Commit prepared transaction {id}",
            post(transactions::commit),
        ),
        change(
            "POST",
            "/transactions/{id}/rollback",
            "Roll back prepared transaction {id}",
            post(transactions::roll_back),
        ),
    ]
}

/// Routes for the configuration file, for backups and for deleted stores.
fn of_files() -> Vec<Route> {
    vec![
        look(
            "/config/diff",
            "Differences between the broker and its configuration file",
            get(configuration::diff),
        )
        .in_turns(),
        change("POST", "/config/reload", "Reload the configuration file", post(configuration::reload))
            .with_dry_run(),
        look(
            "/config/export",
            "Export all definitions and settings, excluding secrets",
            get(configuration::export),
        )
        .needs(Right::Manage)
        .in_turns(),
        change("POST", "/backups", "Begin a backup", post(backups::begin)),
        // The body holds messages.
        look("/backups/{id}/segments/{number}", "Read segment {number} of backup {id}", get(backups::read))
            .needs(Right::Manage),
        look("/backups/{id}/segments/{number}/digest", "SHA-256 checksum of a segment", get(backups::digest))
            .needs(Right::Manage),
        change("DELETE", "/backups/{id}", "End backup {id}", delete(backups::end)),
        look("/deleted", "Deleted queues and channels that can be restored", get(deleted::list))
            .about(Subject::Any)
            .in_turns(),
        change(
            "POST",
            "/deleted/{number}/undelete",
            "Restore deleted store {number}",
            post(deleted::undelete),
        )
        .about(Subject::Any),
        change(
            "DELETE",
            "/deleted/{number}",
            "Remove deleted store {number} permanently",
            delete(deleted::forget),
        )
        .about(Subject::Any),
    ]
}

/// Routes for orders to links.
fn of_links() -> Vec<Route> {
    vec![
        change("POST", "/links/{name}/start", "Start link {name}", post(definitions::start)),
        change("POST", "/links/{name}/stop", "Stop link {name}", post(definitions::stop)),
        change("POST", "/links/{name}/drain", "Drain link {name}", post(definitions::drain)),
        change(
            "POST",
            "/links/{name}/resolve",
            "Settle the messages in doubt on link {name}",
            post(definitions::resolve),
        ),
    ]
}

/// Routes for bridges. A bridge reads and writes any store and calls any host, so a change needs the right for the whole broker.
fn of_bridges() -> [Route; 7] {
    let one = "/bridges/{name}";
    [
        look("/bridges", "All bridges", get(bridges::list)),
        look(one, "One bridge", get(bridges::show)),
        change("PUT", one, "Define bridge {name}", put(bridges::put)),
        change("PATCH", one, "Change bridge {name}", patch(bridges::alter)),
        change("DELETE", one, "Delete bridge {name}", delete(bridges::delete)),
        change("POST", "/bridges/{name}/start", "Start bridge {name}", post(bridges::start)),
        change("POST", "/bridges/{name}/stop", "Stop bridge {name}", post(bridges::stop)),
    ]
}

/// Routes for the interest of neighbours' subscribers.
fn of_interest() -> Vec<Route> {
    vec![
        look("/interest", "Channels with interest-based forwarding", get(interest::list)).about(Subject::Any),
        look(
            "/interest/explain",
            "Explain why a channel is or is not forwarded over a link",
            get(interest::explain),
        )
        .about(Subject::Any),
        look("/interest/watch", "Watch the interest settings of all channels", get(interest::watch)),
        look("/channels/{name}/interest", "Watch the interest settings of one channel", get(interest::show))
            .about(Subject::Channel),
        change(
            "PUT",
            "/channels/{name}/interest",
            "Set the interest settings of channel {name}",
            put(interest::put),
        )
        .about(Subject::Channel),
        change(
            "PATCH",
            "/channels/{name}/interest",
            "Change the interest settings of channel {name}",
            patch(interest::alter),
        )
        .about(Subject::Channel),
    ]
}

/// A route, as the manual shows it.
#[derive(Clone, Debug)]
pub struct Path {
    /// Its method.
    pub method: &'static str,
    /// Its path; names in braces stand for names.
    pub path: String,
    /// The right that the caller needs.
    pub right: Right,
    /// Its action.
    pub does: String,
}

/// All routes, for the manual.
#[must_use]
pub fn paths() -> Vec<Path> {
    let (calls, _) = tokio::sync::mpsc::channel(1);
    let info = Arc::new(ServerInfo::new(String::new()));
    let routes = table(&App { admin: AdminHandle::new(calls), info });
    let path = |Route { method, path, right, subject, does, .. }| Path {
        method,
        path: format!("/api/v1{path}"),
        right: if subject == Subject::Message { Right::Send } else { right },
        does,
    };
    routes.into_iter().map(path).collect()
}

/// The rights of all routes that match a path below `/api/v1/`.
pub(super) fn rights_for(method: &str, path: &str) -> Vec<Right> {
    static ALL: LazyLock<Vec<Path>> = LazyLock::new(paths);
    let method = if method == "HEAD" { "GET" } else { method };
    let matches = |route: &&Path| {
        let (wanted, given) = (route.path.trim_start_matches("/api/v1/").split('/'), path.split('/'));
        wanted.clone().count() == given.clone().count()
            && wanted.zip(given).all(|(wanted, given)| wanted.starts_with('{') || wanted == given)
    };
    ALL.iter().filter(|route| route.method == method).filter(matches).map(|route| route.right).collect()
}

fn stores_of(app: &App, kind: StoreKind, noun: &str) -> Vec<Route> {
    let of_kind = stores::Stores { app: app.clone(), kind };
    let route = |method, path: &str, does: String, handler: MethodRouter<stores::Stores>| {
        let right = if method == "GET" { Right::View } else { Right::Manage };
        let handler = handler.with_state(of_kind.clone());
        let subject = if kind == StoreKind::Queue { Subject::Queue } else { Subject::Channel };
        change(method, format!("/{noun}s{path}"), does, handler).needs(right).about(subject)
    };
    vec![
        route("GET", "", format!("All {noun}s"), get(stores::list)),
        route("GET", "/{name}", format!("One {noun}"), get(stores::show)),
        route("PUT", "/{name}", format!("Define {noun} {{name}}"), put(stores::put)),
        route("PATCH", "/{name}", format!("Change {noun} {{name}}"), patch(stores::alter)),
        route("DELETE", "/{name}", format!("Delete {noun} {{name}}"), delete(stores::delete)),
        route("POST", "/{name}/purge", format!("Remove messages of {noun} {{name}}"), post(stores::purge))
            .with_dry_run(),
        route("GET", "/{name}/browse", format!("Browse the messages of a {noun}"), get(stores::browse))
            .needs(Right::Browse),
        route(
            "POST",
            "/{name}/browse",
            format!("Browse a {noun}, with the filter in the request body"),
            post(stores::browse_by_body),
        )
        .needs(Right::Browse),
        route(
            "GET",
            "/{name}/messages/{id}/body",
            "Read a byte range of a message body".into(),
            get(stores::body),
        )
        .needs(Right::Browse),
        route(
            "POST",
            "/{name}/messages/{id}/resend",
            format!("Edit and resend message {{id}} of {noun} {{name}}"),
            post(stores::repair),
        ),
        route("GET", "/{name}/scheduled", "Scheduled messages".into(), get(scheduled::list))
            .needs(Right::Browse),
        route(
            "DELETE",
            "/{name}/scheduled/{number}",
            format!("Cancel scheduled message {{number}} of {noun} {{name}}"),
            delete(scheduled::cancel),
        ),
    ]
}

/// Who may log in, and which brokers are asked to.
fn of_users() -> [Route; 7] {
    let one = "/users/{name}";
    let accepts = "Accept an invitation, and create the link";
    [
        look("/users", "All users", get(users::list)).in_turns(),
        look(one, "One user", get(users::show)),
        change("PUT", one, "Define user {name}", put(users::put)),
        change("PATCH", one, "Change user {name}", patch(users::alter)),
        change("DELETE", one, "Delete user {name}", delete(users::delete)),
        change("POST", "/invitations", "Invite another broker to a link", post(invitations::invite)),
        change("POST", "/invitations/accept", accepts, post(invitations::accept)),
    ]
}

fn of_members() -> [Route; 8] {
    let removes = "Remove member {member} from the cluster";
    [
        look("/members", "The members of this cluster", get(members::list)),
        change("POST", "/members", "Add a member to the cluster", post(members::join)),
        change("POST", "/members/secret", "Rotate the cluster secret", post(members::rotate_secret)),
        change("DELETE", "/members/{member}", removes, delete(members::remove)),
        change("POST", "/members/{member}/lead", "Make member {member} the leader", post(members::lead)),
        look("/sites", "Cluster sites and their replication lag", get(sites::list)),
        change("POST", "/sites/{site}/switch", "Make site {site} the active site", post(sites::switch))
            .with_dry_run(),
        look("/forks", "Last event ids at recent site takeovers", get(sites::forks)).needs(Right::Manage),
    ]
}

fn of_joins() -> [Route; 10] {
    [
        look("/joins", "All joins", get(joins::list)).about(Subject::Any).in_turns(),
        change("POST", "/joins", "Create a join", post(joins::create)).with_dry_run(),
        look("/joins/{name}", "One join", get(joins::show)).about(Subject::Any),
        change("PUT", "/joins/{name}", "Define join {name}", put(joins::put)),
        change("PATCH", "/joins/{name}", "Change join {name}", patch(joins::alter)),
        change("DELETE", "/joins/{name}", "Delete join {name}", delete(joins::delete)),
        change("POST", "/joins/{name}/pause", "Pause join {name}", post(joins::pause)),
        change("POST", "/joins/{name}/resume", "Resume join {name}", post(joins::resume)),
        change(
            "POST",
            "/joins/{name}/drain",
            "Forward the waiting events of join {name}",
            post(joins::drain),
        ),
        look("/named-objects", "List the named objects of all channels", get(named_objects::list_all))
            .about(Subject::Any)
            .in_turns(),
    ]
}

fn of_named_objects() -> Vec<Route> {
    use named_objects::{
        Native, Owned, acknowledge, alter, browse, delete as remove, detach, pause, purge, rename, resume,
        seek, show,
    };
    let native = "/channels/{channel}/named-objects/{name}";
    let owned = "/subscriptions/{channel}/{owner}/{name}";
    let (object, subscription) =
        ("named object {channel}::{name}", "subscription {name} of {owner} on {channel}");
    let post_to = |path: &str, word: &str, does: String, handler| {
        change("POST", format!("{path}/{word}"), does, handler)
    };
    let of_channel = [
        change("PATCH", native, format!("Change {object}"), patch(alter)),
        post_to(native, "rename", format!("Rename {object}"), post(rename)),
        post_to(native, "pause", format!("Pause {object}"), post(pause::<Native>)),
        post_to(native, "resume", format!("Resume {object}"), post(resume::<Native>)),
        post_to(native, "detach", format!("Detach the consumers of {object}"), post(detach::<Native>)),
        post_to(native, "seek", format!("Set the position of {object}"), post(seek::<Native>)),
        post_to(native, "ack", format!("Acknowledge events of {object}"), post(acknowledge::<Native>)),
        look("/channels/{channel}/named-objects", "Named objects of a channel", get(named_objects::list))
            .in_turns(),
        change(
            "POST",
            "/channels/{channel}/named-objects",
            "Create a named object of channel {channel}",
            post(named_objects::create),
        ),
        look(native, "Details of a named object", get(show::<Native>)),
        change("PUT", native, "Define named object {channel}::{name}", put(named_objects::put)),
        change("DELETE", native, "Delete named object {channel}::{name}", delete(remove::<Native>)),
        look(format!("{native}/events"), "Backlog of a named object", get(browse::<Native>))
            .needs(Right::Browse),
        change(
            "POST",
            format!("{native}/purge"),
            "Remove events of named object {channel}::{name}",
            post(purge::<Native>),
        ),
    ];
    let of_clients = [
        post_to(owned, "pause", format!("Pause {subscription}"), post(pause::<Owned>)),
        post_to(owned, "resume", format!("Resume {subscription}"), post(resume::<Owned>)),
        post_to(owned, "detach", format!("Detach the consumers of {subscription}"), post(detach::<Owned>)),
        post_to(owned, "seek", format!("Set the position of {subscription}"), post(seek::<Owned>)),
        post_to(owned, "ack", format!("Acknowledge events of {subscription}"), post(acknowledge::<Owned>)),
        look("/subscriptions", "Durable subscriptions of clients", get(named_objects::list_subscriptions))
            .in_turns(),
        look(owned, "Details of a client's durable subscription", get(show::<Owned>)),
        change(
            "DELETE",
            owned,
            "Delete subscription {name} of {owner} on {channel}",
            delete(remove::<Owned>),
        ),
        look(format!("{owned}/events"), "Backlog of a subscription", get(browse::<Owned>))
            .needs(Right::Browse),
        change(
            "POST",
            format!("{owned}/purge"),
            "Remove events of subscription {name} of {owner} on {channel}",
            post(purge::<Owned>),
        ),
    ];
    let of_channel = of_channel.into_iter().map(|route| route.about(Subject::Channel));
    of_channel.chain(of_clients.map(|route| route.about(Subject::Subscription))).collect()
}

/// Routes that store messages, and those of dead letters.
fn of_messages() -> Vec<Route> {
    let limit = axum::extract::DefaultBodyLimit::max(super::backlogs::MAX_BYTES);
    vec![
        change("POST", "/messages", "Send a message", post(send::send)).about(Subject::Message),
        change(
            "POST",
            "/drain",
            "Store messages migrated from an ActiveMQ broker",
            post(super::backlogs::drain).layer(limit),
        ),
        look("/dead-letters", "Dead letters grouped by cause", get(causes::causes))
            .about(Subject::Any)
            .in_turns(),
        change("POST", "/dead-letters", "Move messages, or resend dead letters", post(dead_letters::resend))
            .about(Subject::Any),
    ]
}

fn of_policies() -> [Route; 7] {
    let one = "/policies/{name}";
    [
        look("/policies", "All policies", get(definitions::list::<PolicySettings>)),
        look(one, "One policy", get(definitions::show::<PolicySettings>)),
        look(
            "/policies/{name}/destinations",
            "The destinations that a policy matches, and the settings that they override",
            get(super::policy_effects::list),
        )
        .in_turns(),
        change("PUT", one, "Define policy {name}", put(policies::put)).with_dry_run(),
        change("PATCH", one, "Change policy {name}", patch(policies::alter)).with_dry_run(),
        change("DELETE", one, "Delete policy {name}", delete(policies::delete)).with_dry_run(),
        look(
            "/inherited/{kind}/{name}",
            "The settings that a new queue, channel or named object would inherit",
            get(policies::inherited),
        )
        .about(Subject::Any),
    ]
}

fn of_definitions<S: Plain + Send>(plural: &str) -> [Route; 5] {
    let (all, one, noun) = (format!("/{plural}"), format!("/{plural}/{{name}}"), S::NOUN.as_str());
    let is_destination =
        matches!(S::NOUN, Noun::Alias | Noun::Remote | Noun::Template | Noun::Topic | Noun::Subscription);
    let subject = if is_destination { Subject::Any } else { Subject::Broker };
    [
        look(all, format!("All {plural}"), get(definitions::list::<S>)).about(subject),
        look(one.clone(), format!("One {noun}"), get(definitions::show::<S>)).about(subject),
        change("PUT", one.clone(), format!("Define {noun} {{name}}"), put(definitions::put::<S>)),
        change("PATCH", one.clone(), format!("Change {noun} {{name}}"), patch(definitions::alter::<S>)),
        change("DELETE", one, format!("Delete {noun} {{name}}"), delete(definitions::delete::<S>)),
    ]
}

/// The router of the whole table.
pub(super) fn router(app: &App) -> Router {
    let mut router = Router::new();
    let mut listed = Vec::new();
    for Route { method, path, right, subject, has_dry_run, takes_turns, does, handler } in table(app) {
        listed.push(json!({ "method": method, "path": path, "right": right, "does": does }));
        let gate = Gate { app: app.clone(), right, subject, does: does.into(), has_dry_run, takes_turns };
        let handler = handler.with_state(app.clone()).route_layer(from_fn(super::warnings::add));
        let handler = handler.route_layer(from_fn_with_state(gate, permit));
        router = router.route(&format!("/api/v1{path}"), handler);
    }
    let listed = Value::Array(listed);
    router
        .route("/api/v1", get(move || async move { Json(json!({ "items": listed })) }))
        .route("/api/v1/session/password", put(users::change_own_password).with_state(app.clone()))
        .route("/api/v1/session", get(session::show).delete(session::log_out).with_state(app.clone()))
}
