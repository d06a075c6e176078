use std::sync::atomic::{AtomicUsize, Ordering};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, date_time_ymd,
};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ServerConfig, SupportedProtocolVersion};
use rustls_native_certs::CertificateResult;
use tokio_rustls::TlsAcceptor;

use super::*;

pub(super) type Authority = CertifiedIssuer<'static, KeyPair>;

pub(super) fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

pub(super) fn trusting(authority: &Authority) -> Prober {
    let certificate = authority.der().clone();
    let authorities = Authorities::new(move || {
        let mut found = CertificateResult::default();
        found.certs.push(certificate.clone());
        found
    });
    Prober { authorities, ..Prober::new() }
}

pub(super) fn valid_for(name: &str) -> CertificateParams {
    CertificateParams::new(vec![name.to_owned()]).unwrap()
}

/// Answers an HTTP request with the facts of the handshake, and closes the connection without announcing it.
async fn serve_tls(
    certificate: &CertificateParams,
    issuer: &Authority,
    version: &'static SupportedProtocolVersion,
) -> Endpoint {
    let key = KeyPair::generate().unwrap();
    let chain = vec![certificate.signed_by(&key, issuer).unwrap().der().clone()];
    serve_chain(chain, &key, version).await
}

pub(super) async fn serve_chain(
    chain: Vec<CertificateDer<'static>>,
    key: &KeyPair,
    version: &'static SupportedProtocolVersion,
) -> Endpoint {
    let signer = any_supported_type(&PrivatePkcs8KeyDer::from(key.serialize_der()).into()).unwrap();

    let mut config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_protocol_versions(&[version])
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, signer))));
    config.alpn_protocols = vec![b"h2".into(), b"http/1.1".into()];

    let acceptor = TlsAcceptor::from(Arc::new(config));
    serve(move |stream| {
        let accepting = acceptor.accept(stream);
        async move {
            let mut stream = accepting.await?;
            read_head(&mut stream).await?;
            let session = stream.get_ref().1;
            let protocol = String::from_utf8_lossy(session.alpn_protocol().unwrap_or(b"-"));
            let name = session.server_name().unwrap_or("-");
            let group = session.negotiated_key_exchange_group().unwrap().name();
            let facts = format!("{name} {protocol} {:?} {group:?}", session.handshake_kind().unwrap());
            stream.write_all(format!("HTTP/1.0 200 OK\r\n\r\n{facts}").as_bytes()).await?;
            stream.flush().await
        }
    })
    .await
}

#[tokio::test]
async fn every_exchange_has_a_full_handshake_with_the_name_of_the_endpoint() {
    let authority = authority("ours");
    let prober = trusting(&authority);
    for (version, group) in [(&TLS12, "secp384r1"), (&TLS13, "X25519MLKEM768")] {
        let mut endpoint = serve_tls(&valid_for("a.example"), &authority, version).await;
        endpoint.service.name = "a.example".into();
        for _ in 0..2 {
            let reply = ask_with(&prober, Transport::Https, &endpoint, &get(100)).await.unwrap();
            assert_eq!(String::from_utf8(reply.body).unwrap(), format!("a.example http/1.1 Full {group}"));
            let reply = ask_with(&prober, Transport::Tls, &endpoint, &send("\r\n\r\n", 100, "")).await.unwrap();
            assert_eq!(
                String::from_utf8(reply.body).unwrap(),
                format!("HTTP/1.0 200 OK\r\n\r\na.example - Full {group}")
            );
        }
    }
}

#[tokio::test]
async fn without_a_name_the_certificate_must_be_for_the_address() {
    let authority = authority("ours");
    let endpoint = serve_tls(&valid_for("127.0.0.1"), &authority, &TLS13).await;
    let reply = ask_with(&trusting(&authority), Transport::Https, &endpoint, &get(100)).await.unwrap();
    assert_eq!(reply.body, b"- http/1.1 Full X25519MLKEM768");
}

#[tokio::test]
async fn an_invalid_certificate_fails_with_its_cause() {
    let ours = authority("ours");
    let other = authority("other");
    let mut expired = valid_for("127.0.0.1");
    let mut early = valid_for("127.0.0.1");
    (expired.not_after, early.not_before) = (date_time_ymd(2001, 2, 3), date_time_ymd(4000, 2, 3));

    let [mut of_authority, mut of_client, mut extended] = ["127.0.0.1"; 3].map(valid_for);
    of_authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    of_client.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    let mut extension = CustomExtension::from_oid_content(&[2, 5, 29, 99], vec![5, 0]);
    extension.set_criticality(true);
    extended.custom_extensions.push(extension);
    let mut nameless = CertificateParams::new(Vec::new()).unwrap();
    nameless.is_ca = IsCa::ExplicitNoCa;

    for (certificate, issuer, reason) in [
        (of_authority, &ours, HostReason::CertificatePurpose),
        (of_client, &ours, HostReason::CertificatePurpose),
        (valid_for("127.0.0.1"), &authority("ours"), HostReason::CertificateSignature),
        (nameless, &ours, HostReason::CertificateNoNames),
        (extended, &ours, HostReason::CertificateInvalid),
        (expired, &ours, HostReason::CertificateExpired),
        (early, &ours, HostReason::CertificateExpired),
        (valid_for("a.example"), &ours, HostReason::CertificateName),
        (valid_for("127.0.0.1"), &other, HostReason::CertificateUntrusted),
    ] {
        let endpoint = serve_tls(&certificate, issuer, &TLS13).await;
        assert_eq!(ask_with(&trusting(&ours), Transport::Tls, &endpoint, &send("", 0, "")).await, Err(reason.into()));
    }
}

