use std::io;
use std::path::Path;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use rustls::ServerConfig;
use rustls::pki_types::PrivatePkcs8KeyDer;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::client::ApiClient;

/// A private certificate authority.
fn authority(name: &str) -> CertifiedIssuer<'static, KeyPair> {
    authority_with_key(name, KeyPair::generate().unwrap())
}

fn authority_with_key(name: &str, key: KeyPair) -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, key).unwrap()
}

fn valid_for(name: &str) -> CertificateParams {
    CertificateParams::new(vec![name.to_owned()]).unwrap()
}

/// Answers one request over TLS, and returns its first line.
async fn serve(
    listener: TcpListener,
    certificate: &CertificateParams,
    issuer: &CertifiedIssuer<'static, KeyPair>,
) -> io::Result<String> {
    let key = KeyPair::generate().unwrap();
    let certificate = certificate.signed_by(&key, issuer).unwrap();
    let config = ServerConfig::builder_with_provider(net::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], PrivatePkcs8KeyDer::from(key.serialize_der()).into())
        .unwrap();

    let (stream, _) = listener.accept().await?;
    let mut stream = TlsAcceptor::from(Arc::new(config)).accept(stream).await?;
    let mut request = vec![0; 4_096];
    let length = stream.read(&mut request).await?;
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 13\r\n\r\n{\"round\": 12}").await?;
    stream.shutdown().await?;
    Ok(String::from_utf8_lossy(&request[..length]).lines().next().unwrap_or_default().to_owned())
}

/// Reads `/v1/status` through a proxy with TLS on loopback, under the path `/pingward`. The client trusts only
/// `trusted`. Returns the client's result and the request's first line.
async fn get_over_tls(
    certificate: &CertificateParams,
    issuer: &CertifiedIssuer<'static, KeyPair>,
    trusted: &CertifiedIssuer<'static, KeyPair>,
) -> (Result<Value, Failure>, io::Result<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://localhost:{}/pingward/", listener.local_addr().unwrap().port());
    let server = serve(listener, certificate, issuer);

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("authority.pem");
    std::fs::write(&file, trusted.pem()).unwrap();
    let tls = Tls::trusting(authorities::read_file(&file).unwrap()).unwrap();
    let api = ApiClient { tls, ..ApiClient::url(&url).unwrap() };

    let (request, answer) = tokio::join!(server, api.get_route("/v1/status"));
    let is_untrusted = answer.as_ref().is_err_and(|failure| failure.message.contains("does not trust"));
    assert_eq!(api.tls.config.lock().is_none(), is_untrusted, "only then are the authorities read again");
    (answer, request)
}

#[tokio::test]
async fn a_server_of_a_trusted_authority_is_read_under_its_path() {
    let authority = authority("ours");
    let (answer, request) = get_over_tls(&valid_for("localhost"), &authority, &authority).await;
    assert_eq!(answer.unwrap(), json!({ "round": 12 }));
    assert_eq!(request.unwrap(), "GET /pingward/v1/status HTTP/1.1");
}

#[tokio::test]
async fn the_port_of_the_own_node_may_have_any_certificate() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let api = ApiClient::own_tls_port(listener.local_addr().unwrap()).unwrap();
    let (certificate, issuer) = (valid_for("ward.example"), authority("unknown"));
    let (_, answer) = tokio::join!(serve(listener, &certificate, &issuer), api.get_route("/v1/status"));
    assert_eq!(answer.unwrap(), json!({ "round": 12 }));
    assert!(api.tls.proxy().is_none());
}

