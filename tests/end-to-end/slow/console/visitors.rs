//! The first page and a node's page as visitors see them, in a network of listed nodes.

use std::net::Ipv4Addr;

use cluster::kit::{Site, WebServer, request, start_super};
use serde_json::{Value, json};

use super::tab::Tab;
use super::{MARKUP, NAMES, ROW, admin_token};

const CONFIG: &str = "[checks]\nmode = 'enforce'\ntimeout_ms = 250\nallow_networks = ['127.0.0.0/8']\n\
    [policy.check]\ncomponent = 'builtin:check-http'\nconfig = { contains = 'synced' }\n";

#[test]
fn console_shows_a_list_to_visitors() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (site, _super) = start_super(folder.path(), CONFIG);
    let row = |id: &str, page: &'static str, country: &str| {
        let address = WebServer::with_body(Ipv4Addr::LOCALHOST, "200 OK", page).address;
        json!({ "url": format!("http://{address}/{id}/"), "id": id, "labels": { "country": country } })
    };
    sync(&site, "main", &[row("berlin", "synced", "DE"), row("bonn", "", "DE"), row("basel", "synced", "CH,DE")]);
    sync(&site, "extra", &[row("paris", "synced", MARKUP)]);

    an_operator_writes_the_page(&mut tab, &site);
    the_first_page_is_plain(&mut tab, &site.api);
    a_band_covers_only_the_rounds_of_its_standing(&mut tab);
    a_nodes_page_is_short(&mut tab);
    response_times_are_described(&mut tab);
    nodes_are_filtered(&mut tab, &site.api);
    a_row_has_the_warnings_of_its_node(&mut tab);
    a_short_label_is_not_cut(&mut tab, &site.api);
    a_good_node_is_found_on_a_phone(&mut tab, &site.api);
    outages_are_filtered(&mut tab, &site.api);
    a_cause_has_the_time_of_the_browser(&mut tab);
    tab.assert_no_problems(&[]);
    the_banner_stays_without_the_list(&mut tab, &site.api);
}

fn sync(site: &Site, list: &str, rows: &[Value]) {
    let bearer = format!("Bearer {}", admin_token(&site.folder.join("data")));
    let headers = [("authorization", bearer.as_str()), ("content-type", "application/json")];
    let body = json!({ "rows": rows, "reason": "our mirrors" }).to_string();
    let answer = request(&site.api, "PUT", &format!("/v1/lists/{list}"), &headers, body.as_bytes()).unwrap().json;
    assert_eq!(answer["added"], rows.len(), "{answer}");
}

fn an_operator_writes_the_page(tab: &mut Tab, site: &Site) {
    tab.open(&site.api, "");
    tab.see("h1", "Status of ");
    tab.click("header button", "Sign in");
    tab.sign_in(&admin_token(&site.folder.join("data")));
    tab.see("h2", "For operators");
    tab.see(".stat", "In the pool");
    tab.see("header nav > a", "Policies");
    tab.click("button", "Edit this page…");
    tab.fill("[name=title]", &format!("Mirrors {MARKUP}"));
    tab.fill("[name=text]", &format!("Our mirrors.\n{MARKUP}"));
    tab.fill("[name=notice]", &format!("`Slow` {MARKUP}"));
    tab.fill("[name=link]", "https://example.org/");
    tab.fill("[name=group_by]", "country");
    tab.press("Enter", "\r");
    tab.confirm("Group bycountry", "say who we are");
    tab.click("header button", "Sign out");
}

fn the_first_page_is_plain(tab: &mut Tab, api: &str) {
    tab.see("h1", &format!("Mirrors {MARKUP}"));
    tab.wait_for(&format!(
        "document.querySelector('p.own-text').innerText === {}",
        json!(format!("Our mirrors.\n{MARKUP}"))
    ));
    tab.see("[aria-label=Notice]", &format!("`Slow` {MARKUP}"));
    tab.see(".health", "3 of 3 nodes are up");
    tab.see("h2", "1 node is not up");
    tab.see(".health + .node-strips li:has([data-is=down])", "bonnDEdown");
    tab.see(".node-rows li", "Failed its check: the body lacks");
    tab.wait_for("document.querySelectorAll('.node-strips .strip:has([data-is=up])').length === 3");
    tab.see(".groups .warn", "DE2 of 3 up");
    tab.see(".groups .good", "CH1 of 1 up");
    tab.see(".groups .good", MARKUP);
    tab.wait_for("!document.querySelector('main :is(img, b, code, button)')");
    tab.wait_for(
        r"!/super|round|follower|standing|validator|points|pool|polic|settings/i.test(document.title + document.body.innerText)",
    );
    // On its first day, a network has bars of rounds. A test that runs at midnight has two days.
    tab.wait_for("document.querySelectorAll('.days .day').length > 1");
    let tones = "import('./console/parts/days.js').then(({ toneOfDay }) => [60e3, 20 * 3600e3].map(longest_pause_ms => \
        toneOfDay({ weights: { up: 9, down: 0, doubtful: 0, out: 0, maintenance: 0, unobserved: 0 }, longest_pause_ms }, [90, 50])))";
    assert_eq!(tab.0.evaluate(tones).unwrap(), json!(["good", "doubt"]), "a day that the supers missed is not green");
    tab.use_phone();
    tab.see_without_overflow(api, "", ".node-rows a", "bonn");
    tab.wait_for("document.querySelector('.node-rows li').getBoundingClientRect().bottom + scrollY <= innerHeight");
}

