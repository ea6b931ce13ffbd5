//! Three members with crashes, cuts, pauses, and packets that are lost or late, all from one seed. Each entry says on which state
//! it was decided: whoever applies it to another one has found a fault.

mod old_copies;
mod quiet;
mod upstream;

use crate::{
    Deposed, Entry, Fault, Group, Kind, MemberId, Members, Packet, Past, Position, Saved, TICK_MS, Unchanged,
    Vote,
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        mix(self.0) % limit
    }

    fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }
}

fn mix(mut x: u64) -> u64 {
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

/// What a rule that is left out leads to: the test must see it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sabotage {
    Nothing,
    /// A leader begins before it has applied all of its log.
    Early,
    /// What is only on the leader's own disk counts as safe.
    Local,
    /// A follower answers before what it says is on its disk.
    Hasty,
    /// A member is put back to an old copy of its disk.
    OldCopy,
    /// Packets are changed on their way.
    Forged,
}

#[derive(Clone, Default, Debug, PartialEq, Eq)]
struct State {
    digest: u64,
    operations: Vec<u64>,
}

impl State {
    fn decide(&mut self, operation: u64) -> Bytes {
        let record: Vec<u8> = self.digest.to_le_bytes().into_iter().chain(operation.to_le_bytes()).collect();
        self.apply(&record).unwrap();
        record.into()
    }

    fn apply(&mut self, record: &[u8]) -> Result<u64, String> {
        let number = |at: usize| u64::from_le_bytes(record[at..at + 8].try_into().unwrap());
        let (base, operation) = (number(0), number(8));
        if base != self.digest {
            return Err(format!("operation {operation} was decided on another state"));
        }
        self.digest = mix(base ^ operation.rotate_left(20));
        self.operations.push(operation);
        Ok(operation)
    }
}

/// What a member has on disk: a state, and the log behind it.
#[derive(Clone)]
struct Disk {
    state: State,
    saved: Saved,
}

impl Disk {
    fn put(&mut self, (vote, entries): (Option<Vote>, Vec<Entry>)) {
        self.saved.vote = vote.unwrap_or(self.saved.vote);
        if let Some(first) = entries.first() {
            self.saved.entries.retain(|entry| entry.at.index < first.at.index);
            self.saved.entries.extend(entries);
        }
    }
}

type Write = (Option<Vote>, Vec<Entry>);

struct Node {
    group: Group,
    disk: Disk,
    writes: VecDeque<(u64, Write)>,
    followed: State,
    leading: Option<(u64, State)>,
    paused_until: u64,
    /// Its disk finishes no write.
    hangs: bool,
    told: BTreeMap<u64, u64>,
}

impl Node {
    fn start(me: MemberId, now: u64, disk: Disk) -> Self {
        let group = Group::new(me, now, disk.saved.clone());
        let followed = disk.state.clone();
        Self {
            group,
            disk,
            writes: VecDeque::new(),
            followed,
            leading: None,
            paused_until: 0,
            hangs: false,
            told: BTreeMap::new(),
        }
    }
}

struct World {
    random: Random,
    sabotage: Sabotage,
    now: u64,
    nodes: BTreeMap<MemberId, Option<Node>>,
    disks: BTreeMap<MemberId, Disk>,
    wires: Vec<(u64, MemberId, Packet)>,
    cut: BTreeSet<(MemberId, MemberId)>,
    next: u64,
    confirmed: BTreeSet<u64>,
    terms: BTreeSet<u64>,
    /// How often a member was so far behind that it fetched the state.
    fetched: usize,
    /// Members that are not started again.
    down: BTreeSet<MemberId>,
    /// The reasons for which members have stopped.
    faults: Vec<(MemberId, Fault)>,
}

impl World {
    fn new(seed: u64, sabotage: Sabotage) -> Self {
        let mut members = Members::founder("a".into());
        members.voters = vec![1, 2, 3];
        members.addresses.extend([(2, "b".into()), (3, "c".into())]);
        let at = Position { index: 1, term: 1 };
        let saved = Saved {
            at,
            members,
            vote: Vote::none_in(1),
            safe: 1,
            before: at,
            entries: Vec::new(),
            past: Past::default(),
        };
        let disk = Disk { state: State::default(), saved };
        let nodes = (1..=3).map(|me| (me, Some(Node::start(me, 0, disk.clone())))).collect();
        Self {
            random: Random(seed),
            sabotage,
            now: 0,
            nodes,
            disks: BTreeMap::new(),
            wires: Vec::new(),
            cut: BTreeSet::new(),
            next: 1,
            confirmed: BTreeSet::new(),
            terms: BTreeSet::new(),
            fetched: 0,
            down: BTreeSet::new(),
            faults: Vec::new(),
        }
    }

