//! The words of a script, and the claims that follow from them alone.

/// A publication's topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Topic {
    /// `c`: that of the channel. `c-`: the same, and the filter of the join rejects it.
    Channel { is_rejected: bool },
    /// `w`: only the wildcard matches it. `x`: the same, and the new hub's link excludes it.
    Wildcard { is_excluded: bool },
    /// `u`: the receiver has no filter for it.
    Unwanted,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Word {
    /// A publication at the leaf. With `'`, at the second origin, which is its own keeper.
    Publish(Topic, usize),
    /// The receiver's wildcard subscription begins.
    Subscribe,
    /// The receiver closes its channel.
    Close,
    /// The origins and the old hub learn all that the receiver has defined.
    Learn,
    /// The leaf hears of a later subscription elsewhere.
    Later,
    /// The leaf gets a filtered join to the receiver's channel.
    Join,
    /// Both ends switch interest on.
    Interest,
    /// Both clear it.
    Clear,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Claim {
    Owed,
    Optional,
    Barred,
}

pub(super) fn parse(script: &str) -> Vec<Word> {
    let word = |text: &str| match text {
        "subscribe" => Word::Subscribe,
        "close" => Word::Close,
        "learn" => Word::Learn,
        "later" => Word::Later,
        "join" => Word::Join,
        "interest" => Word::Interest,
        "clear" => Word::Clear,
        "c" | "c-" => Word::Publish(Topic::Channel { is_rejected: text == "c-" }, 0),
        "w" | "x" | "w'" => {
            Word::Publish(Topic::Wildcard { is_excluded: text == "x" }, usize::from(text == "w'"))
        }
        "u" => Word::Publish(Topic::Unwanted, 0),
        _ => panic!("there is no word '{text}'"),
    };
    script.split(' ').map(word).collect()
}

/// For each word, the claims of the wildcard and of the channel. The channel has a named object from the start.
pub(super) fn claims(words: &[Word]) -> Vec<[Claim; 2]> {
    let (mut wildcard, mut channel) = (Claim::Barred, Claim::Optional);
    let (mut is_closed, mut has_join) = (false, false);
    let claim = |word: &Word| {
        match *word {
            Word::Subscribe => wildcard = Claim::Optional,
            Word::Close => is_closed = true,
            Word::Learn => {
                wildcard = if wildcard == Claim::Barred { Claim::Barred } else { Claim::Owed };
                channel = if is_closed { Claim::Barred } else { Claim::Owed };
            }
            Word::Join => has_join = true,
            Word::Publish(Topic::Wildcard { .. }, _) => return [wildcard, Claim::Barred],
            Word::Publish(Topic::Channel { is_rejected: true }, _) if has_join => {
                return [wildcard, Claim::Barred];
            }
            Word::Publish(Topic::Channel { .. }, _) => return [wildcard, channel],
            Word::Publish(Topic::Unwanted, _) | Word::Later | Word::Interest | Word::Clear => {}
        }
        [Claim::Barred; 2]
    };
    words.iter().map(claim).collect()
}