#[tokio::test]
async fn an_invalid_certificate_is_rejected_with_its_cause() {
    let trusted = authority("ours");
    let expired = {
        let mut params = valid_for("localhost");
        params.not_after = date_time_ymd(2001, 2, 3);
        params
    };
    let early = {
        let mut params = valid_for("localhost");
        params.not_before = date_time_ymd(4000, 2, 3);
        params
    };
    let for_authority = {
        let mut params = valid_for("localhost");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
    };

    let with_other_algorithm = authority_with_key("ours", KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap());

    for (certificate, issuer, message, hint) in [
        (valid_for("localhost"), &with_other_algorithm, "that this machine does not trust", "SSL_CERT_FILE"),
        (valid_for("localhost"), &authority("other"), "an authority that this machine does not trust", "SSL_CERT_FILE"),
        (valid_for("localhost"), &authority("ours"), "an authority that this machine does not trust", "SSL_CERT_FILE"),
        (valid_for("ward.example"), &trusted, "valid for ward.example, but not for localhost", "in the URL"),
        (expired, &trusted, "expired at 2001-02-03 00:00:00Z", "renew"),
        (early, &trusted, "valid only from 4000-02-03 00:00:00Z on", "clock"),
        (for_authority, &trusted, "is for an authority (CA:TRUE)", "CA:FALSE"),
    ] {
        let (answer, request) = get_over_tls(&certificate, issuer, &trusted).await;
        let failure = answer.unwrap_err();
        assert!(failure.message.contains(message) && failure.hint.as_ref().unwrap().contains(hint), "{failure}");
        assert!(request.is_err(), "{message}: the client sent its request");
    }
}

#[tokio::test]
async fn a_server_without_tls_is_recognised() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://{}", listener.local_addr().unwrap());
    let server = async {
        let (mut stream, _) = listener.accept().await.unwrap();
        let _length = stream.read(&mut [0; 4_096]).await.unwrap();
        stream.write_all(b"HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n").await.unwrap();
        // Keep the connection open until the client has read the answer.
        let _closed = stream.read(&mut [0; 4_096]).await;
    };

    let authority = authority("ours");
    let mut found = CertificateResult::default();
    found.certs.push(authority.der().clone());
    let api = ApiClient { tls: Tls::trusting(found).unwrap(), ..ApiClient::url(&url).unwrap() };

    let ((), answer) = tokio::join!(server, api.get_route("/v1/status"));
    let failure = answer.unwrap_err();
    assert_eq!(failure.message, "127.0.0.1 does not answer with TLS on this port");
    assert!(failure.hint.unwrap().contains("http://"));
}

#[test]
fn a_machine_without_authorities_gets_a_hint() {
    let missing = rustls_native_certs::load_certs_from_paths(Some(Path::new("/nowhere/ca.pem")), None);
    let failure = Tls::trusting(missing).unwrap_err();
    assert!(failure.message.contains("/nowhere/ca.pem"), "{failure}");
    assert!(failure.hint.unwrap().contains("ca-certificates"));
}

#[test]
fn authorities_are_read_as_editors_save_them_or_refused_with_the_cause() {
    let dir = tempfile::tempdir().unwrap();
    let authority = authority("ours");
    let file = dir.path().join("authority.pem");
    let pem = authority.pem();
    let read_authorities = |file: &Path| authorities::read_file(file).map_err(|error| authorities_failure(&error));

    let missing = read_authorities(&file).unwrap_err();
    assert!(missing.message.starts_with("SSL_CERT_FILE cannot be read"), "{missing}");
    assert_eq!(missing.location, Some(file.display().to_string()));

    let read = |bytes: &[u8]| {
        std::fs::write(&file, bytes).unwrap();
        read_authorities(&file).map(|found| found.certs).map_err(|failure| failure.message)
    };
    for bytes in [
        format!("\u{feff}{pem}").into_bytes(),
        format!("\u{feff}{pem}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        format!("    {}", pem.replace('\n', "\r\n    ")).into_bytes(),
        [b"# M\xfcller\n".as_slice(), pem.as_bytes()].concat(),
    ] {
        assert_eq!(read(&bytes), Ok(vec![authority.der().clone()]));
    }

    for bytes in [b"".as_slice(), &pem.as_bytes()[..100], authority.der().as_ref()] {
        assert_eq!(read(bytes), Err("SSL_CERT_FILE has no complete certificate".into()));
    }
}
