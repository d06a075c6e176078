//! The data folders of the storage formats that `cargo test` leaves out.

use cluster::kit::formats::{check_format, newest_format};

#[test]
fn all_data_of_the_formats_between_the_first_and_the_newest_is_readable() {
    (2..newest_format()).for_each(check_format);
}
