"""An authority, and a certificate of each kind that mirrors have."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from mirrors import DOMAIN

Key = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey


@dataclass(frozen=True)
class Identity:
    certificate: x509.Certificate
    key: Key


def issue(
    issuer: Identity | None,
    name: str = f"*.{DOMAIN}",
    *,
    key: Key | None = None,
    valid_days: tuple[int, int] = (-1, 90),
    is_authority: bool = False,
    has_alt_name: bool = True,
) -> Identity:
    key = key or ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    first, last = (datetime.now(UTC) + timedelta(days=days) for days in valid_days)
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer.certificate.subject if issuer else subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(first)
        .not_valid_after(last)
        .add_extension(x509.BasicConstraints(ca=is_authority, path_length=None), critical=True)
    )
    if has_alt_name and not is_authority:
        builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
    return Identity(builder.sign(issuer.key if issuer else key, SHA256()), key)


def write_certificates(folder: Path) -> None:
    """Writes `authority.pem`, and for each kind `KIND.pem` with the chain and the key."""
    root = issue(None, "root", is_authority=True)
    intermediate = issue(root, "intermediate", is_authority=True)
    chains = {
        "good": [issue(root)],
        "rsa": [issue(root, key=rsa.generate_private_key(65537, 2048))],
        "p384": [issue(root, key=ec.generate_private_key(ec.SECP384R1()))],
        "p521": [issue(root, key=ec.generate_private_key(ec.SECP521R1()))],
        "full-chain": [issue(intermediate), intermediate],
        "incomplete-chain": [issue(intermediate)],
        "common-name-only": [issue(root, has_alt_name=False)],
        "expired": [issue(root, valid_days=(-90, -1))],
        "not-yet-valid": [issue(root, valid_days=(2, 90))],
        "other-name": [issue(root, "other.test")],
        "self-signed": [issue(None)],
        "other-authority": [issue(issue(None, "other root", is_authority=True))],
    }
    (folder / "authority.pem").write_bytes(root.certificate.public_bytes(Encoding.PEM))
    for kind, chain in chains.items():
        certificates = b"".join(link.certificate.public_bytes(Encoding.PEM) for link in chain)
        key = chain[0].key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
        (folder / f"{kind}.pem").write_bytes(certificates + key)
