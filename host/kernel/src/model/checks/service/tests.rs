use super::*;

#[test]
fn a_service_is_read_as_people_write_it() {
    for path in ["debian/pool", "/debian/pool", "/debian/pool/"] {
        let service = Service::new(80, path, "Mirror.Example.org.").unwrap();
        assert_eq!((service.path.as_str(), service.name.as_str()), ("/debian/pool", "mirror.example.org"));
    }
    assert_eq!(Service::new(80, "/", ""), Ok(Service { port: 80, ..Service::default() }));
}

#[test]
fn texts_that_could_change_a_request_or_a_config_are_refused() {
    for path in ["/a b", "/a;}", "/a\r\nx: y", "/../admin", "/a//b", "/a?b", "/%2e%2e", "/$host", &"a".repeat(128)] {
        assert_eq!(Service::new(80, path, ""), Err(ServiceError::Path), "{path}");
    }
    for name in ["a b", "a;}", "a..b", "-a.org", "127.0.0.1", "0x7f000001", "a.org:80", "ü.org", &"a".repeat(64)] {
        assert_eq!(Service::new(80, "", name), Err(ServiceError::Name), "{name}");
    }
    assert_eq!(Service::new(0, "", ""), Err(ServiceError::Port));
}

#[test]
fn a_url_has_a_scheme_that_decides_about_tls() {
    let parse = |text| Endpoint::parse(text, "");
    for text in
        ["http://a.org/debian", "https://[2001:db8::1]", "https://a.org:8443/x", "ntp://a.org", "udp://a.org:53"]
    {
        assert_eq!(parse(text).unwrap().to_string(), text);
    }

    let [plain, secure] = ["HTTP://A.org:80/debian/", "https://a.org/debian"].map(|text| parse(text).unwrap());
    assert_eq!([plain.place(), secure.place()], ["a.org/debian"; 2]);
    for text in ["tls://a.org:443/debian", "a.org:80/debian"] {
        assert_eq!(parse(text).map(|it| (it.place(), it.to_string())), Ok((plain.place(), text.into())));
    }

    assert_eq!([&plain, &secure].map(|it| it.transport(Transport::Https)), [Transport::Http, Transport::Https]);
    assert_eq!([&plain, &secure].map(|it| it.transport(Transport::Tcp)), [Transport::Tcp, Transport::Tls]);

    assert_eq!(parse("rsync://a.org/debian"), Err(ServiceError::Scheme));
    assert_eq!(parse("tcp://a.org"), Err(ServiceError::Port));
    for text in ["http://user@a.org", "http://a.org/?x"] {
        assert_eq!(parse(text), Err(ServiceError::Url), "{text}");
    }
    for text in ["http://", "http://a b.org", "http://a_b.org", "http://ü.org"] {
        assert_eq!(parse(text), Err(ServiceError::Host), "{text}");
    }
}

#[test]
fn a_path_keeps_its_escapes_unless_they_hide_another_path() {
    for text in ["http://a.org/my%20files/c++/", "http://a.org/%7Eann/m%c3%bcnchen"] {
        assert_eq!(Endpoint::parse(text, "").unwrap().to_string(), text);
    }
    for path in ["/%", "/a%2", "/%zz", "/%+1", "/.%2E", "/%2e", "/a%2Fb", "/a%5cb", "/%252e", "/a%0d%0a", "/a%00"] {
        assert_eq!(Service::new(80, path, ""), Err(ServiceError::Path), "{path}");
    }
}

#[test]
fn a_follower_can_offer_tls_but_not_refuse_it() {
    let declared =
        |scheme, level| Service { scheme: Some(scheme), ..Service::default() }.as_declared_at(level).unwrap().scheme;
    assert_eq!(declared(Transport::Https, FeatureLevel::NEWEST), Some(Transport::Https));
    assert_eq!(
        [declared(Transport::Http, FeatureLevel::NEWEST), declared(Transport::Https, FeatureLevel::SIX)],
        [None; 2]
    );
}

#[test]
fn an_endpoint_is_shown_as_it_is_read() {
    for text in ["192.0.2.1:80", "[2001:db8::1]:443/debian", "time.example.org:123"] {
        assert_eq!(Endpoint::parse(text, "").unwrap().to_string(), text);
    }
    assert_eq!(Endpoint::parse("[::ffff:192.0.2.1]:80", "").unwrap().to_string(), "192.0.2.1:80");
    for text in ["example.org", "2001:db8::1:80", "127.1:80", ":80"] {
        assert_eq!(Endpoint::parse(text, ""), Err(ServiceError::Endpoint), "{text}");
    }
    assert_eq!(Endpoint::parse("example.org:65536", ""), Err(ServiceError::Port));
}

#[test]
fn a_final_slash_and_a_final_dot_are_kept_but_make_no_other_service() {
    let plain = Endpoint::parse("http://a.org/x", "").unwrap();
    for (text, name) in [("http://a.org/x/", "a.org"), ("http://a.org./x", "a.org.")] {
        let endpoint = Endpoint::parse(text, "").unwrap();
        assert_eq!((endpoint.to_string(), endpoint.lookup_name()), (text.into(), Some(name.into())));
        assert!(endpoint.is_same_service(&plain) && endpoint.place() == plain.place());
    }
}
