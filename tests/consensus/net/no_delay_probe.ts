/**
 * This program connects every kind of dial to every kind of listener, and prints what the system
 * says about `TCP_NODELAY` on each connected socket of the process.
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

async function connectTo(listener, sockets, address = listener.address) {
  const options = sockets === secure ? { tls } : {};
  for (
    const dial of [
      () => sockets.connect(address),
      () => connectNode(parseAddress(address), options),
    ]
  ) {
    const read = listener.accept().then((socket) => socket.read(new Uint8Array(4_096)));
    await (await dial()).write(Uint8Array.of(0));
    assertEquals(await read, 1);
  }
}

await connectTo(tcpSockets.listen("127.0.0.1:0"), tcpSockets);
await connectTo(new MixedSockets(secure, certificate).listen("127.0.0.1:0"), secure);
const listener = secure.listen("127.0.0.1:0");
await connectTo(listener, secure);
await secure.renew(certificate);
await connectTo(listener, secure);
const guarded = await listenGuarded({ hostname: "127.0.0.1", port: 0 }, certificate);
await connectTo(guarded, secure, `127.0.0.1:${guarded.server.address().port}`);
// The separate port for HTTP relies on the default of this server.
const https = createServer(certificate).listen(0, "127.0.0.1");
await once(https, "listening");
await Promise.all([
  once(https, "secureConnection"),
  secure.connect(`127.0.0.1:${https.address().port}`),
]);

const values = [];
for (let descriptor = 0; descriptor < 200; descriptor += 1) {
  const value = new Int32Array(1);
  if (getpeername(descriptor, new Uint8Array(128), Uint32Array.of(128)) !== 0) continue;
  if (getsockopt(descriptor, 6, 1, value, Uint32Array.of(4)) === 0) values.push(value[0]);
}
console.log(values.join(""));
Deno.exit();
