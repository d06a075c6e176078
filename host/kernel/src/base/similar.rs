//! Finds the word that somebody probably meant.

use alloc::vec::Vec;

/// The known word for "did you mean": the one of which `word` is a likely typo, or else the shortest that contains it.
pub fn nearest<'a>(word: &str, known: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let is_likely =
        |(edits, known): &(usize, &str)| *edits <= 1 + word.len() / 4 || (word.len() >= 4 && known.contains(word));
    known.map(|known| (edit_distance(word, known), known)).filter(is_likely).min().map(|(_, known)| known)
}

/// Number of edits (insert, remove or replace a character) that turn one text into the other.
fn edit_distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    let mut row: Vec<usize> = (0..=b.len()).collect();

    for (i, x) in a.chars().enumerate() {
        let mut diagonal = i;
        let mut left = i + 1;
        for (y, cell) in b.iter().zip(row.iter_mut().skip(1)) {
            let replace = diagonal + usize::from(x != *y);
            diagonal = *cell;
            *cell = replace.min(*cell + 1).min(left + 1);
            left = *cell;
        }
        if let Some(first) = row.first_mut() {
            *first = i + 1;
        }
    }

    row.last().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_or_a_part_finds_its_word() {
        let near = |word| nearest(word, ["home-1", "home-10", "check-http"].into_iter());
        assert_eq!(["hom-1", "http", "tt", "nobody"].map(near), [Some("home-1"), Some("check-http"), None, None]);
    }

    #[test]
    fn edit_distance_counts_edits() {
        for (a, b, edits) in [("", "abc", 3), ("kitten", "sitting", 3), ("same", "same", 0), ("ab", "ba", 2)] {
            assert_eq!(edit_distance(a, b), edits, "{a} {b}");
        }
    }
}
