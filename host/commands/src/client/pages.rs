//! The one loop that reads a list of the API, page by page.

mod sorted;

use api::operation::Read;
use futures_util::future::BoxFuture;
use http::Method;
use rest::paging::{MAX_PAGE_ITEMS, START};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::{ApiClient, decode, query_parameters, query_text};
use crate::failure::Failure;

/// Where the reading of a list begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Position {
    /// At its start; with a limit, a list of the past gives its newest items.
    #[default]
    Default,
    After(String),
    Before(String),
}

impl Position {
    fn parameter(&self) -> String {
        match self {
            Self::Default => String::new(),
            Self::After(position) => format!("&after={}", query_text(position)),
            Self::Before(position) => format!("&before={}", query_text(position)),
        }
    }
}

/// A page, as the node sent it.
#[derive(Clone, Debug, Default)]
pub struct Page {
    pub items: Vec<Value>,
    /// All other fields, such as the links.
    pub fields: Map<String, Value>,
}

impl Page {
    pub fn next(&self) -> Option<Position> {
        Some(Position::After(self.fields.get("next")?.as_str()?.into()))
    }

    pub fn previous(&self) -> Option<Position> {
        Some(Position::Before(self.fields.get("previous")?.as_str()?.into()))
    }
}

/// Receives the pages in the order of the list.
pub type PageReader<'a> = dyn FnMut(Page) -> Result<(), Failure> + Send + 'a;

/// A list of the API.
#[derive(Clone, Debug)]
pub struct List<'a> {
    api: &'a ApiClient,
    path: String,
    /// The field of a page that has the items.
    pub(crate) field: &'static str,
    /// Each parameter as `&name=value`.
    query: String,
    /// The parameter `sort`.
    sort: Option<String>,
}

impl<'a> List<'a> {
    pub fn new<A>(api: &'a ApiClient, call: impl Into<Read<A>>, field: &'static str) -> Self {
        Self { api, path: call.into().route().to_owned(), field, query: String::new(), sort: None }
    }

    /// Adds parameters, each as `&name=value`. For `sort`, use [`Self::sorted`].
    #[must_use]
    pub fn with(mut self, parameters: &str) -> Self {
        self.query.push_str(parameters);
        self
    }

    /// Sets the order. `None` is the list's own order.
    #[must_use]
    pub fn sorted(self, sort: Option<&str>) -> Self {
        Self { sort: sort.map(Into::into), ..self }
    }

    /// Reads all items, and also returns the other fields of the last page.
    pub async fn read_all<T: DeserializeOwned + Send>(&self) -> Result<(Vec<T>, Value), Failure> {
        let mut items = Vec::new();
        let mut fields = Map::new();
        let mut add = |page: Page| {
            items.append(&mut decode(&page.items.into())?);
            fields = page.fields;
            Ok(())
        };

        self.read(&Position::Default, None, &mut add).await?;
        Ok((items, fields.into()))
    }

    /// Reads a list of the past from its newest item back, for as long as `take` returns true.
    pub async fn read_back_while<T: DeserializeOwned>(&self, mut take: impl FnMut(T) -> bool) -> Result<(), Failure> {
        let mut next = Some(Position::Default);
        while let Some(position) = next {
            let page = self.page(&position, usize::MAX).await?;
            let previous = page.previous();
            let items: Vec<T> = decode(&page.items.into())?;
            next = items.into_iter().rev().all(&mut take).then_some(previous).flatten();
        }
        Ok(())
    }

