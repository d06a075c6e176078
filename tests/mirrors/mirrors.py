"""The kinds of mirror, and the lists in which supers check them. A new kind needs only a line here."""

import hashlib
from dataclasses import dataclass, field, replace
from enum import Enum

DOMAIN = "mirrors.test"
SECRET = "credential-of-the-check"
MAX_AGE_HOURS = 6
PACKAGE = b"the content of a package\n"

# nginx listens at these addresses. The supers may dial all but the private one.
MAIN, SECOND, PRIVATE = "198.51.100.10", "198.51.100.20", "10.0.0.10"
IPV6, SECOND_IPV6 = "2001:db8::10", "2001:db8::20"
# These sort first, so a client that uses the lowest address meets them.
REFUSING, SILENT = "198.51.100.1", "198.51.100.2"
REFUSING_IPV6, SILENT_IPV6 = "2001:db8::1", "2001:db8::2"
# The path to this address has an MTU of 576 bytes.
SMALL_MTU = "198.51.100.40"
# Packets above 1,280 bytes vanish without an error: those to the first address, and those from the second.
DROPS_LARGE_REQUESTS, DROPS_LARGE_REPLIES = "198.51.100.41", "198.51.100.42"
# The server for replies that nginx cannot send.
RAW = "198.51.100.30"
ALLOWED_NETWORKS = ["198.51.100.0/24", "2001:db8::/64"]


class Curl(Enum):
    """What curl finds. A value from 0 on is its exit code."""

    WRONG_CONTENT = -1
    WORKS = 0
    UNSUPPORTED = 1
    UNRESOLVED = 6
    REFUSED = 7
    TRUNCATED = 18
    ERROR_STATUS = 22
    TIMEOUT = 28
    HANDSHAKE = 35
    LOOP = 47
    NO_REPLY = 52
    CERTIFICATE = 60


@dataclass(frozen=True)
class Mirror:
    """In the texts, `{name}` is the mirror's host name, and `{time}` a recent Unix time."""

    id: str
    # It shows that the mirror has the intended fault, and no other one.
    curl: Curl = Curl.WORKS
    nginx: str = ""
    url: str = "http://{name}/linux/"
    addresses: tuple[str, ...] = (MAIN,)
    dnsmasq: str = ""
    certificate: str = "good"
    reply: str = ""
    delay_seconds: float = 0
    # The check times out, although curl does not. For other mirrors, that is a sign of a busy machine.
    only_check_times_out: bool = False

    @property
    def name(self) -> str:
        return f"{self.id}.{DOMAIN}"

    @property
    def listed_url(self) -> str:
        return self.url.format(name=self.name)


def redirect(target: str, status: int = 302, folder: str = "linux") -> str:
    return f"location ~ ^/{folder}/(.*) {{ return {status} {target}/$1; }}"


def hops(count: int) -> str:
    folders = ["linux", *(f"hop{number}" for number in range(1, count)), "moved"]
    return " ".join(redirect(f"/{folders[at + 1]}", folder=folders[at]) for at in range(count))


def only_at(address: str, directive: str) -> str:
    return f'if ($server_addr = "{address}") {{ {directive} }}'


def raw(mirror_id: str, reply: str, curl: Curl = Curl.WORKS, delay_seconds: float = 0) -> Mirror:
    return Mirror(mirror_id, curl, addresses=(RAW,), reply=reply, delay_seconds=delay_seconds)


def certified(kind: str, curl: Curl = Curl.WORKS) -> Mirror:
    return Mirror(kind, curl, url=HTTPS, certificate=kind)


HTTPS = "https://{name}/linux/"
OK = "HTTP/1.1 200 OK\r\n"
TIME = "Content-Length: 10\r\n\r\n{time}"
STALE = "rewrite ^/linux/(.*) /stale/$1;"
TO_HTTPS = "if ($scheme = http) { return 301 https://$host$request_uri; }"
NEEDS_SECRET = f'if ($http_authorization != "Bearer {SECRET}") {{ return 401; }}'
LARGE_REPLY = f"add_header X-Padding {'x' * 3000};"
CDN = f"cdn.{DOMAIN}"