fn a_band_covers_only_the_rounds_of_its_standing(tab: &mut Tab) {
    let standings = "import('./console/parts/strip.js').then(({ withStandings }) => withStandings(
        [1, 2, 3, 4, 5, 6].map(round => ({ round })),
        [{ round: 2, from: 'good', to: 'warned' }, { round: 3, to: 'banned', until_round: 4 }, { round: 6, to: 'probation' }],
    ).map(round => round.standing))";
    assert_eq!(tab.0.evaluate(standings).unwrap(), json!(["good", "warned", "banned", "banned", null, "probation"]));
}

fn a_cause_has_the_time_of_the_browser(tab: &mut Tab) {
    tab.call("Emulation.setTimezoneOverride", &json!({ "timezoneId": "Asia/Tokyo" }));
    let title = "import('./console/parts/node-state.js').then(({ stateTitle }) =>
        stateTitle('a', { state_cause: 'is banned until 2020-01-31 20:00:00Z' }))";
    assert_eq!(tab.0.evaluate(title).unwrap(), "a is banned until 2020-02-01 05:00:00");
}

fn the_banner_stays_without_the_list(tab: &mut Tab, api: &str) {
    tab.call("Network.setBlockedURLs", &json!({ "urls": ["*/v1/page/nodes*"] }));
    tab.open(api, "");
    tab.see("main [role=alert]", "");
    tab.see(".health", "3 of 3 nodes are up");
}

fn a_nodes_page_is_short(tab: &mut Tab) {
    tab.click(".node-rows a", "bonn");
    tab.see(".notice", "bonn failed its check");
    tab.see(".advice", "");
    tab.see(".page-head", "on the list maincountry=DE");
    tab.see(".outages", "so far");
    tab.wait_for("!/points|earn/i.test(document.querySelector('main').innerText)");
    tab.see(".page-head + .card .strip [data-is=down]", "");
    tab.see(".chart[role=img][aria-label*='Check: '][aria-label*='Down in ']:not([aria-label*=Ping]) canvas", "");
    tab.wait_for("document.documentElement.scrollWidth <= innerWidth");
    let plot = "document.querySelector('.card:has(.chart)').offsetHeight";
    tab.wait_for(&format!("{plot} < innerHeight / 2"));
    tab.wait_for(&format!("document.documentElement.scrollHeight - {plot} <= 2 * innerHeight"));
    tab.call("Emulation.clearDeviceMetricsOverride", &json!({}));

    tab.wait_for("[...document.querySelectorAll('.fold')].every(fold => (fold.open = true))");
    tab.see("#explanation", "bonn");
    tab.see(".facts", "Id in its list");
    tab.wait_for(r"!/connect|\bping(s|ed)?\b|offline|start the node/i.test(document.querySelector('main').innerText)");
}

fn response_times_are_described(tab: &mut Tab) {
    let mut describe = |rounds: &str| {
        let script = format!(
            "Promise.all([import('./console/vendor/preact.js'), import('./console/parts/response-times.js')])
            .then(([{{ html, render }}, {{ ResponseTimes }}]) => {{
                const [box, rounds] = [document.createElement('div'), {rounds}];
                render(html`<${{ResponseTimes}} rounds=${{rounds.map(round => ({{ time_ms: 0, ...round }}))}} />`, box);
                const text = box.querySelector('[role=img]')?.ariaLabel ?? box.textContent;
                render(null, box);
                return text.replace(/, last at [^.]*/g, '');
            }})"
        );
        tab.0.evaluate(&script).unwrap()
    };

    assert_eq!(describe("[]"), "");
    assert_eq!(describe("[{ state: 'down', rtt_us: null }]"), "Response timesNo time was measured in these rounds.");
    assert_eq!(
        describe("[{ state: 'up', rtt_us: 1500 }]"),
        "Response times in the latest round. Ping: 1.5 ms in one round, latest 1.5 ms. No failure."
    );
    let rounds = "[{ rtt_us: 2000 }, { rtt_us: 900000 }, { rtt_us: 3000, check_outcome: 'failed' }, { state: 'down' }]";
    assert_eq!(
        describe(rounds),
        "Response times in the latest 4 rounds. Ping: 2.0 ms to 900.0 ms, median 3.0 ms, no time in the latest round. \
         Down in 1 round. Failed check in 1 round."
    );
    assert_eq!(
        describe("[{ state: 'absent', standing: 'banned' }, { state: 'absent' }, { rtt_us: 1500 }]"),
        "Response times in the latest 3 rounds. Ping: 1.5 ms in one round, latest 1.5 ms. \
         Banned in 1 round. Absent in 1 round."
    );
}

