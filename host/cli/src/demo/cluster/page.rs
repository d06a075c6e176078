//! The texts of the demo's first page. They explain pingward, which the console itself does not.

use kernel::Operation;
use kernel::model::settings::page::PageChange;

use super::Cluster;
use super::listed::LABEL;
use crate::failure::Failure;

const TITLE: &str = "pingward demo";
const ABOUT: &str = "Supers ping, pay and ban other people's nodes, and agree on every decision through Raft. \
    Each policy is a WebAssembly component that you can swap.";

impl Cluster {
    /// Writes the page for the nodes of this run, unless a user has edited its title or text in an earlier one.
    pub async fn write_page(&self) -> Result<(), Failure> {
        let page = self.read(views::page_view).ok_or_else(|| self.no_super_runs())?;
        if page.title.is_some_and(|title| title != TITLE) || page.text.is_some_and(|text| !text.ends_with(ABOUT)) {
            return Ok(());
        }

        let text = match self.flaky().first() {
            Some(name) => format!("Watch {name}: it stops answering, is banned, and returns.\n{ABOUT}"),
            None => ABOUT.into(),
        };
        let group_by = if page.group_by.is_none() && !self.listed.is_empty() { Some(LABEL.into()) } else { None };

        let change = PageChange { title: Some(TITLE.into()), text: Some(text), group_by, ..PageChange::default() };
        self.set_up(Operation::SetPage(Box::new(change))).await
    }
}
