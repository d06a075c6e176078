//! Lists as people save them, and files that only look like lists.

use std::process::Command;

use kernel::rules::members::list::rows::Skip;

use super::*;

const DEBIAN: &str = "Site: origin.example\nCountry: SE Sweden\nSponsor: One https://sponsor.example/\n\n\
    Site: a.example\nCountry: DE Germany\nCountry: AT Austria\nArchive-http: /debian/\nSponsor: Two https://two.example/\n\n\
    Site: b.example\nArchive-http: /pub/debian/\n";
const GENTOO: &str = r#"<?xml version="1.0"?>
<mirrors>
  <mirrorgroup region="Europe" country="DE" countryname="Germany">
    <mirror>
      <uri protocol="https" partial="n">https://a.example/gentoo/</uri>
    </mirror>
    <!--<mirror>
      <uri protocol="https" partial="n">https://gone.example/</uri>
    </mirror>-->
  </mirrorgroup>
</mirrors>
"#;

/// Reads the file of a new list.
fn parse(text: &str, reading: &ReadingOptions, columns: &ColumnOptions) -> Result<ListFile, Failure> {
    ListFile::of(read_records(text, reading)?, columns, &BTreeSet::new())
}

/// The keys of the labels that a file gives to a list that has these labels. All texts have commas between their items.
fn later_labels(list_labels: &str, header: &str, row: &str) -> Result<String, Failure> {
    let records = read_records(&format!("url,{header}\nhttp://a.example,{row}\n"), &ReadingOptions::default())?;
    let list_labels = list_labels.split_terminator(',').map(Into::into).collect();
    Ok(ListFile::of(records, &ColumnOptions::default(), &list_labels)?.label_keys.join(","))
}

/// Each row as `LINE URL ID KEY=VALUE…`, and then each skipped line as `LINE reason`.
fn read_with(text: &str, reading: &ReadingOptions, columns: &ColumnOptions) -> Result<Vec<String>, Failure> {
    let list = parse(text, reading, columns)?;

    let mut shown = Vec::new();
    for (at, row) in list.rows.iter().enumerate() {
        let labels = row.labels.iter().map(|(key, value)| format!("{key}={value}"));
        let words = [list.line(at).to_string(), row.url.clone()].into_iter().chain(row.id.clone()).chain(labels);
        shown.push(words.collect::<Vec<_>>().join(" "));
    }

    for group in list.skipped.json().as_array().unwrap() {
        let reason = group["reason"].as_str().unwrap();
        shown.extend(group["lines"].as_array().unwrap().iter().map(|line| format!("{line} {reason}")));
    }
    Ok(shown)
}

#[track_caller]
fn read(text: &str) -> Vec<String> {
    read_with(text, &ReadingOptions::default(), &ColumnOptions::default()).unwrap()
}

fn refusal(text: &str) -> String {
    read_with(text, &ReadingOptions::default(), &ColumnOptions::default()).unwrap_err().to_string()
}

fn labels(choice: &str) -> ColumnOptions {
    ColumnOptions { labels: choice.split(',').map(Into::into).collect(), id_column: None }
}

#[test]
fn tables_of_spreadsheet_programs_are_read_as_meant() {
    for text in [
        "id,url,country_code,weight\na,http://a.example/,\"DE,AT\",1000\nb,https://b.example,,\n",
        "ID;URL;Country Code;Weight\r\na;http://a.example/;DE,AT;1 000\r\nb;https://b.example;;\r\n;;;\r\n",
        "Mirror URL\tid\tcountryCode\tweight\rhttp://a.example/\ta\tDE,AT\t1000.0\rhttps://b.example\tb",
        "# id, url, country code, weight,,\na, http://a.example/\u{a0}, \"DE,AT\", 1000,,\nb,https://b.example,,,,\n",
    ] {
        assert_eq!(
            read(text),
            ["2 http://a.example/ a country_code=DE,AT weight=1000", "3 https://b.example b"],
            "{text}"
        );
    }

    let paged =
        "sep=;\nMirror;2027\n\nurl;region\nhttp://a.example;\"New\nYork\"\n# a \"note\nurl;region\nhttp://b.example;\n";
    assert_eq!(read(paged), ["5 http://a.example region=New York", "9 http://b.example"]);
    assert_eq!(read("region,url\n\"New\nYork\",http://a.example\n"), ["2 http://a.example region=New York"]);
}

