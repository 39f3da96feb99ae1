/**
 * These tests check TLS between servers, clients and third-party tools, with certificates from
 * `trilog tls init`.
 */

import { Socket as NodeSocket } from "node:net";
import { assertEquals, assertRejects, assertStringIncludes, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { issueCertificate, openAuthority } from "../../lib/cli/tls/certificate_authority.ts";
import { ServerTls } from "../../lib/cli/credentials/server_tls.ts";
import { acquireBytes, checkBuffers, releaseBuffer } from "../../lib/base/encoding/buffer_pool.ts";
import { equalBytes } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { parseAddress } from "../../lib/consensus/net/addresses/address.ts";
import { connectNode, NodeStream } from "../../lib/consensus/net/tcp_node.ts";
import type { Socket } from "../../lib/consensus/net/socket.ts";
import { sleep } from "../../lib/base/time/clock.ts";
import { listenGuarded } from "../../lib/consensus/net/tls/tls_handshakes.ts";
import { newClient, TestNode, until } from "../consensus/net/helpers.ts";
import { freePort } from "../../tools/harness/ports.ts";
import { findProgram } from "../../tools/harness/programs.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import { success } from "../../lib/gateways/http/message.ts";
import { HttpServer } from "../../lib/gateways/http/server/system_server.ts";
import { type Certificate, TlsSockets } from "../../lib/consensus/net/tls/tls.ts";
import { stubMethods, temporaryDirectory } from "../support/surroundings.ts";

const root = temporaryDirectory();
const authority = await openAuthority(join(root, "tls"));
const authorityText = Deno.readTextFileSync(join(root, "tls/ca.pem"));

const program = findProgram("openssl", ["openssl"], ["version"]);

/** Returns the output of `openssl s_client` for a server. */
async function openssl(address: string): Promise<string> {
  const args = ["s_client", "-connect", address, "-CAfile", join(root, "tls/ca.pem")];
  const quiet = { stdin: "null", stderr: "null" } as const;
  const { stdout } = await new Deno.Command(program!, { args, ...quiet }).output();
  return new TextDecoder().decode(stdout);
}

async function issued(host = "127.0.0.1"): Promise<Certificate> {
  const { cert, key } = await issueCertificate(join(root, "tls"), authority, host, 2);
  return { cert: Deno.readTextFileSync(cert), key: Deno.readTextFileSync(key) };
}

async function newServer(host?: string): Promise<TlsSockets> {
  return new TlsSockets({ certificateAuthorities: [], certificate: await issued(host) });
}

const client = new TlsSockets({ certificateAuthorities: [authorityText], certificate: null });
const untrustingClient = new TlsSockets({ certificateAuthorities: null, certificate: null });

/** Echoes the data of each connection, until the listener is closed. */
function echo(sockets: TlsSockets): { address: string; stop(): void } {
  const listener = sockets.listen("127.0.0.1:0");
  const serve = async (socket: Socket) => {
    const buffer = new Uint8Array(64);
    try {
      for (let count = await socket.read(buffer); count !== null;) {
        await socket.write(buffer.slice(0, count));
        count = await socket.read(buffer);
      }
    } catch {
      // The client did not trust the certificate.
    }
    socket.close();
  };
  const acceptAll = async () => {
    for (;;) void serve(await listener.accept());
  };
  // The loop ends with an error when the listener is closed.
  acceptAll().catch(() => {});
  return { address: listener.address, stop: () => listener.close() };
}

async function roundTrip(socket: Socket, words: string): Promise<string> {
  await socket.write(new TextEncoder().encode(words));
  const buffer = new Uint8Array(64);
  const count = await socket.read(buffer) ?? 0;
  return new TextDecoder().decode(buffer.subarray(0, count));
}

Deno.test("attack: another user plants a CA in the certificate directory", async () => {
  const shared = join(root, "shared");
  Deno.mkdirSync(shared);
  Deno.chmodSync(shared, 0o777);
  await assertRejects(() => openAuthority(shared), TrilogError, "others may write to it");
  assertEquals([...Deno.readDirSync(shared)], []);
});

Deno.test("a CA whose key or certificate is missing is not recreated", async () => {
  const directory = join(root, "divided");
  await openAuthority(directory);
  for (const name of ["ca.key", "ca.pem"]) {
    const before = Deno.readTextFileSync(join(directory, name));
    Deno.renameSync(join(directory, name), join(root, name));
    // The second attempt checks that the first one left no files behind.
    for (let time = 1; time <= 2; time += 1) {
      await assertRejects(() => openAuthority(directory), TrilogError, `${name} is missing`);
    }
    Deno.renameSync(join(root, name), join(directory, name));
    assertEquals(Deno.readTextFileSync(join(directory, name)), before);
    await openAuthority(directory);
  }
});

Deno.test("a CA key of an unsupported type is reported", async () => {
  const directory = join(root, "foreign");
  await openAuthority(directory);
  const key = (label: string) => `-----BEGIN ${label}-----\nAAAA\n-----END ${label}-----\n`;
  const causes = { "ENCRYPTED PRIVATE KEY": "it is encrypted", "RSA PRIVATE KEY": "P-256" };
  for (const [label, cause] of Object.entries(causes)) {
    Deno.writeTextFileSync(join(directory, "ca.key"), key(label));
    await assertRejects(() => openAuthority(directory), TrilogError, cause);
  }
});

Deno.test("under Node.js, a client sends the server's name in its handshake", async () => {
  const listener = Deno.listen({ hostname: "localhost", port: 0 });
  const address = { hostname: "localhost", port: listener.addr.port };
  const dial = connectNode(address, { tls: { certificateAuthorities: [authorityText] } });
  const refused = assertRejects(() => dial);
  const connection = await listener.accept();
  const hello = new Uint8Array(16 * 1024);
  let length = 0;
  // The length of a TLS record is in its fourth and fifth bytes.
  while (length < 5 || length < 5 + hello[3] * 256 + hello[4]) {
    length += (await connection.read(hello.subarray(length)))!;
  }
  connection.close();
  listener.close();
  await refused;
  assertStringIncludes(new TextDecoder().decode(hello), "localhost");
});

Deno.test("only a client that trusts the CA can connect to the server", async () => {
  const { address, stop } = echo(await newServer());
  const socket = await client.connect(address);
  assertEquals([await roundTrip(socket, "hello"), socket.encrypted], ["hello", true]);
  socket.close();
  // The client library also runs under Node.js, so its transport is tested too.
  const node = await connectNode(parseAddress(address), {
    tls: { certificateAuthorities: [authorityText] },
  });
  assertEquals([await roundTrip(node, "hello"), node.encrypted], ["hello", true]);
  node.close();
  await assertRejects(() => untrustingClient.connect(address), Error, "certificate");
  stop();
});

Deno.test("connecting to a name that no certificate can match closes the connection", async () => {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = listener.addr as Deno.NetAddr;
  await assertRejects(() => untrustingClient.connect(`127.1:${port}`), TypeError);
  const accepted = await listener.accept();
  let isClosed = false;
  void accepted.read(new Uint8Array(1)).then((count) => isClosed = count === null);
  await until(() => isClosed, "the connection is closed");
  accepted.close();
  listener.close();
});

Deno.test("connections to a stopped process do not exhaust the file descriptors", async () => {
  const stopped = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = stopped.addr as Deno.NetAddr;
  let open = 0;
  const readAll = async (connection: Deno.Conn) => {
    open += 1;
    const buffer = new Uint8Array(4_096);
    while (await connection.read(buffer).catch(() => null) !== null);
    open -= 1;
    connection.close();
  };
  const attempt = new AbortController();
  for (let at = 0; at < 300; at += 1) {
    untrustingClient.connect(`127.0.0.1:${port}`, attempt.signal).catch(() => {});
    // Each is accepted before the next begins, because macOS queues only 128 connections.
    void readAll(await stopped.accept());
  }
  attempt.abort();
  await until(() => open < 200, "more than a hundred of 300 connections are closed");
  stopped.close();
});

Deno.test("a certificate is renewed without closing connections, and an invalid one is refused", async () => {
  const server = await newServer("former.example");
  const { address, stop } = echo(server);
  const before = await client.connect(address);
  const { cert } = await issued();
  const { key } = await issued();
  await assertRejects(() => server.renew({ cert, key }), TrilogError, "Cannot use TLS certificate");
  await server.renew(await issued("latter.example"));
  const after = await client.connect(address);
  assertEquals([await roundTrip(before, "a"), await roundTrip(after, "b")], ["a", "b"]);
  if (program !== null) assertStringIncludes(await openssl(address), "latter.example");
  for (const socket of [before, after]) socket.close();
  stop();
});

Deno.test("a port is bound again if a certificate renewal fails for lack of a descriptor or of its address", async () => {
  const server = await newServer();
  const { address, stop } = echo(server);
  const { listenTls } = Deno;
  let calls = 0;
  const failing: typeof listenTls = (options) => {
    calls += 1;
    // The first call only checks the certificate.
    if (calls === 1 || calls > 3) return listenTls(options);
    const code = calls === 2 ? "EMFILE" : "EADDRNOTAVAIL";
    throw Object.assign(new Error(`The port cannot be bound: ${code}`), { code });
  };
  using _ = stubMethods(Deno, { listenTls: failing });
  await server.renew(await issued());
  const socket = await client.connect(address);
  assertEquals([await roundTrip(socket, "hello"), calls], ["hello", 4]);
  socket.close();
  stop();
});

Deno.test("a server stops while its port waits to be bound again", async () => {
  const server = await newServer();
  const listener = server.listen("127.0.0.1:0");
  const renewed = server.renew(await issued());
  listener.close();
  await renewed;
  server.listen(listener.address).close();
});

Deno.test("openssl verifies the chain", { ignore: program === null }, async () => {
  const { address, stop } = echo(await newServer());
  assertStringIncludes(await openssl(address), "Verify return code: 0 (ok)");
  stop();
});

Deno.test("a key that others can read, and a certificate or key without its counterpart, are refused", async () => {
  const { cert, key } = await issueCertificate(join(root, "tls"), authority, "open.example", 2);
  Deno.chmodSync(key, 0o644);
  const flags = { tlsCert: cert, tlsKey: key };
  assertThrows(() => ServerTls.from(flags), TrilogError, "others may read it");
  ServerTls.from({ ...flags, insecure: true });
  assertThrows(() => ServerTls.from({ tlsCert: cert }), TrilogError, "are both needed");
  assertThrows(() => ServerTls.from({ tlsCa: cert }), TrilogError, "unset TRILOG_TLS_CA");
  assertEquals(ServerTls.from({}), null);
});

Deno.test("attack: connections without a TLS handshake fill the descriptors of a server", async () => {
  const server = await newServer();
  const listener = server.listen("127.0.0.1:0");
  const address = parseAddress(listener.address);
  let handshakeTimeoutMs = 50;
  const serve = async (socket: Socket) => {
    // A server likewise closes a connection that does not begin its handshake in time.
    const late = setTimeout(() => socket.close(), handshakeTimeoutMs);
    const buffer = new Uint8Array(64);
    const count = await socket.read(buffer).catch(() => null);
    clearTimeout(late);
    if (count !== null) await socket.write(buffer.slice(0, count));
  };
  const served = (async () => {
    for (;;) void serve(await listener.accept()).catch(() => {});
  })().catch(() => {});
  const silent: Deno.Conn[] = [];
  const connect = async () => {
    const connection = await Deno.connect(address).catch(() => null);
    if (connection !== null) silent.push(connection);
    return connection;
  };
  while (silent.length < 600) await connect();
  // Beyond a certain number of such connections, new ones replace the oldest.
  for (let ended = false; !ended;) {
    const first = await connect();
    for (let at = 0; at < 150; at += 1) await connect();
    ended = await Promise.race([
      first?.read(new Uint8Array(1)).then(() => true, () => true) ?? false,
      new Promise<boolean>((resolve) => setTimeout(() => resolve(false), 200)),
    ]);
  }
  // A real client needs longer on a busy machine.
  handshakeTimeoutMs = 60_000;
  for (const words of ["one", "two"]) {
    const socket = await client.connect(listener.address);
    assertEquals(await roundTrip(socket, words), words);
    socket.close();
    await server.renew(await issued());
  }
  for (const connection of silent) connection.close();
  listener.close();
  await served;
});

Deno.test("a handshake that outlives its listener ends, and the client can reconnect", async () => {
  const where = { hostname: "127.0.0.1", port: freePort() };
  const listener = await listenGuarded(where, await issued());
  const late = await Deno.connect(where);
  // Once a later connection has been accepted, the listener must have received the first one.
  const first = client.connect(`127.0.0.1:${where.port}`);
  (await listener.accept()).close();
  (await first).close();
  listener.close();
  const secured = await Deno.startTls(late, { ...where, caCerts: [authorityText] });
  let ended = false;
  void secured.read(new Uint8Array(1)).catch(() => null).then((count) => ended = count === null);
  await until(() => ended, "the connection ends");
  secured.close();
});

Deno.test("attack: connections that are not accepted yet take all descriptors", async () => {
  const where = { hostname: "127.0.0.1", port: freePort() };
  const listener = await listenGuarded(where, await issued());
  let ended = 0;
  const sockets: Socket[] = [];
  for (let round = 0; round < 27; round += 1) {
    const dials = Array.from({ length: 10 }, () => client.connect(`127.0.0.1:${where.port}`));
    for (const socket of await Promise.all(dials)) {
      sockets.push(socket);
      void socket.read(new Uint8Array(1)).catch(() => null).then(() => ended += 1);
    }
  }
  await until(() => ended >= 14, "256 of 270 wait, the others are closed");
  for (const socket of sockets) socket.close();
  listener.close();
});

Deno.test("a closed listener accepts no connection and reports an error", async () => {
  const where = { hostname: "127.0.0.1", port: freePort() };
  const listener = await listenGuarded(where, await issued());
  listener.close();
  const late = sleep(systemClock, 1_000).then(() => "still waiting");
  const accepted = listener.accept().then(() => "accepted", () => "refused");
  assertEquals(await Promise.race([accepted, late]), "refused");
});

Deno.test("attack: a connection that is reset right after its handshake ends the server", () => {
  // The listener receives such a socket if the system no longer has the peer's address.
  const stream = new NodeStream(new NodeSocket());
  assertEquals(stream.remote, "");
  stream.close();
});

Deno.test("attack: connections without a TLS handshake keep others out of the HTTP API", async () => {
  const server = await HttpServer.listen({
    clock: systemClock,
    host: "127.0.0.1",
    port: 0,
    certificate: await issued(),
    handle: () => Promise.resolve(success({})),
    maxConnections: 16,
    handshakeMs: 3_000,
  });
  const port = Number(server.address.split(":")[1]);
  const silent: Deno.Conn[] = [];
  for (let at = 0; at < 40; at += 1) silent.push(await Deno.connect({ port }));
  const client = Deno.createHttpClient({ caCerts: [authorityText] });
  const response = await fetch(`https://${server.address}/`, { client });
  assertEquals((await response.json()).status, "success");
  client.close();
  for (const connection of silent) {
    assertEquals(await connection.read(new Uint8Array(1)).catch(() => null), null);
    connection.close();
  }
  server.closeNow();
  await server.close();
});

Deno.test("a client with TLS is told that a server has none", async () => {
  await using plain = new TestNode();
  using caller = newClient({ sockets: client });
  const call = () => caller.call(plain.address, "echo", null, { deadlineMs: 60_000 });
  const error = await assertRejects(call, TrilogError, "it does not use TLS");
  assertEquals(error.code, "bad_handshake");
});

Deno.test("large frames between peers arrive unchanged over TLS, although their buffers are released", async () => {
  checkBuffers();
  await using receiver = new TestNode({ replicaId: "r2", sockets: await newServer() });
  const options = { certificateAuthorities: [authorityText], certificate: await issued() };
  await using sender = new TestNode({ sockets: new TlsSockets(options) });
  await sender.connect("r2", receiver.address);
  const expected = Array.from({ length: 24 }, (_, at) => {
    const value = acquireBytes(40_000 * (at + 1)).fill(at);
    sender.peers.send("r2", "g", [value, at]);
    const copy = value.slice();
    releaseBuffer(value);
    return copy;
  });
  await until(() => receiver.frames.length === expected.length, "all frames have arrived");
  const wrong = receiver.frames.filter(({ body }, at) => !equalBytes(body[0], expected[at]));
  assertEquals(wrong.length, 0);
});
