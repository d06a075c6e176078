//! What each address gets from a payout, and the files that say so. Everything here is a pure function of the rows.

use std::collections::BTreeMap;

use kernel::base::plain;
use kernel::points::address::PayoutAddress;
use kernel::points::payout::PayoutRow;

use super::tokens::{AmountError, Decimals, share};

/// The most transfers that Safe's app "CSV Airdrop" reads from one file.
pub const SAFE_ROWS: usize = 500;

/// Points, and the amount for them in units.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Due {
    pub points: u64,
    pub amount: u128,
}

impl Due {
    fn plus(self, other: Self) -> Result<Self, AmountError> {
        let sums = self.points.checked_add(other.points).zip(self.amount.checked_add(other.amount));
        sums.map(|(points, amount)| Self { points, amount }).ok_or(AmountError::TooLarge)
    }
}

/// What one address gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Line {
    /// Number of its rows in the last payout.
    pub nodes: u64,
    /// From the last payout.
    pub last: Due,
    /// From all payouts of the sheet.
    pub cumulative: Due,
}

/// One line for each address of one or more payouts.
#[derive(Debug)]
pub struct Sheet {
    pub decimals: Decimals,
    pub lines: BTreeMap<PayoutAddress, Line>,
    /// The sum of the last payout's lines.
    pub last: Due,
    /// The sum of all payouts.
    pub cumulative: Due,
}

impl Sheet {
    pub fn new(decimals: Decimals) -> Self {
        Self { decimals, lines: BTreeMap::new(), last: Due::default(), cumulative: Due::default() }
    }

    /// Adds the next payout. Without a budget, a point is one token. Each payout is divided on its own, so a cumulative amount
    /// never falls.
    pub fn add(&mut self, rows: &[PayoutRow], budget: Option<u128>) -> Result<(), AmountError> {
        self.lines.values_mut().for_each(|line| (line.nodes, line.last) = (0, Due::default()));
        let mut total = 0_u64;
        for row in rows {
            let (line, points) = (self.lines.entry(row.address.clone()).or_default(), row.points.0.unsigned_abs());
            total = total.checked_add(points).ok_or(AmountError::TooLarge)?;
            line.nodes += 1;
            line.last.points += points;
        }
        self.last = Due::default();
        for line in self.lines.values_mut() {
            let points = line.last.points;
            line.last.amount = match budget {
                Some(budget) => share(budget, points, total),
                None => self.decimals.token().checked_mul(points.into()).ok_or(AmountError::TooLarge)?,
            };
            line.cumulative = line.cumulative.plus(line.last)?;
            self.last = self.last.plus(line.last)?;
        }
        self.cumulative = self.cumulative.plus(self.last)?;
        Ok(())
    }

    /// A table for spreadsheet programs, with amounts in decimal tokens.
    pub fn csv(&self, with_amounts: bool, with_cumulative: bool) -> Result<Vec<u8>, csv::Error> {
        let shown = [true, true, true, with_amounts, with_cumulative, with_amounts && with_cumulative];
        let headings = ["address", "points", "nodes", "amount", "cumulative_points", "cumulative_amount"];
        let rows = self.lines.iter().map(|(address, Line { nodes, last, cumulative })| {
            [
                plain::for_spreadsheet(address.as_str()),
                last.points.to_string(),
                nodes.to_string(),
                self.decimals.format(last.amount),
                cumulative.points.to_string(),
                self.decimals.format(cumulative.amount),
            ]
        });
        let mut writer = csv::Writer::from_writer(Vec::new());
        for cells in [headings.map(String::from)].into_iter().chain(rows) {
            writer.write_record(cells.iter().zip(shown).filter(|(_, is_shown)| *is_shown).map(|(cell, _)| cell))?;
        }
        writer.into_inner().map_err(|error| error.into_error().into())
    }

    /// The lines with an address of Ethereum, or else the other ones.
    pub fn lines_of(&self, of_ethereum: bool) -> impl Iterator<Item = (&PayoutAddress, &Line)> {
        self.lines.iter().filter(move |(address, _)| address.ethereum().is_some() == of_ethereum)
    }

    /// The transfers of the last payout to Ethereum's addresses, as one or more files for Safe. Without `erc20`, they pay the
    /// chain's own coin. An amount of zero is no transfer.
    pub fn safe_files(&self, erc20: Option<&PayoutAddress>) -> Vec<String> {
        let token = erc20.map_or_else(|| "native,".into(), |contract| format!("erc20,{contract}"));
        let paid = self.lines_of(true).filter(|(_, line)| line.last.amount > 0);
        let transfers: Vec<String> = paid
            .map(|(address, line)| format!("{token},{address},{},\n", self.decimals.format(line.last.amount)))
            .collect();
        let file =
            |transfers: &[String]| format!("token_type,token_address,receiver,amount,id\n{}", transfers.concat());
        transfers.chunks(SAFE_ROWS).map(file).collect()
    }
}

#[cfg(test)]
pub(super) mod tests {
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

    pub fn sheet(paid: &[(&str, i64)], budget: Option<u128>, decimals: u8) -> Sheet {
        let mut sheet = Sheet::new(Decimals::new(decimals));
        sheet.add(&rows(paid), budget).unwrap();
        sheet
    }

    fn csv(sheet: &Sheet, with_amounts: bool, with_cumulative: bool) -> String {
        String::from_utf8(sheet.csv(with_amounts, with_cumulative).unwrap()).unwrap()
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
        sheet.add(&rows(&[(SECOND, 500), ("account 7", 500)]), Some(10)).unwrap();
        let expected = format!(
            "address,points,nodes,amount,cumulative_points,cumulative_amount\n\
             {FIRST},0,0,0,30,75\n{SECOND},500,1,5,510,30\naccount 7,500,1,5,500,5\n"
        );
        check(&csv(&sheet, true, true), &expected);
        assert_eq!((sheet.last.amount, sheet.cumulative), (10, Due { points: 1_040, amount: 110 }));
    }

    #[test]
    fn an_amount_that_does_not_fit_is_an_error() {
        let added = Sheet::new(Decimals::new(30)).add(&rows(&[(FIRST, i64::MAX)]), None);
        assert_eq!(added, Err(AmountError::TooLarge));
        let added = sheet(&[(FIRST, 1)], Some(u128::MAX), 0).add(&rows(&[(SECOND, 1)]), Some(1));
        assert_eq!(added, Err(AmountError::TooLarge));
    }

    #[test]
    fn safe_gets_decimal_tokens_and_no_empty_transfer() {
        let header = "token_type,token_address,receiver,amount,id";
        let sheet = sheet(&[(FIRST, 9_999_999), (SECOND, 1)], Some(2_500_001), 6);
        assert_eq!(sheet.safe_files(None), [format!("{header}\nnative,,{FIRST},2.5,\n")]);
        let contract = PayoutAddress::parse(SECOND).unwrap();
        assert_eq!(sheet.safe_files(Some(&contract)), [format!("{header}\nerc20,{SECOND},{FIRST},2.5,\n")]);
    }

    #[test]
    fn a_file_for_safe_has_at_most_500_transfers() {
        let addresses: Vec<String> = (1..=1_001).map(|number| format!("0x{number:040}")).collect();
        let paid: Vec<_> = addresses.iter().map(|address| (address.as_str(), 1)).collect();
        let transfers = |count: usize| -> Vec<usize> {
            sheet(&paid[..count], None, 18).safe_files(None).iter().map(|file| file.lines().count() - 1).collect()
        };
        assert_eq!((transfers(500), transfers(1_001)), (vec![500], vec![500, 500, 1]));
    }
}
