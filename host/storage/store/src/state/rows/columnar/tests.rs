use super::*;
use crate::disk::encoding::hex;
use crate::tests::draw::Draw;

type Table = Vec<Vec<i64>>;

fn columns(table: &mut Table) -> Vec<&mut dyn Column> {
    table.iter_mut().map(|column| column as &mut dyn Column).collect()
}

fn write(mut table: Table, len: usize, mut is_related: impl FnMut() -> bool) -> Vec<u8> {
    let packer = &mut Packer::new();
    let mut writer = Writer::new(packer, len);
    table.iter_mut().for_each(|column| writer.push(column.take_values(len), is_related()));
    writer.finish(&table).unwrap()
}

fn any_table(draw: &mut Draw, len: usize) -> Table {
    let any_column = |draw: &mut Draw| {
        let values = draw.one_of(&[1, 2, 8, 9, 300, u64::MAX]);
        let step = draw.one_of(&[1, -1, 64, i64::MIN]);
        let len = len + usize::from(draw.below(8) == 0);
        (0..len).map(|_| (draw.below(values) as i64).wrapping_mul(step)).collect()
    };
    (0..draw.below(8)).map(|_| any_column(draw)).collect()
}

#[test]
fn any_columns_round_trip() {
    for seed in 0..400 {
        let draw = &mut Draw::new(seed);
        let len = draw.one_of(&[0, 1, 2, 20, 700]);
        let table = any_table(draw, len);
        let row = write(table.clone(), len, || draw.coin());
        assert_eq!(unpack("t", 0, &row, columns).unwrap(), table, "seed {seed}");
    }
}

#[test]
fn columns_that_follow_from_another_take_almost_no_space() {
    let draw = &mut Draw::new(1);
    let first: Vec<i64> = (0..10_000).map(|_| draw.below(4) as i64).collect();
    let table: Table = (1..20).map(|factor| first.iter().map(|value| value * factor).collect()).collect();
    let row = write(table, first.len(), || false);
    assert!(row.len() < 3_300, "little more than two bits for each member: {}", row.len());
}

#[test]
fn the_encoding_is_fixed() {
    let table = vec![vec![5, 0, 5], vec![7, 3, 5], vec![1]];
    let mut is_related = [false, true, false].into_iter();
    let row = write(table, 3, || is_related.next().unwrap());
    let expected = "0285460083808081010383000081440000010247000001000302018382008205008401f583030081420000830200814200\
                    00f6";
    assert_eq!(hex(&row).to_string(), expected);
}

#[test]
fn fuzz_columns() {
    let draw = &mut Draw::new(1);
    let rows: Vec<_> = (0..20).map(|_| write(any_table(draw, 12), 12, || draw.coin())).collect();
    fuzz::check(rows, |row| unpack("t", 0, row, columns).is_ok());
}
