//! The files that say what each address gets from a payout. Everything here is a pure function of the sheet.

use kernel::base::plain;
use kernel::model::points::{Line, PayoutAddress, Sheet};
use serde_json::{Map, Value, json};

/// The most transfers that Safe's app "CSV Airdrop" reads from one file. It accepts 501 pieces between line ends, and counts
/// the header and the empty piece after the last line.
pub const SAFE_ROWS: usize = 499;
pub const SAFE_HEADER: &str = "token_type,token_address,receiver,amount,id\n";

/// What each address gets, with amounts in decimal tokens.
#[derive(Clone, Copy, Debug)]
pub struct Table<'a> {
    pub sheet: &'a Sheet,
    pub with_amounts: bool,
    pub with_cumulative: bool,
}

impl Table<'_> {
    /// Those of a line's cells that the table has.
    fn shown<T>(self, cells: [T; 6]) -> impl Iterator<Item = T> {
        let Self { with_amounts, with_cumulative, .. } = self;
        let shown = [true, true, true, with_amounts, with_cumulative, with_amounts && with_cumulative];
        cells.into_iter().zip(shown).filter_map(|(cell, is_shown)| is_shown.then_some(cell))
    }

    fn headings(self) -> impl Iterator<Item = &'static str> {
        self.shown(["address", "points", "nodes", "amount", "cumulative_points", "cumulative_amount"])
    }

    /// Amounts are strings, because many readers of JSON round numbers.
    fn cells(self, address: &str, Line { nodes, last, cumulative }: &Line) -> Vec<Value> {
        let tokens = |units| json!(self.sheet.decimals.format(units));
        let points = json!(last.points);
        let all_points = json!(cumulative.points);
        self.shown([json!(address), points, json!(nodes), tokens(last.amount), all_points, tokens(cumulative.amount)])
            .collect()
    }

    /// A file for spreadsheet programs.
    pub fn csv(self) -> Result<Vec<u8>, csv::Error> {
        let mut writer = csv::Writer::from_writer(Vec::new());
        writer.write_record(self.headings())?;
        for (address, line) in &self.sheet.lines {
            let cells = self.cells(&plain::address_for_spreadsheet(address.as_str()), line);
            writer
                .write_record(cells.iter().map(|cell| cell.as_str().map_or_else(|| cell.to_string(), String::from)))?;
        }
        writer.into_inner().map_err(|error| error.into_error().into())
    }

    /// A file for scripts: a list with one object per address, which is exactly as its owner has set it.
    pub fn json(self) -> Vec<u8> {
        let object = |(address, line): (&PayoutAddress, &Line)| {
            self.headings().map(String::from).zip(self.cells(address.as_str(), line)).collect::<Map<_, _>>()
        };
        format!("{:#}\n", self.sheet.lines.iter().map(object).collect::<Value>()).into_bytes()
    }
}

/// The lines with an address of Ethereum, or else the other ones.
pub fn lines_of(sheet: &Sheet, of_ethereum: bool) -> impl Iterator<Item = (&PayoutAddress, &Line)> {
    sheet.lines.iter().filter(move |(address, _)| address.ethereum().is_some() == of_ethereum)
}

