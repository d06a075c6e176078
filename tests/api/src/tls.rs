//! TLS on the REST address of a real node, and what a reload reads again.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use config::{Config, PeerAddress, Role, TlsFiles};
use hyper_util::rt::{TokioExecutor, TokioIo};
use local::files::TOKEN_FILE;
use rustls::pki_types::CertificateDer;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use server::Node;
use tempfile::TempDir;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use node::StartOptions;

const PATIENCE: Duration = Duration::from_secs(60);

/// The files and the config of a follower, which starts without a cluster.
struct Setup {
    config: Config,
    files: TlsFiles,
    _silent_super: TcpListener,
    _folder: TempDir,
}

impl Setup {
    async fn new() -> Self {
        let (folder, silent_super) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
        let files = TlsFiles { cert: folder.path().join("cert.pem"), key: folder.path().join("key.pem") };
        let port = silent_super.local_addr().unwrap().port();
        let config = Config {
            tls: Some(files.clone()),
            supers: vec![PeerAddress { key: None, host: "127.0.0.1".into(), port }],
            ..Config::in_memory(Role::Follower, "follower-1", &folder.path().join("data"))
        };
        Self { config, files, _silent_super: silent_super, _folder: folder }
    }

    /// Writes a new certificate for `localhost`, and its key.
    fn renew(&self) -> CertificateDer<'static> {
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        std::fs::write(&self.files.cert, made.cert.pem()).unwrap();
        std::fs::write(&self.files.key, made.signing_key.serialize_pem()).unwrap();
        made.cert.der().clone()
    }

    async fn start(&self) -> anyhow::Result<Node> {
        node::start(self.config.clone(), StartOptions::default()).await
    }
}

/// Connects as a client that trusts only this certificate.
async fn connect_with(
    node: &Node,
    trusted: &CertificateDer<'static>,
    version: &'static SupportedProtocolVersion,
    protocol: &str,
) -> io::Result<TlsStream<TcpStream>> {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.clone()).unwrap();
    let mut config = ClientConfig::builder_with_provider(net::tls::provider())
        .with_protocol_versions(&[version])
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.into()];
    let socket = TcpStream::connect(node.rest_address()).await?;
    TlsConnector::from(Arc::new(config)).connect("localhost".try_into().unwrap(), socket).await
}

async fn connect(node: &Node, trusted: &CertificateDer<'static>) -> io::Result<TlsStream<TcpStream>> {
    connect_with(node, trusted, &TLS13, "http/1.1").await
}

/// The whole response to a request, which has these further header lines.
async fn get(mut connection: impl AsyncRead + AsyncWrite + Unpin, path: &str, headers: &str) -> String {
    let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{headers}\r\n");
    connection.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    timeout(PATIENCE, connection.read_to_string(&mut response)).await.unwrap().unwrap();
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn the_api_is_served_over_tls_only_and_unfinished_handshakes_block_nobody() {
    let setup = Setup::new().await;
    let certificate = setup.renew();
    let node = setup.start().await.unwrap();
    let mut stalled = Vec::new();
    for _ in 0..=net::listen::Limits::GRPC.handshakes {
        let mut socket = TcpStream::connect(node.rest_address()).await.unwrap();
        socket.write_all(&[0x16, 3, 1]).await.unwrap();
        stalled.push(socket);
    }
    for version in [&TLS12, &TLS13] {
        let response =
            get(connect_with(&node, &certificate, version, "http/1.1").await.unwrap(), "/v1/status", "").await;
        assert!(response.starts_with("HTTP/1.1 200") && response.contains("follower-1"), "{response}");
    }
    let http2 = TokioIo::new(connect_with(&node, &certificate, &TLS13, "h2").await.unwrap());
    let (mut sender, connection) = hyper::client::conn::http2::handshake(TokioExecutor::new(), http2).await.unwrap();
    let connection = tokio::spawn(connection);
    let request = Request::get("https://localhost/livez").body(Body::empty()).unwrap();
    assert_eq!(sender.send_request(request).await.unwrap().status(), StatusCode::OK);
    connection.abort();
    let plain = get(TcpStream::connect(node.rest_address()).await.unwrap(), "/v1/status", "").await;
    assert!(plain.starts_with("HTTP/1.1 400") && plain.ends_with("write https:// instead of http://\n"), "{plain}");
    for mut socket in stalled {
        let _closed_or_reset = timeout(PATIENCE, socket.read_to_end(&mut Vec::new())).await.unwrap();
    }
    node.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reload_takes_a_new_certificate_but_no_bad_one() {
    let setup = Setup::new().await;
    let first = setup.renew();
    let first_key = std::fs::read(&setup.files.key).unwrap();
    let node = setup.start().await.unwrap();
    let second = setup.renew();
    let open = connect(&node, &first).await.unwrap();
    node.reload_access(&setup.config).await;
    assert!(get(open, "/livez", "").await.starts_with("HTTP/1.1 200"), "open connections continue");
    connect(&node, &first).await.unwrap_err();
    connect(&node, &second).await.unwrap();
    let damages: [&dyn Fn() -> io::Result<()>; 3] = [
        &|| std::fs::write(&setup.files.key, &first_key),
        &|| std::fs::write(&setup.files.cert, "-----BEGIN CERTIFICATE-----\nMII"),
        &|| std::fs::remove_file(&setup.files.key),
    ];
    for damage in damages {
        setup.renew();
        damage().unwrap();
        node.reload_access(&setup.config).await;
        connect(&node, &second).await.unwrap();
    }
    node.kill().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_start_with_bad_files() {
    let setup = Setup::new().await;
    let failure = async || setup.start().await.err().unwrap().to_string();
    let missing = failure().await;
    assert!(missing.starts_with("rest.tls_cert = ") && missing.contains("cannot be read"), "{missing}");
    setup.renew();
    let old_key = std::fs::read(&setup.files.key).unwrap();
    setup.renew();
    std::fs::write(&setup.files.key, old_key).unwrap();
    let mismatch = failure().await;
    assert!(
        mismatch.starts_with("rest.tls_key = ") && mismatch.contains("not the key of the certificate"),
        "{mismatch}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reload_replaces_the_admin_token_or_switches_it_off() {
    let mut setup = Setup::new().await;
    let (certificate, file) = (setup.renew(), setup.config.data_dir.join(TOKEN_FILE));
    (setup.config.public_reads, setup.config.admin_token) = (false, false);
    let node = setup.start().await.unwrap();
    assert!(!file.exists());
    let is_accepted = async |token: &str| {
        let header = format!("authorization: Bearer {}\r\n", token.trim());
        get(connect(&node, &certificate).await.unwrap(), "/v1/status", &header).await.starts_with("HTTP/1.1 200")
    };
    let reload = async |admin_token| {
        node.reload_access(&Config { admin_token, ..setup.config.clone() }).await;
        std::fs::read_to_string(&file).unwrap()
    };
    let first = reload(true).await;
    assert!(is_accepted(&first).await);
    std::fs::remove_file(&file).unwrap();
    let second = reload(true).await;
    assert_eq!([is_accepted(&first).await, is_accepted(&second).await], [false, true]);
    assert!(!is_accepted(&reload(false).await).await);
    assert!(is_accepted(&reload(true).await).await);
    std::fs::write(&file, "a typo").unwrap();
    assert!(!is_accepted(&reload(true).await).await && !is_accepted(&second).await);
    node.kill().await;
}
