//! Mutual TLS 1.3 between nodes, pinned to ed25519 keys. There is no CA: each node signs its own certificate, and its
//! public key is its identity.
//!
//! Invariant: after a handshake the peer has proven that it has the private key of its certificate.

use std::sync::Arc;

use kernel::NodeId;
use parking_lot::Mutex;
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, ClientConfig, CommonState, DigitallySignedStruct, DistinguishedName, Error, PeerIncompatible,
    ServerConfig, SignatureScheme,
};

use crate::keys::NodeKey;

/// SubjectPublicKeyInfo header of an ed25519 key; the 32 bytes of the key follow.
const SPKI: [u8; 12] = [0x30, 0x2a, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 0x21, 0];
/// The server name in every certificate and handshake; it is never checked.
const NAME: &str = "pingward.node";
const ALPN: &[u8] = b"h2";

/// Why TLS cannot be set up for a key.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// Creating the certificate failed.
    #[error("cannot create a certificate for the node's key: {0}")]
    Certificate(rcgen::Error),
    /// rustls rejected the configuration.
    #[error("cannot set up TLS: {0}")]
    Setup(Error),
}

/// The TLS settings of a server. It accepts every key that the peer proves; the kernel decides later which nodes may
/// join.
pub fn server_config(key: &NodeKey) -> Result<Arc<ServerConfig>, TlsError> {
    let (certificate, private) = certificate(key)?;
    let verifier = Arc::new(KeyVerifier::new(None));
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(TlsError::Setup)?
        .with_client_cert_verifier(verifier)
        .with_single_cert(vec![certificate], private)
        .map_err(TlsError::Setup)?;

    config.alpn_protocols = vec![ALPN.to_vec()];
    // Connections last long, so tickets for resumption would only cost memory.
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// Like [`server_config`], but prefers a [direct connection](crate::frames) if the peer offers one.
pub fn super_config(key: &NodeKey) -> Result<Arc<ServerConfig>, TlsError> {
    let mut config = server_config(key)?;
    Arc::make_mut(&mut config).alpn_protocols.insert(0, wire::frames::ALPN.to_vec());
    Ok(config)
}

/// Whether a completed handshake has selected a direct connection instead of HTTP/2.
pub fn is_direct(connection: &CommonState) -> bool {
    connection.alpn_protocol() == Some(wire::frames::ALPN)
}

/// The TLS settings for one outgoing connection.
#[derive(Clone, Debug)]
pub struct ClientTls {
    /// The settings for the TLS connector.
    pub config: Arc<ClientConfig>,
    /// The server name to send; it is never checked.
    pub name: ServerName<'static>,
    verifier: Arc<KeyVerifier>,
}

impl ClientTls {
    /// Creates the settings. `expected` is the key that the server must prove. `None` accepts any key; the caller must
    /// then decide whether to trust the key that the server proved.
    pub fn new(key: &NodeKey, expected: Option<NodeId>) -> Result<Self, TlsError> {
        let (certificate, private) = certificate(key)?;
        let verifier = Arc::new(KeyVerifier::new(expected));
        let mut config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(TlsError::Setup)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::clone(&verifier) as Arc<dyn ServerCertVerifier>)
            .with_client_auth_cert(vec![certificate], private)
            .map_err(TlsError::Setup)?;

        config.alpn_protocols = vec![ALPN.to_vec()];
        // In a resumed session, the server does not present its certificate.
        config.resumption = Resumption::disabled();

        let name = ServerName::try_from(NAME).map_err(|_| TlsError::Setup(Error::General("server name".into())))?;
        Ok(Self { config: Arc::new(config), name, verifier })
    }

    /// Offers a [direct connection](crate::frames). HTTP/2 stays on offer, so that a node of another role completes the
    /// handshake, and the caller can report that it is not a super.
    pub fn offer_direct(&mut self) {
        Arc::make_mut(&mut self.config).alpn_protocols.insert(0, wire::frames::ALPN.to_vec());
    }

    /// The key in the server's certificate, even if it was rejected; `None` before the handshake.
    pub fn presented_key(&self) -> Option<NodeId> {
        *self.verifier.presented.lock()
    }
}

/// The peer's key, after a completed handshake.
///
/// # Errors
/// If the peer has no valid key; a completed handshake rules that out.
pub fn peer(connection: &CommonState) -> Result<NodeId, Error> {
    let certificates = connection.peer_certificates().unwrap_or_default();
    certificates.first().map_or(Err(Error::NoCertificatesPresented), key_of)
}

/// The algorithms that rustls recommends. Do not reorder or shorten them: their order is part of that advice.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

