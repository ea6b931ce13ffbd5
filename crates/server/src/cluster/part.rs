//! Work of a leader's engine loop for the other members.

use crate::clock::Clock;
use crate::cluster::post::Post;
use crate::engine_loop::EngineLoopError;
use crate::mailbox::EffectSender;
use bytes::Bytes;
use postroad_cluster::{Fault, Group, MemberId, Progress, TICK_MS, Unchanged};
use postroad_durable::DurableEngine;
use postroad_durable::member::StateCopy;
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How long another member may take to get what it lacks before it leads, in milliseconds.
const HAND_OVER_MS: u64 = 1_000;

/// Requests of another member, or of an operator of the cluster.
#[derive(Debug)]
pub(crate) enum FromMember {
    /// A letter for the group.
    Letter {
        /// The sender.
        from: MemberId,
        /// The letter.
        bytes: Bytes,
    },
    /// Somebody wants to join who is reached at this URL.
    Admit(String, Changed),
    /// Another member is to lead. The answer comes when it was told.
    Lead(MemberId, Changed),
    /// A member is to be one no more. The answer comes when a majority knows that.
    Remove(MemberId, Changed),
    /// A member needs the whole state.
    Copy(oneshot::Sender<StateCopy>),
    /// List the members.
    List(oneshot::Sender<Vec<MemberView>>),
}

/// The way back for the member that a change was about, or for the refusal.
pub(crate) type Changed = oneshot::Sender<Result<MemberId, Unchanged>>;

/// A member, as operators see it.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct MemberView {
    /// Its number.
    pub(crate) member: MemberId,
    /// Where it is reached.
    pub(crate) address: String,
    /// `leader`, `voter` or `copy`.
    pub(crate) role: &'static str,
    /// Whether it answers.
    pub(crate) reached: bool,
    /// Milliseconds since its last answer.
    pub(crate) silent_ms: u64,
    /// Entries of the log that it lacks.
    pub(crate) behind: u64,
    disk_full: bool,
    priority: Option<u8>,
    version: Option<String>,
}

/// The members as their leader sees them.
pub(crate) fn views(group: &Group, post: &Post) -> Vec<MemberView> {
    let (followers, members) = (group.followers(), group.members());
    let view = |(&member, address): (&MemberId, &String)| {
        let is_own = member == group.me();
        let votes = members.voters.contains(&member);
        let own =
            Progress { has: group.last(), votes, silent_ms: 0, reached: is_own, priority: group.priority() };
        let Progress { has, votes, silent_ms, reached, priority } =
            followers.get(&member).copied().unwrap_or(own);
        let role = match member {
            member if group.leader() == Some(member) => "leader",
            _ if votes => "voter",
            _ => "copy",
        };
        let (behind, disk_full) = (group.last().saturating_sub(has), reached && priority.is_none());
        let card = if is_own { Some(post.card().clone()) } else { post.card_of(member) };
        let (address, version) = (address.clone(), card.map(|card| card.version));
        MemberView { member, address, role, reached, silent_ms, behind, disk_full, priority, version }
    };
    members.addresses.iter().map(view).collect()
}

/// The other members, at the loop of the one that leads.
#[derive(Debug)]
pub(crate) struct Part {
    inbox: mpsc::UnboundedReceiver<FromMember>,
    post: Post,
    next_tick: u64,
    /// Copies of the state that wait until all that they hold is safe.
    copies: Vec<(StateCopy, oneshot::Sender<StateCopy>)>,
    known: BTreeMap<MemberId, String>,
    /// The member that is to lead, and the channel that waits for the answer.
    successor: Option<(MemberId, Changed)>,
    /// The same for a member that joins or leaves.
    changing: Option<(MemberId, Changed)>,
}

impl Part {
    /// Letters come from `inbox` and go to `post`.
    pub(crate) const fn new(inbox: mpsc::UnboundedReceiver<FromMember>, post: Post) -> Self {
        Self {
            inbox,
            post,
            next_tick: 0,
            copies: Vec::new(),
            known: BTreeMap::new(),
            successor: None,
            changing: None,
        }
    }

    /// The next thing that another member wants; never, if there is none.
    pub(crate) async fn next(part: &mut Option<Self>) -> FromMember {
        if let Some(part) = part
            && let Some(message) = part.inbox.recv().await
        {
            return message;
        }
        std::future::pending().await
    }

    /// When [`Self::turn`] is to be called at the latest, in monotonic milliseconds.
    pub(crate) const fn deadline(&self) -> u64 {
        self.next_tick
    }

    /// Takes everything that came.
    pub(crate) fn take_all(
        &mut self,
        engine: &mut DurableEngine<EffectSender>,
        clock: Clock,
    ) -> Result<(), EngineLoopError> {
        while let Ok(message) = self.inbox.try_recv() {
            self.take(engine, clock, message)?;
        }
        Ok(())
    }