fn nodes_are_filtered(tab: &mut Tab, api: &str) {
    let see_only = |tab: &mut Tab, names: &str| tab.wait_for(&format!("{NAMES}.sort().join() === '{names}'"));
    tab.open(api, "");
    tab.click(".groups a", "DE");
    see_only(tab, "basel,berlin,bonn");
    tab.choose("[aria-label='Filter by state']", "not-up");
    see_only(tab, "bonn");
    tab.open(api, "lists");
    tab.see("tr", "main3200");
    tab.click("td a", "extra");
    see_only(tab, "paris");
    tab.see(ROW, MARKUP);
    tab.choose("[aria-label='Filter by list']", "");
    tab.choose("[aria-label='Filter by label']", "country");
    tab.choose("[aria-label='Filter by country']", "CH");
    see_only(tab, "basel");
    tab.open(api, "nodes?q=country=ch");
    see_only(tab, "basel");
    tab.open(api, "nodes/Berlin");
    tab.see("h1", "berlin");
    tab.open(api, "policies/rewards");
    tab.see("main p", "There is no slot rewards");
}

fn a_row_has_the_warnings_of_its_node(tab: &mut Tab) {
    let row = "Promise.all([import('./console/vendor/preact.js'), import('./console/parts/node-table.js')])
        .then(([{ html, render }, { NodeTable }]) => {
            const box = document.createElement('div');
            const rows = [{ check: { outcome: 'passed' }, warnings: [{ text: 'it earns nothing' }] }];
            render(html`<${NodeTable} rows=${rows} columns=${['check']} total=${1} sort='name' />`, box);
            const text = box.querySelector('[role=cell]').textContent;
            render(null, box);
            return text;
        })";
    assert_eq!(tab.0.evaluate(row).unwrap(), "passed; it earns nothing");
}

fn a_short_label_is_not_cut(tab: &mut Tab, api: &str) {
    tab.call("Emulation.clearDeviceMetricsOverride", &json!({}));
    tab.open(api, "nodes");
    tab.wait_for(
        "[...document.querySelectorAll('[role=cell][data-column=labels]')].some(cell =>
            cell.textContent === 'country=DE' && cell.clientWidth > 0 && cell.scrollWidth <= cell.clientWidth)",
    );
}

fn a_good_node_is_found_on_a_phone(tab: &mut Tab, api: &str) {
    tab.use_phone();
    tab.see_without_overflow(api, "nodes", ROW, "bonn");
    tab.wait_for(&format!("{NAMES}[0] === 'bonn'"));
    tab.wait_for("getComputedStyle(document.querySelector('.node-table')).maxHeight === 'none'");
    tab.open(api, "nodes?label=country");
    tab.wait_for(&format!("{NAMES}[3] === 'bonn'"));
    for (cell, text) in [("url] a[href^=http", "/bonn"), ("state", "down"), ("uptime", "0 %"), ("check", "lacks")] {
        tab.see(&format!("[aria-rowindex='5'] [data-column={cell}]"), text);
    }
    tab.see(".brand", &format!("Mirrors {MARKUP}"));
    tab.wait_for("document.title.startsWith('Nodes · Mirrors')");
    tab.see("footer [href='https://example.org/']", "example.org");
    let look_alikes = r"import('./console/lib/labels.js').then(({ hasLabel }) =>
        [['São Paulo', 'SA\u0303O\u00a0 Pau\u00adlo'], ['1', '1.0'], ['1.1', '1.10'], ['1', '1.000']]
            .map(([wanted, key]) => hasLabel({ labels: { key } }, `key=${wanted}`)))";
    assert_eq!(tab.0.evaluate(look_alikes).unwrap(), json!([true, true, false, false]), "as in the kernel");
    let other_scheme = "import('./console/parts/basics.js').then(({ urlLink }) => urlLink('ntp://example.org'))";
    assert_eq!(tab.0.evaluate(other_scheme).unwrap(), "ntp://example.org", "only web URLs become links");

    // This address redirects, so `open` would wait for it in vain.
    tab.wait_for("location.hash = '#/pool?class=0&q=basel,bonn'");
    tab.wait_for(&format!("{NAMES}.join() === 'basel'"));
    tab.open(api, "nodes?label=country=CH&list=main");
    tab.see("[href*='format=urls'][href*=CH][href*=main]", "Mirror list");
    tab.wait_for(
        r"fetch(document.querySelector('[href*=urls]').href).then(list => list.text())
            .then(text => text.includes('/basel') && !text.includes('/berlin'))",
    );
}

fn outages_are_filtered(tab: &mut Tab, api: &str) {
    tab.see_without_overflow(api, "outages?label=country=DE&from=2001-01-01T00:00:00Z", "tr", "bonn");
    tab.choose("[name=from]", "2002-01-02");
    tab.wait_for("location.hash.includes('from=200') && !location.hash.includes('2001-01')");
    tab.choose("[name=to]", "2002-01-01");
    tab.see(".notice", "The period ends before it begins");
    tab.open(api, "outages?node=bonn&to=2001-01-01T00:00:00Z");
    tab.see(".card", "No outage matches");
    tab.click("a", "Show all outages");
    tab.see("tr", "Failed its check: the body lacks");
}
