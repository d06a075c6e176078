//! An excerpt leads to the present state, also after the oldest history was deleted.

use kernel::{LogIndex, RoundId};

use super::player::Player;
use super::{PLENTY, commit};
use crate::{Disk, Excerpt, ExcerptPage, RoundFilter, Store};

#[test]
fn an_excerpt_replays_the_selected_rounds() {
    for max_bytes in [PLENTY, 70_000] {
        let store = Store::open(&Disk::memory(), max_bytes).unwrap();
        let excerpt = |filter| store.excerpt(&filter).unwrap().map(|bytes| Excerpt::from_bytes(&bytes).unwrap());
        assert_eq!(excerpt(RoundFilter::default()), None);

        let mut player = Player::new(11);
        for at in 1..400 {
            commit(&store, &[player.step()]).unwrap();
            if at % 40 == 0 {
                store.store_keyframe().unwrap();
            }
        }

        let all = excerpt(RoundFilter::default()).unwrap();
        let is_complete = max_bytes == PLENTY;
        assert_eq!(all.first_round == RoundId(2), is_complete);
        assert_eq!(store.excerpt_page(LogIndex(0)).unwrap().is_some(), is_complete);

        let mut state = all.state().unwrap();
        assert!(state.rounds.settled < all.first_round);
        while state.group.applied < all.last_index {
            let page = store.excerpt_page(state.group.applied).unwrap().unwrap();
            for (index, command) in ExcerptPage::from_bytes(&page).unwrap().map(Result::unwrap) {
                state.replay(index, &command);
            }
        }
        assert_eq!((state.meta(), &state.members), (player.state.meta(), &player.state.members));

        let round = all.last_round.0 - 1;
        let one = excerpt(RoundFilter { first_round: Some(round), last_round: Some(round), ..RoundFilter::default() });
        assert_eq!(one.map(|one| (one.first_round.0, one.last_round.0)), Some((round, round)));
        assert_eq!(excerpt(RoundFilter { from_ms: Some(u64::MAX), ..RoundFilter::default() }), None);
    }
}
