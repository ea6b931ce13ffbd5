//! The index of many filters over one stream of topics.

use crate::shapes::Shapes;
use crate::{ANY, ONE, dotted};
use foldhash::fast::FixedState;
use hashbrown::HashMap;
use smallvec::SmallVec;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::hash::BuildHasher;

/// Many filters, each with the keys of those who have it.
///
/// Filters without wildcards cost one look-up for a topic, however many there are. All others are a tree of levels. A topic
/// is followed through it along every branch that fits, so it costs what matches its beginning, not what is there. `#` may
/// stand anywhere: its node takes any number of levels.
#[derive(Clone, Debug)]
pub struct Filters<K> {
    exact: Table<Box<str>, Keys<K>>,
    /// A number for each text that is a level of a filter with wildcards.
    levels: Table<Box<str>, Level>,
    free_levels: Vec<u32>,
    /// Children by their parent and the number of their level.
    children: Table<u64, u32>,
    nodes: Vec<Node<K>>,
    free_nodes: Vec<u32>,
    len: usize,
    shapes: Shapes,
    /// Nodes that topics have visited since this was last asked.
    steps: Cell<u64>,
    /// The filters with dots, while there are some: the same index, over topics whose dots have become slashes.
    dotted: Option<Box<Self>>,
}

/// Its order is never seen.
type Table<T, V> = HashMap<T, V, FixedState>;
/// Nodes that are reached with the levels so far.
type Reached = SmallVec<u32, 16>;

/// The number of the node where all filters begin.
const ROOT: u32 = 0;
/// No node: the root is nobody's child.
const NONE: u32 = ROOT;

#[derive(Clone, Copy, Debug)]
struct Level {
    number: u32,
    /// Nodes that it leads to.
    uses: u32,
}

/// The filters that begin with the same levels.
#[derive(Clone, Debug)]
struct Node<K> {
    /// Where `+` leads.
    one: u32,
    /// Where `#` leads.
    any: u32,
    /// True for a `#`.
    is_any: bool,
    /// Children besides those.
    children: u32,
    /// The keys whose filter ends here.
    keys: Keys<K>,
}

/// The keys of one filter. Most filters have one.
#[derive(Clone, Debug, Default)]
enum Keys<K> {
    #[default]
    None,
    One(K),
    Many(BTreeSet<K>),
}

impl<K: Ord + Copy> Keys<K> {
    fn insert(&mut self, key: K) -> bool {
        match self {
            Self::None => *self = Self::One(key),
            Self::One(first) if *first == key => return false,
            Self::One(first) => *self = Self::Many([*first, key].into()),
            Self::Many(keys) => return keys.insert(key),
        }
        true
    }

    fn remove(&mut self, key: &K) -> bool {
        match self {
            Self::One(only) if only == key => *self = Self::None,
            Self::None | Self::One(_) => return false,
            Self::Many(keys) => {
                let removed = keys.remove(key);
                if keys.len() == 1
                    && let Some(&last) = keys.first()
                {
                    *self = Self::One(last);
                }
                return removed;
            }
        }
        true
    }

    const fn is_empty(&self) -> bool {
        matches!(self, Self::None)
    }

    fn has(&self, key: &K) -> bool {
        match self {
            Self::None => false,
            Self::One(only) => only == key,
            Self::Many(keys) => keys.contains(key),
        }
    }

    fn add_to(&self, out: &mut Vec<K>) {
        match self {
            Self::None => {}
            Self::One(key) => out.push(*key),
            Self::Many(keys) => out.extend(keys),
        }
    }
}

impl<K> Node<K> {
    const fn new(is_any: bool) -> Self {
        Self { one: NONE, any: NONE, is_any, children: 0, keys: Keys::None }
    }

    const fn is_leaf(&self) -> bool {
        self.one == NONE && self.any == NONE && self.children == 0
    }
}

impl<K: Ord + Copy> Default for Filters<K> {
    fn default() -> Self {
        Self::new(0)
    }
}

