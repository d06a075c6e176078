//! `join`: sets up a node from a token, and runs it.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use api::text::{format_utc, node_page};
use clap::Args;
use config;
use config::{Config, PeerAddress, Role};
use follower::role::messages::explain_admission;
use kernel::model::access::Applicant;
use kernel::model::members::AdmissionError;
use kernel::{NodeId, ProtocolVersion};
use local::{data_dir, files};
use net::dial::host_port;
use net::joining::applicant::token_file;
use net::joining::client::{Description, SetupClient, SetupError};
use net::joining::token::{JoinToken, TOKEN_BYTES, TokenError, read_invitation};
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use server::gitignore;

use super::init::{NewNode, NodeOptions, folder_name, print_files};
use super::{machine, run};
use crate::block_on;
use crate::client::printable;
use crate::failure::Failure;
use crate::files::{read_text, write_failure};
use crate::options::connection::local_address;
use crate::options::logs::Logs;
use crate::options::output::OutputOptions;
use crate::program::Program;
use crate::records::budget;
use crate::text::note;

pub(super) const TOKEN_VARIABLE: &str = "PINGWARD_JOIN_TOKEN";
const TOKEN_HINT: &str = "ask the cluster's operator for a token from `pingward token create`";

/// Join a cluster with a token from its operator, and run the node
///
/// The token names the role, the cluster and its supers. The command checks it with a super, chooses free ports, writes
/// DIR/node.toml, DIR/node.key and DIR/.gitignore, and continues as `pingward run`, without the token. A super or a
/// validator is added to the cluster as soon as the supers can reach it. A follower's token may contain an invitation,
/// which a closed network requires.
///
/// If the folder has a config already, that node runs with its config. It needs the token only the first time. So a
/// container can use this command at each start. A new token leads the node to supers that have moved.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward join TOKEN --dir my-node
  pingward join TOKEN --dir my-mirror --service-port 80 --service-path /debian
  pingward join --from-file token.txt --advertise ward.example.org:7201 --no-run")]
pub struct Join {
    /// The token from the cluster's operator
    #[arg(env = TOKEN_VARIABLE, hide_env_values = true)]
    token: Option<String>,
    /// Read the token from a file
    #[arg(long, value_name = "FILE|-")]
    from_file: Option<PathBuf>,
    /// Only write the files; the node joins when `pingward run` or a service starts it
    #[arg(long)]
    no_run: bool,
    #[command(flatten)]
    node: NodeOptions,
    #[command(flatten)]
    logs: Logs,
    #[command(flatten)]
    output: OutputOptions,
}

impl Join {
    pub fn run(self, program: &Program) -> Result<(), Failure> {
        let file = self.node.dir.join("node.toml");
        let ignored = differing_keys(&file, &self.node);
        if self.token.is_some() && self.from_file.is_some() {
            note("note: ignoring TOKEN and PINGWARD_JOIN_TOKEN, because --from-file names the token");
        }

        let parsed = self.read_token().map(|text| text.parse::<JoinToken>());
        let is_damaged = matches!(parsed, Ok(Err(TokenError::Damaged)));
        let config = match parsed.and_then(|token| token.map_err(token_failure)) {
            Ok(token) => {
                program.require_role(token.role)?;
                if file.exists() {
                    block_on(continue_node(&file, &token, !self.no_run))?
                } else {
                    block_on(create_node(self.node, &token))?
                }
            }
            // Storing the token is the only work of `--no-run`. A container's node must start in any case.
            Err(failure) if is_damaged && self.no_run => return Err(failure),
            Err(failure) => {
                let config = continue_without_token(&file, failure)?;
                program.require_role(config.role)?;
                config
            }
        };

        if !ignored.is_empty() {
            note(&format!("note: ignoring the options for {}; edit {} instead", ignored.join(", "), file.display()));
        }
        if config.role == Role::Follower {
            note(&budget::announcement(&config));
        }

        if !self.no_run {
            return Err(run::replace_process(&file, &self.logs, self.output.output));
        }

        let printed = print_files(&config, self.output);
        note(&format!("start it: {}", super::init::start_command(&file)));
        printed
    }

