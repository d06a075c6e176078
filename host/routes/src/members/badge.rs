//! A member's state and uptime as an image that its owner can embed.

use api::members::{NodeState, UptimeShare};
use api::problem::Problem;
use api::status::Conditions;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use kernel::base::format::pluralize;
use kernel::model::members::list::is_member_name;
use kernel::{Digest, NodeId};
use rest::tag::IfNoneMatch;

use super::no_member;
use crate::App;
use crate::checks::pool::{leader_and_time, own_trouble};
use crate::conditions::Tagged;
use crate::path::PathParam;
use crate::response::{Freshness, ReadResponse, Rendered};
use crate::rounds::days::member_days;

const GREEN: &str = "#16794f";
const YELLOW: &str = "#7d5600";
const RED: &str = "#b3202c";
const BLUE: &str = "#1b56bf";
const VIOLET: &str = "#6d3fb8";
const GREY: &str = "#555f6e";
const DARK_GREY: &str = "#2b3340";
/// Space on each side of a text, pixels.
const PADDING: usize = 6;

pub async fn node_badge(
    State(app): State<App>,
    known: IfNoneMatch,
    PathParam(node): PathParam<NodeId>,
) -> Result<Response, Problem> {
    let (has_leader, now_ms) = leader_and_time(&app.part);
    let member = app.read(Freshness::LOCAL, move |state| {
        let node = state.latest_key(&node);
        let member = state.members.get(&node).ok_or_else(|| no_member(&node, state))?;
        // A super in trouble may have outdated data, so its badge shows the state as unknown.
        let is_current = own_trouble(state, has_leader, now_ms).is_none();
        let shown = if is_current { views::node_state(&node, member, state) } else { NodeState::Unknown };
        // The name is not escaped. That is safe, because a valid name has no character that XML interprets.
        let name = if is_member_name(&member.profile.name) { member.profile.name.clone() } else { node.short() };
        Ok::<_, Problem>((node, name, shown))
    });
    let (node, name, shown) = member.await?.body?;

    let ReadResponse { freshness, applied, body: days } = member_days(&app, Freshness::LOCAL, node).await?;
    let share = days.total.map(|total| (uptime_text(&total), GREY));
    let image = draw([(name, DARK_GREY), (shown.to_string(), color_of(shown))].into_iter().chain(share));

    let read = ReadResponse { freshness, applied, body: (Digest::of(image.as_bytes()), Rendered::svg(image)) };
    let caching = if app.context.public_reads { "max-age=60" } else { "no-store" };
    let headers = [(header::CACHE_CONTROL, caching), (header::CONTENT_SECURITY_POLICY, "default-src 'none'")];
    Ok((headers, Tagged::cacheable(read, &known)).into_response())
}

const fn color_of(state: NodeState) -> &'static str {
    match state {
        NodeState::Up => GREEN,
        NodeState::NoTraffic => YELLOW,
        NodeState::Retired | NodeState::Dropped | NodeState::Unknown => GREY,
        NodeState::Suspended
        | NodeState::Down
        | NodeState::Absent
        | NodeState::Banned
        | NodeState::Outdated
        | NodeState::Expelled => RED,
        NodeState::Doubtful => VIOLET,
        NodeState::Maintenance => BLUE,
    }
}

/// A short form of the uptime. It adds the doubtful, maintenance and unknown rounds, if a kind has at least 1 % of
/// the time.
fn uptime_text(total: &UptimeShare) -> String {
    let Conditions { up, down, doubtful, maintenance, unobserved, out } = total.weights;
    let all = up + down + doubtful + maintenance + unobserved + out;
    let mut text = format!("uptime {}, {}", total.percent, pluralize(&total.days, "day", "days"));

    for (rounds, weight, what) in [
        (total.suspect, doubtful, "doubtful"),
        (total.maintenance, maintenance, "in maintenance"),
        (total.unknown, unobserved, "unknown"),
    ] {
        if 100 * weight >= all {
            text += &format!(", {} {what}", pluralize(&rounds, "round", "rounds"));
        }
    }
    text
}

/// Draws texts side by side, each on its colour. They must have no character that XML interprets.
fn draw(fields: impl Iterator<Item = (String, &'static str)>) -> String {
    let mut width = 0;
    let mut shapes = String::new();
    let mut texts = Vec::new();
    for (text, color) in fields {
        // The viewer's font is not known, so `textLength` fits the text to this estimate.
        let length: usize = text.chars().map(glyph_width).sum();
        let x = width + PADDING;
        let field_width = length + 2 * PADDING;
        shapes += &format!(
            r##"<rect x="{width}" width="{field_width}" height="20" fill="{color}"/><text x="{x}" y="14" textLength="{length}" fill="#fff">{text}</text>"##
        );
        width += field_width;
        texts.push(text);
    }

    let title = texts.join("; ");
    format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="20" role="img"><title>{title}</title><clipPath id="c"><rect width="{width}" height="20" rx="3"/></clipPath><g clip-path="url(#c)" font-family="Verdana,DejaVu Sans,sans-serif" font-size="11">{shapes}</g></svg>"#
    )
}

/// The approximate width of a character in pixels, in Verdana at size 11.
const fn glyph_width(glyph: char) -> usize {
    match glyph {
        'i' | 'l' | 'j' => 3,
        'f' | 'r' | 't' | '-' | '.' | ',' | ' ' => 4,
        'm' | 'w' | '%' => 10,
        _ => 7,
    }
}
