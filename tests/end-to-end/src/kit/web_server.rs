//! A web server on loopback that counts its connections. It is a process of its own, because supers check it on the
//! wall clock: as a thread, it would fail its checks whenever the test is paused.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde::{Deserialize, Serialize};

use super::Process;

/// The command with which the program under test calls [`run_web_server`].
pub const WEB_SERVER_COMMAND: &str = "web-server";

/// What a server answers.
#[derive(Debug, Serialize, Deserialize)]
pub enum Content {
    /// One answer to every request. `head` is the status, such as `200 OK`, with any further headers.
    Fixed { head: String, body: String },
    /// The files of a folder. A path that ends with `/` gets an empty page.
    Files(PathBuf),
}

/// The behaviour of a server.
#[derive(Debug, Serialize, Deserialize)]
pub struct Website {
    content: Content,
    /// A header line, without which a request gets the status 401.
    required_header: Option<String>,
    /// The name in the certificate, and the file to which the server writes the certificate. `None` for plain HTTP.
    tls: Option<(String, PathBuf)>,
    /// A PEM file with a certificate and its key, which is read for each connection.
    renewable: Option<PathBuf>,
}

impl Website {
    pub const fn new(content: Content) -> Self {
        Self { content, required_header: None, tls: None, renewable: None }
    }

    pub fn fixed(head: &str, body: &str) -> Self {
        Self::new(Content::Fixed { head: head.into(), body: body.into() })
    }

    #[must_use]
    pub fn requiring(self, header: &str) -> Self {
        Self { required_header: Some(header.into()), ..self }
    }

    /// Serves only HTTPS, with a new certificate for `name`. The file exists once the server has started.
    #[must_use]
    pub fn with_tls(self, name: &str, certificate_file: &Path) -> Self {
        Self { tls: Some((name.into(), certificate_file.into())), ..self }
    }

    /// Serves only HTTPS, with the certificate and the key that this PEM file has at each connection.
    #[must_use]
    pub fn with_certificate_in(self, file: &Path) -> Self {
        Self { renewable: Some(file.into()), ..self }
    }

    /// Starts the server's process.
    pub fn start(&self, ip: Ipv4Addr) -> WebServer {
        let mut process = Process::start("the web server", Path::new("/"), &[WEB_SERVER_COMMAND]);
        process.type_line(&serde_json::to_string(&(ip, self)).unwrap());
        let line = process.read_line().unwrap();
        let address = line.parse().unwrap_or_else(|_| panic!("the web server did not start: {line}"));
        WebServer { address, process: Box::leak(Box::new(Mutex::new(process))) }
    }

    /// Serves in a thread of this process. Returns the address and the count of connections.
    pub fn start_thread(self, ip: Ipv4Addr) -> (SocketAddr, Arc<AtomicUsize>) {
        let listener = TcpListener::bind((ip, 0)).unwrap();
        let address = listener.local_addr().unwrap();
        let tls = self.tls.as_ref().map(|(name, file)| tls_config(name, file));
        let connections = Arc::new(AtomicUsize::new(0));

        let counter = Arc::clone(&connections);
        std::thread::spawn(move || {
            // To serve many addresses of loopback, it must listen on all interfaces.
            let is_local = |stream: &TcpStream| stream.peer_addr().is_ok_and(|peer| peer.ip().is_loopback());
            for stream in listener.incoming().flatten().filter(is_local) {
                counter.fetch_add(1, Ordering::SeqCst);
                match self.renewable.as_deref().map(read_tls_config).or_else(|| tls.clone()) {
                    Some(tls) => self.answer(StreamOwned::new(ServerConnection::new(tls).unwrap(), stream)),
                    None => self.answer(stream),
                }
            }
        });
        (address, connections)
    }

    fn answer(&self, mut stream: impl Read + Write) {
        let lines = BufReader::new(&mut stream).lines().map_while(Result::ok);
        let request: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let Some(path) = request.first().and_then(|line| line.split(' ').nth(1)) else { return };

        let is_allowed = self.required_header.as_ref().is_none_or(|header| request.contains(header));
        let (head, body) = match &self.content {
            _ if !is_allowed => ("401 Unauthorized", String::new()),
            Content::Fixed { head, body } => (head.as_str(), body.clone()),
            Content::Files(_) if path.ends_with('/') => ("200 OK", String::new()),
            Content::Files(root) => match std::fs::read_to_string(root.join(path.trim_start_matches('/'))) {
                Ok(body) => ("200 OK", body),
                Err(_) => ("404 Not Found", String::new()),
            },
        };

        let answer = format!("HTTP/1.1 {head}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        let _client_may_be_gone = stream.write_all(answer.as_bytes());
    }
}

fn tls_config(name: &str, certificate_file: &Path) -> Arc<ServerConfig> {
    let certified = rcgen::generate_simple_self_signed(vec![name.into()]).unwrap();
    std::fs::write(certificate_file, certified.cert.pem()).unwrap();

    let key = PrivatePkcs8KeyDer::from(certified.signing_key.serialize_der());
    server_config(certified.cert.der().clone(), key.into())
}

fn read_tls_config(file: &Path) -> Arc<ServerConfig> {
    let pem = std::fs::read(file).unwrap();
    server_config(CertificateDer::from_pem_slice(&pem).unwrap(), PrivateKeyDer::from_pem_slice(&pem).unwrap())
}

fn server_config(certificate: CertificateDer<'static>, key: PrivateKeyDer<'static>) -> Arc<ServerConfig> {
    let config = ServerConfig::builder_with_provider(net::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .unwrap();
    Arc::new(config)
}

/// It runs until the tests end, so that no other program gets its port while a super still checks it.
pub struct WebServer {
    pub address: SocketAddr,
    process: &'static Mutex<Process>,
}

impl WebServer {
    /// `head` is the status, such as `200 OK`, with any further headers.
    pub fn start(ip: Ipv4Addr, head: &str) -> Self {
        Self::with_body(ip, head, "")
    }

    pub fn with_body(ip: Ipv4Addr, head: &str, body: &str) -> Self {
        Website::fixed(head, body).start(ip)
    }

    pub fn connections(&self) -> usize {
        let mut process = self.process.lock();
        process.type_line("");
        process.read_line().unwrap().parse().unwrap()
    }
}

/// The server's process. It answers the first line of its input with its address, and each further line with the count
/// of connections. The input ends with the test program, even if that is killed.
pub fn run_web_server() {
    let mut lines = std::io::stdin().lines().map(Result::unwrap);
    let (ip, website): (Ipv4Addr, Website) = serde_json::from_str(&lines.next().unwrap()).unwrap();
    let (address, connections) = website.start_thread(ip);

    let mut output = std::io::stdout();
    writeln!(output, "{address}").unwrap();
    for _ in lines {
        writeln!(output, "{}", connections.load(Ordering::SeqCst)).unwrap();
    }
}