# No list has these hosts, so they must never receive the credential.
OTHER_HOSTS = [
    Mirror("cdn", nginx=redirect("/moved") + redirect(f"http://there-and-back.{DOMAIN}/moved", folder="back")),
    Mirror("www.to-subdomain"),
    Mirror("intranet", addresses=(PRIVATE,)),
]

HEALTHY = [Mirror("plain"), Mirror("tls", url=HTTPS), Mirror("ipv6-only", addresses=(IPV6,))]

REPLIES = [
    Mirror("other-port", url="http://{name}:8080/linux"),
    Mirror("password", nginx=NEEDS_SECRET),
    Mirror("gzip", nginx="gzip on; gzip_types *; gzip_min_length 1;"),
    Mirror("needs-agent", nginx='if ($http_user_agent = "") { return 403; }'),
    Mirror("needs-accept", nginx='if ($http_accept = "") { return 406; }'),
    Mirror("stale", Curl.WRONG_CONTENT, STALE),
    Mirror("parked-page", Curl.WRONG_CONTENT, 'return 200 "<html><body>This domain is for sale</body></html>";'),
    Mirror("empty-file", Curl.WRONG_CONTENT, 'return 200 "";'),
    *(Mirror(f"status-{status}", Curl.ERROR_STATUS, f"return {status};") for status in (403, 404, 429, 503)),
    raw("http-1-0", "HTTP/1.0 200 OK\r\n\r\n{time}"),
    raw("chunked", OK + "Transfer-Encoding: chunked\r\n\r\na\r\n{time}\r\n0\r\n\r\n"),
    raw("early-hints", "HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\n" + OK + TIME),
    raw("folded-header", OK + "X-Note: one\r\n two\r\n" + TIME),
    raw("bare-newlines", (OK + TIME).replace("\r", "")),
    raw("huge-headers", OK + f"X-Padding: {'x' * 4000}\r\n" * 10 + TIME),
    raw("truncated", OK + "Content-Length: 100\r\n\r\n{time}", Curl.TRUNCATED),
    raw("no-reply", "", Curl.NO_REPLY),
    raw("not-http", "SSH-2.0-OpenSSH\r\n", Curl.UNSUPPORTED),
    raw("slow", OK + TIME, delay_seconds=0.5),
    raw("hangs", OK + TIME, Curl.TIMEOUT, delay_seconds=60),
]

REDIRECTS = [
    *(Mirror(f"moved-{status}", nginx=redirect("http://$host/moved", status)) for status in (301, 302, 303, 307, 308)),
    Mirror("to-https", nginx=TO_HTTPS),
    Mirror("to-path", nginx=redirect("/moved")),
    Mirror("to-relative-path", nginx=redirect("../moved")),
    Mirror("to-same-scheme", nginx=redirect("//$host/moved"), url=HTTPS),
    Mirror("to-capitals", nginx=redirect(f"HTTP://TO-CAPITALS.{DOMAIN}/moved")),
    Mirror("to-query", nginx='if ($args != "key=a%2Fb") { return 302 "$uri?key=a%2Fb#part"; }'),
    Mirror("to-space", nginx='location /linux { return 302 "/new földer/lastsync"; }'),
    Mirror("to-other-port", nginx=redirect("http://$host:8080/moved")),
    Mirror("to-password", nginx=NEEDS_SECRET + redirect("/moved")),
    Mirror("five-hops", nginx=hops(5)),
    Mirror("six-hops", nginx=hops(6)),
    Mirror("leaves-tls", nginx=redirect("http://$host/moved"), url=HTTPS),
    Mirror("leaves-tls-later", nginx=redirect("https://$host/hop") + redirect("http://$host/moved", folder="hop")),
    Mirror("to-low-port", nginx=redirect("http://$host:81/moved")),
    Mirror("to-private-address", nginx=redirect(f"http://intranet.{DOMAIN}/moved")),
    Mirror("loop", Curl.LOOP, redirect("/linux")),
    Mirror("to-missing-file", Curl.ERROR_STATUS, redirect("/missing")),
    Mirror("to-stale-file", Curl.WRONG_CONTENT, redirect("/stale")),
    Mirror("to-expired", Curl.CERTIFICATE, TO_HTTPS, certificate="expired"),
    Mirror("to-dead-name", Curl.UNRESOLVED, redirect(f"http://gone.{DOMAIN}/linux")),
    Mirror("to-rsync", Curl.UNSUPPORTED, redirect("rsync://$host/linux")),
    raw("to-nowhere", "HTTP/1.1 302 Found\r\nContent-Length: 0\r\n\r\n", Curl.WRONG_CONTENT),
]

