use std::time::UNIX_EPOCH;

use kernel::model::checks::CertificateKind;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};
use rustls::pki_types::CertificateDer;
use rustls::version::{TLS12, TLS13};

use super::tls::{authority, serve_chain, trusting, valid_for};
use super::*;

const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;

fn now_s() -> u64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs()
}

fn ending(mut params: CertificateParams, until_s: u64, days: u64) -> CertificateParams {
    params.not_after = date_time_ymd(1970, 1, 1) + Duration::from_secs(until_s);
    params.not_before = params.not_after - Duration::from_secs(days * DAY);
    params
}

fn intermediate(name: &str, until_s: u64) -> CertificateParams {
    let mut params = CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    ending(params, until_s, 1_000)
}

async fn expiry_at(prober: &Prober, transport: Transport, endpoint: &Endpoint, request: &Request) -> Option<Expiry> {
    let exchange = prober.exchange(transport, endpoint, None, SEED, request, PATIENT).await;
    assert_eq!(exchange.reply.map(|reply| reply.status), Ok(200));
    exchange.expiry
}

#[tokio::test]
async fn a_certificate_is_reported_in_its_last_two_weeks_and_its_last_fifth() {
    let root = authority("ours");
    let prober = trusting(&root);
    let key = KeyPair::generate().unwrap();
    let cases =
        [(90, 14 * DAY + HOUR, false), (90, 14 * DAY - HOUR, true), (6, 30 * HOUR, false), (6, 28 * HOUR, true)];
    for (days, left_s, is_reported) in cases {
        let until_s = now_s() + left_s;
        let own = ending(valid_for("127.0.0.1"), until_s, days).signed_by(&key, &root).unwrap();
        let expected = is_reported.then_some(Expiry { until_ms: until_s * 1_000, kind: CertificateKind::Server });

        for version in [&TLS12, &TLS13] {
            let endpoint = serve_chain(vec![own.der().clone()], &key, version).await;
            // The server offers to resume the session in the second exchange.
            for _ in 0..2 {
                assert_eq!(expiry_at(&prober, Transport::Https, &endpoint, &get(0)).await, expected, "{days} {left_s}");
            }
        }
    }
}

#[tokio::test]
async fn only_the_certificates_of_the_verified_path_count() {
    let (root, stranger) = (authority("ours"), authority("other"));
    let (key, issuer_key) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
    let (past, sooner, soon, late) = (now_s() - DAY, now_s() + DAY, now_s() + 5 * DAY, now_s() + 500 * DAY);
    let signed = |name, until_s, by| intermediate(name, until_s).signed_by(&issuer_key, by).unwrap().der().clone();
    let issuer = Issuer::new(intermediate("issuer", late), &issuer_key);
    let own = valid_for("127.0.0.1").signed_by(&key, &issuer).unwrap().der().clone();

    let lasting = signed("issuer", late, &root);
    let cases: [(&str, [CertificateDer<'static>; 2], _); 5] = [
        ("in the path", [signed("extra", sooner, &root), signed("issuer", soon, &root)], Some(soon)),
        ("unrelated", [signed("extra", soon, &root), lasting.clone()], None),
        ("expired cross-signature", [signed("issuer", past, &root), lasting.clone()], None),
        ("untrusted cross-signature", [signed("issuer", soon, &stranger), lasting.clone()], None),
        ("replaced", [signed("issuer", soon, &root), lasting], None),
    ];
    for (case, others, until_s) in cases {
        let endpoint = serve_chain([own.clone()].into_iter().chain(others).collect(), &key, &TLS13).await;
        let expected = until_s.map(|until_s| Expiry { until_ms: until_s * 1_000, kind: CertificateKind::Intermediate });
        assert_eq!(expiry_at(&trusting(&root), Transport::Https, &endpoint, &get(0)).await, expected, "{case}");
    }
}

#[tokio::test]
async fn the_certificate_behind_a_redirect_counts() {
    let root = authority("ours");
    let key = KeyPair::generate().unwrap();
    let own = ending(valid_for("b.example"), now_s() + DAY, 90).signed_by(&key, &root).unwrap();
    let port = serve_chain(vec![own.der().clone()], &key, &TLS13).await.service.port;
    let resolver = Resolver::new(|_| Ok(vec![[127, 0, 0, 1].into()]));
    let prober = Prober { resolver, ..trusting(&root) };

    for (name, kind) in [("b.example", CertificateKind::Server), ("a.example", CertificateKind::OtherHost)] {
        let mut first = redirecting(&format!("https://b.example:{port}/")).await;
        first.service.name = name.into();
        let expiry = expiry_at(&prober, Transport::Http, &first, &following("any-host")).await;
        assert_eq!(expiry.map(|expiry| expiry.kind), Some(kind));
    }
}
