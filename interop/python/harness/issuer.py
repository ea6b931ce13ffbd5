"""A mock OAuth 2 issuer on loopback. It signs whatever claims a test asks for."""

import base64
import http.server
import json
import subprocess
import threading
import time


def _b64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def _openssl(*arguments, data=None):
    return subprocess.run(["openssl", *map(str, arguments)], input=data, check=True, capture_output=True).stdout


class Issuer:
    """`pages` has its responses, by the last part of the path. It is also a proxy that tunnels every CONNECT to itself."""

    def __init__(self, folder):
        self.rsa, self.ec = folder / "rsa.key", folder / "ec.key"
        _openssl("genrsa", "-out", self.rsa, 2048)
        _openssl("ecparam", "-genkey", "-name", "secp521r1", "-out", self.ec)
        modulus = bytes.fromhex(_openssl("rsa", "-in", self.rsa, "-noout", "-modulus").decode().split("=")[1])
        point = _openssl("ec", "-in", self.ec, "-pubout", "-outform", "DER")[-132:]
        keys = [
            {"kty": "RSA", "kid": "RS256", "e": "AQAB", "n": _b64(modulus)},
            {"kty": "EC", "kid": "ES512", "alg": "ES512", "crv": "P-521", "x": _b64(point[:66]), "y": _b64(point[66:])},
        ]
        self.pages = pages = {"keys": {"keys": keys}}
        self.tunnels = tunnels = []
        # The token that a page requires.
        self.bearers = bearers = {}

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                page = self.path.rsplit("/", 1)[1]
                if page in bearers and self.headers["Authorization"] != f"Bearer {bearers[page]}":
                    self.send_error(401)
                    return
                body = json.dumps(pages[page]).encode()
                self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

            def do_POST(self):
                self.do_GET()

            def do_CONNECT(self):
                tunnels.append(self.headers.get("Proxy-Authorization"))
                self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
                self.close_connection = False

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.server.serve_forever, args=[0.02], daemon=True).start()
        self.announce(self.server.server_port)

    def announce(self, port):
        """Name this port in the discovery document and in tokens."""
        self.url = f"http://127.0.0.1:{port}"
        endpoints = {f"{name}_endpoint": f"{self.url}/{name}" for name in ("authorization", "token", "userinfo")}
        self.pages["openid-configuration"] = {"issuer": self.url, "jwks_uri": f"{self.url}/keys", **endpoints}
        self.table = f'[oauth]\nissuer = "{self.url}"\naudience = "postroad"\nadmin_groups = ["ops"]\nclient_id = "console"\n'

    def token(self, *groups, alg="RS256", without=None, **claims):
        now = int(time.time())
        claims = {"iss": self.url, "aud": "postroad", "sub": "app", "iat": now, "exp": now + 600, **claims}
        claims.pop(without, None)
        claims |= {"groups": groups} if groups else {}
        text = ".".join(_b64(json.dumps(part).encode()) for part in ({"alg": alg, "kid": alg}, claims))
        signature = _openssl("dgst", f"-sha{alg[2:]}", "-sign", self.rsa if alg == "RS256" else self.ec, data=text.encode())
        if alg == "ES512":
            numbers = _openssl("asn1parse", "-inform", "DER", data=signature).decode().splitlines()[1:]
            signature = b"".join(int(line.rsplit(":", 1)[1], 16).to_bytes(66, "big") for line in numbers)
        return f"{text}.{_b64(signature)}"

    def end(self):
        self.server.shutdown()
        self.server.server_close()
