//! The filters that a super applies to the pool.

use api::checks::{AddressFamily, PoolAnswer};
use api::op;
use api::operation::Read;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use commands::client::query_parameters;
use commands::options::values::name;
use kernel::model::members::LabelFilter;

#[derive(Clone, Debug, Default, Args)]
pub struct Selection {
    /// Take only nodes of this class
    #[arg(long, value_name = "N")]
    pub class: Option<u32>,
    /// Take only nodes with this label; repeatable, and a node must have all
    #[arg(long = "label", value_name = "KEY=VALUE")]
    pub labels: Vec<LabelFilter>,
    /// Take only nodes from the list with this name
    #[arg(long, value_name = "NAME", value_parser = name)]
    pub list: Option<String>,
    /// Take only nodes that passed at an address of this family
    #[arg(long, value_parser = family(), ignore_case = true)]
    pub family: Option<AddressFamily>,
}

impl Selection {
    pub fn call(&self) -> Read<PoolAnswer> {
        let query = query_parameters(&[
            ("class", &self.class.map(|class| class.to_string())),
            ("label", &LabelFilter::parameter(&self.labels)),
            ("list", &self.list),
            ("family", &self.family.map(|family| family.name().into())),
        ]);
        op::Pool.with(&query)
    }

    /// The words that follow "member", such as ` of class 2 with country=DE`.
    pub fn text(&self) -> String {
        let class = self.class.map(|class| format!(" of class {class}")).unwrap_or_default();
        let list = self.list.as_ref().map(|list| format!(" from the list {list}")).unwrap_or_default();
        let mut traits: Vec<_> = self.labels.iter().map(ToString::to_string).collect();
        traits.extend(self.family.map(|family| format!("an {} address", family.name().replace("ip", "IP"))));
        if traits.is_empty() { class + &list } else { format!("{class}{list} with {}", traits.join(" and ")) }
    }
}

fn family() -> impl TypedValueParser<Value = AddressFamily> {
    let parse = |text: String| if text.ends_with('4') { AddressFamily::Ipv4 } else { AddressFamily::Ipv6 };
    PossibleValuesParser::new(["ipv4", "ipv6"]).map(parse)
}
