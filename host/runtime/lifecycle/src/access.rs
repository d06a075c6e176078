//! The secrets of the REST address, which a reload reads again: the admin token and the TLS certificate.

use std::time::Duration;

use config::{Config, Role};
use net::listen::certificate::{Certificate, CertificateError, ServedCertificate};
use rest::access::{AdminAuth, TokenError};

const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);

/// Clones share the secrets.
#[derive(Clone, Debug)]
pub(crate) struct Access {
    pub(crate) admin: AdminAuth,
    pub(crate) certificate: Option<ServedCertificate>,
    has_folder: bool,
    /// The admin token of a node without a data folder.
    given_token: Option<String>,
}

impl Access {
    /// Loads the certificate. No admin token is accepted until [`Self::load_token`].
    pub(crate) fn open(
        config: &Config,
        has_folder: bool,
        given_token: Option<String>,
    ) -> Result<Self, CertificateError> {
        let certificate = config.tls.as_ref().map(Certificate::load).transpose()?;
        Ok(Self {
            admin: AdminAuth::none(),
            certificate: certificate.map(ServedCertificate::new),
            has_folder,
            given_token,
        })
    }

    /// Loads or creates the admin token at the start.
    pub(crate) fn load_token(&self, config: &Config) -> Result<(), TokenError> {
        match self.read_token(config) {
            // Only a super is operated through its token. Any other node does its work without one.
            Err(error @ TokenError::Malformed { .. }) if config.role != Role::Super => {
                tracing::warn!(%error, "running without an admin token");
            }
            Err(TokenError::File { path, source }) if config.role == Role::Follower => {
                tracing::warn!(file = %path.display(), error = %source, "running without an admin token; check the disk");
            }
            token => {
                self.admin.replace(&token?);
            }
        }
        Ok(())
    }

    fn read_token(&self, config: &Config) -> Result<AdminAuth, TokenError> {
        match (config.admin_token, self.has_folder) {
            (false, _) => Ok(AdminAuth::none()),
            (true, true) => AdminAuth::load_or_create(&config.data_dir),
            (true, false) => Ok(self.given_token.as_deref().map_or_else(AdminAuth::none, AdminAuth::with_token)),
        }
    }

    /// Reads the files again, and logs what has changed. This blocks.
    pub(crate) fn reload(&self, config: &Config) {
        match self.read_token(config) {
            Ok(token) => match (self.admin.replace(&token), config.admin_token) {
                (false, _) => {}
                (true, true) => tracing::info!("loaded a new admin token"),
                (true, false) => tracing::info!("switched the admin token off"),
            },
            // The operator who changed the file may have wanted to end a stolen token. The admin socket remains.
            Err(error) => {
                self.admin.replace(&AdminAuth::none());
                tracing::error!(%error, "accepting no admin token until the next reload");
            }
        }

        let Some((served, files)) = self.certificate.as_ref().zip(config.tls.as_ref()) else { return };
        match served.reload(files) {
            Ok(true) => tracing::info!(file = %files.cert.display(), "loaded a new TLS certificate"),
            Ok(false) => {}
            Err(error) => tracing::error!(%error, "keeping the old TLS certificate"),
        }
    }
}

/// Logs when the end of a certificate comes near, and when it has passed.
pub(crate) async fn log_expiry(certificate: ServedCertificate) {
    let mut logged = None;
    loop {
        let warning = certificate.expiry_warning();
        if let Some(text) = &warning
            && warning != logged
        {
            tracing::warn!(hint = ServedCertificate::RENEW_HINT, "{text}");
        }

        logged = warning;
        tokio::time::sleep(EXPIRY_INTERVAL).await;
    }
}
