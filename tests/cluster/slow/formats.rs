//! The data folders of the storage formats that `cargo test` leaves out.

use cluster::kit::formats::{check_format, newest_format};
use test_support::seeds;

#[test]
fn all_data_of_the_formats_between_the_first_and_the_newest_is_readable() {
    let oldest = seeds(newest_format() - 2, 2, 2);
    (oldest..newest_format()).for_each(check_format);
}
