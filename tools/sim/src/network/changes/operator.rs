//! The operator's requests. Each one is also entered in the oracle's setup.

use super::Changes;
use super::setup::{BRANCHES, CENTRE, Carrier, FIXED_LINK, HUBS, Link, LinkId, NAMES, OLD_HUB, Setup, Topic};
use crate::broker::Input;
use crate::check::Violation;
use crate::messages::COLOURS;
use crate::network::Network;
use crate::network::history::{link_settings, settle, wait};
use postroad_engine::admin::{Disposal, LinkState, NetworkRequest, Request, Response, Retirement};
use postroad_model::definition::{Definition, DestinationPattern, LinkSettings, Noun};
use postroad_model::inherit::{Inheritance, Inherits};
use postroad_model::refusal::Refusal;
use postroad_model::settings::{ChannelSettings, JoinSettings};

pub(super) struct Operator<'a>(pub(super) &'a mut Network);

impl Operator<'_> {
    fn setup(&mut self) -> &mut Setup {
        &mut self.0.oracle().setup
    }

    fn note_change(&mut self) {
        if let Network { oracle: Some(oracle), deliveries: Some(deliveries), .. } = self.0 {
            oracle.note_change(deliveries);
        }
    }

    /// The answer of a broker, which is started if it does not run.
    fn ask(&mut self, at: usize, request: Request) -> Result<Result<Response, Refusal>, Violation> {
        self.start(at)?;
        self.0.answers.clear();
        self.0.nodes[at].push(Input::Admin(Box::new(request)));
        settle(self.0)?;
        self.0
            .answers
            .pop()
            .ok_or_else(|| Violation::new("operators", format!("{} does not answer", NAMES[at])))
    }

    /// The same for a request that must not be refused.
    fn order(&mut self, at: usize, request: Request) -> Result<(), Violation> {
        self.ask(at, request)?.map(drop).map_err(|refusal| Violation::new("definitions", refusal.to_string()))
    }

    fn start(&mut self, at: usize) -> Result<(), Violation> {
        if self.0.nodes[at].broker.is_some() {
            return Ok(());
        }
        // A start takes time, so no two of one broker have the same number.
        wait(self.0, 1)?;
        self.0.start(at)
    }

    fn links(&mut self, is_meant: impl Fn(LinkId) -> bool) -> Vec<(LinkId, Link)> {
        self.setup().links.iter().map(|(id, link)| (*id, *link)).filter(|(id, _)| is_meant(*id)).collect()
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.0.random.index(all.len())]
    }

    /// Defines the channel and the first links.
    pub(super) fn install(&mut self) -> Result<(), Violation> {
        let (source, target) = (self.setup().source, self.setup().target);
        self.0.note(|| format!("the channel leads from {} to {}", NAMES[source], NAMES[target]));
        self.put_channel(source, None)?;
        self.put_channel(target, None)?;
        self.links(|_| true).into_iter().try_for_each(|(id, link)| self.put_link(id, link))
    }

    fn put_link(&mut self, id: LinkId, link: Link) -> Result<(), Violation> {
        self.0.note(|| format!("{} defines {}: {link:?}", NAMES[id.from], id.name()));
        // The link may carry publications before the request is answered.
        self.setup().links.insert(id, link);
        self.note_change();
        let exclude =
            Vec::from_iter(link.excludes_secret.then(|| DestinationPattern::topic(Topic::Secret.name())));
        let settings = LinkSettings { enabled: !link.is_stopped, exclude, ..link_settings(NAMES[id.to], 1) };
        let definition = Definition::Link(Box::new(settings));
        self.order(id.from, Request::PutDefinition { name: id.name(), definition })
    }

    /// Deletes a link at both ends. A broker refuses that while messages are in doubt, and then the link stays.
    fn delete_link(&mut self, id: LinkId) -> Result<(), Violation> {
        let answer = self.ask(id.from, Request::DeleteDefinition { noun: Noun::Link, name: id.name() })?;
        self.0.note(|| format!("{} deletes {}: {answer:?}", NAMES[id.from], id.name()));
        if answer.is_ok() {
            self.setup().links.remove(&id);
            self.note_change();
            let name = format!("{}.{}", NAMES[id.from], id.name());
            let answer = self.ask(id.to, Request::DeleteDefinition { noun: Noun::Link, name })?;
            self.0.note(|| format!("{} deletes its end: {answer:?}", NAMES[id.to]));
        }
        Ok(())
    }

    /// Defines the channel with one interest setting, or with none.
    fn put_channel(&mut self, at: usize, setting: Option<(&str, bool)>) -> Result<(), Violation> {
        self.0.note(|| format!("{} defines the channel with {setting:?}", NAMES[at]));
        let own = setting.iter().map(|(name, _)| (*name).to_owned()).collect();
        let settings = ChannelSettings {
            can_send: setting == Some(("can_send", true)),
            can_receive: setting == Some(("can_receive", true)),
            ..ChannelSettings::default()
        };
        let settings = settings.with_inheritance(Some(Inheritance { own, ..Inheritance::default() }));
        self.order(at, Request::PutChannel { name: Topic::Channel.name().into(), settings })
    }

    /// Stops a link, or all links of a broker.
    pub(super) fn cause_outage(&mut self) -> Result<(), Violation> {
        let at = self.0.random.index(NAMES.len());
        let mut links = self.links(|id| id.from == at || id.to == at);
        if !links.is_empty() && self.0.random.one_in(2) {
            links = vec![self.pick(&links)];
        }
        links.into_iter().try_for_each(|(id, link)| self.put_link(id, Link { is_stopped: true, ..link }))
    }

    /// Starts all brokers and links, connects the hubs, and takes a failed hub out of the network.
    pub(super) fn end_outages(&mut self) -> Result<(), Violation> {
        let failed = self.setup().failed_hub;
        (0..NAMES.len()).try_for_each(|at| self.start(at))?;
        for at in (0..NAMES.len()).filter(|at| *at != CENTRE && failed != Some(*at)) {
            let is_used = BRANCHES.contains(&at) || !self.links(|id| id.to == at).is_empty();
            if is_used && self.links(|id| id.from == at && failed != Some(id.to)).is_empty() {
                self.put_link(LinkId::new(at, CENTRE), Link::default())?;
            }
        }
        for (id, link) in self.links(|_| true).into_iter().filter(|(_, link)| link.is_stopped) {
            self.put_link(id, Link { is_stopped: false, ..link })?;
        }
        let Some(hub) = failed else { return Ok(()) };
        let links = self.links(|id| id.to == hub || id.from == hub);
        if !links.is_empty() {
            wait(self.0, 20)?;
            let order = Retirement {
                name: NAMES[hub].into(),
                disposal: Some(Disposal::DeadLetters),
                only_here: false,
            };
            self.order(CENTRE, Request::Network(NetworkRequest::Retire(Box::new(order))))?;
            wait(self.0, 10)?;
        }
        links.into_iter().try_for_each(|(id, _)| self.delete_link(id))
    }

    /// Checks that every link runs, apart from those of a failed hub.
    pub(super) fn check_connected(&mut self) -> Result<(), Violation> {
        let failed = self.setup().failed_hub;
        for (id, _) in self.links(|id| failed != Some(id.to) && failed != Some(id.from)) {
            let answer =
                self.ask(id.from, Request::ListDefinitions { noun: Noun::Link, after: None, limit: 100 })?;
            let Ok(Response::Definitions { items }) = answer else {
                return Err(Violation::new(
                    "operators",
                    format!("{} does not list its links", NAMES[id.from]),
                ));
            };
            let link = items.iter().find(|it| it.name == id.name()).and_then(|it| it.link.as_ref());
            if link.is_none_or(|it| it.state != LinkState::Running) {
                return Err(Violation::new(
                    "progress",
                    format!("{} of {} does not run", id.name(), NAMES[id.from]),
                ));
            }
        }
        Ok(())
    }

    /// Makes one change.
    pub(super) fn change(&mut self, changes: Changes) -> Result<(), Violation> {
        if self.setup().is_late_known.is_none() && self.0.random.one_in(4) {
            self.0.note(|| "the late subscription begins".into());
            self.setup().is_late_known = Some(false);
        }
        let (branch, has_peers) = (self.pick(&BRANCHES), self.setup().has_peers());
        let kind = if changes == Changes::All { self.pick(&Changes::KINDS).1 } else { changes };
        match kind {
            Changes::Hubs => self.change_hubs(branch),
            Changes::Roles => self.change_role(branch),
            Changes::Filters => self.change_filter(branch),
            _ if self.setup().carrier != Carrier::Topic => self.return_to_topic_mode(),
            Changes::Interest if has_peers => self.set_carrier(Carrier::Interest),
            Changes::Joins if has_peers => self.set_carrier(Carrier::Join(self.0.tally.operations)),
            _ => {
                let carrier = self.pick(&[Carrier::Closed, Carrier::Off]);
                self.set_carrier(carrier)
            }
        }
    }

    /// A hub fails, a new hub joins the network, or a branch gains or loses a hub. It keeps at least one link.
    fn change_hubs(&mut self, branch: usize) -> Result<(), Violation> {
        if self.setup().failed_hub.is_none() && self.0.random.one_in(8) {
            self.0.note(|| format!("{} fails for good", NAMES[OLD_HUB]));
            self.setup().failed_hub = Some(OLD_HUB);
            self.note_change();
            self.0.isolated = Some(OLD_HUB);
            self.0.kill(OLD_HUB);
            return Ok(());
        }
        let failed = self.setup().failed_hub;
        let hubs: Vec<usize> = HUBS.into_iter().filter(|hub| failed != Some(*hub)).collect();
        let new = LinkId::new(branch, self.pick(&hubs));
        if !self.setup().links.contains_key(&new) {
            self.put_link(new, Link::default())?;
            let half_seconds = self.pick(&[0, 6]);
            wait(self.0, half_seconds)?;
        }
        let old = self.links(|id| id.from == branch && id != new && id != FIXED_LINK);
        if old.is_empty() || self.0.random.one_in(3) {
            return Ok(());
        }
        let (id, _) = self.pick(&old);
        self.delete_link(id)
    }

    fn change_role(&mut self, branch: usize) -> Result<(), Violation> {
        self.0.kill(branch);
        let settings = self.0.nodes[branch].settings();
        settings.leaf = !settings.leaf;
        let is_leaf = settings.leaf;
        self.0.note(|| format!("{} is a leaf: {is_leaf}", NAMES[branch]));
        self.start(branch)
    }

    /// A link of a branch gains or loses its filter, or gets a parallel link without one.
    fn change_filter(&mut self, branch: usize) -> Result<(), Violation> {
        let links = self.links(|id| id.from == branch && !id.is_parallel);
        let (id, link) = self.pick(&links);
        let parallel = LinkId { is_parallel: true, ..id };
        if link.excludes_secret && !self.setup().links.contains_key(&parallel) && self.0.random.one_in(3) {
            return self.put_link(parallel, Link::default());
        }
        self.put_link(id, Link { excludes_secret: !link.excludes_secret, is_known: false, ..link })
    }

    /// Ends the topic mode of the channel.
    fn set_carrier(&mut self, carrier: Carrier) -> Result<(), Violation> {
        let (source, target) = (self.setup().source, self.setup().target);
        self.setup().carrier = carrier;
        self.note_change();
        match carrier {
            Carrier::Topic => Ok(()),
            Carrier::Interest => {
                self.put_channel(target, Some(("can_receive", true)))?;
                self.put_channel(source, Some(("can_send", true)))
            }
            Carrier::Join(number) => {
                self.0.note(|| format!("{} creates the join", NAMES[source]));
                let settings = JoinSettings {
                    source: Topic::Channel.name().into(),
                    destination: format!("{}@{}", Topic::Channel.name(), NAMES[target]),
                    filter: Some(format!("colour = '{}'", COLOURS[0])),
                    allow_missing: true,
                    ..JoinSettings::default()
                };
                self.order(source, Request::CreateJoin { name: Some(format!("join-{number}")), settings })
            }
            Carrier::Closed => {
                self.setup().is_mode_known = false;
                self.put_channel(target, Some(("can_receive", true)))
            }
            Carrier::Off => self.put_channel(source, Some(("can_send", false))),
        }
    }

    fn return_to_topic_mode(&mut self) -> Result<(), Violation> {
        let (source, target) = (self.setup().source, self.setup().target);
        let carrier = std::mem::replace(&mut self.setup().carrier, Carrier::Topic);
        if matches!(carrier, Carrier::Join(_) | Carrier::Closed) {
            self.setup().is_mode_known = false;
        }
        if let Carrier::Join(number) = carrier {
            self.0.note(|| format!("{} deletes the join", NAMES[source]));
            self.note_change();
            return self.order(
                source,
                Request::DeleteJoin { name: format!("join-{number}"), drain: false, discard: true },
            );
        }
        self.put_channel(source, None)?;
        self.put_channel(target, None)
    }
}
