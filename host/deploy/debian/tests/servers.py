"""A mirror, a chat and a mail server at the address in the argument. They print the messages that they receive."""

import ssl
import sys
import time
from http.server import BaseHTTPRequestHandler
from socketserver import StreamRequestHandler, ThreadingTCPServer
from threading import Thread


class Web(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.answer(str(int(time.time())).encode())

    def do_POST(self) -> None:
        print("chat:", self.rfile.read(int(self.headers["Content-Length"])).decode(), flush=True)
        self.answer(b"")

    def answer(self, body: bytes) -> None:
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Mail(StreamRequestHandler):
    def handle(self) -> None:
        replies = {b"EHLO": b"250-mail\r\n250 AUTH PLAIN", b"AUTH": b"235 ok", b"QUIT": b"221 bye"}
        self.wfile.write(b"220 mail\r\n")
        for line in self.rfile:
            if line.split() == [b"AUTH", b"PLAIN"]:
                self.wfile.write(b"334 \r\n")
                self.rfile.readline()
            elif line.startswith(b"DATA"):
                self.wfile.write(b"354 go on\r\n")
                while (text := self.rfile.readline()) not in (b".\r\n", b""):
                    print("mail:", text.decode().rstrip(), flush=True)
            self.wfile.write(replies.get(line[:4], b"250 ok") + b"\r\n")


def serve(port: int, handler: type[StreamRequestHandler], tls_name: str | None = None) -> None:
    server = ThreadingTCPServer((sys.argv[1], port), handler)
    if tls_name:
        live = f"/etc/letsencrypt/live/{tls_name}"
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(f"{live}/fullchain.pem", f"{live}/privkey.pem")
        server.socket = context.wrap_socket(server.socket, server_side=True)
    Thread(target=server.serve_forever).start()


serve(443, Web, "chat.example.org")
serve(465, Mail, "smtp.example.org")
serve(80, Web)
