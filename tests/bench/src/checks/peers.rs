//! The service that is checked, nginx, and the peer of the comparison, Prometheus's blackbox exporter.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use http_body_util::BodyExt as _;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use test_cluster::kit::{Process, find_program, free_address};
use tokio::sync::Mutex;

use super::PATH;
use crate::clients::run_clients;
use crate::followers::own_address;
use crate::process::cpu_seconds;

/// Connections on which the exporter is asked for probes. Like those of Prometheus, they stay open.
const CLIENTS: usize = 8;
/// The certificate of nginx is valid for all names in this domain.
pub(crate) const DOMAIN: &str = "bench.test";

/// The programs nginx and the exporter. If one is missing, this prints that `what` was not measured; in CI it fails.
pub(crate) fn find_peers(what: &str) -> Result<Option<(PathBuf, PathBuf)>> {
    let peers = find_program(&["nginx"]).zip(find_program(&["prometheus-blackbox-exporter"]));
    if peers.is_none() {
        ensure!(std::env::var_os("CI").is_none(), "nginx or prometheus-blackbox-exporter is missing, and CI is set");
        eprintln!("SKIPPED: {what} were not measured: .ci/install provides nginx and prometheus-blackbox-exporter");
    }
    Ok(peers)
}

/// Makes a program trust only the authority of nginx's certificate.
pub(crate) fn trust_nginx<'a>(command: &'a mut Command, dir: &Path) -> &'a mut Command {
    command.env("SSL_CERT_FILE", dir.join("authority.pem")).env_remove("SSL_CERT_DIR")
}

/// Starts a server, and waits until it listens.
fn start_server(name: &str, command: &mut Command, address: SocketAddr) -> Result<Process> {
    let mut process = Process::try_spawn(name, command.stdin(Stdio::null()))?;
    process.wait_until(&format!("{name} to listen"), || TcpStream::connect(address).is_ok())?;
    Ok(process)
}

/// Starts one process of nginx with the directives of a `server`, which listens on `address`.
pub(crate) fn start_nginx(
    program: &Path,
    dir: &Path,
    connections: u32,
    server: &str,
    address: SocketAddr,
) -> Result<Process> {
    let folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path .;"));
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; events {{ worker_connections {connections}; }}\n\
         http {{ access_log off; {}\nserver {{ {server} }} }}",
        folders.join(" ")
    );
    fs::write(dir.join("nginx.conf"), config)?;
    start_server("nginx", Command::new(program).args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(dir), address)
}

/// Serves the time of its start, below every path. The port of `http` is also open at the own address of each member.
pub(crate) struct Nginx {
    pub(crate) http: SocketAddr,
    pub(crate) https: SocketAddr,
    _process: Process,
}

impl Nginx {
    pub(crate) fn start(program: &Path, dir: &Path, followers: u32) -> Result<Self> {
        let (http, https) = (free_address(), free_address());
        let mut authority = CertificateParams::new(Vec::new())?;
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        authority.distinguished_name.push(DnType::CommonName, "bench");

        // The curve decides what a check costs, so it must not follow the library's default.
        let new_key = || KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256);
        let authority = CertifiedIssuer::self_signed(authority, new_key()?)?;
        let key = new_key()?;
        let names = [https.ip().to_string(), format!("*.{DOMAIN}")];
        let certificate = CertificateParams::new(names)?.signed_by(&key, &authority)?;
        fs::write(dir.join("authority.pem"), authority.pem())?;
        fs::write(dir.join("nginx.pem"), certificate.pem() + &key.serialize_pem())?;

        // A wildcard would also open the port to other machines.
        let own: String = (0..followers).map(|at| format!("listen {}:{};\n", own_address(at), http.port())).collect();
        let (connections, now) = (followers + 4_096, net::cluster_time::system_time_ms() / 1_000);
        ensure!(
            net::listen::raise_descriptor_limit() > connections.into(),
            "too few file descriptors: raise `ulimit -n`"
        );
        let server = format!(
            "{own} listen {http} backlog=4096; listen {https} ssl backlog=4096;\n\
             ssl_certificate nginx.pem; ssl_certificate_key nginx.pem; ssl_protocols TLSv1.3;\n\
             location ~ {PATH}$ {{ return 200 {now}; }}"
        );
        Ok(Self { http, https, _process: start_nginx(program, dir, connections, &server, https)? })
    }
}

pub(crate) struct Exporter {
    address: SocketAddr,
    process: Process,
}

impl Exporter {
    pub(crate) fn start(program: &Path, dir: &Path) -> Result<Self> {
        let (address, config) = (free_address(), dir.join("blackbox.yml"));
        // The exporter cannot compute an age, so it only looks for a number.
        let http =
            "{preferred_ip_protocol: ip4, follow_redirects: false, fail_if_body_not_matches_regexp: ['^[0-9]+$']}";
        fs::write(&config, format!("modules: {{http_2xx: {{prober: http, http: {http}}}}}"))?;
        let mut command = Command::new(program);
        command
            .arg("--config.file")
            .arg(config)
            .args([&format!("--web.listen-address={address}"), "--log.level=error"]);
        Ok(Self { address, process: start_server("the exporter", trust_nginx(&mut command, dir), address)? })
    }

    /// Has the URLs probed in turn, as fast as possible. Returns the exporter's processor time per probe.
    pub(crate) fn probe(&self, urls: &[String], time: Duration) -> Result<Duration> {
        let address = self.address;
        let routes: Arc<[String]> = urls.iter().map(|url| format!("/probe?target={url}")).collect();
        let cpu = || cpu_seconds(&Path::new("/proc").join(self.process.id().to_string()));
        let before = cpu()?;
        let probes = tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let mut senders = Vec::new();
            for _ in 0..CLIENTS {
                let stream = tokio::net::TcpStream::connect(address).await?;
                let (sender, connection) = http1::handshake::<_, String>(TokioIo::new(stream)).await?;
                tokio::spawn(connection);
                senders.push(Mutex::new(sender));
            }
            let senders = Arc::new(senders);
            let probe = move |number: usize| {
                let (senders, routes) = (Arc::clone(&senders), Arc::clone(&routes));
                async move {
                    let mut sender = senders.get(number % CLIENTS).context("no connection")?.lock().await;
                    let route = routes.get(number % routes.len()).context("no URL")?;
                    let request = hyper::Request::get(route).header("host", address.to_string()).body(String::new())?;
                    sender.ready().await?;
                    let metrics = sender.send_request(request).await?.into_body().collect().await?.to_bytes();
                    let metrics = String::from_utf8_lossy(&metrics);
                    ensure!(metrics.contains("\nprobe_success 1"), "a probe of the exporter failed:\n{metrics}");
                    Ok(())
                }
            };
            run_clients(CLIENTS, time, probe).await
        })?;
        Ok(Duration::from_secs_f64((cpu()? - before) / probes.times.count().max(1) as f64))
    }
}
