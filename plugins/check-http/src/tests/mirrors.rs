//! Samples in the forms that mirrors publish. Each has the time 2025-12-31 09:00:00 UTC, which is 15 hours old.

use super::*;

const AGE_OF_SAMPLES: (Outcome, &str, i64) = (Passed, "{seconds} behind, limit 20 h", 54_000);

/// The reply of a server that has this file: the host reads only as much as the request asks for.
fn served(trial: &Trial<Http>, file: impl AsRef<[u8]>) -> Reply {
    let file = file.as_ref();
    let limit = trial.request().reply_bytes as usize;
    Reply { truncated: file.len() > limit, ..ok(&file[..file.len().min(limit)]) }
}

fn assert_read(files: &[&str]) {
    let trial = trial(r#"{"max_age":"20h"}"#);
    for file in files {
        for file in [(*file).to_owned(), format!("\u{feff}{}", file.replace('\n', "\r\n"))] {
            assert_eq!(trial.judge(&served(&trial, &file)), AGE_OF_SAMPLES, "{file}");
        }
    }
}

/// The sizes of its files look like Unix times.
fn release(fields: &str) -> String {
    let files = " 0123456789abcdef0123456789abcdef       1767225000 Contents-amd64\n".repeat(200);
    format!(
        "-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA512\n\nOrigin: Example\nVersion: 202601010000\n{fields}MD5Sum:\n{files}"
    )
}

fn repomd(revision: &str, times: &[&str]) -> String {
    let data = |time: &&str| {
        let hash = "5e".repeat(32);
        format!(
            "  <data type=\"primary\">\n    <checksum type=\"sha256\">{hash}</checksum>\n    \
             <location href=\"repodata/{hash}-primary.xml.zst\"/>\n    <timestamp>{time}</timestamp>\n    \
             <size>176722500</size>\n    <open-size>1767225000</open-size>\n  </data>\n"
        )
    };

    let data: String = times.iter().map(data).collect();
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<repomd xmlns=\"http://example.org/repo\">\n  {revision}\n{data}</repomd>\n"
    )
}

#[test]
fn files_that_begin_with_their_time() {
    assert_read(&[
        // Arch, GNU; Alpine has no line end; Apache adds a text.
        "1767171600\n",
        "1767171600",
        "1767171600 origin.example.org\n",
        // Gentoo's `timestamp.x` and `timestamp.chk`.
        "1767171600 Wed 31 Dec 2025 09:00:00 AM UTC\n",
        "Wed, 31 Dec 2025 09:00:00 +0000\n",
        // Debian's trace files.
        "Wed Dec 31 09:00:00 UTC 2025\nCreator: dak\nArchive serial: 2025123102\nDate: Wed, 31 Dec 2025 09:00:00 +0000\n",
    ]);
}

#[test]
fn files_with_a_label_before_their_time() {
    assert_read(&[
        // Debian, and Ubuntu, which pads the hour with a space.
        &release("Date: Wed, 31 Dec 2025 09:00:00 UTC\nValid-Until: Wed, 07 Jan 2026 09:00:00 UTC\n"),
        &release("Valid-Until: Wed, 07 Jan 2026  9:00:00 UTC\nDate: Wed, 31 Dec 2025  9:00:00 UTC\n"),
        "Date: Wed, 31 Dec 2025 09:00:00 +0000\nSuite: stable\n",
        "Date-Started: Wed, 31 Dec 2025 08:00:00 +0000\nDate: Wed, 31 Dec 2025 09:00:00 +0000\n",
        // CPAN's list of packages.
        "File:         packages.txt\nLine-Count:   2\nLast-Updated: Wed, 31 Dec 2025 09:00:00 GMT\n\nA::B  1.0  A/B.tar.gz\n",
        // Manjaro's `state`.
        "###\n### State\n###\n\n# A hash.\nstate=0123456789abcdef\n\n# Date and time of the change.\ndate=2025-12-31T09:00:00Z",
        "serial = 2025123102\nlast_sync = \"2025-12-31 9:00\"\ntime = 2025-12-31 23:59\n",
    ]);
}

#[test]
fn a_repomd_has_the_time_of_its_newest_file() {
    assert_read(&[
        // Fedora and openSUSE; Rocky; a serial as revision; old openSUSE.
        &repomd("<revision>1767171600</revision>", &["1767171600"; 20]),
        &repomd("<revision>9.7</revision>", &["1767171599", "1767171600"]),
        &repomd("<revision>2025123102</revision>", &["1700000000", "1767171600", "1767171000"]),
        &repomd("", &["1767171600.0"]),
        &repomd(&format!("<revision>1767171600</revision><tags>{}</tags>", "<content>a</content>".repeat(300)), &["1"]),
    ]);
}