/// The transfers of the last payout to Ethereum's addresses, as one or more files for Safe. Without `erc20`, they pay the
/// chain's own coin. An amount of zero is no transfer.
pub fn safe_files(sheet: &Sheet, erc20: Option<&PayoutAddress>) -> Vec<String> {
    let token = erc20.map_or_else(|| "native,".into(), |contract| format!("erc20,{contract}"));
    let paid = lines_of(sheet, true).filter(|(_, line)| line.last.amount > 0);
    let transfers: Vec<String> = paid
        .map(|(address, line)| format!("{token},{address},{},\n", sheet.decimals.format(line.last.amount)))
        .collect();
    transfers.chunks(SAFE_ROWS).map(|transfers| format!("{SAFE_HEADER}{}", transfers.concat())).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use kernel::model::points::{Basis, Decimals, Due, PayoutRow, Price};
    use kernel::{NodeId, Points};

    use super::*;
    use crate::testing::check;

    pub const FIRST: &str = "0x1111111111111111111111111111111111111111";
    /// An example of EIP-55.
    pub const SECOND: &str = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";

    pub fn rows(rows: &[(&str, i64)]) -> Vec<PayoutRow> {
        let row = |(address, points): &(&str, i64)| PayoutRow {
            node: NodeId::parse(crate::testing::KEY).unwrap(),
            name: String::new(),
            owner: None,
            address: PayoutAddress::parse(address).unwrap(),
            points: Points(*points),
            points_before: None,
        };
        rows.iter().map(row).collect()
    }

    /// Adds a payout with a budget in units.
    pub fn add(sheet: &mut Sheet, paid: &[(&str, i64)], budget: Option<u128>) {
        let decimals = sheet.decimals;
        let price = budget.map(|units| Price::new(Basis::Budget, &decimals.format(units), decimals).unwrap());
        sheet.add(&rows(paid), price.as_ref(), |_| false).unwrap();
    }

    pub fn sheet(paid: &[(&str, i64)], budget: Option<u128>, decimals: u8) -> Sheet {
        let mut sheet = Sheet::new(Decimals::new(decimals));
        add(&mut sheet, paid, budget);
        sheet
    }

    fn csv(sheet: &Sheet, with_amounts: bool, with_cumulative: bool) -> String {
        String::from_utf8(Table { sheet, with_amounts, with_cumulative }.csv().unwrap()).unwrap()
    }

    #[test]
    fn spellings_of_an_address_share_a_line_before_the_budget_is_divided() {
        let lower = SECOND.to_lowercase();
        let sheet = sheet(&[(SECOND, 1), (FIRST, 640), ("account 7", 1), (&lower, 638)], Some(1_000), 2);
        let expected = format!("address,points,nodes,amount\n{FIRST},640,1,5\n{SECOND},639,2,4.99\naccount 7,1,1,0\n");
        check(&csv(&sheet, true, false), &expected);
        assert_eq!(sheet.last, Due { points: 1_280, amount: 999 });
    }

    #[test]
    fn an_address_is_no_formula_and_no_further_cell() {
        let sheet = sheet(&[("=HYPERLINK(\"x\")+1", 5), ("a,9", 7)], None, 0);
        check(&csv(&sheet, false, false), "address,points,nodes\n\"'=HYPERLINK(\"\"x\"\")+1\",5,1\n\"a,9\",7,1\n");
    }

    #[test]
    fn cumulative_amounts_keep_earlier_addresses_and_budgets() {
        let mut sheet = sheet(&[(FIRST, 30), (SECOND, 10)], Some(100), 0);
        add(&mut sheet, &[(SECOND, 500), ("account 7", 500)], Some(10));
        let expected = format!(
            "address,points,nodes,amount,cumulative_points,cumulative_amount\n\
             {FIRST},0,0,0,30,75\n{SECOND},500,1,5,510,30\naccount 7,500,1,5,500,5\n"
        );
        check(&csv(&sheet, true, true), &expected);
        assert_eq!((sheet.last.amount, sheet.cumulative), (10, Due { points: 1_040, amount: 110 }));
    }

    #[test]
    fn scripts_get_addresses_and_amounts_unchanged() {
        let sheet = sheet(&[("+4915112345678", 3)], Some(1_000_000_000_000_000_001), 18);
        let file = Table { sheet: &sheet, with_amounts: true, with_cumulative: false }.json();
        let line = json!({ "address": "+4915112345678", "points": 3, "nodes": 1, "amount": "1.000000000000000001" });
        assert_eq!(serde_json::from_slice::<Value>(&file).unwrap(), json!([line]));
    }

    #[test]
    fn safe_gets_decimal_tokens_and_no_empty_transfer() {
        let header = "token_type,token_address,receiver,amount,id";
        let sheet = sheet(&[(FIRST, 9_999_999), (SECOND, 1)], Some(2_500_001), 6);
        assert_eq!(safe_files(&sheet, None), [format!("{header}\nnative,,{FIRST},2.5,\n")]);
        let contract = PayoutAddress::parse(SECOND).unwrap();
        assert_eq!(safe_files(&sheet, Some(&contract)), [format!("{header}\nerc20,{SECOND},{FIRST},2.5,\n")]);
    }

    #[test]
    fn a_file_for_safe_has_at_most_501_pieces_between_line_ends() {
        let addresses: Vec<String> = (1..=1_001).map(|number| format!("0x{number:040}")).collect();
        let paid: Vec<_> = addresses.iter().map(|address| (address.as_str(), 1)).collect();
        let pieces = |count: usize| -> Vec<usize> {
            safe_files(&sheet(&paid[..count], Some(5_000), 18), None)
                .iter()
                .map(|file| file.split('\n').count())
                .collect()
        };
        assert_eq!((pieces(499), pieces(1_001)), (vec![501], vec![501, 501, 5]));
    }
}