    fn send(&mut self, from: MemberId, packets: Vec<Packet>, calm: bool) {
        for packet in packets {
            let is_lost = self.random.one_in(25) || self.cut.contains(&(from, packet.to));
            if calm || !is_lost {
                let late = self.random.below(if calm { 2 } else { 60 });
                self.wires.push((self.now + late, from, packet));
            }
        }
    }

    fn deliver(&mut self, calm: bool) {
        let now = self.now;
        let (due, later): (Vec<_>, Vec<_>) = std::mem::take(&mut self.wires)
            .into_iter()
            .partition(|(at, _, packet)| *at <= now && !self.is_paused(packet.to, calm));
        self.wires = later;
        for (_, from, packet) in due {
            let Some(Some(node)) = self.nodes.get_mut(&packet.to) else { continue };
            match node.group.receive(now, from, &packet.bytes()) {
                Ok(()) => {}
                Err(Fault::Behind) => self.fetch_state(packet.to, from),
                Err(fault) if self.sabotage == Sabotage::OldCopy => {
                    self.crash(packet.to);
                    self.down.insert(packet.to);
                    self.faults.push((packet.to, fault));
                }
                Err(fault) => assert!(self.sabotage != Sabotage::Nothing, "{fault}"),
            }
        }
    }

    /// The state of another member takes the place of what this one has.
    fn fetch_state(&mut self, me: MemberId, from: MemberId) {
        let Some(Some(leader)) = self.nodes.get(&from) else { return };
        let (state, at) = (leader.followed.clone(), leader.group.applied());
        let (members, past) = (leader.group.members().clone(), leader.group.past().clone());
        let Some(Some(node)) = self.nodes.get(&me) else { return };
        // A leader hands out a state that has all that this member has confirmed.
        let leads = leader.leading.is_some() && leader.group.leading().is_some();
        if !(if leads { at.index > node.group.last() } else { leader.group.owes_state(me) }) {
            return;
        }
        let vote = node.disk.saved.vote;
        let saved = Saved { at, members, vote, safe: at.index, before: at, entries: Vec::new(), past };
        self.nodes.insert(me, Some(Node::start(me, self.now, Disk { state, saved })));
        self.fetched += 1;
    }

    fn is_paused(&self, member: MemberId, calm: bool) -> bool {
        let node = self.nodes.get(&member).and_then(Option::as_ref);
        !calm && node.is_some_and(|node| self.now < node.paused_until)
    }

    fn turn(&mut self, me: MemberId) -> Result<(), String> {
        let Some(Some(node)) = self.nodes.get_mut(&me) else { return Ok(()) };
        while let Some(work) = node.group.work() {
            if self.sabotage == Sabotage::Hasty {
                node.group.written(work.number);
            }
            node.writes.push_back((work.number, (work.vote, work.entries)));
            for entry in work.safe.iter().filter(|entry| !entry.data.is_empty()) {
                let operation =
                    node.followed.apply(&entry.data).map_err(|error| format!("member {me}: {error}"))?;
                if node.leading.as_ref().is_some_and(|(term, _)| *term == entry.at.term) {
                    self.confirmed.insert(operation);
                }
            }
        }
        while let Some(missing) = node.group.take_missing() {
            node.group.backfill(&missing, Vec::new());
        }
        let may_begin = match self.sabotage {
            Sabotage::Early => node.group.leading(),
            _ => node.group.may_begin(),
        };
        if node.leading.as_ref().is_some_and(|(term, _)| node.group.leading() != Some(*term)) {
            node.leading = None;
        }
        if let Some(term) = may_begin.filter(|_| node.leading.is_none()) {
            node.leading = Some((term, node.followed.clone()));
            assert!(self.terms.insert(term), "two members lead in one term");
        }
        Ok(())
    }

    fn publish(&mut self, me: MemberId) {
        let Some(Some(node)) = self.nodes.get_mut(&me) else { return };
        let Some((term, state)) = &mut node.leading else { return };
        let (operation, record) = (self.next, state.decide(self.next));
        self.next += 1;
        match node.group.propose(*term, record) {
            Ok(index) if self.sabotage == Sabotage::Local => drop(node.told.insert(index, operation)),
            Ok(_) => {}
            Err(Deposed) => node.leading = None,
        }
    }

