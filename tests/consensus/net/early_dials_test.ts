/** These tests check the connections that a client has opened before it needed them. */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { randomIdentity } from "../../../lib/base/system_random.ts";
import { clientPolicy } from "../../../lib/consensus/net/handshake/handshake.ts";
import { FlowingTime } from "../../support/virtual_time.ts";
import { newClient, rawListener, TestNode } from "./helpers.ts";

Deno.test("an abandoned TLS handshake does not keep its process alive", async () => {
  using listener = rawListener();
  const probe = import.meta.resolve("./silent_tls_probe.ts");
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--no-check", probe, listener.address],
    stdin: "piped",
    signal: AbortSignal.timeout(60_000),
  }).spawn();
  using socket = await listener.accept();
  await socket.read(new Uint8Array(1));
  await child.stdin.close();
  assertEquals((await child.status).code, 0);
});

Deno.test("a connection from before the cluster was known carries no call to another one", async () => {
  using time = new FlowingTime();
  const { clock, sockets } = time;
  const [own, foreign] = ["c1", "c2"].map((clusterId) =>
    new TestNode({ clock, sockets, clusterId, listen: time.newAddress() })
  );
  let clusterId: string | null = null;
  const policy = clientPolicy("tester", undefined, randomIdentity, () => clusterId);
  const client = newClient({ clock, sockets, policy });
  const echo = ({ address }: TestNode) => client.call(address, "echo", 1, { deadlineMs: 1_000 });
  assertEquals([await echo(own), await echo(foreign)], [1, 1]);
  clusterId = "c1";
  assertEquals((await assertRejects(() => echo(foreign), TrilogError)).code, "wrong_cluster");
  assertEquals(await echo(own), 1);
});
