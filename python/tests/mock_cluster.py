"""Servers that can hang and report each other, behind their own addresses or a load balancer."""

import contextlib
import itertools
import json
import socket
import threading
from urllib.parse import parse_qsl, urlsplit


class MockCluster(contextlib.ExitStack):
    """Servers are numbered, and their names are never their addresses."""

    def __init__(self):
        super().__init__()
        self.poll_status, self.tls = 200, None
        self.seconds_since_return = None
        self.hung, self.reported, self.slow = set(), set(), set()
        #: The server and the connection of each request that is not for a witness.
        self.requests = []
        self.polls, self.connections, self.forgotten = [], [], []
        self._changed, self._is_closed = threading.Condition(), False
        self.callback(self.set, _is_closed=True)

    def set(self, **fields):
        with self._changed:
            vars(self).update(fields)
            self._changed.notify_all()

    def silence(self, *servers):
        self.set(hung=set(servers), reported=set(servers))

    def address(self, *servers, per_request=False):
        """Returns an address whose connections or requests go to these servers in turn."""
        listener, turns = socket.create_server(("127.0.0.1", 0)), itertools.cycle(servers)

        def accept():
            with listener:
                while True:
                    connection = listener.accept()[0]
                    if self._is_closed:
                        return connection.close()
                    route = turns if per_request else itertools.repeat(next(turns))
                    _start(self._serve, connection, route)

        def stop():
            self.set(_is_closed=True)
            with contextlib.suppress(OSError), socket.socket() as last:
                last.connect(listener.getsockname())

        _start(accept)
        self.callback(stop)
        return f"127.0.0.1:{listener.getsockname()[1]}"

    def black_hole(self):
        """Returns an address that ignores dials, because its backlog is full."""
        listener = self.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0))
        self.enter_context(socket.create_connection(listener.getsockname()))
        return f"127.0.0.1:{listener.getsockname()[1]}"

    def _await(self, condition):
        with self._changed:
            self._changed.wait_for(lambda: self._is_closed or condition())
        if self._is_closed:
            raise ConnectionError

    def _serve(self, connection, route):
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            stack.enter_context(connection)
            if self.tls:
                self._await(lambda: next(route) not in self.hung)
                connection = stack.enter_context(self.tls.wrap_socket(connection, True))
            self.connections.append(connection)
            stack.callback(self.connections.remove, connection)
            while head := connection.recv(65_536):
                connection.sendall(self._respond(connection, next(route), head))

    def _respond(self, connection, server, head):
        target, status = urlsplit(head.split()[1].decode()), 200
        query = dict(parse_qsl(target.query))
        if target.path == "/brokers/silent":
            self.polls.append(head)
            status = self.poll_status
            if status == 200:
                self._stream(connection, server)
        else:
            self.requests.append((server, connection))
            self._await(lambda: server not in self.slow)
        self._await(lambda: server not in self.hung and connection not in self.forgotten)
        fields = {"by": server, "query": query}
        body = json.dumps({"status": "success", **fields})
        name = "" if self.poll_status == 404 else f"trilog-server: s{server}\r\n"
        return f"HTTP/1.1 {status} X\r\n{name}content-length: {len(body)}\r\n\r\n{body}".encode()

    def _stream(self, connection, server):
        text, known = f"HTTP/1.1 200 X\r\ntrilog-server: s{server}\r\n\r\n", None

        def has_news():
            return server not in self.hung and self._silent() != known

        while True:
            self._await(has_news)
            known, seconds = self._silent(), self.seconds_since_return
            report = {"silent": known, "seconds_since_return": seconds}
            connection.sendall(f"{text}data: {json.dumps(report)}\n\n".encode())
            text = ""

    def _silent(self):
        return [f"s{server}" for server in sorted(self.reported)]


def _start(target, *arguments):
    threading.Thread(target=target, args=arguments, daemon=True).start()