#[test]
fn files_with_their_time_on_a_later_line() {
    assert_read(&[
        // CTAN's `timestamp`, and SUSE's `media`.
        "# For administrators.\n#   The source:\norigin.example.org\n#   The year-month-day-hour-minute:\n2025-12-31-09-00\n",
        "Example Products GmbH\n20251231090000\n1\n",
        "# Written every hour.\n1767171600\n",
    ]);
}

#[test]
fn the_output_of_date_in_several_languages() {
    assert_read(&[
        "Mi 31. Dez 09:00:00 UTC 2025\n",
        "mer. 31 déc. 2025 09:00:00 UTC\n",
        "mié 31 dic 2025 09:00:00 UTC\n",
        "mer 31 dic 2025, 09:00:00, UTC\n",
        "qua 31 dez 2025 09:00:00 UTC\n",
        "wo 31 dec 2025  9:00:00 UTC\n",
        "Wednesday, 31 December 2025 9:00 AM GMT\n",
        "Dec 31 09:00:00 2025\n",
    ]);

    // `mar` is Tuesday in French, Spanish and Italian, and also March.
    assert_eq!(time::leading("mar 30 dic 2025 00:00:00 UTC"), time::leading("2025-12-30 00:00"));
    assert_eq!(time::leading("mar 3 mar 2026 00:00:00 UTC"), time::leading("2026-03-03 00:00"));
    assert_eq!(time::leading("mar 30 xyz 2025 00:00:00 UTC"), None);
}

#[test]
fn other_numbers_and_dates_are_not_the_time_of_a_file() {
    let trial = trial(r#"{"max_age":"20h"}"#);
    let text = trial.check.no_number_text();

    for file in [
        &release("Valid-Until: Wed, 31 Dec 2025 09:00:00 UTC\n"),
        &release("Date: Wed, 31 Dec 2025 09:00:00 CST\n"),
        "Archive serial: 2025123102\n",
        "Expires 31 Dec 2025 09:00:00 UTC\n",
        "Uptime: 1767171600\n",
        "[Files]\n1767171600\tf\t512\tREADME\n",
    ] {
        assert_eq!(trial.judge(&served(&trial, file)), (Failed, text.as_str(), 0), "{file}");
    }
}

#[test]
fn a_web_page_has_a_reason_that_visitors_understand() {
    let trial = trial(r#"{"max_age":"20h"}"#);
    assert!(trial.reasons().iter().all(|text| !text.contains(['`', '_'])), "a reason names a config key");

    for file in [
        "<html>1767222000",
        "<!DOCTYPE html>\n<title>Not found</title>\n<time>2025-12-31T09:00:00Z</time>\n",
        "<?xml version=\"1.0\"?>\n<HTML><pre>\nDate: Wed, 31 Dec 2025 09:00:00 UTC\n2025-12-31 09:00\n</pre>",
    ] {
        assert_eq!(trial.judge(&served(&trial, file)), (Failed, "serves a web page instead of a time", 0), "{file}");
    }
}

#[test]
fn a_time_that_was_read_in_part_is_refused() {
    for config in [r#"{"max_age":"20h"}"#, r#"{"max_age":"20h","time_after":"Date:"}"#] {
        let trial = trial(config);
        let line = "Date: Wed, 31 Dec 2025 10:00:00 +0100\n";
        for read in 0..=line.len() {
            let file = format!("{}{line}rest", "\n".repeat(trial.request().reply_bytes as usize - read));
            let verdict = trial.judge(&served(&trial, file));
            let text = trial.check.no_number_text();
            assert_eq!(verdict, if read == line.len() { AGE_OF_SAMPLES } else { (Failed, text.as_str(), 0) }, "{read}");
        }
    }
}

#[test]
fn the_config_can_say_where_the_time_is() {
    let trial = trial(r#"{"max_age":"20h","time_after":"synced at"}"#);
    let far = [b"Date: Thu, 01 Jan 2026 00:00:00 UTC\n", &[0xe9; 60_000][..], b"synced at 1767171600\n"].concat();
    for file in [
        &far[..],
        b"<html><p>This mirror synced at\n  Wed Dec 31 09:00:00 UTC 2025</p>",
        b"It synced at 2025-12-31T09:00:00Z, as planned.",
        b"synced at '2025-12-31 09:00' today",
    ] {
        assert_eq!(trial.judge(&served(&trial, file)), AGE_OF_SAMPLES);
    }

    let no_time = (Failed, r#"the first 64 KiB of the body have no time after "synced at""#, 0);
    assert_eq!([trial.judge(&ok("1767171600")), trial.judge(&ok("synced at noon"))], [no_time; 2]);
}