    fn read_token(&self) -> Result<String, Failure> {
        match (&self.from_file, &self.token) {
            (Some(file), _) => read_text(file, "the token", TOKEN_BYTES, TOKEN_HINT),
            (None, Some(text)) => Ok(text.clone()),
            (None, None) => Err(Failure::usage("give the TOKEN, or name its file with --from-file", TOKEN_HINT)),
        }
    }
}

fn token_failure(error: TokenError) -> Failure {
    Failure::usage(error.to_string(), "copy the whole line that `pingward token create` has printed")
}

/// The keys of an existing config that the options would change. Loading the config reports a file that is invalid.
fn differing_keys(file: &Path, options: &NodeOptions) -> Vec<String> {
    let table =
        config::input::read_text(file, config::FILE_BYTES).ok().and_then(|text| text.parse::<toml::Table>().ok());
    table.map(|table| options.differing_keys(&table)).unwrap_or_default()
}

/// Writes the files of a new node. A token that does not work leaves no files.
async fn create_node(mut options: NodeOptions, token: &JoinToken) -> Result<Config, Failure> {
    let existing = NodeKey::load(&options.dir.join("node.key"));
    let key = existing.or_else(|_| NodeKey::generate()).map_err(anyhow::Error::new)?;
    let invitation = if token.role == Role::Follower { token.secret.as_slice() } else { &[] };
    let (mut client, description) = machine::first_answer(&key, &token.supers, invitation).await.map_err(|error| {
        let message = format!("no super of `{}` answers: {}", token.cluster.id, printable(&error.to_string()));
        Failure::new(message, "check this machine's network; if the supers have moved, ask for a new token")
    })?;

    check_cluster(token, &description)?;
    let not_admitted = if token.role == Role::Follower { description.not_admitted } else { None };
    if let Some(refusal) = not_admitted {
        check_admission(refusal)?;
    }

    let seen = description.seen_as.ip();
    complete_options(&mut options, token.role, seen);
    let supers = description.supers.iter().map(ToString::to_string).collect();
    let new = NewNode { role: token.role, cluster: token.cluster.id.clone(), supers, own_ip: Some(seen), options };
    let config = new.config()?;
    check_permit(&mut client, &config, &key, token).await?;

    // The config comes last: after an interruption, the command then starts from the beginning.
    new.write_key()?;
    store_token(&config, token)?;
    if token.role == Role::Follower {
        let known = KnownPeers::open(&config.data_dir).map_err(anyhow::Error::new)?;
        known.learn_url(client.key, description.public_url.as_deref());
    }
    new.write_config()?;

    let scheme = if config.tls.is_some() { "https" } else { "http" };
    let console = format!("{scheme}://{}", local_address(config.rest));
    note(&format!("joining `{}` as the {} {}; its console is at {console}", token.cluster.id, token.role, config.name));
    if token.role == Role::Follower
        && let Some(url) = &description.public_url
    {
        let key = NodeKey::load(&config.key_file).map_err(anyhow::Error::new)?.id();
        note(&format!("its page on a super: {}", node_page(url, &key.to_string())));
    }
    if let Some(warning) = machine::assess_link(&config, &key, &mut client, &description).await {
        note(&format!("warning: {warning}"));
    }

    note(&format!("back up {}: the cluster knows this node only by that key", config.key_file.display()));
    if not_admitted.is_some() {
        let key = NodeKey::load(&config.key_file).map_err(anyhow::Error::new)?.id();
        note(&format!(
            "warning: this network admits only invited nodes, and the token has no invitation. The node waits until the \
             operator runs: pingward nodes admit {key}"
        ));
    }
    Ok(config)
}

