"""The addresses, name servers and web servers of the small internet.

This process is the first of its namespaces, so every server ends with it, and no port is shared with another program.
"""

import contextlib
import http.server
import json
import os
import socket
import socketserver
import subprocess
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import mirrors
from certificates import write_certificates
from mirrors import Mirror

HOSTS = {mirror.name: mirror for listed in mirrors.LISTS for mirror in listed.mirrors}
HOSTS |= {mirror.name: mirror for mirror in mirrors.OTHER_HOSTS}
NGINX_ADDRESSES = [mirrors.MAIN, mirrors.SECOND, mirrors.PRIVATE, mirrors.IPV6, mirrors.SECOND_IPV6]
MTUS = {mirrors.SMALL_MTU: 576, mirrors.DROPS_LARGE_REQUESTS: 1500, mirrors.DROPS_LARGE_REPLIES: 1500}
NGINX_ADDRESSES += list(MTUS)
RECENT = int(time.time()) - 600
START_SECONDS = 300


@dataclass(frozen=True)
class Request:
    """A line of nginx's log."""

    host: str
    address: str
    port: str
    scheme: str
    uri: str
    agent: str
    headers: str


def start(folder: Path) -> None:
    if os.getpid() != 1:
        raise SystemExit("error: this test needs namespaces of its own; run .ci/mirrors")
    add_addresses()
    write_certificates(folder)
    start_dns(folder)
    start_nginx(folder)
    threading.Thread(target=RawServer((mirrors.RAW, 80), RawReply).serve_forever, daemon=True).start()


def read_requests(folder: Path) -> list[Request]:
    # nginx may still be writing the last line.
    return [Request(**json.loads(line)) for line in (folder / "access.log").read_text().split("\n")[:-1]]


def bracketed(address: str) -> str:
    return f"[{address}]" if ":" in address else address


def as_client(listed: mirrors.MirrorList, command: list[str]) -> list[str]:
    """Gives a command the name servers of a list."""
    if not listed.has_slow_lookups:
        return command
    config = f"nameserver {mirrors.SILENT}\nnameserver 127.0.0.1\n"
    script = 'file=$(mktemp); echo "$0" >"$file"; mount --bind "$file" /etc/resolv.conf; exec "$@"'
    return ["unshare", "--mount", "sh", "-ec", script, config, *command]


def start_server(
    command: list[str], address: tuple[str, int], log: Path, is_ready: Callable[[], bool] = lambda: True
) -> None:
    with log.open("w") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    deadline = time.monotonic() + START_SECONDS
    while process.poll() is None and time.monotonic() < deadline:
        with contextlib.suppress(ConnectionError), socket.create_connection(address):
            if is_ready():
                return
        time.sleep(0.1)
    raise RuntimeError(f"{log.stem} did not start:\n{log.read_text()}")


def add_addresses() -> None:
    dead = [mirrors.REFUSING, mirrors.REFUSING_IPV6, mirrors.SILENT, mirrors.SILENT_IPV6]
    commands = ["link set lo up", *(f"address add {ip} dev lo" for ip in [*NGINX_ADDRESSES, mirrors.RAW, *dead])]
    # With offloading, the filter would see several segments as one packet.
    commands.append("link set lo gso_max_segs 1")
    for ip, mtu in MTUS.items():
        commands.append(f"route replace local {ip} dev lo table local mtu {mtu}")
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)
    rules = f"""table inet internet {{
        chain silence {{
            type filter hook input priority 0
            ip daddr {mirrors.SILENT} drop
            ip6 daddr {mirrors.SILENT_IPV6} drop
            ip daddr {mirrors.DROPS_LARGE_REQUESTS} tcp dport {{ 80, 443 }} meta length > 1280 drop
            ip saddr {mirrors.DROPS_LARGE_REPLIES} tcp sport {{ 80, 443 }} meta length > 1280 drop
        }}
    }}"""
    subprocess.run(["nft", rules], check=True)


class ServerFailure(socketserver.DatagramRequestHandler):
    """The name server of a broken zone: it answers SERVFAIL."""

    def handle(self) -> None:
        query = self.rfile.read()
        self.wfile.write(query[:2] + b"\x81\x82" + query[4:])


