//! The pattern of a command that changes or deletes several destinations (WC-12).

use super::{Pattern, Purpose, is_wildcard};
use crate::name::{glob_matches, shorten};

/// Selects the destinations of a bulk command.
///
/// A wildcard that is a whole level selects what a subscriber would receive. In a pattern without one, `*` matches any text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BulkPattern(Form);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Form {
    /// A subscription's filter in its stored form.
    Filter(String),
    Glob(String),
}

impl BulkPattern {
    /// Reads a pattern.
    ///
    /// # Errors
    /// Advice on the right spelling, if a wildcard is misplaced or belongs to the other separator.
    pub fn parse(text: &str) -> Result<Self, String> {
        let has_levels = text.split('.').any(is_wildcard) || text.split('/').any(is_wildcard);
        if !has_levels {
            return Ok(Self(Form::Glob(text.to_owned())));
        }
        let pattern = Pattern::parse(text, Purpose::Subscription)?;
        // Definitions convert spellings such as `order.#`. Here that would make an existing command delete more.
        if pattern.levels() != text && text != ">" {
            return Err(format!("use '{}'", shorten(pattern.levels())));
        }
        Ok(Self(Form::Filter(pattern.stored)))
    }

    /// Whether it selects the destination of this name.
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        match &self.0 {
            Form::Filter(filter) => postroad_topics::matches(filter, name),
            Form::Glob(glob) => glob_matches(glob, name),
        }
    }
}
