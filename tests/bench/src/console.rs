//! The console in Chromium, on a super with many real followers: first paint, growth, scrolling, and the cost of a viewer.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use clap::Args;
use serde_json::{Value, json};
use test_cluster::kit::browser::{Browser, find_chromium};
use test_cluster::kit::try_until;

use crate::figures::{Samples, print_head, print_target};
use crate::followers::{ATTACH_TIMEOUT, FollowerProcess};
use crate::process::SuperProcess;

const PAGE_LOADS: usize = 5;
/// In a large network, the first page reads strips only for troubled nodes.
const BANNED_NODES: u64 = 5;
const FIRST_PAINT: &str = "performance.getEntriesByName('first-contentful-paint')[0]?.startTime";
/// Screens with their address, and a text that they show once all their data has arrived.
const SCREENS: [(&str, &str, &str); 2] =
    [("first page", "", "nodes earned"), ("screen of the reward policy", "policies/reward", "Points in a round")];
/// Scrolls the table by some pixels in each frame, and returns the times between the frames.
const SCROLL: &str = "async (pixels) => {
    const [table, times] = [document.querySelector('.node-table'), []];
    for (let frame = 0; frame <= 240; frame++) {
        table.scrollTop = (frame * pixels) % table.scrollHeight;
        times.push(await new Promise(requestAnimationFrame));
    }
    return times.slice(1).map((time, at) => time - times[at]);
}";

/// Options of the benchmark.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Number of followers.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=15_000))]
    count: u64,
    /// Length of a round, ms.
    #[arg(long, default_value_t = 10_000)]
    round_ms: u64,
    /// Rounds over which processor time is measured: before, with and after the viewers.
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Number of browsers. They show the network, the table of nodes, one node and the policies, in turn.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=8))]
    viewers: u8,
}

/// Runs the benchmark. Returns whether all targets were met.
pub(crate) fn run(options: &Options) -> Result<bool> {
    let Some(chromium) = find_chromium() else {
        anyhow::ensure!(std::env::var_os("CI").is_none(), "chromium is missing, and CI is set");
        eprintln!("SKIPPED: the console was not measured: run apt-get install chromium");
        return Ok(true);
    };
    let small = with_network(options.count.div_ceil(10), options, |node| measure_screens(&chromium, node))?;
    with_network(options.count, options, |node| measure(&chromium, node, small, options))
}

/// Calls `measure` for a super that has paid this number of followers.
fn with_network<T>(count: u64, options: &Options, measure: impl FnOnce(&SuperProcess) -> Result<T>) -> Result<T> {
    let dir = tempfile::tempdir()?;
    let group = SuperProcess::group(None, dir.path(), options.round_ms, 1)?;
    let node = group.first().context("no super")?;
    let _followers = FollowerProcess::start(count, &group)?;
    try_until(ATTACH_TIMEOUT, "all followers to be members", || Ok(node.members()? >= count))?;
    ban_some(node, BANNED_NODES.min(count / 2))?;
    let ready = node.settled()? + 3;
    try_until(ATTACH_TIMEOUT, "all members to be pinged", || Ok(node.settled()? >= ready))?;
    println!("\n{count} followers, rounds of {} ms", options.round_ms);
    measure(node)
}

fn ban_some(node: &SuperProcess, count: u64) -> Result<()> {
    let page = node.json("/v1/nodes?role=follower")?;
    let members = page.get("nodes").and_then(Value::as_array).context("no `nodes` in /v1/nodes")?;

    for member in members.iter().take(usize::try_from(count)?) {
        let ban = json!({ "node": member.get("node"), "rounds": 1_000, "reason": "benchmark" });
        node.send("/v1/bans", &ban.to_string())?;
    }
    Ok(())
}

/// `small` has the times of the [`SCREENS`] with a tenth of the followers.
fn measure(chromium: &Path, node: &SuperProcess, small: [f64; 2], options: &Options) -> Result<bool> {
    let large = measure_screens(chromium, node)?;
    let url = format!("http://{}", node.rest);
    let mut browser = Browser::start(chromium)?;
    let paint_ms = measure_loading(&mut browser, &url)?;
    let frame_ratio = measure_scrolling(&mut browser, &url, options.count)?;
    let member = browser.wait_for("document.querySelector('[role=cell] a').hash")?;
    drop(browser);
    let screens = ["#/", "#/nodes", member.as_str().context("no link to a node")?, "#/policies"];
    let percent = measure_viewers(chromium, node, &screens.map(|screen| format!("{url}/{screen}")), options)?;

    println!("\ntargets");
    let targets = [
        print_target("first paint, median", paint_ms, 300.0, "ms"),
        print_target("first page, against a tenth of the nodes", large[0] / small[0], 2.0, "x"),
        print_target("policy's screen, against a tenth of the nodes", large[1] / small[1], 2.0, "x"),
        print_target("frame time, scrolling against resting, p95", frame_ratio, 1.5, "x"),
        print_target("share of a super's core, per viewer", percent, 1.0, "%"),
    ];
    Ok(targets.into_iter().all(|met| met))
}

