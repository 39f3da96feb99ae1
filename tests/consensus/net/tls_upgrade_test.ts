/** These tests check the server's side of TLS as the portable listener runs it. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { isNotTls } from "../../../lib/base/tls_rejection.ts";
import { issueCertificate, openAuthority } from "../../../lib/cli/tls/certificate_authority.ts";
import { tcpSockets } from "../../../lib/consensus/net/tcp.ts";
import { upgradeWith } from "../../../lib/consensus/net/tls/tls_upgrade.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";

Deno.test("a client without TLS receives an alert, from which it learns that it needs TLS", async () => {
  const directory = `${temporaryDirectory()}/tls`;
  const files = await issueCertificate(directory, await openAuthority(directory), "127.0.0.1", 2);
  const [cert, key] = [files.cert, files.key].map((path) => Deno.readTextFileSync(path));
  const listener = tcpSockets.listen("127.0.0.1:0");
  const client = await tcpSockets.connect(listener.address);
  const server = upgradeWith({ cert, key })(await listener.accept(), null);
  listener.close();
  await client.write(Uint8Array.of(0, 0, 0, 2, 0x91, 0));
  assert(isNotTls(await assertRejects(() => server.read(new Uint8Array(64)))));
  server.close();
  const response = new Uint8Array(64);
  const count = await client.read(response);
  client.close();
  assertEquals([count, response[0]], [7, 0x15]);
});
