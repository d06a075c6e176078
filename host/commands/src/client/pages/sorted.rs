//! Reads a sorted list that is longer than a page.
//!
//! A position in a sorted list is a value, such as a balance. A round between two pages can move unread rows in front
//! of that position, and rows that were read behind it. Keys do not move, so the rows are read by key and sorted here.

use api::members::NodeView;
use api::op;
use api::operation::Operation as _;
use api::points::RewardView;
use api::problem::Problem;
use api::sorting::{NodeField, RewardField, SortValue, compare, parse_sort};
use rest::paging::MAX_PAGE_ITEMS;
use serde_json::{Map, Value};

use super::{List, Page, PageReader, Position};
use crate::client::{decode, unreadable};
use crate::failure::Failure;

/// An order in which rows can move while they are read.
#[derive(Clone, Copy)]
pub(super) struct Order {
    field: Field,
    is_descending: bool,
}

#[derive(Clone, Copy)]
enum Field {
    Node(NodeField),
    Reward(RewardField),
}

struct Row {
    key: String,
    value: Option<SortValue>,
    /// All rows wait in memory, and text needs far less of it than a tree of values.
    json: String,
}

impl Row {
    fn new(item: &Value, field: Field) -> Result<Self, Failure> {
        let (value, key) = match field {
            Field::Node(field) => {
                let node: NodeView = decode(item)?;
                (field.value(&node), node.node)
            }
            Field::Reward(field) => {
                let reward: RewardView = decode(item)?;
                (field.value(reward.name.as_deref().unwrap_or_default(), reward.earned), reward.node)
            }
        };
        Ok(Self { key: key.into(), value, json: item.to_string() })
    }
}

impl List<'_> {
    /// The order of the list; `None` if its rows cannot move.
    pub(super) fn changing_order(&self) -> Result<Option<Order>, Failure> {
        let Some(sort) = &self.sort else { return Ok(None) };
        let unknown = |problem: Problem| Failure::new(problem.detail, "use the same release as the node that you ask");

        let (field, is_descending) = match self.path.as_str() {
            op::Nodes::PATH => {
                let (field, is_descending) = parse_sort(sort, &NodeField::ALL).map_err(unknown)?;
                (Field::Node(field), is_descending)
            }
            op::Rewards::PATH => {
                let (field, is_descending) = parse_sort(sort, &RewardField::ALL).map_err(unknown)?;
                (Field::Reward(field), is_descending)
            }
            // Other lists are sorted by values that never change, such as the names in a closed payout.
            _ => return Ok(None),
        };
        Ok(Some(Order { field, is_descending }))
    }

    /// Gives `take` the first `wanted` rows, in pages with the fields that a super's sorted pages have.
    pub(super) async fn read_by_key_and_sort(
        &self,
        Order { field, is_descending }: Order,
        wanted: usize,
        take: &mut PageReader<'_>,
    ) -> Result<(), Failure> {
        let (mut rows, mut fields) = self.read_by_key(field).await?;
        rows.sort_by(|a, b| compare((a.value.as_ref(), &a.key), (b.value.as_ref(), &b.key), is_descending));

        fields.remove("previous");
        fields.insert("total".into(), rows.len().into());
        if let Some([last, following, ..]) = rows.get(wanted.saturating_sub(1)..) {
            let next = self.position_between(last, following).await?;
            fields.insert("next".into(), next);
        }
        rows.truncate(wanted);

        if rows.is_empty() {
            return take(Page { items: Vec::new(), fields });
        }
        for rows in rows.chunks(MAX_PAGE_ITEMS.into()) {
            let items: Result<Vec<Value>, _> = rows.iter().map(|row| serde_json::from_str(&row.json)).collect();
            take(Page { items: items.map_err(|error| unreadable(&error))?, fields: fields.clone() })?;
        }
        Ok(())
    }

    /// All rows, and the other fields of the last page.
    async fn read_by_key(&self, field: Field) -> Result<(Vec<Row>, Map<String, Value>), Failure> {
        let mut rows = Vec::new();
        let mut fields = Map::new();
        let mut add = |page: Page| {
            for item in &page.items {
                rows.push(Row::new(item, field)?);
            }
            fields = page.fields;
            Ok(())
        };

        self.clone().sorted(None).read(&Position::Default, None, &mut add).await?;
        Ok((rows, fields))
    }

    /// Only a super writes positions. A list of just these two rows has the same position between them as the whole list.
    async fn position_between(&self, last: &Row, following: &Row) -> Result<Value, Failure> {
        let pair = self.clone().with(&format!("&keys={},{}", last.key, following.key));
        let mut page = pair.page(&Position::Default, 1).await?;
        page.fields
            .remove("next")
            .ok_or_else(|| Failure::new("a node left the list while it was read", "run the command again"))
    }
}
