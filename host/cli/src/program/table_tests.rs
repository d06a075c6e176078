//! Gives the same tables to every command that reads one.

use std::collections::BTreeSet;
use std::path::Path;

use clap::Parser;
use commands::failure::Failure;
use commands::members::nodes::LabelFile;
use store::RoundFilter;

use crate::members::list_file::{ColumnOptions, ListSource, ReadingOptions};
use crate::points::compensate;
use crate::policies::trace::{self, TraceOptions};

/// Each command finds its columns here, and has further ones.
const HEADER: &str = "node,url,status,round,points,weight,reason";
const FIRST: &str = "a,http://a.example,up,1200,30,1200,our fault";
const SECOND: &str = "b,http://b.example,down,1201,10,5,late";

type Reader = fn(&Path) -> Result<String, Failure>;

/// Each command's reader, with its result for the plain table.
const READERS: [(Reader, &str); 4] = [
    (list, "http://a.example 1200 our fault; http://b.example 5 late"),
    (labels, "a 1200 our fault; b 5 late"),
    (payments, "a 30 1200 our fault; b 10 1201 late"),
    (checks, "a b: 5000 up"),
];

fn list(path: &Path) -> Result<String, Failure> {
    let source = ListSource::read(path, &ReadingOptions::default())?;
    let file = source.into_list(&ColumnOptions::default(), &BTreeSet::from(["reason".to_owned()]))?;
    if !file.skipped.is_empty() {
        return Err(Failure::plain(file.skipped.text()));
    }

    let rows = file.rows.iter().map(|row| format!("{} {} {}", row.url, row.labels[0].1, row.labels[1].1));
    Ok(rows.collect::<Vec<_>>().join("; "))
}

fn labels(path: &Path) -> Result<String, Failure> {
    let file = LabelFile::read(path)?;
    if !file.skipped.is_empty() {
        return Err(Failure::plain(file.skipped.text()));
    }

    let rows = file.rows.iter().map(|row| {
        let [weight, reason] = ["weight", "reason"].map(|key| String::from(row.labels[key].as_ref().unwrap()));
        format!("{} {weight} {reason}", row.node)
    });
    Ok(rows.collect::<Vec<_>>().join("; "))
}

fn payments(path: &Path) -> Result<String, Failure> {
    let lines = compensate::file::read(path)?.lines;
    let rows = lines.iter().map(|line| format!("{} {} {} {}", line.node, line.points, line.round, line.reason));
    Ok(rows.collect::<Vec<_>>().join("; "))
}

fn checks(path: &Path) -> Result<String, Failure> {
    #[derive(Parser)]
    struct Arguments {
        #[command(flatten)]
        options: TraceOptions,
    }

    let options = Arguments::parse_from(["backtest", "--rows", "checks", "--node-column", "node"]).options;
    let file = trace::read(path, &options, &RoundFilter::default())?;
    Ok(format!("{}: {} up", file.trace.names.join(" "), file.summary.json()["up_basis_points"]))
}

fn read(reader: Reader, bytes: &[u8]) -> Result<String, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), bytes).unwrap();
    reader(file.path()).map_err(|failure| failure.to_string())
}

#[test]
fn every_command_reads_what_people_save() {
    let plain = format!("{HEADER}\n{FIRST}\n{SECOND}\n");
    let quoted: Vec<String> = plain.lines().map(|line| format!("\"{}\"\n", line.replace(',', "\", \""))).collect();
    let texts = [
        plain.clone(),
        plain.trim_end().into(),
        plain.replace('\n', "\r\n"),
        plain.replace('\n', "\r"),
        plain.replace(',', ";"),
        plain.replace(',', "\t"),
        plain.replace(',', "|"),
        plain.replace(',', " , "),
        plain.replace('\n', ",,\n"),
        plain.replace('\n', "\n,,,,,,\n\n"),
        plain.replace(HEADER, &HEADER.to_uppercase()),
        plain.replace("1200", "1200.0"),
        plain.replace("1200", "1 200"),
        plain.replace("our fault", "\"our\nfault\""),
        plain.replace("our fault", "\"our \r\n\r\nfault\""),
        quoted.concat(),
        format!("sep=;\n{}", plain.replace(',', ";")),
        format!("Report of March,,\nDate:,2026-03-31\n\n{plain}"),
        format!("# by \"hand\n{HEADER}\n{FIRST}\n# b is, \"new\n{SECOND}\n"),
        format!("```csv\n{plain}```\n"),
        format!("\u{feff}{HEADER}\n{FIRST}\n\u{feff}{HEADER}\n{SECOND}\n"),
        format!(",{HEADER}\n0,{FIRST}\n1,{SECOND}\n"),
        format!("{HEADER},\"Ticket\nnumber\"\n{FIRST},812\n{SECOND},\n"),
    ];
    let utf16: Vec<u8> = format!("\u{feff}{plain}").encode_utf16().flat_map(u16::to_le_bytes).collect();

    for bytes in texts.map(String::into_bytes).into_iter().chain([utf16]) {
        for (reader, expected) in READERS {
            assert_eq!(read(reader, &bytes), Ok(expected.to_owned()), "{}", String::from_utf8_lossy(&bytes));
        }
    }
}

#[test]
fn every_command_refuses_what_could_be_misread() {
    let open = FIRST.replace("our", "\"our");
    for (bytes, cause) in [
        (format!("{HEADER}\n{FIRST}, sorry\n{SECOND}\n").into_bytes(), "quotes"),
        (format!("{HEADER},\n{FIRST}, sorry,\n{SECOND},\n").into_bytes(), "quotes"),
        (format!("{HEADER}\n{open}\n").into_bytes(), "a quote is not closed"),
        (format!("{HEADER}\n{open}\n{SECOND}\"\n").into_bytes(), "a quote is not closed"),
        (format!("{HEADER}\n{open}\n\"b\"{}\n", &SECOND[1..]).into_bytes(), "a quote is not closed"),
        ([format!("{HEADER}\n{FIRST}").as_bytes(), b"\xfc\n".as_slice()].concat(), "line 2 is not UTF-8"),
    ] {
        for (reader, _) in READERS {
            let error = read(reader, &bytes).unwrap_err();
            assert!(error.contains(cause), "{}: {error}", String::from_utf8_lossy(&bytes));
        }
    }
}
