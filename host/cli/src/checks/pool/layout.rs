//! The options that decide the content of the file.

use api::checks::{AddressFamily, HOST, PoolView, URL, check_transport, dns_name, is_word, sends_name};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use commands::options::values::service_path;
use kernel::base::plain::changes_layout;
use kernel::model::checks::Transport;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum FileFormat {
    /// Lines to `include` in an `upstream`
    Nginx,
    /// A whole `backend`, for a further `-f FILE`
    Haproxy,
    /// A hosts file, for a DNS server such as dnsmasq; needs --name and --port
    Hosts,
    /// A mirror list: the URL of each node, with its own scheme, name and path
    Urls,
}

#[derive(Clone, Debug, Args)]
pub struct Layout {
    /// The program that reads the file
    #[arg(long, value_enum)]
    pub format: FileFormat,
    /// The line of each node in a mirror list, with {url} or {host} in it [default: {url}]
    #[arg(long, value_name = "TEMPLATE", value_parser = line, allow_hyphen_values = true)]
    pub line: Option<String>,
    /// From the selection. It applies here, so that the file can name the nodes of the other family.
    #[arg(skip)]
    pub family: Option<AddressFamily>,
    /// Take only nodes with this scheme; for nginx and hosts, the default is that of the check
    #[arg(long, value_parser = scheme(), ignore_case = true)]
    pub scheme: Option<Transport>,
    /// The path prefix that your balancer or clients request; nodes with another one are left out
    #[arg(long, value_name = "PREFIX", value_parser = service_path)]
    pub path: Option<String>,
    /// The DNS name that your balancer or clients ask for; nodes that have another one are left out
    #[arg(long, value_parser = dns_name, required_if_eq("format", "hosts"))]
    pub name: Option<String>,
    /// Also take nodes that were checked with another name, because they answer to yours too
    #[arg(long)]
    pub any_name: bool,
    /// Leave out nodes on other ports, because a hosts file cannot name a port
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..), required_if_eq("format", "hosts"))]
    pub port: Option<u16>,
    /// The name of HAProxy's backend [default: pool]
    #[arg(long, value_name = "NAME", value_parser = backend)]
    pub backend: Option<String>,
    /// The authorities with which HAProxy verifies nodes [default: the system's, from HAProxy 2.6 on]
    #[arg(long, value_name = "FILE", value_parser = ca_file)]
    pub ca_file: Option<String>,
}

impl Layout {
    /// The options that have no effect with this format, or with the transport of the pool's check.
    pub fn ignored_options(&self, pool: &PoolView) -> Vec<&'static str> {
        let transport = check_transport(pool);
        // Members of a TCP check can have TLS, which sends a name.
        let has_names =
            sends_name(transport) || pool.entries.iter().any(|entry| entry.scheme == Some(Transport::Tls.into()));

        let options = [
            ("--line", self.line.is_some() && self.format != FileFormat::Urls),
            ("--backend", self.backend.is_some() && self.format != FileFormat::Haproxy),
            ("--ca-file", self.ca_file.is_some() && self.format != FileFormat::Haproxy),
            ("--path", self.path.is_some() && !transport.is_http()),
            ("--name", self.name.is_some() && !has_names && self.format != FileFormat::Hosts),
            ("--any-name", self.any_name && (!has_names || self.format == FileFormat::Urls)),
        ];
        options.into_iter().filter_map(|(option, is_ignored)| is_ignored.then_some(option)).collect()
    }
}

fn scheme() -> impl TypedValueParser<Value = Transport> {
    PossibleValuesParser::new(Transport::NAMES)
        .try_map(|text| Transport::parse(&text.to_lowercase()).ok_or("unknown scheme"))
}

fn line(text: &str) -> Result<String, &'static str> {
    // apt separates a mirror from its options with a tab.
    if text.chars().any(|c| c != '\t' && changes_layout(c)) {
        Err("use one line without control characters")
    } else if !text.contains(URL) && !text.contains(HOST) {
        Err("the line needs {url} or {host}, as in 'Server = {url}$repo/os/$arch'")
    } else {
        Ok(text.into())
    }
}

fn backend(text: &str) -> Result<String, &'static str> {
    if is_word(text, b"-_.") { Ok(text.into()) } else { Err("use only letters, digits and `-_.`") }
}

fn ca_file(text: &str) -> Result<String, &'static str> {
    if is_word(text, b"-_./@") { Ok(text.into()) } else { Err("use a path with only letters, digits and `-_./@`") }
}