fn certificate(key: &NodeKey) -> Result<(CertificateDer<'static>, PrivateKeyDer<'static>), TlsError> {
    let private = PrivatePkcs8KeyDer::from(key.pkcs8().to_vec());
    let pair =
        rcgen::KeyPair::from_pkcs8_der_and_sign_algo(&private, &rcgen::PKCS_ED25519).map_err(TlsError::Certificate)?;
    let certificate = rcgen::CertificateParams::new(vec![NAME.to_owned()])
        .and_then(|params| params.self_signed(&pair))
        .map_err(TlsError::Certificate)?;
    Ok((certificate.der().clone(), private.into()))
}

fn key_of(certificate: &CertificateDer<'_>) -> Result<NodeId, Error> {
    let parsed = rustls::server::ParsedCertificate::try_from(certificate)?;
    let spki = parsed.subject_public_key_info();
    let raw = spki.as_ref().strip_prefix(&SPKI).and_then(|key| key.try_into().ok());
    raw.and_then(|raw| NodeId::checked(raw).ok()).ok_or(Error::InvalidCertificate(CertificateError::BadEncoding))
}

/// Verifies clients and servers: the certificate has the expected key, and the handshake is signed with it.
#[derive(Debug)]
struct KeyVerifier {
    expected: Option<NodeId>,
    presented: Mutex<Option<NodeId>>,
    provider: Arc<CryptoProvider>,
}

impl KeyVerifier {
    fn new(expected: Option<NodeId>) -> Self {
        Self { expected, presented: Mutex::new(None), provider: provider() }
    }

    fn check(&self, certificate: &CertificateDer<'_>, intermediates: &[CertificateDer<'_>]) -> Result<(), Error> {
        let presented = key_of(certificate)?;
        *self.presented.lock() = Some(presented);
        if self.expected.is_some_and(|expected| expected != presented) || !intermediates.is_empty() {
            return Err(Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure));
        }
        Ok(())
    }

    /// Checks that the peer has the private key. Without this check, any node could present another node's certificate.
    fn verify_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.provider.signature_verification_algorithms)
    }
}

impl ServerCertVerifier for KeyVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check(certificate, intermediates).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::PeerIncompatible(PeerIncompatible::Tls12NotOffered))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }
}

impl ClientCertVerifier for KeyVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check(certificate, intermediates).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::PeerIncompatible(PeerIncompatible::Tls12NotOffered))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }
}

/// The TLS settings of a client without a certificate.
#[cfg(any(test, feature = "testing"))]
#[allow(clippy::unwrap_used, reason = "only tests call it")]
pub fn anonymous() -> Arc<ClientConfig> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(KeyVerifier::new(None)))
        .with_no_client_auth();
    Arc::new(config)
}

#[cfg(test)]
mod tests {
    use std::io;

    use rustls::{HandshakeKind, NamedGroup};
    use tokio::io::duplex;
    use tokio_rustls::{TlsAcceptor, TlsConnector};

    use super::*;

    /// Runs a handshake over a pipe and returns the key that each side saw, or its error.
    async fn handshake(server: &NodeKey, client_tls: ClientTls) -> (io::Result<NodeId>, io::Result<NodeId>) {
        let (a, b) = duplex(16 << 10);
        let accept = async {
            let stream = TlsAcceptor::from(server_config(server).unwrap()).accept(a).await?;
            peer(stream.get_ref().1).map_err(io::Error::other)
        };
        let connect = async {
            let stream = TlsConnector::from(client_tls.config).connect(client_tls.name, b).await?;
            peer(stream.get_ref().1).map_err(io::Error::other)
        };

        tokio::join!(accept, connect)
    }

    #[tokio::test]
    async fn each_side_learns_the_others_key() {
        let ours = NodeKey::from_seed(&[1; 32]);
        let theirs = NodeKey::from_seed(&[2; 32]);
        for expected in [None, Some(ours.id())] {
            let client_tls = ClientTls::new(&theirs, expected).unwrap();
            let (server, client) = handshake(&ours, client_tls.clone()).await;
            assert_eq!((server.unwrap(), client.unwrap()), (theirs.id(), ours.id()));
            assert_eq!(client_tls.presented_key(), Some(ours.id()));
        }
    }

    /// Runs a handshake over a pipe, and returns its key exchange and whether the server asked for another hello.
    async fn exchange(server: Arc<ServerConfig>, client: Arc<ClientConfig>) -> (NamedGroup, HandshakeKind) {
        let (a, b) = duplex(16 << 10);
        let accept = TlsAcceptor::from(server).accept(a);
        let connect = TlsConnector::from(client).connect(NAME.try_into().unwrap(), b);
        let (server, _client) = tokio::try_join!(accept, connect).unwrap();

        let session = server.get_ref().1;
        (session.negotiated_key_exchange_group().unwrap().name(), session.handshake_kind().unwrap())
    }

