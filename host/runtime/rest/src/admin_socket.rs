//! Serves the routes to operators, over a Unix socket in the data folder.

use std::future::Future;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::{Extension, Router};
use local::files::SOCKET_FILE;
use net::listen::CLOSE_WITHIN;
use net::listen::http::serve_http_connection;
use net::listen::http_gate::HttpLimits;
use tokio::net::UnixListener;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::access::OperatorAuth;

/// Maximum bytes of a socket's path that all systems support, without the terminating zero byte.
const PATH_BYTES: usize = 103;
/// Maximum number of connections over the socket. They all count as one client.
const CONNECTIONS: usize = 64;
/// No connection is displaced here, so idle ones must not keep an operator out for long.
const LIMITS: HttpLimits = HttpLimits { idle_timeout: HttpLimits::REST.first_request_timeout, ..HttpLimits::REST };

/// Time between two checks whether the socket's file still exists.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Why the admin socket could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum SocketError {
    /// The path is too long for a socket.
    #[error(
        "the path of the admin socket {path} has {bytes} bytes, but the limit is {PATH_BYTES}; use a shorter node.data_dir"
    )]
    TooLong {
        path: PathBuf,
        /// Its length.
        bytes: usize,
    },
    /// Another kind of file has the socket's name.
    #[error("{path} is not a socket; move it away")]
    NotASocket { path: PathBuf },
    /// Another process serves the socket.
    #[error("this node is running already{}, and serves {path}; stop it first, or use another node.data_dir",
        process.map(|id| format!(" as process {id}")).unwrap_or_default())]
    InUse { path: PathBuf, process: Option<i32> },
    /// The socket cannot be created.
    #[error("the admin socket {path} cannot be created")]
    Io {
        path: PathBuf,
        /// The error of the system.
        #[source]
        source: io::Error,
    },
}

/// Fails if a process serves the admin socket of a data folder.
pub fn check_unused(data_dir: &Path) -> Result<(), SocketError> {
    let path = data_dir.join(SOCKET_FILE);
    let Ok(socket) = std::os::unix::net::UnixStream::connect(&path) else { return Ok(()) };
    Err(SocketError::InUse { path, process: serving_process(socket) })
}

/// `None` outside of a runtime, and for a process in another container.
fn serving_process(socket: std::os::unix::net::UnixStream) -> Option<i32> {
    tokio::runtime::Handle::try_current().ok()?;
    socket.set_nonblocking(true).ok()?;
    tokio::net::UnixStream::from_std(socket).ok()?.peer_cred().ok()?.pid().filter(|id| *id > 0)
}

/// Fails if the path of a data folder is too long for its admin socket.
pub fn check_length(data_dir: &Path) -> Result<(), SocketError> {
    let path = data_dir.join(SOCKET_FILE);
    let bytes = path.as_os_str().as_bytes().len();
    if bytes > PATH_BYTES { Err(SocketError::TooLong { path, bytes }) } else { Ok(()) }
}

/// Creates the admin socket of a data folder, with mode 0600. A socket that an earlier run left is replaced.
pub fn bind_socket(data_dir: &Path) -> Result<AdminSocket, SocketError> {
    Ok(AdminSocket { listener: listen(data_dir)?, path: data_dir.join(SOCKET_FILE) })
}

fn listen(data_dir: &Path) -> Result<UnixListener, SocketError> {
    check_unused(data_dir)?;
    check_length(data_dir)?;

    let path = data_dir.join(SOCKET_FILE);
    let failed = |source| SocketError::Io { path: path.clone(), source };
    match std::fs::symlink_metadata(&path) {
        Ok(metadata) if !metadata.file_type().is_socket() => return Err(SocketError::NotASocket { path }),
        Ok(_) => std::fs::remove_file(&path).map_err(failed)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(failed(error)),
    }

    // The socket gets its final name only after its mode is set. Otherwise, other users could connect in between. If
    // the temporary name is too long for a socket, the final name is used from the start.
    let temporary = data_dir.join(format!("{SOCKET_FILE}~"));
    let temporary = if temporary.as_os_str().as_bytes().len() > PATH_BYTES { path.clone() } else { temporary };
    if temporary != path && temporary.exists() {
        std::fs::remove_file(&temporary).map_err(failed)?;
    }

    let listener = UnixListener::bind(&temporary).map_err(failed)?;
    std::fs::set_permissions(&temporary, std::fs::Permissions::from_mode(0o600)).map_err(failed)?;
    if temporary != path {
        std::fs::rename(&temporary, &path).map_err(failed)?;
    }

    Ok(listener)
}

/// Waits until the socket's file is missing in a private folder, and returns that folder. It creates no folder, which
/// could hide a disk that is not mounted, or take the place of a folder that an operator wants to move back.
async fn wait_until_deleted(socket: PathBuf) -> PathBuf {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let socket = socket.clone();
        if let Ok(Some(folder)) = tokio::task::spawn_blocking(move || folder_without(&socket)).await {
            return folder;
        }
    }
}

fn folder_without(socket: &Path) -> Option<PathBuf> {
    let is_missing = matches!(socket.try_exists(), Ok(false));
    let is_private = |folder: &&Path| folder.metadata().is_ok_and(|it| it.permissions().mode() & 0o077 == 0);
    socket.parent().filter(|_| is_missing).filter(is_private).map(Path::to_path_buf)
}

/// An admin socket that is ready to be served.
#[derive(Debug)]
pub struct AdminSocket {
    listener: UnixListener,
    path: PathBuf,
}

impl AdminSocket {
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Serves the routes to operators until `stop`, then removes the socket's file.
    pub fn serve(self, router: Router, stop: CancellationToken) -> impl Future<Output = ()> + Send {
        let router = router.layer(Extension(OperatorAuth::Socket));
        async move { self.accept(router, stop).await }
    }

    async fn accept(mut self, router: Router, stop: CancellationToken) {
        let capacity = Arc::new(Semaphore::new(CONNECTIONS));
        let mut connections = tokio::task::JoinSet::new();

        loop {
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                Some(_ended) = connections.join_next() => {}
                // The admin token is in the same folder, so an operator could otherwise not rescue a super's data.
                folder = wait_until_deleted(self.path.clone()) => match listen(&folder) {
                    Ok(listener) => {
                        tracing::warn!(file = %self.path.display(), "the admin socket was deleted; created it again");
                        self.listener = listener;
                    }
                    Err(error) => tracing::debug!(%error, "cannot create the admin socket again"),
                },
                accepted = self.listener.accept() => match accepted {
                    Ok((socket, _)) => {
                        let Ok(permit) = Arc::clone(&capacity).try_acquire_owned() else { continue };
                        let router = router.clone();
                        let stop = stop.clone();
                        connections.spawn(async move {
                            serve_http_connection(socket, router, &LIMITS, stop).await;
                            drop(permit);
                        });
                    }
                    Err(error) => {
                        tracing::debug!(%error, "cannot accept a connection on the admin socket");
                        tokio::time::sleep(Duration::from_millis(50)).await;
                    }
                },
            }
        }

        let all_closed = async { while connections.join_next().await.is_some() {} };
        let _timed_out = tokio::time::timeout(CLOSE_WITHIN, all_closed).await;
    }
}

impl Drop for AdminSocket {
    fn drop(&mut self) {
        // If this fails, the next start replaces the file.
        let _removed = std::fs::remove_file(&self.path);
    }
}
