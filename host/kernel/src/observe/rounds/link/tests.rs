use super::*;

const SILENCE: Silence = Silence { position: 0, path: Path::Ipv4, since_us: 0, timeout_us: 2_000_000 };

fn witnesses(count: u32) -> LinkTest {
    let mut test = LinkTest::default();
    (0..count).for_each(|position| test.add_witness(Path::Ipv4, position));
    test
}

/// One letter per witness: it `a`nswers, is `f`ar away, needs a `r`etransmission, `l`oses this attempt, or is `d`ead.
fn asked(letters: &str) -> LinkTest {
    let mut test = witnesses(letters.len() as u32 + 1);
    for (position, letter) in (1..).zip(letters.chars()) {
        let attempt = test.note_attempt(Path::Ipv4, position, 0, true);
        match letter {
            'a' => test.note_answer(attempt, 30_000),
            'f' | 'r' => test.note_answer(attempt, 400_000),
            _ => {}
        }
        if "arl".contains(letter) {
            test.note_alive(Path::Ipv4, position, 20_000);
        }
    }
    test
}

#[test]
fn the_state_of_a_path_follows_from_the_answers_of_its_witnesses() {
    for (letters, expected) in [
        ("", PathState::Untested),
        ("ddd", PathState::Silent),
        ("addd", PathState::MostlySilent),
        ("aadddd", PathState::Working),
        ("ffffff", PathState::Working),
        ("aarr", PathState::Working),
        ("aaaaaaaaarrl", PathState::Lossy),
        ("aaaaaaaaaarrl", PathState::Working),
    ] {
        assert_eq!(asked(letters).results().state_at(SILENCE), expected, "{letters}");
    }
}

#[test]
fn a_delay_of_the_super_is_no_loss() {
    let mut test = asked("rrrr");
    test.note_delay(0);
    assert_eq!(test.results().state_at(SILENCE), PathState::Working);
}

#[test]
fn silences_of_one_moment_share_their_controls_which_include_the_last_witness_that_answered() {
    let mut test = witnesses(10_000);
    test.note_alive(Path::Ipv4, 77, 1);
    assert_eq!(test.choose_controls(SILENCE, 1, |_| true), [77], "not all can be spared");
    let controls = test.choose_controls(SILENCE, 9_997, |position| position == 2);
    assert_eq!(controls, [77, 9_997, 9_998, 9_999, 1, 3, 4, 5]);

    for position in controls {
        test.note_attempt(Path::Ipv4, position, 10, true);
    }
    assert!(test.choose_controls(Silence { position: 500, ..SILENCE }, 1, |_| false).is_empty());
    assert_eq!(test.choose_controls(Silence { since_us: 11, ..SILENCE }, 1, |_| false).len(), CONTROLS);
}
