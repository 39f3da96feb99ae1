/**
 * These tests attack running nodes from processes that do not know the cluster's secret. Each is
 * named after the damage that must not happen.
 */

import { assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { errorToWire, TrilogError } from "../../../lib/base/errors.ts";
import { pack } from "../../../lib/base/encoding/msgpack.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { hexOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { clientToken, tokenCredential } from "../../../lib/consensus/net/handshake/keys.ts";
import { PROPOSE_METHOD } from "../../../lib/consensus/node/group_service.ts";
import { encodeFrames, newClient, RawSocket } from "../net/helpers.ts";
import { Nodes } from "./nodes.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { rejectsWith } from "../../support/refusals.ts";

const TOKEN = "the secret of this cluster";

Deno.test("attack: a process at a dead node's port ends the other nodes", async () => {
  await using nodes = new Nodes(3, TOKEN);
  await nodes.bootstrap();
  await nodes.kill("k3");
  const [hostname, port] = nodes.peers[2].address.split(":");
  const listener = Deno.listen({ hostname, port: Number(port) });
  const refusal = errorToWire(new TrilogError("superseded", "Cannot admit you"));
  const forged = [
    encodeFrames(["trilog", 4, refusal, "", null, 0]),
    encodeFrames(["trilog", 4, null, `nonce.level${HIGHEST_LEVEL}`, new Uint8Array(0), 0], [
      pack([refusal]),
      null,
    ]),
    encodeFrames(["trilog", 2, refusal, null, null, "", 0]),
  ];
  let heard = "";
  for (let round = 0; round < 12; round += 1) {
    const socket = await listener.accept();
    const buffer = new Uint8Array(4_096);
    heard += hexOf(buffer.subarray(0, await socket.read(buffer) ?? 0));
    await socket.write(forged[round % forged.length]).catch(() => {});
    await sleep(systemClock, 5);
    socket.close();
  }
  listener.close();
  assertEquals(heard.includes(hexOf(utf8(TOKEN))), false, "the token is not sent");
  await nodes.put("k1", "b");
  await nodes.put("k2", "c");
  nodes.start("k3");
  await nodes.put("k3", "d");
  assertEquals(nodes.fatals, []);
});

Deno.test("attack: another process takes a node's identity with a later start", async () => {
  await using nodes = new Nodes(3, TOKEN);
  await nodes.bootstrap();
  const { directory } = nodes.running.get("k3")!.process;
  const identity = {
    clusterId: directory.cluster,
    replicaId: directory.replicaId,
    startCounter: Number.MAX_SAFE_INTEGER,
  };
  for (const { address } of nodes.peers.slice(0, 2)) {
    await rejectsWith("unauthorized", () => RawSocket.asPeer(address, identity));
    // Even a server of the cluster must not be able to do this by mistake.
    await rejectsWith("bad_handshake", () => RawSocket.asPeer(address, identity, TOKEN));
  }
  await nodes.kill("k3");
  nodes.start("k3");
  await nodes.put("k3", "b");
  assertEquals(nodes.fatals, []);
});

Deno.test("attack: a client, with or without the client token, calls methods that are for peers only", async () => {
  await using nodes = new Nodes(1, TOKEN);
  const { process, address } = nodes.start("k1");
  await nodes.put("k1", "a");
  const served = (reach: "peers" | "clients") =>
    [...process.rpc["methods"]].filter(([, method]) => method.reach === reach)
      .map(([name]) => name).sort();
  // Clients of a bank or key-value store may call all of these. Clients of managers may only read
  // the status.
  assertEquals(served("clients"), [
    "group.commands",
    "group.level",
    "group.queries",
    "group.status",
    "node.member",
  ]);
  const forPeers = [PROPOSE_METHOD, "node.hello", "node.join", "node.prepare", "node.recall"];
  assertEquals(served("peers"), forPeers);
  for (const token of ["", clientToken(TOKEN)]) {
    using client = newClient({ credential: tokenCredential(token) });
    const call = (method: string) => client.call(address, method, null, { deadlineMs: 5_000 });
    for (const method of forPeers) {
      const { message } = await rejectsWith("unauthorized", () => call(method));
      assertEquals(message, `Cannot call "${method}": it is for servers of the cluster only`);
    }
    await call("group.status");
  }
});
