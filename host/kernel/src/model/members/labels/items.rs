//! Splits the value of a label at its commas, except for those in names of countries such as `Korea, Republic of`.
//!
//! The console has a twin of this rule, `labelValues`.

/// A part that ends in these words is no name, and so belongs to the part before it.
const ENDINGS: [&str; 3] = ["of", "the", "rep."];

/// The other names with a comma, in ISO 3166 and in usual tables of countries.
const NAMES: [(&str, &str); 16] = [
    ("bonaire", "saint eustatius and saba"),
    ("bonaire", "sint eustatius and saba"),
    ("congo", "democratic republic"),
    ("congo", "republic"),
    ("helena", "ascension and tristan da cunha"),
    ("korea", "north"),
    ("korea", "republic"),
    ("korea", "south"),
    ("micronesia", "fed. sts."),
    ("palestinian territory", "occupied"),
    ("sar", "china"),
    ("taiwan", "province of china"),
    ("taiwan", "republic of china"),
    ("venezuela", "rb"),
    ("virgin islands", "british"),
    ("virgin islands", "u.s."),
];

/// The items of a value, which may be a list with commas.
pub fn items(value: &str) -> impl Iterator<Item = &str> {
    let mut parts = value.split(',').peekable();
    let mut start = 0;
    let all = core::iter::from_fn(move || {
        let first = parts.next()?;
        let mut end = start + first.len();
        if let Some(second) = parts.next_if(|second| is_one_name(first.trim(), second.trim())) {
            end += 1 + second.len();
        }

        let item = value.get(start..end);
        start = end + 1;
        item
    });
    all.map(str::trim).filter(|item| !item.is_empty())
}

fn is_one_name(first: &str, second: &str) -> bool {
    // Codes such as `FRA,THE` are a list.
    if first.len() <= 3 {
        return false;
    }
    ENDINGS.iter().any(|ending| ends_in_words(second, ending))
        || NAMES.iter().any(|(name, rest)| second.eq_ignore_ascii_case(rest) && ends_in_words(first, name))
}

fn ends_in_words(text: &str, words: &str) -> bool {
    let Some((before, end)) = text.split_at_checked(text.len().saturating_sub(words.len())) else { return false };
    end.eq_ignore_ascii_case(words) && (before.is_empty() || before.ends_with(' '))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::members::labels::LabelFilter;

    #[test]
    fn a_country_with_a_comma_is_one_item_also_within_a_list() {
        for name in [
            "Korea, Republic of",
            "KR Korea, Republic of",
            "IRAN, ISLAMIC REPUBLIC OF",
            "Congo, The Democratic Republic of the",
            "Bonaire, Sint Eustatius and Saba",
            "Saint Helena, Ascension and Tristan da Cunha",
            "Taiwan, Province of China",
            "Virgin Islands, U.S.",
            "Gambia, The",
            "Egypt, Arab Rep.",
        ] {
            assert!(items(name).eq([name]), "{name}");
            assert!(items(&format!("Türkiye, {name},,Japan")).eq(["Türkiye", name, "Japan"]), "{name}");
        }
    }

    #[test]
    fn other_commas_separate_items() {
        for list in
            ["DE,AT", "DE, AT,", "Japan, Republic of Korea", "Canada, U.S.", "north, south", "Berlin, Hof", "FRA,THE"]
        {
            assert_eq!(items(list).count(), 2, "{list}");
        }
    }

    #[test]
    fn a_filter_tells_two_republics_apart() {
        for text in ["country=Korea, Republic of", "country=JP,korea,republic of"] {
            let filter: LabelFilter = text.parse().unwrap();
            assert!(filter.matches_value("Korea, Republic of"));
            assert!(!filter.matches_value("Moldova, Republic of"));
            assert!(!filter.matches_value("Korea, Democratic People's Republic of"));
        }
    }
}