    #[tokio::test]
    async fn nodes_agree_on_the_hybrid_key_exchange_at_the_first_hello() {
        let key = NodeKey::from_seed(&[1; 32]);
        for server in [server_config(&key).unwrap(), super_config(&key).unwrap()] {
            let client = ClientTls::new(&key, None).unwrap().config;
            assert_eq!(exchange(server, client).await, (NamedGroup::X25519MLKEM768, HandshakeKind::Full));
        }
    }

    #[tokio::test]
    async fn a_peer_with_only_classic_key_exchanges_connects_in_both_directions() {
        use aws_lc_rs::kx_group::{SECP256R1, SECP384R1, X25519};

        let key = NodeKey::from_seed(&[1; 32]);
        let our_server = server_config(&key).unwrap();
        let our_client = ClientTls::new(&key, None).unwrap().config;

        for kx_groups in [vec![SECP384R1, X25519, SECP256R1], vec![X25519, SECP256R1]] {
            let best = kx_groups[0].name();
            let algorithms = Arc::new(CryptoProvider { kx_groups, ..aws_lc_rs::default_provider() });
            let their_client = ClientConfig::builder_with_provider(Arc::clone(&algorithms))
                .with_protocol_versions(&[&rustls::version::TLS13])
                .unwrap()
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(KeyVerifier::new(None)))
                .with_client_cert_resolver(Arc::clone(&our_client.client_auth_cert_resolver));
            let their_server = ServerConfig::builder_with_provider(algorithms)
                .with_protocol_versions(&[&rustls::version::TLS13])
                .unwrap()
                .with_client_cert_verifier(Arc::new(KeyVerifier::new(None)))
                .with_cert_resolver(Arc::clone(&our_server.cert_resolver));

            assert_eq!(exchange(Arc::clone(&our_server), Arc::new(their_client)).await.0, best, "from the peer");
            assert_eq!(exchange(Arc::new(their_server), Arc::clone(&our_client)).await.0, best, "to the peer");
        }
    }

    #[tokio::test]
    async fn a_key_other_than_the_pinned_one_is_rejected_and_reported() {
        let ours = NodeKey::from_seed(&[1; 32]);
        let theirs = NodeKey::from_seed(&[2; 32]);
        let client_tls = ClientTls::new(&theirs, Some(theirs.id())).unwrap();
        let (server, client) = handshake(&ours, client_tls.clone()).await;
        assert!(server.is_err() && client.is_err());
        assert_eq!(client_tls.presented_key(), Some(ours.id()));
    }

    #[tokio::test]
    async fn a_client_without_a_certificate_is_rejected() {
        let ours = NodeKey::from_seed(&[1; 32]);
        let mut client_tls = ClientTls::new(&ours, None).unwrap();
        client_tls.config = anonymous();
        let (server, _client) = handshake(&ours, client_tls).await;
        assert!(server.is_err());
    }

    #[tokio::test]
    async fn a_stolen_certificate_is_rejected() {
        // The client presents the victim's certificate and signs the handshake with its own key.
        let ours = NodeKey::from_seed(&[1; 32]);
        let victim = NodeKey::from_seed(&[2; 32]);
        let thief = NodeKey::from_seed(&[3; 32]);

        #[derive(Debug)]
        struct Stolen(Arc<rustls::sign::CertifiedKey>);
        impl rustls::client::ResolvesClientCert for Stolen {
            fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<rustls::sign::CertifiedKey>> {
                Some(Arc::clone(&self.0))
            }
            fn has_certs(&self) -> bool {
                true
            }
        }

        let stolen = certificate(&victim).unwrap().0;
        let signer = aws_lc_rs::sign::any_eddsa_type(&PrivatePkcs8KeyDer::from(thief.pkcs8().to_vec())).unwrap();
        let resolver = Stolen(Arc::new(rustls::sign::CertifiedKey::new(vec![stolen], signer)));

        let mut client_tls = ClientTls::new(&thief, None).unwrap();
        let config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .unwrap()
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(KeyVerifier::new(None)))
            .with_client_cert_resolver(Arc::new(resolver));
        client_tls.config = Arc::new(config);

        let (server, _client) = handshake(&ours, client_tls).await;
        assert!(server.is_err());
    }

    #[test]
    fn only_ed25519_certificates_are_accepted() {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let certificate = rcgen::CertificateParams::new(vec![NAME.to_owned()]).unwrap().self_signed(&pair).unwrap();
        assert!(key_of(certificate.der()).is_err());
        assert!(key_of(&CertificateDer::from(vec![0x30, 0])).is_err());
    }
}