TO_OTHER_HOSTS = [
    Mirror("to-other-host", nginx=redirect(f"http://{CDN}/linux")),
    Mirror("to-other-host-tls", nginx=redirect(f"https://{CDN}/linux"), url=HTTPS),
    Mirror("to-subdomain", nginx=redirect("http://www.$host/linux")),
    Mirror("to-address", nginx=redirect(f"http://[{IPV6}]/linux")),
    Mirror("there-and-back", nginx=redirect(f"http://{CDN}/back")),
]

ADDRESSES = [
    Mirror("ipv4-literal", url=f"http://{SECOND}/linux/", addresses=()),
    Mirror("ipv6-literal", url=f"http://[{SECOND_IPV6}]/linux/", addresses=()),
    Mirror("four-addresses", url=HTTPS, addresses=(MAIN, SECOND, IPV6, SECOND_IPV6)),
    Mirror("first-refuses", addresses=(REFUSING, MAIN)),
    Mirror("first-silent", addresses=(SILENT, MAIN)),
    Mirror("ipv4-silent", addresses=(SILENT, IPV6)),
    Mirror("ipv6-refuses", addresses=(MAIN, REFUSING_IPV6)),
    Mirror("ipv6-silent", addresses=(MAIN, SILENT_IPV6)),
    Mirror("private-address", addresses=(PRIVATE,)),
    Mirror("second-stale", Curl.WRONG_CONTENT, only_at(SECOND, STALE), addresses=(MAIN, SECOND)),
    Mirror("second-missing", Curl.ERROR_STATUS, only_at(SECOND, "return 404;"), addresses=(MAIN, SECOND)),
    Mirror("second-stale-tls", Curl.WRONG_CONTENT, TO_HTTPS + only_at(SECOND, STALE), addresses=(MAIN, SECOND)),
    Mirror("ipv6-other-site", Curl.ERROR_STATUS, only_at(IPV6, "return 404;"), addresses=(MAIN, IPV6)),
    Mirror("ipv6-other-name", Curl.CERTIFICATE, url=HTTPS, addresses=(MAIN, IPV6), certificate="$good_for_ipv4"),
    Mirror("refuses", Curl.REFUSED, addresses=(REFUSING, REFUSING_IPV6)),
    Mirror("silent", Curl.TIMEOUT, addresses=(SILENT,)),
]

NAMES = [
    Mirror("alias", url=HTTPS, addresses=(), dnsmasq=f"cname={{name}},{CDN}"),
    Mirror("final-dot", url="https://{name}./linux/"),
    Mirror("no-such-name", Curl.UNRESOLVED, addresses=()),
    Mirror("no-address", Curl.UNRESOLVED, addresses=(), dnsmasq="txt-record={name},parked"),
    Mirror("servfail", Curl.UNRESOLVED, addresses=(), dnsmasq=f"server=/{{name}}/{RAW}"),
    Mirror("silent-zone", Curl.UNRESOLVED, addresses=(), dnsmasq=f"server=/{{name}}/{SILENT}"),
    Mirror("parked-at-zero", Curl.REFUSED, addresses=(), dnsmasq="address=/{name}/0.0.0.0"),
]

TLS = [
    *(certified(kind) for kind in ("rsa", "p384", "p521", "full-chain", "common-name-only")),
    *(certified(kind, Curl.CERTIFICATE) for kind in ("expired", "not-yet-valid", "other-name")),
    *(certified(kind, Curl.CERTIFICATE) for kind in ("self-signed", "other-authority", "incomplete-chain")),
    Mirror("tls-1-2", url="https://{name}:8443/linux/"),
    Mirror("p384-exchange", url="https://{name}:8444/linux/"),
    Mirror("p384-exchange-tls-1-2", url="https://{name}:8445/linux/"),
    Mirror("cbc-only", url="https://{name}:9443/linux/"),
    Mirror("tls-at-plain-port", Curl.HANDSHAKE, url="https://{name}:80/linux/"),
    Mirror("plain-at-tls-port", Curl.ERROR_STATUS, url="http://{name}:443/linux/"),
]