#[test]
fn a_label_keeps_its_accents_and_spaces() {
    let labels = "url,region,country\nhttp://a.example,Sa\u{303}o\u{a0} Paulo,1.0\n";
    assert_eq!(read(labels), ["2 http://a.example region=Sa\u{303}o\u{a0} Paulo country=1.0"]);
}

#[test]
fn each_row_of_a_table_is_read_or_counted() {
    let text = "http://a.example,DE\nurl,country\nhttp://b.example,DE\n#http://c.example,DE\n,FR\nd.example,FR\n\
                http://e.example,Korea, South\nhttp://f.example http://g.example,DE\nhttp://h.example/f$release,DE\n";
    let expected = [
        "3 http://b.example country=DE",
        "1 above_header",
        "4 commented",
        "5 no_url",
        "6 no_url",
        "8 several_urls",
        "7 too_many_cells",
        "9 variable",
    ];
    assert_eq!(read(text), expected);

    let swallowing = "url,note\nhttp://a.example,\"fast\nhttp://b.example,new\nhttp://c.example,old\"\n";
    assert!(refusal(swallowing).contains("line 2: a quote is not closed"));
}

#[test]
fn a_row_that_is_switched_off_is_skipped() {
    let text = "url,Active\nhttp://a.example,yes\nhttp://b.example,FALSE\nhttp://c.example,\n";
    assert_eq!(read(text), ["2 http://a.example", "4 http://c.example", "3 inactive"]);
    assert_eq!(read(r#"[{"url": "http://a.example", "enabled": 0}]"#), ["1 inactive"]);
}

#[test]
fn a_switch_that_is_neither_yes_nor_no_keeps_the_member_of_its_row() {
    for value in ["FALSCH", "WAHR", "nein", "disabled", "2"] {
        let text = format!("id,url,enabled\na,http://a.example,{value}\n,http://b.example/x/,{value}\n");
        let list = parse(&text, &ReadingOptions::default(), &labels("none")).unwrap();
        assert!(list.rows.is_empty());
        assert_eq!(list.unreadable_ids, ["a", "a.example", "b.example/x"]);
    }
    assert_eq!(read("url,enabled\nhttp://a.example,1.0\nhttp://b.example,0.0"), ["2 http://a.example", "3 inactive"]);
    assert_eq!(read(r#"[{"url": "http://a.example", "enabled": {"value": false}}]"#), ["1 unknown_switch"]);
}

#[test]
fn a_row_above_the_header_keeps_its_member_and_a_comment_there_is_no_row() {
    let text = "# source,https://example.org\na,http://a.example\nid,url\nb,http://b.example\n";
    let list = parse(text, &ReadingOptions::default(), &ColumnOptions::default()).unwrap();
    assert_eq!(list.unreadable_ids, ["a", "a.example"]);
    assert_eq!(unusable_rows(&list.skipped).as_deref(), Some("1 row is unusable, in line 2"));
}

#[test]
fn only_mistakes_count_as_unreadable() {
    let skipped =
        |text: &str| parse(text, &ReadingOptions::default(), &ColumnOptions::default()).unwrap().into_members().1;
    let table =
        |row| skipped(&format!("id,url,weight,enabled\na,https://a.example,1,\nz,https://z.example,1,\n{row}\n"));
    let lines = |line| skipped(&format!("https://a.example\n\n\n{line}\n"));

    let bad_rows = [
        "b,htps://b.example",
        "b,b.example",
        "b,",
        "b,http://b.example/?x",
        "b,http://b.example/f$release",
        "b,http://b.example http://c.example",
        "b,http://b.example,heavy",
        "b,http://b.example,1,FALSCH",
        "b,http://b.example,1,yes,x",
        "#REF!,https://b.example",
        "\"#N/A\",#N/A",
    ];
    let bad_lines = [
        "https:/b.example",
        "b.example",
        "mirror:8080",
        "#N/A",
        "192.0.2.1/debian",
        "[2001:db8::1]",
        "Sever = https://b.example",
        "Germany: https://b.example",
    ];
    for skipped in bad_rows.map(table).into_iter().chain(bad_lines.map(lines)) {
        assert_eq!(unusable_rows(&skipped).as_deref(), Some("1 row is unusable, in line 4"), "{skipped:?}");
    }

    let left_out = [
        "b,rsync://b.example,1,FALSCH",
        "b,wss://b.example/v$KEY",
        "b,htps://b,1,no",
        "a,http://a.example",
        "#b,http://b",
        "#DE,http://b",
    ];
    let other_lines = [
        "Europe:",
        "U.S.A.",
        "Asia/Pacific",
        "St. Lucia",
        "Debian 12.5",
        "Homepage: https://b.example",
        "https://a.example/",
    ];
    for skipped in left_out.map(table).into_iter().chain(other_lines.map(lines)) {
        assert!(!skipped.is_empty() && unusable_rows(&skipped).is_none(), "{skipped:?}");
    }
}

#[test]
fn a_mistyped_scheme_keeps_its_member() {
    let text = "id,url\na,htps://a.example\n,htps://b.example/x/\nc,rsync://c.example\n";
    let list = parse(text, &ReadingOptions::default(), &ColumnOptions::default()).unwrap();
    assert_eq!(list.unreadable_ids, ["a", "a.example", "b.example/x"]);

    let (members, skipped) = list.into_members();
    assert!(members.is_empty() && skipped.has("bad_url"), "{skipped:?}");
}

#[test]
fn a_row_that_the_cluster_refuses_fails_unless_somebody_has_taken_its_node_off_the_list() {
    let fails = |skip: Skip| {
        let mut skipped = SkippedLines::default();
        skipped.add(skip.code(), "", 1);
        unusable_rows(&skipped).is_some()
    };
    assert_eq!([Skip::EndpointTaken, Skip::ClaimedElsewhere, Skip::MovesClaimed, Skip::IdInUse].map(fails), [true; 4]);
    assert_eq!([Skip::BannedServer, Skip::MovesBanned].map(fails), [true; 2]);
    assert_eq!([Skip::Expelled, Skip::Retired, Skip::TakenOver].map(fails), [false; 3]);
}

#[test]
fn a_cut_variable_gets_a_note_and_an_international_host_its_ascii_form() {
    let text = "https://Spiegel.München.example:8443/x\nhttps://a.example/v3/${KEY}\n";
    let list = parse(text, &ReadingOptions::default(), &ColumnOptions::default()).unwrap();
    assert!(list.notes.concat().contains("first variable, as in line 2"), "{:?}", list.notes);
    assert!(list.into_members().1.text().contains("spiegel.xn--mnchen-3ya.example"));

    for url in ["http://a.example/ü", "http://mu\u{308}nchen.example", "http://ü_.example"] {
        assert_eq!(ascii_host_hint(url), None, "{url}");
    }
}

#[test]
fn a_row_without_a_readable_url_keeps_its_id() {
    let ids = |text| parse(text, &ReadingOptions::default(), &labels("none")).unwrap().unreadable_ids;
    let text =
        "id,url,active\na,http://a.example\nb,http:/b.example\nc\nd,http://d.example,0,x\ne,,no\n#f,http://f.example";
    assert_eq!(ids(text), ["b", "c", "d", "http://d.example", "0", "x", "d.example"]);

    for shifted in [
        "name,id,url\nA,a,http://a.example\nB, Inc.,b,http://b.example",
        "name,id,url,note\nA,a,http://a.example,\nB, Inc.,b,http://b.example,",
        "url,name,id\nhttp://a.example,A,a\nhttp://b.example,B, Inc.,b",
    ] {
        assert!(ids(shifted).iter().any(|id| id == "b"), "{shifted}");
    }

    assert_eq!(ids(r#"[{"url": "http://a.example"}, {"id": "b", "url": "b.example"}]"#), ["b"]);
}

#[test]
fn an_unreadable_row_keeps_each_url_that_it_contains() {
    for text in [
        "http://a.example\nSever = http://b.example/p/$repo",
        "http://a.example\nhttp://c.example http://b.example/p",
        "url,country\nhttp://a.example,DE\nhttp://b.example/p;DE",
        r#"[{"url": "http://a.example"}, {"id": "x", "ulr": "http://b.example/p"}]"#,
    ] {
        let kept = parse(text, &ReadingOptions::default(), &labels("none")).unwrap().unreadable_ids;
        assert!(kept.contains(&"b.example/p".into()) && !kept.contains(&"a.example".into()), "{text}: {kept:?}");
    }
}

#[test]
fn lines_are_read_with_what_people_write_around_urls() {
    for line in [
        "https://a.example/arch/",
        "  \"https://a.example/arch/\",  ",
        "Server = https://a.example/arch/$repo/os/$arch",
        "baseurl=https://a.example/arch/${release}",
        "- <https://a.example/arch/> # moved from http://old.example",
        "deb https://a.example/arch/ stable main",
        "DE\thttps://a.example/arch/\tadmin@a.example",
    ] {
        assert_eq!(read(&format!("# see https://example.org\n\n{line}")), ["3 https://a.example/arch/"], "{line}");
    }

    let text = "URL\nntp://a.example\nhttp://[::1]:81\nntp://c.example\nEurope\ngpgkey=https://a.example/key\n";
    let expected = ["2 ntp://a.example", "3 http://[::1]:81", "4 ntp://c.example", "5 heading", "6 other_field"];
    assert_eq!(read(text), expected);
}

#[test]
fn commented_lines_need_an_option() {
    let text = "## From https://example.org/list\n## Germany\n#Server = http://a.example/$repo\n// http://b.example\n";
    assert!(refusal(text).contains("--include-commented"));
    assert_eq!(read(&format!("{text}http://c.example")), ["5 http://c.example", "3 commented", "4 commented"]);
    let reading = ReadingOptions { include_commented: true, url_column: None };
    let all = |text| read_with(text, &reading, &ColumnOptions::default()).unwrap();
    assert_eq!(all(text), ["3 http://a.example/", "4 http://b.example"]);
    assert_eq!(all("url,country\n# http://a.example,DE\n"), ["2 http://a.example country=DE"]);
}

#[test]
fn json_is_read_with_the_line_of_each_item() {
    let rows = [
        r#"{"url": "http:\/\/a.example", "id": 7, "country": ["DE", "AT"]}"#,
        r#"{"url": "http://b.example", "country": null}"#,
    ];
    for text in [
        format!("[\n{},\n{}]", rows[0], rows[1]),
        format!("// exported\n{}\n{}\n", rows[0], rows[1]),
        format!("```json\n[{},\n{}]\n```\n", rows[0].replace('7', "7.0"), rows[1]),
        format!(
            "{{\"url\": \"http://list.example\", \"tags\": [], \"data\": {{\"urls\": [\n{},\n{}]}}}}",
            rows[0], rows[1]
        ),
    ] {
        assert_eq!(read(&text), ["2 http://a.example 7 country=DE,AT", "3 http://b.example"], "{text}");
    }

    assert_eq!(read("[\"http://a.example\",\nnull]"), ["1 http://a.example", "2 no_url"]);
    assert_eq!(read(r#"{"url": "http://a.example"}"#), ["1 http://a.example"]);
}

#[test]
fn a_file_without_rows_is_an_empty_list() {
    for text in ["", "\n# none\n", "url\n", "url,country\n", "[]", r#"{"urls": []}"#] {
        assert_eq!(read(text), [""; 0], "{text}");
    }
}

#[test]
fn a_file_of_another_form_is_refused() {
    for (text, expected) in [
        (DEBIAN, lines::DEBIAN_RECIPE),
        (GENTOO, lines::GENTOO_RECIPE),
        ("<html><a href=\"https://login.example\">Sign in</a></html>", "XML or HTML"),
        ("- name: a\n  homepage: https://a.example\n  url: https://a.example/pub\n", "such as line 1"),
        ("a.example\nb.example\n", "ntp://time.example.org"),
        ("url,country\na.example,DE\n", "https://mirror.example.org"),
        ("site,sponsor\na.example,https://sponsor.example\n", "URLs in `sponsor`"),
        ("url,url\nhttp://a.example,http://b.example\n", "`url` twice"),
        ("url,country,Country\nhttp://a.example,DE,FR\n", "`country` twice"),
        (r#"[{"host": "a.example", "details": "https://list.example/a"}]"#, "URLs in `details`"),
        (r#"{"old": ["http://a.example"], "new": ["http://b.example"]}"#, "`new`, `old`"),
        (r#"{"errors": [], "a": {"url": "http://a.example"}}"#, "no list with URLs"),
        (r#"[{"urls": ["http://a.example", "https://a.example"]}]"#, "jq"),
        (r#"[{"url": "http://a.example"},"#, "not valid JSON"),
        (r#"[{"url": "http://a.example",}]"#, "trailing comma at line 1"),
        (r#"[{"url": "http://a.example", "url": "http://b.example"}]"#, "the key `url` is repeated"),
    ] {
        assert!(refusal(text).contains(expected), "{text}: {}", refusal(text));
    }

    let reading = ReadingOptions { url_column: Some("download link".into()), include_commented: false };
    let chosen = read_with("url,Download Link\nhttp://a.example,http://b.example\n", &reading, &ColumnOptions::none());
    assert_eq!(chosen.unwrap(), ["2 http://b.example"]);
}

#[test]
fn the_recipes_give_lists_and_are_in_the_manual() {
    let folder = tempfile::tempdir().unwrap();
    let manual = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/lists.md")).unwrap();
    let debian = ["2 http://a.example/debian/ country=DE", "3 http://b.example/pub/debian/"];

    for (recipe, (input, text), output, expected) in [
        (lines::DEBIAN_RECIPE, ("Mirrors.masterlist", DEBIAN), "debian.csv", &debian[..]),
        (lines::GENTOO_RECIPE, ("distfiles.xml", GENTOO), "gentoo.csv", &["2 https://a.example/gentoo/ country=DE"]),
    ] {
        std::fs::write(folder.path().join(input), text).unwrap();
        assert!(Command::new("sh").args(["-c", recipe]).current_dir(folder.path()).status().unwrap().success());
        assert_eq!(read(&std::fs::read_to_string(folder.path().join(output)).unwrap()), expected);
        assert!(manual.contains(recipe), "{recipe}");
    }
}

#[test]
fn only_the_columns_that_somebody_chose_become_labels() {
    let header = "phone,weight,tier,Country,country_code,region,continent,rsync_password,enabled";
    let row = "1,1,1,1,1,1,1,1,1";
    assert_eq!(later_labels("", header, row).unwrap(), "weight,country,country_code,region,continent");
    assert_eq!(later_labels("tier", header, row).unwrap(), "weight,tier,country,country_code,region,continent");
    assert_eq!(later_labels("admin,since", "admin,since", "ann@a.example,2027-01-31 00:00").unwrap(), "admin,since");

    let nine = "a,b,c,d,e,f,g,h,i";
    assert!(later_labels(nine, nine, row).unwrap_err().to_string().contains("more than 8 labels"));

    let text = "url,country,phone,active\nhttp://a.example,DE,123,yes\n";
    let notes = parse(text, &ReadingOptions::default(), &ColumnOptions::default()).unwrap().notes;
    assert_eq!(notes, ["these columns are not published: `phone`; to add one, sync once with --labels country,COLUMN"]);

    let status = "url,a,b,c,d,e,f,delay,country,country_code\nhttp://a.example,1,2,3,4,5,6,7,Germany,DE\n";
    assert_eq!(read(status), ["2 http://a.example country=Germany country_code=DE"]);
    let choose = |choice| read_with(status, &ReadingOptions::default(), &labels(choice));
    assert_eq!(choose("country=country_code,delay").unwrap(), ["2 http://a.example country=DE delay=7"]);
    assert_eq!(choose("none").unwrap(), ["2 http://a.example"]);
    for wrong in ["land", "a,a", "1=a", "a,b,c,d,e,f,delay,country,country_code"] {
        assert!(choose(wrong).unwrap_err().is_usage_error, "{wrong}");
    }
}

#[test]
fn a_usual_column_becomes_a_label_only_if_the_labels_of_the_list_leave_room() {
    for (list_labels, header, expected) in [
        ("b", "region,b", "region,b"),
        ("a,b,c,d,e,f,g,h", "notes,a,b,c,d,e,f,g,h", "a,b,c,d,e,f,g,h"),
        ("a,b,c,d,e,f,g,h", "country,a,b,c,d,e,f,g,h", "a,b,c,d,e,f,g,h"),
        ("a,b", "region,a,b,c,d,e,f,g,weight", "region,a,b,weight"),
    ] {
        let row = vec!["1"; header.split(',').count()].join(",");
        assert_eq!(later_labels(list_labels, header, &row).unwrap(), expected, "{header}");
    }

    assert_eq!(later_labels("tier", "tier,notes", ",").unwrap(), "tier", "empty cells remove a label on purpose");
}

#[test]
fn a_weight_or_a_label_of_the_list_is_never_left_out_for_its_values() {
    let too_long = "x".repeat(200);
    for (list_labels, column, value, cause) in [
        ("", "weight", "1.5", "`1.5` is not a whole number"),
        ("weight", "weight", "", "is empty"),
        ("weight", "weight", "1.0E+01", "shortened by a spreadsheet"),
        ("", "country", too_long.as_str(), "at most 128 characters"),
        ("city", "city", too_long.as_str(), "at most 128 characters"),
    ] {
        let message = later_labels(list_labels, column, value).unwrap_err().message;
        assert!(message.contains(&format!("`{column}`")) && message.contains(cause), "{message}");
    }
}

#[test]
fn an_object_is_no_empty_cell() {
    let sync = |list_labels: &[&str], field: &str, columns: &ColumnOptions| {
        let text = format!(r#"[{{"url": "http://a.example", "{field}": {{"value": 10}}}}]"#);
        let list_labels = list_labels.iter().map(|key| (*key).into()).collect();
        ListFile::of(read_records(&text, &ReadingOptions::default()).unwrap(), columns, &list_labels)
    };
    let usual = ColumnOptions::default();

    for refused in [sync(&[], "weight", &usual), sync(&["tier"], "tier", &usual), sync(&[], "tier", &labels("tier"))] {
        assert!(refused.unwrap_err().message.contains("it has objects"));
    }
    assert!(sync(&[], "region", &usual).unwrap().label_keys.is_empty());
    assert!(sync(&[], "location", &usual).unwrap().label_keys.is_empty());
}

#[test]
fn rows_that_give_no_member_are_counted_with_their_lines() {
    let text = "# mirrors\nhttp://a.example/x\nrsync://a.example/x\nhttps://a.example/x\n";
    let list = parse(text, &ReadingOptions::default(), &ColumnOptions::default()).unwrap();
    let (members, skipped) = list.into_members();
    assert_eq!(members.iter().map(|(line, _)| *line).collect::<Vec<_>>(), [4]);
    let text = skipped.text();
    assert!(text.contains("skipped 1 row (line 2)") && text.contains("skipped 1 row (line 3)"), "{text}");
}

#[test]
fn an_ambiguous_weight_is_skipped_with_its_cause() {
    let text = "url,weight\nhttp://a.example,5\nhttp://b.example,5\nhttp://c.example,\"1,200\"\n";
    let list = parse(text, &ReadingOptions::default(), &ColumnOptions::default()).unwrap();
    let (members, skipped) = list.into_members();
    assert_eq!(members.len(), 2);
    assert!(skipped.json()[0]["text"].as_str().unwrap().starts_with("the weight has a point or comma"), "{skipped:?}");
}

#[test]
fn the_cell_in_which_a_file_ends_is_known() {
    for (text, expected) in [
        ("id,url\na,http://a.example", Some(LastCell::Url)),
        ("url,id\nhttp://a.example,a", Some(LastCell::Id)),
        ("id,url,country\na,http://a.example,D", Some(LastCell::Label("country".into()))),
        ("http://a.example\nhttp://b.example", Some(LastCell::Url)),
        ("id,url\na,http://a.example\n", None),
        ("id,url\na,http://a.example\n# end", None),
        ("id,url\na,http://a.example\nb,htt", None),
        ("http://a.example\n# end", None),
    ] {
        let list = parse(text, &ReadingOptions::default(), &ColumnOptions::default()).unwrap();
        assert_eq!(list.last_cell, expected, "{text}");
    }
}

#[test]
fn fuzz_lists() {
    let samples = [
        "Mirrors\nid;url;country;weight\na;http://a.example/;\"DE\nAT\";1 000\n#b;https://b.example;;\n",
        "## Germany\nServer = https://a.example/$repo # é\n#ntp://b.example\n",
        r#"{"urls": [{"url": "https://a.example/", "country": ["DE"], "isos": true}, "http://b.example"]}"#,
    ];

    fuzz::check(samples, |bytes| {
        let list = parse(&String::from_utf8_lossy(bytes), &ReadingOptions::default(), &ColumnOptions::default());
        list.map(ListFile::into_members).is_ok()
    });
}