    fn sync(&mut self, me: MemberId) {
        let Some(Some(node)) = self.nodes.get_mut(&me) else { return };
        while let Some((number, write)) = node.writes.pop_front_if(|_| !node.hangs) {
            node.disk.put(write);
            node.group.written(number);
        }
        let last = node.disk.saved.entries.last().map_or(0, |entry| entry.at.index);
        while let Some(told) = node.told.first_entry().filter(|told| *told.key() <= last) {
            self.confirmed.insert(told.remove());
        }
    }

    /// What is safe goes into the state on disk.
    fn checkpoint(&mut self, me: MemberId) {
        let Some(Some(node)) = self.nodes.get_mut(&me) else { return };
        if node.writes.is_empty() && !node.group.is_changing() {
            let (at, members) = (node.group.applied(), node.group.members().clone());
            let (mut before, mut entries) = node.group.behind(at.index, usize::MAX);
            if self.random.one_in(2) {
                entries.retain(|entry| entry.at.index > at.index);
                before = at;
            }
            let (vote, past) = (node.disk.saved.vote, node.group.past().clone());
            node.disk.saved = Saved { at, members, vote, safe: at.index, before, entries, past };
            node.disk.state = node.followed.clone();
        }
    }

    fn crash(&mut self, me: MemberId) {
        let Some(mut node) = self.nodes.get_mut(&me).and_then(Option::take) else { return };
        let kept = usize::try_from(self.random.below(node.writes.len() as u64 + 1)).unwrap();
        node.writes.drain(..).take(kept).for_each(|(_, write)| node.disk.put(write));
        self.disks.insert(me, node.disk);
    }

    fn step(&mut self, calm: bool) -> Result<(), String> {
        self.now += TICK_MS;
        self.deliver(calm);
        for me in 1..=3 {
            if self.nodes[&me].is_none() && !self.down.contains(&me) && (calm || self.random.one_in(30)) {
                let node = Node::start(me, self.now, self.disks[&me].clone());
                self.nodes.insert(me, Some(node));
            }
            if self.is_paused(me, calm) {
                continue;
            }
            if let Some(Some(node)) = self.nodes.get_mut(&me) {
                node.group.tick(self.now);
            }
            for _ in 0..self.random.below(3) {
                self.publish(me);
            }
            self.turn(me)?;
            if calm || self.random.one_in(2) {
                self.sync(me);
                self.turn(me)?;
            }
            if self.random.one_in(40) {
                self.checkpoint(me);
            }
            if let Some(Some(node)) = self.nodes.get_mut(&me) {
                let packets = node.group.take_packets();
                self.send(me, packets, calm);
            }
        }
        let now = self.now;
        let tells = |node: &&Node| node.leading.is_some() && node.group.has_lease(now);
        if self.nodes.values().flatten().filter(tells).count() > 1 {
            return Err("two members hand out at once".into());
        }
        if !calm {
            self.fail();
        }
        Ok(())
    }

    fn calm(&mut self, steps: usize) {
        (0..steps).for_each(|_| self.step(true).unwrap());
    }

    fn group(&mut self, member: MemberId) -> &mut Group {
        &mut self.nodes.get_mut(&member).unwrap().as_mut().unwrap().group
    }

    /// The leader, and the two others.
    fn roles(&mut self) -> [MemberId; 3] {
        let leader = self.group(1).leader().unwrap();
        [leader, leader % 3 + 1, (leader + 1) % 3 + 1]
    }

    /// Ends a member behind a checkpoint, and leaves it down.
    fn stop(&mut self, member: MemberId) {
        self.sync(member);
        self.checkpoint(member);
        self.crash(member);
        self.down.insert(member);
    }

    fn fail(&mut self) {
        let (me, other) = (self.random.below(3) + 1, self.random.below(3) + 1);
        match self.random.below(120) {
            0 | 1 => self.crash(me),
            2 => drop(self.cut.insert((me, other))),
            3 => self.cut.extend((1..=3).flat_map(|other| [(me, other), (other, me)])),
            4..=6 => self.cut.clear(),
            7 => {
                if let Some(Some(node)) = self.nodes.get_mut(&me) {
                    node.paused_until = self.now + self.random.below(4_000);
                }
            }
            _ => {}
        }
    }