TUNNELS = [
    Mirror("small-mtu", nginx=LARGE_REPLY, url=HTTPS, addresses=(SMALL_MTU,)),
    Mirror("drops-large-requests", nginx=LARGE_REPLY, addresses=(DROPS_LARGE_REQUESTS,)),
    Mirror("drops-large-requests-tls", url=HTTPS, addresses=(DROPS_LARGE_REQUESTS,), only_check_times_out=True),
    Mirror("drops-large-replies", Curl.TIMEOUT, LARGE_REPLY, addresses=(DROPS_LARGE_REPLIES,)),
    Mirror("drops-large-replies-tls", Curl.TIMEOUT, LARGE_REPLY, url=HTTPS, addresses=(DROPS_LARGE_REPLIES,)),
]


def exact(mirror_id: str, served: str, listed: str, curl: Curl = Curl.WORKS) -> Mirror:
    nginx = f'if ($request_uri = "{served}") {{ return 200 ok; }} return 404;'
    return Mirror(mirror_id, curl, nginx, "http://{name}" + listed)


@dataclass(frozen=True)
class MirrorList:
    """A list with the config of `check-http` for it. Each list has its own super."""

    name: str
    mirrors: list[Mirror]
    # The file with the mirror's time. Without it, the check asks for the listed URL.
    path: str = "/lastsync"
    files: dict[str, str] = field(default_factory=dict)
    statuses: list[int] = field(default_factory=list)
    redirects: str = ""
    # Rounds of an hour with the default time limit, instead of rounds of seconds.
    is_hourly: bool = False
    # The first name server of curl and the super is silent, so a lookup outlasts the time limit of a check.
    has_slow_lookups: bool = False


LISTS = [
    MirrorList("usual", HEALTHY + REPLIES + REDIRECTS + TO_OTHER_HOSTS + ADDRESSES + NAMES + TLS + TUNNELS),
    MirrorList(
        "any-host",
        # The manual's differences do not apply to these copies.
        HEALTHY
        + REDIRECTS
        + [replace(mirror, id=f"allowed-{mirror.id}", url=mirror.listed_url) for mirror in TO_OTHER_HOSTS],
        redirects="any-host",
    ),
    MirrorList(
        "exact",
        [
            exact("root", "/", ""),
            exact("folder", "/health/", "/health/"),
            exact("no-slash", "/ext/bc/C/rpc", "/ext/bc/C/rpc"),
            exact("lacks-slash", "/health/", "/health", Curl.ERROR_STATUS),
            exact("extra-slash", "/healthz", "/healthz/", Curl.ERROR_STATUS),
            raw("only-headers", OK + "Content-Length: 10\r\n\r\n", Curl.TRUNCATED),
        ],
        path="",
    ),
    MirrorList(
        "expects-301",
        [
            Mirror("redirector", nginx=redirect("/missing", 301)),
            Mirror("no-redirector", Curl.WRONG_CONTENT, "return 200;"),
        ],
        path="",
        statuses=[301],
    ),
    MirrorList(
        "time-and-files",
        [
            *HEALTHY,
            Mirror("moved-package", nginx=redirect("/moved")),
            Mirror("no-package", Curl.ERROR_STATUS, "location /linux/package { return 404; }"),
            Mirror("altered-package", Curl.WRONG_CONTENT, "location /linux/package { return 200 altered; }"),
            Mirror("stale-with-package", Curl.WRONG_CONTENT, STALE),
        ],
        files={"/package": hashlib.sha256(PACKAGE).hexdigest()},
    ),
    MirrorList("slow-lookups", HEALTHY, has_slow_lookups=True),
    MirrorList("hourly", [*HEALTHY, raw("six-seconds", OK + TIME, delay_seconds=6)], is_hourly=True),
]
