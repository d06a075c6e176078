//! The routes that show and change the texts of the first page.

use std::sync::Arc;

use axum::body::Body;
use axum::http::Request;
use rest::access::AdminAuth;
use rest::{App, Context};
use serde_json::json;

use super::rig::{Rig, TOKEN, ask, column, super_context};

#[tokio::test]
async fn visitors_read_the_texts_that_an_operator_sets_keeps_and_clears() {
    let rig = Rig::new().await;
    let mut expected =
        json!({ "title": null, "text": null, "notice": null, "notice_ms": null, "group_by": null, "link": null });
    assert_eq!(rig.read("/v1/page").await, expected);

    let body = json!({ "title": "Mirrors <b>", "text": "One.\nTwo.", "group_by": "country", "reason": "opening" });
    for field in ["title", "text", "group_by"] {
        expected[field] = body[field].clone();
    }
    assert_eq!(rig.operate("PUT", "/v1/page", &body).await.ok(), expected);
    assert_eq!(rig.read("/v1/page").await, expected);
    let reasons = column(&rig.read("/v1/changes").await["changes"], "reason");
    assert_eq!(reasons.as_array().unwrap().iter().filter(|reason| **reason == "opening").count(), 3);

    let page = rig.operate("PUT", "/v1/page", &json!({ "notice": "The origin is down." })).await.ok();
    assert!(page["notice"] == "The origin is down." && page["notice_ms"].is_u64(), "{page}");
    assert_eq!(rig.read("/v1/page").await, page);
    assert_eq!(rig.operate("PUT", "/v1/page", &json!({ "notice": "" })).await.ok(), expected);
}

#[tokio::test]
async fn a_refused_change_of_the_page_names_its_cause_and_sets_no_text() {
    let rig = Rig::new().await;
    let empty = rig.read("/v1/page").await;
    for (body, code, cause) in [
        (json!({ "title": "x".repeat(81), "text": "Welcome." }), "malformed", "the title"),
        (json!({ "title": "Mirrors", "group_by": "Country" }), "malformed", "the label to group by"),
        (json!({ "title": "Mirrors", "subtitle": "All" }), "bad_json", "subtitle"),
    ] {
        let refused = rig.operate("PUT", "/v1/page", &body).await;
        assert!(refused.code() == code && refused.text.contains(cause), "{}", refused.text);
    }
    assert_eq!(rig.read("/v1/page").await, empty);
}

#[tokio::test]
async fn previews_of_links_get_the_title_as_text_unless_the_network_is_private() {
    let rig = Rig::new().await;
    rig.operate("PUT", "/v1/page", &json!({ "title": "Mirrors \"<b> {links}", "text": "One.\n<Two>" })).await.ok();
    let page = rig.get("/").await.text;
    let title = "Mirrors &quot;&lt;b&gt; {links}";
    assert!(page.contains(&format!("<title>{title}</title>")), "{page}");
    assert!(page.contains(&format!(r#""og:title" content="{title}">"#)), "{page}");
    assert!(page.contains(r#""og:description" content="One. &lt;Two&gt;">"#), "{page}");

    let context = Context { public_reads: false, ..super_context("super-1", Arc::clone(&rig.part)) };
    let private = App::new(Arc::new(context), AdminAuth::with_token(TOKEN)).routers().tcp;
    let page = ask(&private, Request::get("/").body(Body::empty()).unwrap()).await.text;
    assert!(page.contains("<title>pingward super-1<") && !page.contains("Mirrors") && !page.contains("Two"), "{page}");
}
