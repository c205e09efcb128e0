//! Text with wildcards.

use super::selection::{Steps, TooManySteps};

/// Text in which `*` stands for any text and `?` for any character.
#[derive(Debug)]
pub(super) struct Pattern(Vec<Sign>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sign {
    Character(char),
    AnyCharacter,
    AnyText,
}

impl Pattern {
    pub(super) fn new(signs: Vec<Sign>) -> Self {
        Self(signs)
    }

    /// Parses a pattern in which a backslash removes the meaning of the next character.
    pub(super) fn parse(text: &str) -> Self {
        let mut signs = Vec::new();
        let mut characters = text.chars();
        while let Some(character) = characters.next() {
            signs.push(match character {
                '*' => Sign::AnyText,
                '?' => Sign::AnyCharacter,
                '\\' => Sign::Character(characters.next().unwrap_or('\\')),
                other => Sign::Character(other),
            });
        }
        Self(signs)
    }

    /// Returns the text, unless it has wildcards.
    pub(super) fn literal(&self) -> Option<String> {
        let characters = self.0.iter().map(|sign| match sign {
            Sign::Character(character) => Some(*character),
            _ => None,
        });
        characters.collect()
    }

    /// Returns whether the pattern matches the whole `text`.
    pub(super) fn matches(&self, text: &str, steps: &mut Steps) -> Result<bool, TooManySteps> {
        let (mut signs, mut text) = (&self.0[..], text.chars());
        // Where to go on if the text after the last `*` does not match: that `*` then stands for one more character.
        let mut retry = None;
        loop {
            steps.count(1)?;
            let next = text.clone().next();
            match (signs.split_first(), next) {
                (Some((Sign::AnyText, after)), _) => {
                    retry = Some((after, text.clone()));
                    signs = after;
                    continue;
                }
                (None, None) => return Ok(true),
                (Some((sign, after)), Some(character))
                    if [Sign::AnyCharacter, Sign::Character(character)].contains(sign) =>
                {
                    text.next();
                    signs = after;
                    continue;
                }
                _ => {}
            }
            let Some((after, from)) = &mut retry else {
                return Ok(false);
            };
            if from.next().is_none() {
                return Ok(false);
            }
            (signs, text) = (*after, from.clone());
        }
    }
}