    /// How many operations were confirmed, how often somebody began to lead, and how often the state was fetched.
    fn run(mut self) -> Result<[usize; 3], String> {
        for _ in 0..2_500 {
            self.step(false)?;
        }
        self.cut.clear();
        for _ in 0..200 {
            self.step(true)?;
        }
        // Nobody publishes any more, and everybody follows.
        for _ in 0..20 {
            self.now += TICK_MS;
            self.deliver(true);
            for me in 1..=3 {
                if let Some(Some(node)) = self.nodes.get_mut(&me) {
                    node.group.tick(self.now);
                }
                self.turn(me)?;
                self.sync(me);
                self.turn(me)?;
                if let Some(Some(node)) = self.nodes.get_mut(&me) {
                    let packets = node.group.take_packets();
                    self.send(me, packets, true);
                }
            }
        }
        let states: Vec<&State> = self.nodes.values().flatten().map(|node| &node.followed).collect();
        if states.windows(2).any(|pair| pair[0] != pair[1]) {
            let lengths: Vec<usize> = states.iter().map(|state| state.operations.len()).collect();
            return Err(format!("the members differ after all: {lengths:?}"));
        }
        let there: BTreeSet<u64> = states[0].operations.iter().copied().collect();
        match self.confirmed.difference(&there).next() {
            Some(lost) => Err(format!("operation {lost} was confirmed and is lost")),
            None => Ok([self.confirmed.len(), self.terms.len(), self.fetched]),
        }
    }
}

#[test]
fn what_was_confirmed_is_there_whatever_fails() {
    let mut all = [0; 3];
    for seed in 0..24 {
        let run = World::new(seed, Sabotage::Nothing).run();
        let run = run.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        all = std::array::from_fn(|at| all[at] + run[at]);
    }
    let [confirmed, terms, fetched] = all;
    assert!(confirmed > 8_000 && terms > 80 && fetched > 4, "{all:?} is no trial");
}

#[test]
fn a_rule_that_is_left_out_is_found() {
    for (name, sabotage) in
        [("early", Sabotage::Early), ("local", Sabotage::Local), ("hasty", Sabotage::Hasty)]
    {
        let fails = |seed| {
            std::panic::catch_unwind(|| World::new(seed, sabotage).run()).map_or(true, |run| run.is_err())
        };
        assert!((0..200).any(fails), "{name}");
    }
}

#[test]
fn a_second_member_has_a_copy_and_the_third_makes_both_vote() {
    let saved = |members: Members, at| Saved {
        at,
        members,
        vote: Vote::none_in(1),
        safe: at.index,
        before: at,
        entries: Vec::new(),
        past: Past::default(),
    };
    let founder = saved(Members::founder("a".into()), Position { index: 1, term: 1 });
    let mut groups = BTreeMap::from([(1, Group::new(1, 0, founder))]);
    let mut now = 0;
    let mut turn = |groups: &mut BTreeMap<MemberId, Group>| {
        for _ in 0..30 {
            now += TICK_MS;
            let mut packets = Vec::new();
            for (me, group) in groups.iter_mut() {
                group.tick(now);
                while let Some(work) = group.work() {
                    group.written(work.number);
                }
                packets.extend(group.take_packets().into_iter().map(|packet| (*me, packet)));
            }
            for (from, packet) in packets {
                if let Some(group) = groups.get_mut(&packet.to) {
                    group.receive(now, from, &packet.bytes()).unwrap();
                }
            }
        }
    };
    turn(&mut groups);
    for (address, voters) in [("b", vec![1]), ("c", vec![1, 2, 3])] {
        let leader = groups.get_mut(&1).unwrap();
        let member = leader.admit(address).unwrap();
        turn(&mut groups);
        let leader = &groups[&1];
        let state = saved(leader.members().clone(), leader.applied());
        groups.insert(member, Group::new(member, 0, state));
        turn(&mut groups);
        assert_eq!(groups[&1].members().voters, voters);
        assert_eq!(groups[&member].members(), groups[&1].members());
    }
    // Whoever comes back to an address without its disk is another member.
    assert_eq!(groups.get_mut(&1).unwrap().admit("c"), Err(Unchanged::AddressInUse(3)));
    groups.remove(&3);
    turn(&mut groups);
    assert_eq!(groups.get_mut(&1).unwrap().remove(2, 0), Err(Unchanged::Needed(2)));
    assert_eq!(groups.get_mut(&1).unwrap().admit("c"), Ok(4));
    turn(&mut groups);
    assert_eq!(
        (groups[&1].members().voters.clone(), groups[&1].members().learners.clone()),
        (vec![1, 2], vec![4])
    );
}

