use super::*;

fn request(path: &str, headers: &[(&str, &str)]) -> Request {
    let headers = headers.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    Request { method: "GET".into(), path: path.into(), headers, ..Request::default() }
}

fn hops(url: &str, request: &Request) -> (Hop, Option<Hop>) {
    Hop::first(Transport::Http, &Endpoint::parse(url, "").unwrap(), request)
}

fn hop(url: &str, redirects: &str) -> Hop {
    hops(url, &request("/b/c?q", &[("pingward-redirects", redirects), ("X-Key", "{secret}"), ("Accept", "*/*")])).0
}

fn moved(status: u16, location: &str) -> Reply {
    Reply { status, headers: vec![("location".into(), location.into())], ..Reply::default() }
}

#[test]
fn the_url_is_requested_as_written_only_if_the_component_asks() {
    let itself = request("/", &[("pingward-path", "as-written")]);
    for (url, path) in [("http://a.org/rpc", "/rpc"), ("http://a.org/rpc/", "/rpc/"), ("http://a.org", "/")] {
        assert_eq!(hops(url, &itself).0.request, request(path, &[]));
    }
    let (plain, second) = hops("http://a.org/rpc", &request("/", &[]));
    assert_eq!((plain.request.path.as_str(), plain.redirects.apply_to(301), second), ("/rpc/", false, None));
}

#[test]
fn an_invalid_instruction_is_named() {
    for name in ["pingward-redirects", "pingward-path", "pingward-second-path"] {
        assert_eq!(Instructions::of(&request("/", &[(name, "x")])), Err(name));
    }
}

#[test]
fn a_location_is_read_as_clients_read_it() {
    for (location, url) in [
        ("HTTPS://A.org./x#y", "https://a.org:443/x"),
        ("//a.org:8080?x=/", "http://a.org:8080/?x=/"),
        ("/x//y?to=http://b.org/../", "http://a.org:80/x//y?to=http://b.org/../"),
        ("d", "http://a.org:80/a/b/d"),
        ("?r", "http://a.org:80/a/b/c?r"),
        ("./..", "http://a.org:80/a/"),
        ("../../../d", "http://a.org:80/d"),
        ("/é <\r\nx", "http://a.org:80/%C3%A9%20%3C%0D%0Ax"),
    ] {
        assert_eq!(hop("http://a.org/a", "same-host").follow(&moved(302, location)).unwrap().url(), url);
    }

    for location in ["", "ftp://a.org/", "tcp://a.org:80", "http:/x", "http://a.org@b.org/", "//", "//127.1/"] {
        assert_eq!(hop("http://a.org", "any-host").follow(&moved(302, location)), Err(NotFollowed::Invalid));
    }
}

#[test]
fn a_redirect_stays_within_what_the_component_allows() {
    for (url, redirects, location, refusal) in [
        ("https://a.org", "any-host", "http://a.org/", Some(NotFollowed::LeavesTls)),
        ("http://a.org", "same-host", "http://www.a.org/", Some(NotFollowed::OtherHost)),
        ("http://a.org", "any-host", "http://www.a.org/", None),
        ("http://a.org", "to-https", "https://a.org/b/c?q", None),
        ("http://a.org", "to-https", "https://b.org/b/c?q", Some(NotFollowed::OtherHost)),
        ("http://a.org", "to-https", "https://a.org/uploads/c?q", Some(NotFollowed::OtherUrl)),
        ("http://a.org", "to-https", "http://a.org:8080/b/c?q", Some(NotFollowed::OtherUrl)),
    ] {
        assert_eq!(hop(url, redirects).follow(&moved(301, location)).err(), refusal, "{location}");
    }

    let after = |count| (0..count).try_fold(hop("http://a.org", "same-host"), |hop, _| hop.follow(&moved(302, "/")));
    assert_eq!([after(5).err(), after(6).err()], [None, Some(NotFollowed::TooMany)]);
}

#[test]
fn no_credential_goes_to_another_host() {
    let mut first = hop("http://a.org", "any-host");
    assert!(first.follow(&moved(301, "https://a.org/")).unwrap().request.needs_secret());

    let other = first.follow(&moved(301, "http://b.org/")).unwrap();
    assert_eq!(other.request, request("/", &[("Accept", "*/*")]));
    assert_eq!(first.follow(&moved(301, "http://b.org/?{secret}")), Err(NotFollowed::Credential));
    assert_eq!(other.follow(&moved(301, "/?{secret}")), Err(NotFollowed::Credential));

    first.request.method = "POST".into();
    first.request.body = "{secret}".into();
    assert_eq!(first.follow(&moved(307, "http://b.org/")), Err(NotFollowed::Credential));
    assert_eq!(first.follow(&moved(303, "http://b.org/")), Ok(other));
}

#[test]
fn the_name_of_a_follower_stands_for_its_address() {
    let mut first = hop("192.0.2.1:80", "same-host");
    first.endpoint.service.name = "a.org".into();
    let next = first.follow(&moved(301, "https://a.org/")).unwrap();
    assert_eq!((next.url().as_str(), next.endpoint.server_name()), ("https://192.0.2.1:443/", Some("a.org")));
}