fn duration(ms: &Value) -> Result<Duration> {
    Ok(Duration::try_from_secs_f64(ms.as_f64().context("the browser returned no time")? / 1_000.0)?)
}

/// Returns the median time until each of the [`SCREENS`] is complete, ms.
fn measure_screens(chromium: &Path, node: &SuperProcess) -> Result<[f64; 2]> {
    let (mut browser, mut medians) = (Browser::start(chromium)?, [0.0; 2]);
    print_head("screens with all their data, with an empty cache");
    for ((name, address, text), median) in SCREENS.into_iter().zip(&mut medians) {
        let has_data = format!("document.body?.innerText.includes('{text}') && !document.querySelector('[aria-busy]')");
        let mut times = Samples::default();
        for _ in 0..PAGE_LOADS {
            browser.call("Network.clearBrowserCache", &json!({}))?;
            browser.open(&format!("http://{}/livez", node.rest))?;
            browser.open(&format!("http://{}/#/{address}", node.rest))?;
            times.push(duration(&browser.wait_for(&format!("{has_data} && performance.now()"))?)?);
        }
        times.print(name);
        *median = times.ms(50);
    }
    Ok(medians)
}

/// Returns the median time to the first paint, ms.
fn measure_loading(browser: &mut Browser, url: &str) -> Result<f64> {
    let [mut baseline, mut paint, mut complete] = std::array::from_fn(|_| Samples::default());
    for _ in 0..PAGE_LOADS {
        browser.call("Network.clearBrowserCache", &json!({}))?;
        browser.open(&format!("{url}/livez"))?;
        baseline.push(duration(&browser.wait_for(FIRST_PAINT)?)?);
        browser.open(&format!("{url}/"))?;
        complete.push(duration(&browser.wait_for("/% up/.test(document.body.innerText) && performance.now()")?)?);
        paint.push(duration(&browser.wait_for(FIRST_PAINT)?)?);
    }
    print_head("loading, with an empty cache");
    baseline.print("baseline: first paint of /livez");
    paint.print("first paint of the console");
    complete.print("daily bars with data");
    println!("  first paint: {:.1} times the baseline", paint.ms(50) / baseline.ms(50));
    Ok(paint.ms(50))
}

/// Returns how much longer slow frames take while the table scrolls.
fn measure_scrolling(browser: &mut Browser, url: &str, count: u64) -> Result<f64> {
    let since = Instant::now();
    browser.open(&format!("{url}/#/nodes?role=follower"))?;
    browser.wait_for(&format!("document.querySelector('.node-table').ariaRowCount > {count}"))?;
    println!("  all nodes are in the table after {} ms", since.elapsed().as_millis());
    print_head("frames of the table");
    let mut scroll = |name: &str, pixels: u32| {
        let mut frames = Samples::default();
        for time in browser.evaluate(&format!("({SCROLL})({pixels})"))?.as_array().context("no frames")? {
            frames.push(duration(time)?);
        }
        frames.print(name);
        anyhow::Ok(frames.ms(95))
    };
    let (resting, scrolling) = (scroll("baseline: resting", 0)?, scroll("scrolling, 2 rows per frame", 80)?);
    scroll("dragging the scroll bar, 40 rows per frame", 1_600)?;
    Ok(scrolling / resting)
}

/// Returns the share of a core that a viewer costs the super, in percent. That includes loading the page.
fn measure_viewers(chromium: &Path, node: &SuperProcess, urls: &[String], options: &Options) -> Result<f64> {
    let measure = |viewers: &mut [Browser]| {
        let (before, since) = (node.cpu_seconds()?, Instant::now());
        for (viewer, url) in viewers.iter_mut().zip(urls.iter().cycle()) {
            viewer.open(url)?;
            viewer.wait_for("document.querySelector('[role=status]').textContent === 'Live'")?;
        }
        // Only whole rounds are comparable, because a super's work varies within a round.
        std::thread::sleep((Duration::from_millis(options.round_ms) * options.rounds).saturating_sub(since.elapsed()));
        anyhow::Ok(100.0 * (node.cpu_seconds()? - before) / since.elapsed().as_secs_f64())
    };
    let before = measure(&mut [])?;
    let watched = measure(&mut (0..options.viewers).map(|_| Browser::start(chromium)).collect::<Result<Vec<_>>>()?)?;
    let after = measure(&mut [])?;
    let baseline = before.midpoint(after);
    println!("\nprocessor time of the super, share of a core");
    println!("  baseline, without viewers: {before:.2} % before, {after:.2} % after");
    println!("  with viewers ({}): {watched:.2} %, {:.2} times the baseline", options.viewers, watched / baseline);
    Ok((watched - baseline) / f64::from(options.viewers))
}
