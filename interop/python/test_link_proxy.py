"""An HTTP proxy on the way of a link."""

import base64
import contextlib
import socket
import socketserver
import threading


def copy(source, target):
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


def test_a_link_over_websocket_goes_through_the_proxy(make_broker):
    b, heads = make_broker(name="b"), []

    class Tunnel(socketserver.StreamRequestHandler):
        def handle(self):
            heads.append([line.decode().strip() for line in iter(self.rfile.readline, b"\r\n")])
            with socket.create_connection(("127.0.0.1", b.http_port)) as onward:
                self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
                threading.Thread(target=copy, args=(onward, self.request), daemon=True).start()
                copy(self.request, onward)

    proxy = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Tunnel)
    proxy.daemon_threads = True
    with proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        a = make_broker(f'[proxy]\nurl = "http://127.0.0.1:{proxy.server_address[1]}"\nuser = "a"\npassword = "b"\n', name="a")
        b.queues("jobs")
        a.link(b, address=[f"ws://localhost:{b.http_port}"])
        a.connect().sender("jobs@b").send("through", durable=True)
        assert b.connect().receiver("jobs").accept(1) == ["through"]
        proxy.shutdown()
    assert heads[0][0] == f"CONNECT localhost:{b.http_port} HTTP/1.1"
    assert any(line.endswith(f"Basic {base64.b64encode(b'a:b').decode()}") for line in heads[0])