/// Chooses the name and the ports that the options leave open. A super sees this machine at the address `seen`.
fn complete_options(options: &mut NodeOptions, role: Role, seen: IpAddr) {
    let own_name = folder_name(&options.dir).filter(|name| name != role.name());
    options.name = options.name.take().or(own_name).or_else(machine::host_name);

    let (port, rest_port) = match role {
        Role::Super => (7_001, 8_080),
        Role::Follower => (0, 8_081),
        Role::Validator => (7_201, 8_201),
        Role::Bootstrap => (7_301, 8_301),
    };
    let reserved = machine::ports_of_neighbours(&options.dir);
    options
        .rest
        .get_or_insert_with(|| machine::free_address(Ipv4Addr::LOCALHOST.into(), rest_port, &reserved).to_string());

    if role == Role::Follower {
        options.connect_port.get_or_insert(port);
    } else {
        let ip = machine::listen_ip(seen);
        let grpc = match &options.advertise {
            Some(advertised) => SocketAddr::new(ip, advertised.port),
            None => machine::free_address(ip, port, &reserved),
        };
        options.grpc.get_or_insert(grpc.to_string());
    }
}

/// A node without any invitation gets its files, because an operator can admit it only once it has a key.
fn check_admission(error: AdmissionError) -> Result<(), Failure> {
    let hint = match error {
        AdmissionError::NotInvited => return Ok(()),
        AdmissionError::UnknownInvitation | AdmissionError::UsedInvitation => {
            "ask the operator for a new one: `pingward token create follower --uses 1`"
        }
        AdmissionError::Expelled => "a new node needs a new key: name another folder with --dir DIR",
        AdmissionError::Replaced(_) => "put the new key file into the folder as node.key, and run this command again",
    };
    Err(Failure { code: Some(error.code().into()), ..Failure::new(explain_admission(error).what, hint) })
}

fn check_cluster(token: &JoinToken, description: &Description) -> Result<(), Failure> {
    if description.cluster.as_ref() != Some(&token.cluster) || description.supers.is_empty() {
        return Err(Failure::new("the cluster was restored or created again after this token was made", TOKEN_HINT));
    }
    if let Some(expires_ms) = token.expires_ms.filter(|expires_ms| *expires_ms <= description.time_ms) {
        return Err(Failure::new(format!("the token expired at {}", format_utc(expires_ms)), TOKEN_HINT));
    }

    match description.accept_versions.as_ref().filter(|range| !range.accepts(ProtocolVersion::OURS)) {
        None => Ok(()),
        Some(range) => Err(Failure::new(
            format!("this program speaks protocol {}, but the cluster accepts {range}", ProtocolVersion::OURS),
            format!("install the release of the supers, {}", printable(&description.release)),
        )),
    }
}

async fn check_permit(
    client: &mut SetupClient,
    config: &Config,
    key: &NodeKey,
    token: &JoinToken,
) -> Result<(), Failure> {
    let Some(role) = token.role.trusted() else { return Ok(()) };
    let address = config.advertise.as_ref().map_or_else(|| config.grpc.to_string(), ToString::to_string);
    let applicant = Applicant { node: key.id(), role, name: config.name.clone(), address };
    client.check(&config.cluster_id, &applicant, &token.secret).await.map_err(|error| {
        let hint = if matches!(error, SetupError::Refused(_)) { TOKEN_HINT } else { "retry; the token is not used up" };
        Failure::new(printable(&error.to_string()), hint)
    })
}

