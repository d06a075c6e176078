//! The data folders of the first and of the newest storage format. `slow` opens all formats.

use cluster::kit::formats::{check_format, newest_format};

#[test]
fn all_data_of_the_first_format_is_readable() {
    check_format(1);
}

#[test]
fn all_data_of_the_newest_format_is_readable() {
    check_format(newest_format());
}
