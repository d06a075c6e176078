//! Damaged commands and keyframes, as a validator or an audit may get them from a super. The single rows are fuzzed by
//! [`crate::disk::encoding::check::round_trip`].

use super::payouts::{close, set_address};
use super::player::Player;
use super::{PLENTY, commit};
use crate::disk::encoding::{decode, encode};
use crate::state::rows::keyframe;
use crate::state::rows::pack::{self, Packer};
use crate::{Disk, Store};

#[test]
fn fuzz_commands_and_apply_them() {
    let (mut player, _) = Player::with_members(1, 5);
    (0..100).for_each(|_| drop(player.step()));
    let state = player.state.clone();
    let mut commands: Vec<_> = (0..60).map(|_| player.command()).collect();
    commands.extend([set_address(&mut player, 0), close(&mut player, "2027-01")]);
    commands.push(player.settle().entry.command);

    fuzz::check(commands.iter().map(|command| encode("t", command).unwrap()), |bytes| {
        let Ok(command) = decode("t", 0, bytes) else { return false };
        drop(state.clone().apply_next(&command));
        true
    });
}

#[test]
fn fuzz_keyframes() {
    let (mut player, mut steps) = Player::with_members(1, 5);
    steps.extend((0..100).map(|_| player.step()));
    for command in [set_address(&mut player, 0), close(&mut player, "2027-01")] {
        steps.push(player.apply(command));
    }

    let store = Store::open(&Disk::memory(), PLENTY).unwrap();
    commit(&store, &steps).unwrap();
    let index = store.store_keyframe().unwrap().unwrap();
    let (_, row) = store.packed_state(index).unwrap().unwrap();
    fuzz::check([&row], |row| pack::unpack("t", 0, row).is_ok());

    // Damage to deflated bytes rarely reaches the rows in them.
    let rows = pack::unpack("t", 0, &row).unwrap();
    fuzz::check([rows], |rows| keyframe::unpack(0, &Packer::new().pack(rows)).is_ok());
}
