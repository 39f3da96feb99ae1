/**
 * This program connects every kind of dial to every kind of listener. It prints a JSON object that
 * says for each connection whether the system reports `TCP_NODELAY` at each of its ends.
 */

import { assertEquals } from "@std/assert";
import { createServer } from "node:https";
import { once } from "node:events";
import { issueCertificate, openAuthority } from "../../../lib/cli/tls/certificate_authority.ts";
import { parseAddress } from "../../../lib/consensus/net/addresses/address.ts";
import { tcpSockets } from "../../../lib/consensus/net/tcp.ts";
import { connectNode } from "../../../lib/consensus/net/tcp_node.ts";
import { TlsSockets } from "../../../lib/consensus/net/tls/tls.ts";
import { listenGuarded } from "../../../lib/consensus/net/tls/tls_handshakes.ts";
import { MixedSockets } from "../../../lib/consensus/net/tls/tls_mixed.ts";

const [directory, mode] = Deno.args;
const { getsockopt, getpeername } = Deno.dlopen("libc.so.6", {
  getsockopt: { parameters: ["i32", "i32", "i32", "buffer", "buffer"], result: "i32" },
  getpeername: { parameters: ["i32", "buffer", "buffer"], result: "i32" },
}).symbols;
if (mode === "portable") Deno.permissions.revokeSync({ name: "ffi" });

const files = await issueCertificate(directory, await openAuthority(directory), "127.0.0.1", 2);
const certificate = {
  cert: Deno.readTextFileSync(files.cert),
  key: Deno.readTextFileSync(files.key),
};
const tls = { certificateAuthorities: [Deno.readTextFileSync(`${directory}/ca.pem`)] };
const secure = new TlsSockets({ ...tls, certificate });

const IPPROTO_TCP = 6;
const TCP_NODELAY = 1;
/** This program opens far fewer descriptors. */
const MAX_DESCRIPTORS = 200;
const connections = {};
const inspected = new Set();

/** Records the option of the sockets that have been connected since the previous call. */
function inspect(name) {
  connections[name] = [];
  for (let descriptor = 0; descriptor < MAX_DESCRIPTORS; descriptor += 1) {
    if (inspected.has(descriptor)) continue;
    if (getpeername(descriptor, new Uint8Array(128), Uint32Array.of(128)) !== 0) continue;
    const value = new Int32Array(1);
    if (getsockopt(descriptor, IPPROTO_TCP, TCP_NODELAY, value, Uint32Array.of(4)) !== 0) continue;
    inspected.add(descriptor);
    connections[name].push(value[0] !== 0);
  }
}

async function connectTo(name, listener, sockets, address = listener.address) {
  const options = sockets === secure ? { tls } : {};
  const dials = {
    "Deno": () => sockets.connect(address),
    "Node.js": () => connectNode(parseAddress(address), options),
  };
  for (const [runtime, dial] of Object.entries(dials)) {
    const read = listener.accept().then((socket) => socket.read(new Uint8Array(4_096)));
    await (await dial()).write(Uint8Array.of(0));
    assertEquals(await read, 1);
    inspect(`${runtime} to ${name}`);
  }
}

await connectTo("TCP", tcpSockets.listen("127.0.0.1:0"), tcpSockets);
await connectTo("mixed TLS", new MixedSockets(secure, certificate).listen("127.0.0.1:0"), secure);
const listener = secure.listen("127.0.0.1:0");
await connectTo("TLS", listener, secure);
await secure.renew(certificate);
await connectTo("renewed TLS", listener, secure);
const guarded = await listenGuarded({ hostname: "127.0.0.1", port: 0 }, certificate);
await connectTo("guarded TLS", guarded, secure, `127.0.0.1:${guarded.server.address().port}`);
// The separate port for HTTP relies on the default of this server.
const https = createServer(certificate).listen(0, "127.0.0.1");
await once(https, "listening");
await Promise.all([
  once(https, "secureConnection"),
  secure.connect(`127.0.0.1:${https.address().port}`),
]);
inspect("Deno to HTTPS");

console.log(JSON.stringify(connections));
Deno.exit();
