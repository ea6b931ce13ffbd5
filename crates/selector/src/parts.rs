//! The conditions of a selector that must all hold, each as it is written.

use crate::lexer::{Keyword, Lexer, Sign, Token};

/// The source between the ANDs that no parenthesis encloses. A selector with an OR at that level has one part.
pub(crate) fn parts(source: &str) -> Vec<&str> {
    let (mut lexer, mut depth, mut between, mut cuts) = (Lexer::new(source), 0_usize, false, vec![]);
    loop {
        let Ok((token, column)) = lexer.next() else { return vec![source.trim()] };
        match token {
            Token::End => break,
            Token::Sign(Sign::Open) => depth += 1,
            Token::Sign(Sign::Close) => depth = depth.saturating_sub(1),
            Token::Keyword(_) | Token::Convert if depth > 0 => {}
            Token::Keyword(Keyword::Or) | Token::Convert => return vec![source.trim()],
            Token::Keyword(Keyword::Between) => between = true,
            // The first AND behind BETWEEN belongs to it.
            Token::Keyword(Keyword::And) if !std::mem::take(&mut between) => cuts.push(column - 1),
            _ => {}
        }
    }
    let starts: Vec<usize> = source.char_indices().map(|(at, _)| at).collect();
    let (mut parts, mut from) = (Vec::new(), 0);
    for cut in cuts.into_iter().filter_map(|cut| starts.get(cut).copied()) {
        parts.extend(source.get(from..cut));
        from = cut + Keyword::And.text().len();
    }
    parts.extend(source.get(from..));
    parts.into_iter().map(str::trim).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selector_is_cut_at_its_outer_ands() {
        for (source, expected) in [
            ("a = 1", vec!["a = 1"]),
            (
                "a = 'é and' and b BETWEEN 1 AND 2 AND (c = 1 AND d = 2)",
                vec!["a = 'é and'", "b BETWEEN 1 AND 2", "(c = 1 AND d = 2)"],
            ),
            ("a = 1 AND b = 2 OR c = 3", vec!["a = 1 AND b = 2 OR c = 3"]),
            ("a = 'open", vec!["a = 'open"]),
        ] {
            assert_eq!(parts(source), expected);
        }
    }
}