    /// Reads up to `limit` items, or all. `take` gets at least one page. Only one page is in memory at a time, unless
    /// the list must be sorted here.
    pub fn read<'b>(
        &'b self,
        start: &'b Position,
        limit: Option<usize>,
        take: &'b mut PageReader<'_>,
    ) -> BoxFuture<'b, Result<(), Failure>> {
        Box::pin(async move {
            let wanted = limit.unwrap_or(usize::MAX);
            let first = self.page(start, wanted).await?;
            let is_from_start = *start == Position::Default || *start == Position::After(START.into());
            let needs_more_pages = first.next().is_some() && first.items.len() < wanted;
            if is_from_start
                && needs_more_pages
                && let Some(order) = self.changing_order()?
            {
                return self.read_by_key_and_sort(order, wanted, take).await;
            }

            let is_newest = *start == Position::Default && first.next().is_none() && first.previous().is_some();

            if is_newest && limit.is_none() {
                let oldest = self.page(&Position::After(START.into()), wanted).await?;
                self.read_forward(oldest, wanted, take).await
            } else if is_newest || matches!(start, Position::Before(_)) {
                self.read_backward(first, wanted, take).await
            } else {
                self.read_forward(first, wanted, take).await
            }
        })
    }

    /// A filter can leave a page short or empty, so only the links tell where the list ends.
    async fn read_forward(&self, mut page: Page, mut wanted: usize, take: &mut PageReader<'_>) -> Result<(), Failure> {
        loop {
            wanted = wanted.saturating_sub(page.items.len());
            let next = page.next().filter(|_| wanted > 0);
            take(page)?;

            let Some(next) = next else { return Ok(()) };
            page = self.page(&next, wanted).await?;
        }
    }

    /// Goes back to the earliest page that is wanted. The pages on the way are read again afterwards, except for the
    /// first: without a position, it would then have newer items.
    async fn read_backward(&self, first: Page, mut wanted: usize, take: &mut PageReader<'_>) -> Result<(), Failure> {
        wanted = wanted.saturating_sub(first.items.len());
        let mut earlier = first.previous().filter(|_| wanted > 0);
        let mut passed = Vec::new();

        while let Some(position) = earlier {
            let page = self.page(&position, wanted).await?;
            let left = wanted.saturating_sub(page.items.len());
            earlier = page.previous().filter(|_| left > 0);

            if earlier.is_none() {
                take(page)?;
            } else if !page.items.is_empty() {
                passed.push((position, wanted));
            }
            wanted = left;
        }

        for (position, wanted) in passed.into_iter().rev() {
            take(self.page(&position, wanted).await?)?;
        }
        take(first)
    }

    pub(crate) async fn page(&self, position: &Position, wanted: usize) -> Result<Page, Failure> {
        let limit = wanted.min(MAX_PAGE_ITEMS.into());
        let sort = query_parameters(&[("sort", &self.sort)]);
        let route = format!("{}?limit={limit}{}{}{sort}", self.path, position.parameter(), self.query);
        let at_route = |failure: Failure| failure.at(self.api.location(&Method::GET, &route));

        let mut answer = self.api.get_route(&route).await?;
        let items = answer.as_object_mut().and_then(|fields| fields.remove(self.field));
        let (Some(Value::Array(items)), Value::Object(fields)) = (items, answer) else {
            let hint = "check the address, and use the same release as the node that you ask";
            return Err(at_route(Failure::new(format!("the answer has no list `{}`", self.field), hint)));
        };

        let page = Page { items, fields };
        if [page.next(), page.previous()].iter().flatten().any(|link| link == position) {
            let hint = "check that a proxy passes on the query, or ask another super";
            return Err(at_route(Failure::new("the list does not end: a page leads to itself", hint)));
        }
        Ok(page)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::net::TcpListener;

    use serde_json::json;

    use super::*;

    const ITEMS: u64 = 40;

    /// A page of the numbers up to [`ITEMS`]. Like a filter, it looks at seven numbers at most, and skips 10 to 29.
    fn answer(target: &str) -> Value {
        let parameter =
            |name: &str| target.split(['?', '&']).find_map(|pair| pair.strip_prefix(name)?.parse::<u64>().ok());
        let limit = parameter("limit=").unwrap().min(7);
        let before = parameter("before=").or(target.starts_with("/past").then_some(ITEMS + 1));

        let (first, last) = match (parameter("after="), before) {
            (None, Some(before)) => (before.saturating_sub(limit).max(1), before - 1),
            (after, _) => (after.unwrap_or(0) + 1, ITEMS.min(after.unwrap_or(0) + limit)),
        };
        json!({
            "items": (first..=last).filter(|item| !(10..30).contains(item)).collect::<Vec<_>>(),
            "next": (last < ITEMS).then(|| last.to_string()),
            "previous": (first > 1).then(|| first.to_string()),
        })
    }

    /// A server that sends each answer with its field `status`, or else with 200.
    pub(crate) fn serve(answer: fn(&str) -> Value) -> ApiClient {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let api = ApiClient::url(&listener.local_addr().unwrap().to_string()).unwrap();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
                let body = answer(head[0].split(' ').nth(1).unwrap());
                let status = body["status"].as_u64().unwrap_or(200);
                let body = body.to_string();
                write!(stream, "HTTP/1.1 {status} Status\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
            }
        });
        api
    }

    #[tokio::test]
    async fn every_position_and_limit_gives_its_items_in_order() {
        let api = serve(answer);
        let all: Vec<u64> = (1..10).chain(30..=ITEMS).collect();

        for (path, start, limit, expected) in [
            ("/present", Position::Default, None, &all[..]),
            ("/past", Position::Default, None, &all[..]),
            ("/present", Position::Default, Some(12), &all[..12]),
            ("/past", Position::Default, Some(3), &all[17..]),
            ("/past", Position::Default, Some(19), &all[1..]),
            ("/past", Position::After("5".into()), None, &all[5..]),
            ("/present", Position::Before("39".into()), None, &all[..18]),
            ("/past", Position::Before("32".into()), Some(4), &all[7..11]),
        ] {
            let mut items = Vec::new();
            let mut take = |page: Page| {
                items.extend(page.items);
                Ok(())
            };
            List::new(&api, Read::<()>::unchecked(Method::GET, path), "items")
                .read(&start, limit, &mut take)
                .await
                .unwrap();
            assert_eq!(json!(items), json!(expected), "{path} {start:?} {limit:?}");
        }
    }

    #[tokio::test]
    async fn a_list_without_an_end_is_an_error() {
        let api = serve(|_| json!({ "items": [1], "next": "1" }));
        let failure = List::new(&api, api::op::Nodes, "items").read_all::<u64>().await.unwrap_err();
        assert_eq!(failure.message, "the list does not end: a page leads to itself");
    }
}