#[test]
fn packets_that_nobody_sent_are_refused() {
    let saved = Saved {
        at: Position { index: 1, term: 1 },
        members: Members::founder("a".into()),
        vote: Vote::none_in(1),
        safe: 1,
        before: Position { index: 1, term: 1 },
        entries: Vec::new(),
        past: Past::default(),
    };
    let mut group = Group::new(1, 0, saved);
    let mut random = Random(7);
    for length in 0..300 {
        let bytes: Vec<u8> = (0..length).map(|_| random.below(256).to_le_bytes()[0]).collect();
        let received = group.receive(0, 2, &[&[crate::PROTOCOL], &bytes[..]].concat().into());
        assert!(matches!(received, Ok(()) | Err(Fault::Misbehaved(2, _) | Fault::Behind)), "{received:?}");
    }
    assert_eq!(group.receive(0, 2, &vec![9, 1].into()), Err(Fault::Version(2, 9)));
    assert_eq!(Kind::numbered(2), None);
}

#[test]
fn a_packet_that_takes_seconds_deposes_no_leader() {
    let mut world = World::new(1, Sabotage::Nothing);
    (0..100).for_each(|_| world.step(true).unwrap());
    let leader = world.nodes[&1].as_ref().unwrap().group.leader().unwrap();
    let mut waiting = Vec::new();
    for tick in 0..300 {
        // All packets of the leader wait behind the large one.
        waiting.extend(world.wires.extract_if(.., |(_, from, _)| *from == leader));
        for node in world.nodes.values_mut().flatten().filter(|_| tick % 6 == 0) {
            node.group.receiving(world.now, leader);
        }
        world.step(true).unwrap();
    }
    let group = &world.nodes[&leader].as_ref().unwrap().group;
    assert!(group.leading().is_some() && !group.has_lease(world.now));
    world.wires.splice(..0, waiting);
    (0..20).for_each(|_| world.step(true).unwrap());
    assert!(world.nodes[&leader].as_ref().unwrap().group.has_lease(world.now));
    assert_eq!(world.terms.len(), 1);
}

#[test]
fn packets_that_have_waited_do_not_make_a_followers_data_look_fresh() {
    let mut world = World::new(1, Sabotage::Nothing);
    world.calm(100);
    let [leader, follower, _] = world.roles();
    let (began, mut waiting) = (world.now, Vec::new());
    for _ in 0..25 {
        waiting
            .extend(world.wires.extract_if(.., |(_, from, packet)| *from == leader && packet.to == follower));
        world.calm(1);
    }
    let now = world.now;
    for (_, from, packet) in &waiting[..3] {
        world.group(follower).receive(now, *from, &packet.bytes()).unwrap();
    }
    let complete_at = world.group(follower).complete_at().unwrap();
    assert!(complete_at.abs_diff(began) < 200, "{complete_at} is not near {began}");
}

#[test]
fn a_member_without_a_site_does_not_stand_in_for_a_synchronous_standby() {
    let mut world = World::new(1, Sabotage::Nothing);
    world.calm(100);
    let [leader, unnamed, standby] = world.roles();
    let of = [(leader, "east"), (unnamed, crate::DEFAULT_SITE), (standby, "west")];
    let of = of.into_iter().map(|(member, site)| (member, site.to_owned())).collect();
    world.group(leader).set_sites(crate::Sites { of, replication: crate::Replication::SyncOrBlock });
    world.stop(standby);
    world.calm(300);
    assert_eq!(world.group(leader).standby(), crate::Standby::Blocked);
}

#[test]
fn a_leader_whose_disk_hangs_stops_confirming_and_finds_a_successor() {
    let mut world = World::new(1, Sabotage::Nothing);
    world.calm(100);
    let [leader, ..] = world.roles();
    world.nodes.get_mut(&leader).unwrap().as_mut().unwrap().hangs = true;
    world.calm(100);
    assert_eq!(world.group(leader).successor(), None);
    world.calm(900);
    let group = world.group(leader);
    assert!(group.successor().is_some() && !group.is_far_behind());
    let (term, megabyte) = (group.leading().unwrap(), Bytes::from(vec![0; 1 << 20]));
    for _ in 0..65 {
        group.propose(term, megabyte.clone()).unwrap();
    }
    let work = group.work().unwrap();
    assert!(group.is_far_behind());
    group.written(work.number);
    assert!(!group.is_far_behind() && group.successor().is_none());
}