#[tokio::test]
async fn the_alert_of_a_server_names_the_cause() {
    let prober = trusting(&authority("ours"));
    for (alert, reason) in [
        (40, HostReason::TlsUnsupported),
        (70, HostReason::TlsUnsupported),
        (112, HostReason::CertificateName),
        (120, HostReason::NotHttp),
        (80, HostReason::Tls),
    ] {
        let endpoint = serve(move |mut stream| async move {
            stream.write_all(&[21, 3, 3, 0, 2, 2, alert]).await?;
            stream.read_to_end(&mut Vec::new()).await
        });
        assert_eq!(ask_with(&prober, Transport::Https, &endpoint.await, &get(0)).await, Err(reason.into()), "{alert}");
    }
}

/// Reads the whole ClientHello, sends these bytes, and closes the connection.
async fn answering_hello(response: &'static [u8]) -> Endpoint {
    serve(move |mut stream| async move {
        stream.read_exact(&mut [0; 3]).await?;
        let length = stream.read_u16().await?;
        stream.read_exact(&mut vec![0; length.into()]).await?;
        stream.write_all(response).await
    })
    .await
}

#[tokio::test]
async fn a_connection_that_closes_during_the_handshake_is_reported_as_that() {
    let prober = trusting(&authority("ours"));
    let silent = answering_hello(b"").await;
    let cut_record = answering_hello(&[22, 3, 3, 0, 90, 2]).await;
    let close_notify = answering_hello(&[21, 3, 3, 0, 2, 2, 0]).await;
    // Closing a socket with unread bytes resets the connection.
    let reset = serve(|mut stream| async move { stream.read_u8().await }).await;

    for (case, endpoint) in [silent, cut_record, close_notify, reset].iter().enumerate() {
        let reply = ask_with(&prober, Transport::Https, endpoint, &get(0)).await;
        assert_eq!(reply, Err(HostReason::HandshakeClosed.into()), "case {case}");
    }
}

#[tokio::test]
async fn a_service_without_tls_fails_the_handshake() {
    let prober = trusting(&authority("ours"));
    let plain = answering_hello(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
    assert_eq!(ask_with(&prober, Transport::Https, &plain, &get(0)).await, Err(HostReason::Tls.into()));

    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    assert_timeout(&prober, Transport::Https, &endpoint(&silent.local_addr().unwrap().to_string()), &get(0)).await;
}

#[tokio::test]
async fn without_authorities_only_exchanges_over_tls_are_void() {
    let reads = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&reads);
    let authorities = Authorities::new(move || {
        counter.fetch_add(1, Ordering::Relaxed);
        CertificateResult::default()
    });
    let prober = Prober { authorities, ..Prober::new() };
    let endpoint = answering("HTTP/1.1 200 OK\r\n\r\n").await;

    assert!(ask_with(&prober, Transport::Http, &endpoint, &get(0)).await.is_ok());
    assert_eq!(reads.load(Ordering::Relaxed), 0);
    assert_eq!(ask_with(&prober, Transport::Https, &endpoint, &get(0)).await, Err(HostReason::NoAuthorities.into()));
}

#[tokio::test]
async fn authorities_are_not_used_if_some_could_not_be_read_for_lack_of_descriptors() {
    let certificate = authority("ours").der().clone();
    let authorities = Authorities::new(move || {
        let mut found = CertificateResult::default();
        found.certs.push(certificate.clone());
        let kind = rustls_native_certs::ErrorKind::Io { inner: rustix::io::Errno::MFILE.into(), path: "a.pem".into() };
        found.errors.push(rustls_native_certs::Error { context: "reading", kind });
        found
    });

    assert_eq!(authorities.config(Transport::Tls).await.unwrap_err(), HostReason::Busy);
}

#[tokio::test]
async fn a_new_authority_is_read_at_a_reload_and_after_an_untrusted_certificate() {
    for is_reloaded in [true, false] {
        let old = authority("old");
        let new = authority("new");
        let store = Arc::new(Mutex::new(vec![old.der().clone()]));
        let stored = Arc::clone(&store);
        let authorities = Authorities::new(move || {
            let mut found = CertificateResult::default();
            found.certs.clone_from(&stored.lock());
            found
        });
        let prober = Prober { authorities, ..Prober::new() };

        prober.authorities.config(Transport::Https).await.unwrap();
        store.lock().push(new.der().clone());
        let ask = async || {
            let endpoint = serve_tls(&valid_for("127.0.0.1"), &new, &TLS13).await;
            ask_with(&prober, Transport::Https, &endpoint, &get(0)).await
        };

        if is_reloaded {
            prober.reload_authorities();
        } else {
            prober.authorities.age(crate::tls::RETRY_AFTER).await;
            assert_eq!(ask().await, Err(HostReason::CertificateUntrusted.into()));
        }
        assert!(ask().await.is_ok(), "{is_reloaded}");
    }
}

#[tokio::test]
async fn a_redirect_to_https_verifies_the_certificate() {
    let authority = authority("ours");
    for (name, expected) in [("a.example", Ok(200)), ("b.example", Err(HostReason::CertificateName.into()))] {
        let port = serve_tls(&valid_for(name), &authority, &TLS13).await.service.port;
        let mut first = redirecting(&format!("https://a.example:{port}/")).await;
        first.service.name = "a.example".into();
        let reply = ask_with(&trusting(&authority), Transport::Http, &first, &following("to-https")).await;
        assert_eq!(reply.map(|reply| reply.status), expected);
    }
}