impl<K: Ord + Copy> Filters<K> {
    /// An index without filters. `seed` is for its hash tables: who knows it can find texts that make them slow.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            exact: table(seed),
            levels: table(seed),
            free_levels: Vec::new(),
            children: table(seed),
            nodes: vec![Node::new(false)],
            free_nodes: Vec::new(),
            len: 0,
            shapes: Shapes::default(),
            steps: Cell::new(0),
            dotted: None,
        }
    }

    /// Gives the hash tables another seed. Nothing that can be seen may change by it, which is what a simulator tries.
    pub fn reseed(&mut self, seed: u64) {
        reseed(&mut self.exact, seed);
        reseed(&mut self.levels, seed);
        reseed(&mut self.children, seed);
        if let Some(dotted) = &mut self.dotted {
            dotted.reseed(seed);
        }
    }

    /// The number of pairs of a filter and a key.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no filter.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// About the most steps that one topic can take in the index. It grows with the number of different places in which
    /// filters have their wildcards, not with the number of filters.
    #[must_use]
    pub const fn most_steps(&self) -> u64 {
        match &self.dotted {
            Some(dotted) => self.shapes.steps() + dotted.shapes.steps(),
            None => self.shapes.steps(),
        }
    }

    /// How much a filter would add to [`Self::most_steps`]; 0 also for one that is too shallow to matter.
    #[must_use]
    pub fn steps_added_by(&self, filter: &str) -> u64 {
        if let Some(filter) = dotted::filter(filter) {
            let none = Shapes::default();
            return self.dotted.as_ref().map_or(&none, |dotted| &dotted.shapes).added_by(&filter);
        }
        if crate::has_wildcards(filter) { self.shapes.added_by(filter) } else { 0 }
    }

    /// The steps that topics have taken since the last call.
    pub fn take_steps(&self) -> u64 {
        self.steps.take()
    }

    /// Adds the pair of `filter` and `key`; false if it was there already.
    pub fn insert(&mut self, filter: &str, key: K) -> bool {
        let Some(filter) = dotted::filter(filter) else { return self.insert_levels(filter, key) };
        let seed = self.exact.hasher().hash_one(0_u8);
        let added = self.dotted.get_or_insert_with(|| Box::new(Self::new(seed))).insert_levels(&filter, key);
        self.len += usize::from(added);
        added
    }

    fn insert_levels(&mut self, filter: &str, key: K) -> bool {
        let added = if crate::has_wildcards(filter) {
            let node = self.make_node(filter);
            let keys = &mut self.nodes[node as usize].keys;
            if keys.is_empty() {
                self.shapes.insert(filter);
            }
            keys.insert(key)
        } else {
            match self.exact.get_mut(filter) {
                Some(keys) => keys.insert(key),
                None => self.exact.insert(filter.into(), Keys::One(key)).is_none(),
            }
        };
        self.len += usize::from(added);
        added
    }

    /// Removes the pair of `filter` and `key`; false if it was not there.
    pub fn remove(&mut self, filter: &str, key: &K) -> bool {
        let Some(filter) = dotted::filter(filter) else { return self.remove_levels(filter, key) };
        let removed = self.dotted.as_mut().is_some_and(|dotted| dotted.remove_levels(&filter, key));
        self.dotted.take_if(|dotted| dotted.is_empty());
        self.len -= usize::from(removed);
        removed
    }

    fn remove_levels(&mut self, filter: &str, key: &K) -> bool {
        let removed = if crate::has_wildcards(filter) {
            self.remove_wild(filter, key)
        } else {
            let Some(keys) = self.exact.get_mut(filter) else { return false };
            let removed = keys.remove(key);
            if keys.is_empty() {
                self.exact.remove(filter);
            }
            removed
        };
        self.len -= usize::from(removed);
        removed
    }

    /// Puts into `out` the keys whose filters match a topic, in ascending order and each once; what `out` held is gone.
    pub fn matches(&self, topic: &str, out: &mut Vec<K>) {
        out.clear();
        let mut filters = 0;
        self.each_match(topic, &mut |keys| {
            filters += 1;
            keys.add_to(out);
            true
        });
        if filters > 1 {
            out.sort_unstable();
            out.dedup();
        }
    }

    /// Whether a filter matches a topic.
    #[must_use]
    pub fn any(&self, topic: &str) -> bool {
        let mut found = false;
        self.each_match(topic, &mut |_| {
            found = true;
            false
        });
        found
    }

    /// Whether one of the filters of a key matches a topic.
    #[must_use]
    pub fn has(&self, topic: &str, key: &K) -> bool {
        let mut found = false;
        self.each_match(topic, &mut |keys| {
            found = keys.has(key);
            !found
        });
        found
    }

    /// Whether a filter matches a topic; `None` if so many steps do not tell.
    #[must_use]
    pub fn any_within(&self, topic: &str, steps: u64) -> Option<bool> {
        let (limit, mut found) = (self.steps.get() + steps, false);
        self.search(topic, limit, &mut |_| {
            found = true;
            false
        });
        (found || self.steps.get() <= limit).then_some(found)
    }

    /// Whether the search for a topic takes more than so many steps. It is given up there.
    #[must_use]
    pub fn takes_more_steps(&self, topic: &str, steps: u64) -> bool {
        let limit = self.steps.get() + steps;
        self.search(topic, limit, &mut |_| true);
        self.steps.get() > limit
    }

    /// Hands over the keys of each filter that matches, until `visit` says that it is enough.
    fn each_match(&self, topic: &str, visit: &mut dyn FnMut(&Keys<K>) -> bool) {
        self.search(topic, u64::MAX, visit);
    }

    /// The same, until the count of steps is above a limit.
    fn search(&self, topic: &str, limit: u64, visit: &mut dyn FnMut(&Keys<K>) -> bool) {
        if let Some(dotted) = &self.dotted {
            let mut goes_on = true;
            dotted.steps.set(self.steps.get());
            dotted.search(&dotted::topic(topic), limit, &mut |keys| {
                goes_on = visit(keys);
                goes_on
            });
            self.steps.set(dotted.steps.get());
            if !goes_on {
                return;
            }
        }
        if let Some(keys) = self.exact.get(topic)
            && !visit(keys)
        {
            return;
        }
        if self.children.is_empty() && self.nodes.len() == 1 {
            return;
        }
        // The broker's own topics are for those who name their first level (TT-8).
        let mut is_hidden = topic.starts_with('$');
        let (mut at, mut next) = (Reached::new(), Reached::new());
        if is_hidden {
            at.push(ROOT);
        } else {
            self.reach(ROOT, &mut at);
        }
        for level in levels_of(topic) {
            let level = self.levels.get(level).map(|level| level.number);
            next.clear();
            self.steps.set(self.steps.get() + at.len() as u64);
            if self.steps.get() > limit {
                return;
            }
            for &number in &at {
                let node = &self.nodes[number as usize];
                if node.is_any && node.is_leaf() {
                    // It matches whatever follows, so it need not be carried along.
                    if !visit(&node.keys) {
                        return;
                    }
                    continue;
                }
                if node.is_any {
                    next.push(number);
                }
                if node.one != NONE && !is_hidden {
                    self.reach(node.one, &mut next);
                }
                if let Some(child) = level.and_then(|level| self.children.get(&edge(number, level))) {
                    self.reach(*child, &mut next);
                }
            }
            if next.is_empty() {
                return;
            }
            // Several `#` lead to a node on several ways.
            if next.len() > 2 {
                next.sort_unstable();
            }
            next.dedup();
            std::mem::swap(&mut at, &mut next);
            is_hidden = false;
        }
        for &number in &at {
            let keys = &self.nodes[number as usize].keys;
            if !keys.is_empty() && !visit(keys) {
                return;
            }
        }
    }

    /// Adds a node, and those that are reached from it without a level more.
    fn reach(&self, mut number: u32, reached: &mut Reached) {
        reached.push(number);
        while self.nodes[number as usize].any != NONE {
            number = self.nodes[number as usize].any;
            reached.push(number);
        }
    }

    fn make_node(&mut self, filter: &str) -> u32 {
        let mut at = ROOT;
        for level in filter.split('/') {
            at = match self.child(at, level) {
                Some(child) => child,
                None => self.make_child(at, level),
            };
        }
        at
    }

    fn child(&self, parent: u32, level: &str) -> Option<u32> {
        let node = &self.nodes[parent as usize];
        let child = match level {
            ONE => node.one,
            ANY => node.any,
            _ => *self.children.get(&edge(parent, self.levels.get(level)?.number))?,
        };
        (child != NONE).then_some(child)
    }

    fn make_child(&mut self, parent: u32, level: &str) -> u32 {
        let node = Node::new(level == ANY);
        let child = if let Some(free) = self.free_nodes.pop() {
            self.nodes[free as usize] = node;
            free
        } else {
            self.nodes.push(node);
            // Memory ends long before.
            u32::try_from(self.nodes.len() - 1).unwrap_or(u32::MAX)
        };
        match level {
            ONE => self.nodes[parent as usize].one = child,
            ANY => self.nodes[parent as usize].any = child,
            _ => {
                let number = self.use_level(level);
                self.children.insert(edge(parent, number), child);
                self.nodes[parent as usize].children += 1;
            }
        }
        child
    }

    /// The number of a level that leads to one node more.
    fn use_level(&mut self, text: &str) -> u32 {
        if let Some(level) = self.levels.get_mut(text) {
            level.uses += 1;
            return level.number;
        }
        let next = u32::try_from(self.levels.len()).unwrap_or(u32::MAX);
        let number = self.free_levels.pop().unwrap_or(next);
        self.levels.insert(text.into(), Level { number, uses: 1 });
        number
    }

    fn remove_wild(&mut self, filter: &str, key: &K) -> bool {
        let mut way: SmallVec<(u32, &str), 8> = SmallVec::new();
        let mut at = ROOT;
        for level in filter.split('/') {
            way.push((at, level));
            let Some(child) = self.child(at, level) else { return false };
            at = child;
        }
        if !self.nodes[at as usize].keys.remove(key) {
            return false;
        }
        if self.nodes[at as usize].keys.is_empty() {
            self.shapes.remove(filter);
        }
        // Nodes that lead to nothing any more go.
        while let Some((parent, level)) = way.pop() {
            let node = &self.nodes[at as usize];
            if !node.keys.is_empty() || !node.is_leaf() {
                break;
            }
            self.free_nodes.push(at);
            match level {
                ONE => self.nodes[parent as usize].one = NONE,
                ANY => self.nodes[parent as usize].any = NONE,
                _ => self.leave_level(parent, level),
            }
            at = parent;
        }
        true
    }

    /// A level leads from this node to none any more.
    fn leave_level(&mut self, parent: u32, text: &str) {
        let Some(level) = self.levels.get_mut(text) else { return };
        level.uses -= 1;
        let Level { number, uses } = *level;
        if uses == 0 {
            self.levels.remove(text);
            self.free_levels.push(number);
        }
        self.children.remove(&edge(parent, number));
        self.nodes[parent as usize].children -= 1;
    }
}

fn edge(parent: u32, level: u32) -> u64 {
    u64::from(parent) << 32 | u64::from(level)
}

fn table<T, V>(seed: u64) -> Table<T, V> {
    Table::with_hasher(FixedState::with_seed(seed))
}

fn reseed<T: Eq + std::hash::Hash, V>(old: &mut Table<T, V>, seed: u64) {
    let mut new = table(seed);
    new.extend(std::mem::take(old));
    *old = new;
}

/// The same as `topic.split('/')`, which is made for long texts and costs several times as much for a short level.
fn levels_of(topic: &str) -> impl Iterator<Item = &str> {
    let mut rest = Some(topic);
    std::iter::from_fn(move || {
        let text = rest?;
        let end = text.bytes().position(|byte| byte == b'/').unwrap_or(text.len());
        rest = text.get(end + 1..);
        text.get(..end)
    })
}