def start_dns(folder: Path) -> None:
    for name, text in {
        "resolv.conf": "nameserver 127.0.0.1\nsearch .\noptions timeout:2\n",
        "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
    }.items():
        (folder / name).write_text(text)
        subprocess.run(["mount", "--bind", folder / name, f"/etc/{name}"], check=True)
    threading.Thread(target=socketserver.UDPServer((mirrors.RAW, 53), ServerFailure).serve_forever, daemon=True).start()
    lines = ["no-resolv", "no-hosts", "bind-interfaces", "listen-address=127.0.0.1", "local=/test/"]
    for name, mirror in HOSTS.items():
        lines += [f"host-record={name},{address}" for address in mirror.addresses]
        lines.append(mirror.dnsmasq.format(name=name))
    config = folder / "dnsmasq.conf"
    config.write_text("\n".join(lines))
    start_server(["dnsmasq", "--no-daemon", f"--conf-file={config}"], ("127.0.0.1", 53), folder / "dnsmasq.log")


def server_block(mirror: Mirror, ports: tuple[str, ...] = ("80", "81", "8080", "443 ssl")) -> str:
    listen = " ".join(f"listen {bracketed(address)}:{port};" for address in NGINX_ADDRESSES for port in ports)
    certificate = f"ssl_certificate {mirror.certificate}.pem; ssl_certificate_key {mirror.certificate}.pem;"
    return f"server {{ server_name {mirror.name}; {listen} {certificate} {mirror.nginx} }}\n"


def start_nginx(folder: Path) -> None:
    for name, synced in {"linux": RECENT, "moved": RECENT, "new földer": RECENT, "stale": RECENT - 9 * 86400}.items():
        (folder / "www" / name).mkdir(parents=True)
        (folder / "www" / name / "lastsync").write_text(f"{synced}\n")
        (folder / "www" / name / "package").write_bytes(mirrors.PACKAGE)
    headers = "$http_authorization $http_x_api_key $http_cookie $http_referer"
    logged = Request("$host", "$server_addr", "$server_port", "$scheme", "$request_uri", "$http_user_agent", headers)
    temporary = " ".join(f"{kind}_temp_path .;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    old_tls = "ssl_protocols TLSv1.2;"
    p384 = "ssl_ecdh_curve secp384r1;"
    servers = [
        server_block(Mirror("default")),
        # nginx chooses the version and the curve before it knows the name, so these servers need their own ports.
        server_block(Mirror("default", nginx=old_tls), ("8443 ssl",)),
        server_block(Mirror("default", nginx=old_tls + "ssl_ciphers ECDHE-ECDSA-AES128-SHA256;"), ("9443 ssl",)),
        server_block(Mirror("default", nginx=p384), ("8444 ssl",)),
        server_block(Mirror("default", nginx=old_tls + p384, certificate="p384"), ("8445 ssl",)),
        *map(server_block, HOSTS.values()),
    ]
    (folder / "nginx.conf").write_text(f"""
        user root; daemon off; master_process off; pid nginx.pid; events {{ worker_connections 1000; }}
        http {{
            log_format requests escape=json '{json.dumps(vars(logged))}';
            access_log access.log requests;
            map $server_addr $good_for_ipv4 {{ ~: other-name; default good; }}
            root www; absolute_redirect off; server_names_hash_bucket_size 256; ssl_protocols TLSv1.2 TLSv1.3;
            {temporary}
            {"".join(servers)}
        }}""")
    command = ["nginx", "-e", "stderr", "-p", str(folder), "-c", "nginx.conf"]
    start_server(command, (mirrors.MAIN, 9443), folder / "nginx.log")


class RawServer(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128


class RawReply(http.server.BaseHTTPRequestHandler):
    def handle(self) -> None:
        # A super ends its connections with a reset.
        with contextlib.suppress(ConnectionError):
            super().handle()

    def do_GET(self) -> None:
        mirror = HOSTS[self.headers["host"]]
        time.sleep(mirror.delay_seconds)
        self.wfile.write(mirror.reply.format(time=RECENT).encode())