    /// Does what another member wants.
    pub(crate) fn take(
        &mut self,
        engine: &mut DurableEngine<EffectSender>,
        clock: Clock,
        message: FromMember,
    ) -> Result<(), EngineLoopError> {
        match message {
            FromMember::Letter { from, bytes } => match engine.receive(clock.mono(), from, &bytes) {
                Ok(()) => {}
                Err(error @ (Fault::Misbehaved(..) | Fault::Version(..))) => {
                    tracing::warn!(from, %error, "a letter is ignored");
                }
                Err(fault) => return Err(EngineLoopError::Member(fault)),
            },
            FromMember::Admit(address, answer) => self.begun(engine.admit(&address), answer),
            FromMember::Lead(member, answer) if engine.group().is_some_and(|group| group.me() == member) => {
                let _ = answer.send(Ok(member));
            }
            FromMember::Lead(member, answer) => self.successor = Some((member, answer)),
            FromMember::Remove(member, answer) => {
                self.begun(engine.remove_member(member).map(|()| member), answer);
            }
            FromMember::Copy(answer) => {
                engine.flush()?;
                // Without one who asked tries again.
                self.copies.extend(engine.copy_state().map(|copy| (copy, answer)));
            }
            FromMember::List(answer) => {
                drop(answer.send(engine.group().map(|group| views(group, &self.post)).unwrap_or_default()));
            }
        }
        Ok(())
    }

    /// A change of the members is answered when a majority has it. Else the next leader could give the same number again.
    fn begun(&mut self, change: Result<MemberId, Unchanged>, answer: Changed) {
        match change {
            Ok(member) => self.changing = Some((member, answer)),
            Err(refusal) => drop(answer.send(Err(refusal))),
        }
    }

    /// Hands over, if an operator has asked for that or another member is better suited; whether this one is to lead no more.
    pub(crate) async fn hand_over_if_asked(
        &mut self,
        engine: &mut DurableEngine<EffectSender>,
        clock: Clock,
    ) -> bool {
        let (asked, answer) = self.successor.take().unzip();
        let Some(member) = asked.or_else(|| engine.group()?.successor()) else { return false };
        let begun = engine.hand_over(Some(member));
        if begun.is_ok() {
            let why = match asked {
                Some(_) => "an operator asked for it",
                None if engine.is_full() => "the disk is full",
                None => "that member has a higher priority",
            };
            tracing::info!(member, why, "handing the lead over");
            self.hand_over(engine, clock).await;
        }
        if let Some(answer) = answer {
            let is_told = engine.group().is_some_and(Group::has_handed_over);
            // The asker may have gone.
            let _ = answer.send(begun.and_then(|member| is_told.then_some(member).ok_or(Unchanged::Busy)));
        }
        begun.is_ok()
    }

    /// This member stops: another one takes over at once, if there is one.
    pub(crate) async fn leave(&mut self, engine: &mut DurableEngine<EffectSender>, clock: Clock) {
        if engine.hand_over(None).is_ok() {
            self.hand_over(engine, clock).await;
        }
    }

    /// Waits until another member has everything and was told to lead. If that takes too long, the others elect one.
    async fn hand_over(&mut self, engine: &mut DurableEngine<EffectSender>, clock: Clock) {
        let until = clock.mono() + HAND_OVER_MS;
        while clock.mono() < until {
            // The new leader has been told.
            let deposed = engine.attend().is_err();
            self.turn(engine, clock);
            if deposed || engine.group().is_none_or(Group::has_handed_over) {
                break;
            }
            let wait = tokio::time::sleep(Duration::from_millis(TICK_MS));
            tokio::select! {
                Some(message) = self.inbox.recv() => {
                    if self.take(engine, clock, message).is_err() {
                        break;
                    }
                }
                () = wait => {}
            }
        }
        // The letters leave on another thread.
        tokio::time::sleep(Duration::from_millis(TICK_MS)).await;
    }

    /// Sends the letters that are due.
    pub(crate) fn turn(&mut self, engine: &mut DurableEngine<EffectSender>, clock: Clock) {
        let now = clock.mono();
        if now >= self.next_tick {
            engine.tick(now);
            self.next_tick = now + TICK_MS;
        }
        let letters = engine.take_letters();
        let Some(group) = engine.group() else { return };
        if group.members().addresses != self.known {
            self.known.clone_from(&group.members().addresses);
            self.post.members(self.known.clone());
        }
        self.post.send(letters);
        if let Some((member, answer)) =
            self.changing.take_if(|_| group.leading().is_some() && !group.is_changing())
        {
            match group.members().addresses.get(&member) {
                Some(address) => tracing::info!(member, address, "a new member joins the cluster"),
                None => tracing::info!(member, "a member was removed from the cluster"),
            }
            let _ = answer.send(Ok(member));
        }
        // Under another leader that entry may be another one.
        let is_safe = |copy: &StateCopy| group.leading().is_some() && copy.index() <= group.safe();
        for (copy, answer) in self.copies.extract_if(.., |(copy, _)| is_safe(copy)) {
            // The asker may have gone.
            let _ = answer.send(copy);
        }
    }
}
