//! Finds the word that somebody probably meant.

use strsim::levenshtein;

/// The known word for "did you mean": the one of which `word` is a likely typo, or else the shortest that contains it.
pub fn nearest<'a>(word: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let is_likely =
        |(edits, known): &(usize, &str)| *edits <= 1 + word.len() / 4 || (word.len() >= 4 && known.contains(word));
    known.map(|known| (levenshtein(word, known), known)).filter(is_likely).min().map(|(_, known)| known)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_or_a_part_finds_its_word() {
        let near = |word| nearest(word, ["home-1", "home-10", "check-http"].into_iter());
        assert_eq!(["hom-1", "http", "tt", "nobody"].map(near), [Some("home-1"), Some("check-http"), None, None]);
    }
}