/// Gives the token to a node that exists. This also succeeds while the supers are down, so that the node starts.
async fn continue_node(file: &Path, token: &JoinToken, will_run: bool) -> Result<Config, Failure> {
    let config = config::load(file, &config::environment())?;
    let mismatch = |message: String| {
        Err(Failure::new(message, "name another folder with --dir DIR").at(file.display().to_string()))
    };
    if (config.role, &config.cluster_id) != (token.role, &token.cluster.id) {
        let role = config.role;
        let cluster = &config.cluster_id;
        return mismatch(format!(
            "this is a {role} of `{cluster}`, but the token is for a {} of `{}`",
            token.role, token.cluster.id
        ));
    }

    update_gitignore(&config);

    // A node deletes its token when the cluster has accepted it.
    let has_joined = data_dir::has_node_data(&config.data_dir)
        && token_file(&config.data_dir).try_exists().is_ok_and(|waits| !waits);
    let has_moved = change_cluster(&config, token).await?;

    // A container stores its token at each start, and must answer pings with a full disk too.
    let unless_dispensable = |stored: anyhow::Result<()>| match stored {
        Err(error) if has_joined && will_run => {
            note(&format!("warning: starting without the token, which cannot be stored: {error:#}"));
            Ok(())
        }
        stored => stored,
    };

    let known = KnownPeers::read_only(&config.data_dir);
    let is_own_cluster = config.role != Role::Super && known.cluster().as_ref() == Some(&token.cluster);
    // Without a pinned key, the secret could reach a stranger, or an empty super could create a cluster of its own.
    // A move has pinned the keys of the token's supers, and so has the first contact of a follower that they refused.
    let is_confirmed =
        |key: &NodeId| config.role == Role::Follower && token.supers.iter().any(|to| to.key == Some(*key));
    let pinned = |address: &PeerAddress| known.key(&host_port(address)).filter(|key| has_moved || is_confirmed(key));
    let mut keys: Vec<_> = config.supers.iter().map(|address| address.key.or_else(|| pinned(address))).collect();
    if config.role != Role::Super {
        keys.extend(known.listed_keys().into_iter().map(Some));
    }
    let knows_supers = is_own_cluster || token.supers.iter().any(|address| keys.contains(&address.key));

    if keys.contains(&None) || !knows_supers {
        if is_own_cluster {
            unless_dispensable(store_supers(&config, token))?;
            if token.secret.is_empty() {
                return Ok(config);
            }
        }

        let supers: Vec<_> = token.supers.iter().map(ToString::to_string).collect();
        if has_joined && !has_moved {
            let ignored = if is_own_cluster { "the token's secret" } else { "the token" };
            note(&format!(
                "note: ignoring {ignored}: this node has run before, and its config names other supers or lacks their \
                 keys; to use it, write in [cluster]: supers = {supers:?}"
            ));
            return Ok(config);
        }

        let hint = format!("name another folder with --dir DIR, or write in [cluster]: supers = {supers:?}");
        return Err(Failure::new("this config does not name the token's supers with their keys", hint)
            .at(file.display().to_string()));
    }

    let (_, is_new_key) =
        NodeKey::load_or_create_for(&config.key_file, &config.data_dir).map_err(anyhow::Error::new)?;
    if is_new_key {
        note(&format!(
            "note: created {}, so this is a new node; to move a node instead, copy its key over that file",
            config.key_file.display()
        ));
    }

    unless_dispensable(store_token(&config, token).and_then(|()| store_supers(&config, token)))?;
    if token.secret.is_empty() {
        remove_refused_invitation(&config).await?;
    }

    note(&format!("using the existing {}; to change the node, edit that file", file.display()));
    if has_joined && token.role == Role::Follower && !token.secret.is_empty() {
        note(
            "note: an invitation's class, owner key and endpoint apply only to a new node. If this node has joined \
             already, they are ignored: set the owner key with `pingward owner set`, and ask the operator for the others",
        );
    }
    Ok(config)
}

/// Moves a node to the token's incarnation, if it belongs to another one. Returns whether it has moved. A container
/// repeats its first token at each start, so a super must confirm that the token is current.
async fn change_cluster(config: &Config, token: &JoinToken) -> Result<bool, Failure> {
    let stored = KnownPeers::read_only(&config.data_dir).cluster();
    // A super has the cluster in its state.
    let Some(own) = stored.filter(|own| *own != token.cluster && config.role != Role::Super) else { return Ok(false) };

    let known = KnownPeers::open(&config.data_dir).map_err(anyhow::Error::new)?;
    known.set_configured(&config.supers);
    let mut supers = token.supers.clone();
    if known.is_earlier(&token.cluster) {
        // A removed super may still run the incarnation that this node has left.
        let current = known.restore_signers();
        supers.retain(|to| to.key.is_some_and(|key| current.contains(&key)));
    }

    let Some(description) = describe(&supers, &[]).await?.filter(|found| check_cluster(token, found).is_ok()) else {
        note(&format!(
            "note: this node stays in {own}: no super confirms that the token for {} is current",
            token.cluster
        ));
        return Ok(false);
    };

    let mut listed = description.supers;
    // The token's addresses may be the only ones that work from this machine.
    supers.retain(|to| !listed.contains(to) && listed.iter().any(|other| other.key == to.key));
    listed.extend(supers);
    known.join_cluster(&token.cluster, &listed).map_err(anyhow::Error::new)?;
    note(&format!("this node moves from {own} to {}; if it is running, restart it", token.cluster));
    if config.data_dir.join(files::RECORDS_FILE).exists() {
        note(&format!(
            "note: it keeps its records. If the new cluster was not restored from the old one, they do not verify with its \
             keys: stop the node, and move `records*` out of {}",
            config.data_dir.display()
        ));
    }
    Ok(true)
}

