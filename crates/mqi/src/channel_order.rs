//! The order in which the channels of a table are tried, by `clientWeight` and `affinity` (MQI-2).
//!
//! The JMS library has the same arithmetic, so that all clients of a host prefer the same channel.

use crate::channel::Channel;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Mutex, PoisonError};

/// For the affinity `preferred`: the order that this process has for a set of weighted channels, as positions in that set.
/// A changed table has another key, and so begins with a new order.
static PREFERRED: Mutex<BTreeMap<String, Vec<usize>>> = Mutex::new(BTreeMap::new());

/// A channel in one of the orders of [`PREFERRED`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Preference {
    set: String,
    position: usize,
}

impl Preference {
    /// Makes the channel the last choice of later connections.
    pub(crate) fn move_to_end(&self) {
        if let Some(order) = PREFERRED.lock().unwrap_or_else(PoisonError::into_inner).get_mut(&self.set) {
            order.retain(|position| *position != self.position);
            order.push(self.position);
        }
    }
}

/// The order of the attempts: channels of weight 0 by name, then the others by a weighted draw.
pub(crate) fn by_weight(mut channels: Vec<Channel>) -> Vec<Channel> {
    channels.sort_by(|one, other| one.name.cmp(&other.name));
    let (mut order, weighted): (Vec<_>, Vec<_>) = channels.into_iter().partition(|it| it.weight == 0);
    let weights: Vec<_> = weighted.iter().map(|it| it.weight).collect();
    if weighted.is_empty() || weighted.iter().any(|it| it.is_unbound) {
        let positions = draw(&weights, RandomState::new().hash_one(std::process::id()));
        order.extend(positions.into_iter().map(|position| weighted[position].clone()));
        return order;
    }
    let set: Vec<_> = weighted.iter().map(|it| (&it.name, it.weight, &it.addresses)).collect();
    let set = format!("{set:?}");
    let mut preferred = PREFERRED.lock().unwrap_or_else(PoisonError::into_inner);
    let positions = preferred
        .entry(set.clone())
        .or_insert_with(|| draw(&weights, seed(rustix::system::uname().nodename().to_bytes())));
    order.extend(positions.iter().map(|&position| Channel {
        preference: Some(Preference { set: set.clone(), position }),
        ..weighted[position].clone()
    }));
    order
}

/// The 64-bit FNV-1a hash of a host name.
fn seed(host: &[u8]) -> u64 {
    host.iter()
        .fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3))
}

/// The positions of `weights` in the order of a draw without replacement. The generator is `SplitMix64`.
/// All weights must be positive.
fn draw(weights: &[u64], seed: u64) -> Vec<usize> {
    let mut left: Vec<_> = (0..weights.len()).collect();
    let mut order = Vec::new();
    let mut state = seed;
    while !left.is_empty() {
        let total: u64 = left.iter().map(|position| weights[*position]).sum();
        let mut drawn = postroad_model::hash::mix(state) % total;
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut index = 0;
        while drawn >= weights[left[index]] {
            drawn -= weights[left[index]];
            index += 1;
        }
        order.push(left.remove(index));
    }
    order
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ordered(weights: &[(&str, u64)]) -> Vec<Channel> {
        let channel =
            |&(name, weight): &(&str, u64)| Channel { name: name.to_owned(), weight, ..Channel::default() };
        by_weight(weights.iter().map(channel).collect())
    }

    fn names(channels: &[Channel]) -> Vec<&str> {
        channels.iter().map(|it| it.name.as_str()).collect()
    }

    #[test]
    fn channels_of_weight_zero_come_first_by_name() {
        assert_eq!(names(&ordered(&[("B", 0), ("A", 0)])), ["A", "B"]);
        assert_eq!(names(&ordered(&[("A", 30), ("Z", 0), ("Y", 0)])), ["Y", "Z", "A"]);
    }

    #[test]
    fn hosts_prefer_channels_as_often_as_their_weights_say() {
        let first = |host: &u32| draw(&[30, 10], seed(format!("host{host}").as_bytes()))[0];
        assert!((700..800).contains(&(0..1_000).filter(|host| first(host) == 0).count()));
    }

    /// `ChannelTableTest` of the JMS library has the same orders.
    #[test]
    fn the_host_name_decides_the_order() {
        assert_eq!(draw(&[5, 3, 2, 7, 1], seed(b"app1.example")), [4, 3, 0, 1, 2]);
        assert_eq!(draw(&[5, 3, 2, 7, 1], seed(b"app2.example")), [0, 3, 1, 4, 2]);
    }

    #[test]
    fn a_failed_channel_moves_to_the_end_until_the_table_changes() {
        let table = [("F0", 0), ("F1", 5), ("F2", 3), ("F3", 2)];
        let before = ordered(&table);
        assert_eq!(ordered(&table), before);
        assert_eq!(before[0].preference, None);
        before[1].preference.as_ref().unwrap().move_to_end();
        let was = names(&before);
        assert_eq!(names(&ordered(&table)), [was[0], was[2], was[3], was[1]]);
        let renamed = ordered(&[("F0", 0), ("F1", 5), ("F2", 3), ("F3x", 2)]);
        assert_eq!(renamed[1].weight, before[1].weight);
    }
}