#[test]
fn a_leader_with_room_refuses_publishers_when_its_majority_has_none() {
    let mut world = World::new(1, Sabotage::Nothing);
    world.calm(100);
    let [leader, one, other] = world.roles();
    for (member, is_full, lacks_room) in [(one, true, false), (other, true, true), (one, false, false)] {
        world.group(member).set_full(is_full.then_some(0));
        world.calm(20);
        assert_eq!(world.group(leader).lacks_room(), lacks_room);
    }
    world.stop(one);
    world.calm(100);
    assert!(world.group(leader).lacks_room());
}

#[test]
fn a_full_leader_hands_over_only_to_a_majority_with_room() {
    let mut world = World::new(1, Sabotage::Nothing);
    world.calm(200);
    let [leader, other, _] = world.roles();
    world.group(leader).set_full(Some(0));
    for room in [Some(0), None] {
        world.group(other).set_full(room);
        world.calm(20);
        assert_eq!(world.group(leader).successor().is_some(), room.is_none());
    }
}

#[test]
fn a_follower_that_was_cut_off_is_not_ready_before_it_has_caught_up() {
    let mut world = World::new(1, Sabotage::Nothing);
    world.calm(100);
    let [_, follower, _] = world.roles();
    assert!(world.group(follower).is_ready());
    for _ in 0..100 {
        world.wires.retain(|(_, _, packet)| packet.to != follower);
        world.calm(1);
    }
    for hangs in [true, false] {
        world.nodes.get_mut(&follower).unwrap().as_mut().unwrap().hangs = hangs;
        world.calm(30);
        assert_eq!(world.group(follower).is_ready(), !hangs);
    }
}

#[test]
fn nothing_piles_up_at_a_follower_whose_disk_hangs() {
    let mut world = World::new(1, Sabotage::Nothing);
    world.calm(100);
    let [leader, follower, _] = world.roles();
    let mut waiting_after = |hangs, ticks| {
        world.nodes.get_mut(&follower).unwrap().as_mut().unwrap().hangs = hangs;
        world.calm(ticks);
        world.nodes[&follower].as_ref().unwrap().writes.len()
    };
    assert_eq!(waiting_after(true, 1_000), waiting_after(true, 300));
    assert_eq!(waiting_after(false, 200), 0);
    assert!(world.group(follower).safe() + 20 > world.group(leader).safe() && world.terms.len() == 1);
}

#[test]
fn a_removal_counts_only_answers_from_after_the_request() {
    let mut world = World::new(1, Sabotage::Nothing);
    world.calm(100);
    let [leader, stays, dies] = world.roles();
    world.stop(dies);
    let asked = world.now;
    assert_eq!(world.group(leader).remove(stays, asked), Err(Unchanged::Needed(stays)));
    world.calm(10);
    assert_eq!(world.group(leader).remove(stays, asked), Err(Unchanged::Needed(stays)));
    assert_eq!(world.group(leader).remove(dies, asked), Ok(()));
}

/// Such packets need the cluster's secret, and can do harm. But they must not make the consensus library panic.
#[test]
fn packets_with_changed_numbers_cause_no_panic() {
    for seed in 0..400 {
        let mut world = World::new(seed, Sabotage::Forged);
        world.calm(45);
        for _ in 0..25 {
            for (_, _, packet) in &mut world.wires {
                if world.random.one_in(8) {
                    let mut bytes = packet.bytes().to_vec();
                    let at = usize::try_from(world.random.below(bytes.len().min(24) as u64)).unwrap();
                    let numbers: [&[u8]; 3] = [
                        &[0],
                        &world.random.below(128).to_le_bytes()[..1],
                        &[255, 255, 255, 255, 255, 255, 255, 255, 255, 1],
                    ];
                    bytes.splice(
                        at..=at,
                        numbers[usize::try_from(world.random.below(3)).unwrap()].iter().copied(),
                    );
                    packet.parts = vec![bytes.into()];
                }
            }
            if world.step(true).is_err() {
                break;
            }
        }
    }
}