/// Deletes a stored invitation that the supers refuse. A valid one stays, because a container may repeat a public token
/// after its owner has added the invitation.
async fn remove_refused_invitation(config: &Config) -> Result<(), Failure> {
    let file = token_file(&config.data_dir);
    let Some(invitation) = read_invitation(&file, &config.cluster_id) else { return Ok(()) };
    let known = KnownPeers::read_only(&config.data_dir);
    known.set_configured(&config.supers);

    let refusal = describe(&known.supers(), &invitation).await?.and_then(|found| found.not_admitted);
    if matches!(refusal, Some(AdmissionError::UnknownInvitation | AdmissionError::UsedInvitation)) {
        std::fs::remove_file(&file).map_err(|error| write_failure(&file, &error))?;
        note("note: the token replaces the stored invitation, which is no longer valid");
    }
    Ok(())
}

/// The description from the first super that answers; `None` if none does. It is asked with a new key, so that the
/// answer does not depend on this node's membership.
async fn describe(supers: &[PeerAddress], invitation: &[u8]) -> Result<Option<Description>, Failure> {
    if supers.is_empty() {
        return Ok(None);
    }
    let key = NodeKey::generate().map_err(anyhow::Error::new)?;
    Ok(machine::first_answer(&key, supers, invitation).await.ok().map(|(_, description)| description))
}

/// The config of a node that got its token earlier. Its owner may have deleted the token since, as one should with a used
/// secret. For any other folder, the result is the token's `failure`.
fn continue_without_token(file: &Path, failure: Failure) -> Result<Config, Failure> {
    if !file.exists() {
        return Err(failure);
    }

    let config = config::load(file, &config::environment())?;
    if !data_dir::has_node_data(&config.data_dir) && !token_file(&config.data_dir).exists() {
        return Err(failure);
    }

    update_gitignore(&config);
    note(&format!("note: no usable token ({}); using the existing {}", failure.message, file.display()));
    Ok(config)
}

/// An existing node must start in any case, also with a full disk or from a folder that a container mounts read-only.
fn update_gitignore(config: &Config) {
    let text = config::input::read_text(&config.file, config::FILE_BYTES);
    if let Err(error) = text.and_then(|text| gitignore::write(config, &text))
        && error.kind() != ErrorKind::ReadOnlyFilesystem
    {
        let file = gitignore::path_of(config);
        note(&format!("warning: cannot write {}, so keep this folder out of Git: {error}", file.display()));
    }
}

fn store_token(config: &Config, token: &JoinToken) -> anyhow::Result<()> {
    data_dir::create_data_dir(&config.data_dir)?;
    let known = KnownPeers::open(&config.data_dir)?;

    // A node that knows its cluster may have followed it through a restore. A super has the cluster in its state.
    if known.cluster().is_none() && config.role != Role::Super {
        known.pin_cluster(&token.cluster)?;
    }

    if !token.secret.is_empty() {
        files::replace_file(&token_file(&config.data_dir), format!("{token}\n").as_bytes())?;
    }
    Ok(())
}

/// Lets a node of the token's incarnation dial the token's supers. A super has their addresses in its state.
fn store_supers(config: &Config, token: &JoinToken) -> anyhow::Result<()> {
    let known = KnownPeers::open(&config.data_dir)?;
    if config.role == Role::Super || known.cluster().as_ref() != Some(&token.cluster) {
        return Ok(());
    }

    known.set_configured(&config.supers);
    let added: Vec<String> = known.add_token_supers(&token.supers)?.iter().map(host_port).collect();
    if !added.is_empty() {
        let addresses = printable(&added.join(", "));
        note(&format!("this node will also look for its supers at {addresses}; if it is running, restart it"));
    }
    Ok(())
}
