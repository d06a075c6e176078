//! A progress bar on standard error. It appears only in a terminal, so logs and pipes stay clean.

use indicatif::{ProgressBar, ProgressStyle};

/// Shows how many items are done. `unit` is their plural, such as `rounds`. The line is erased when the bar is dropped.
pub fn progress_bar(unit: &'static str, total: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("[{bar:24}] {pos} of {len} {msg}, {eta} left");
    let style = style.expect("the template is valid").progress_chars("#-");
    ProgressBar::new(total).with_style(style).with_message(unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_template_is_valid() {
        let bar = progress_bar("rounds", 7);
        assert_eq!((bar.length(), bar.message().as_str()), (Some(7), "rounds"));
    }
}
