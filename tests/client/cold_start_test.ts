/**
 * These tests count the round trips from a new client to its first stored job. Each takes so much
 * virtual time that the servers' own times vanish. A connection begins with two, for TCP and TLS.
 */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../lib/base/levels.ts";
import { Client } from "../../lib/client/client.ts";
import type { ClientOptions } from "../../lib/client/client_options.ts";
import type { Sockets } from "../../lib/consensus/net/socket.ts";
import { identityFrom } from "../../lib/verify/sim/deployment/machine.ts";
import { SlowLink } from "../support/slow_link.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

async function start(level = HIGHEST_LEVEL, roundTripMs = 150) {
  const cluster = await VirtualCluster.start(1, {}, level);
  const { clock, sockets, random, client: near } = cluster.program;
  const link = new SlowLink(clock, sockets);
  link.handshakeRoundTrips = 2;
  link.up.delayMs = link.down.delayMs = roundTripMs / 2;
  const options = (first = 0): ClientOptions => {
    const managers = cluster.deployment.peers.map(({ address }) => address);
    const brokers = cluster.deployment.brokers.map(({ address }) => address);
    return {
      bootstrap: [...managers.slice(first), ...managers.slice(0, first), ...brokers],
      clock,
      random: random.fork(),
      newRequestId: () => identityFrom(random),
      sockets: link,
    };
  };
  const roundTrips = async (work: () => Promise<unknown>) => {
    await cluster.run(2_000);
    const startMs = cluster.nowMs;
    await cluster.settle(work());
    return Math.round((cluster.nowMs - startMs) / roundTripMs);
  };
  return { cluster, near, options, roundTrips };
}

const FIRST_ADDS: Record<string, (client: Client) => Promise<unknown>> = {
  "a queue": (client) => client.queue("plain").add(1),
  "a queue with an id": (client) => client.queue("plain").add(1, { id: client.newRequestId() }),
  "a queue with dead letters": (client) => client.queue("careful", { deadLetters: "dead" }).add(1),
  "a workflow": (client) => client.workflow("orders").add(1),
};

// The longer round trips let the first request's timeout of a second pass during the handshake.
for (
  const [level, roundTripMs] of [[SERVED_LEVEL, 150], [HIGHEST_LEVEL, 290], [HIGHEST_LEVEL, 400]]
) {
  Deno.test(`a new client stores its first job in six round trips of ${roundTripMs} ms (level ${level})`, async () => {
    const { cluster, near, options, roundTrips } = await start(level, roundTripMs);
    for (const [name, add] of Object.entries(FIRST_ADDS)) {
      await cluster.settle(add(near));
      // At most one of the three managers is the leader.
      for (const first of [0, 1, 2]) {
        const counts = [
          await roundTrips(async () => await add(await Client.connect(options(first)))),
          await roundTrips(() => add(Client.unconnected(options(first)))),
        ];
        assertEquals(counts, [6, 6], `${name}, from manager ${first}`);
      }
    }
  });
}

Deno.test("a first add stores nothing if its group reads another topic", async () => {
  const { cluster, near, options } = await start();
  await cluster.settle(Promise.all([near.createTopic("mail"), near.createTopic("other")]));
  await cluster.settle(near.jobs("mail").configure({ topics: ["other"] }));
  const adding = Client.unconnected(options()).queue("mail").add(1);
  await assertRejects(() => cluster.settle(adding), TrilogError, "reads topic other");
  assertEquals(await cluster.settle(near.offset("mail", 0, "latest")), 0);
});

Deno.test("a first add supplies whichever part of a workflow is missing", async () => {
  const { cluster, near, options } = await start();
  const add = () =>
    cluster.settle(
      Client.unconnected(options()).workflow("orders", { deadLetters: "dead" }).add(1),
    );
  const topics = async () =>
    new Map((await cluster.settle(near.listTopics())).map((one) => [one.name, one]));
  await add();
  await cluster.settle(near.alterTopic("orders", { holdIds: false }));
  await add();
  assertEquals((await topics()).get("orders")?.holdIds, true);
  await cluster.settle(near.deleteTopic("dead"));
  await add();
  assertEquals((await topics()).has("dead"), true);
});

Deno.test("the timeout of connect also ends a handshake that is moving", async () => {
  const { cluster, options } = await start(HIGHEST_LEVEL, 320);
  const connects = [
    () => Client.connect({ ...options(), timeoutMs: 970 }),
    () => Client.connect(options(), 970),
  ];
  for (const connect of connects) {
    const error = await assertRejects(() => cluster.settle(connect()), TrilogError);
    assertEquals(error.code, "unavailable");
  }
});

Deno.test("a dial that no call needs ends soon after the first response", async () => {
  const { cluster, options } = await start(HIGHEST_LEVEL, 10);
  const { sockets, bootstrap } = options();
  const silent = "silent:9000";
  let dial: AbortSignal | undefined;
  const connect: Sockets["connect"] = (address, signal) => {
    if (address !== silent) return sockets!.connect(address, signal);
    dial = signal;
    return new Promise(() => {});
  };
  await cluster.settle(Client.connect({
    ...options(),
    bootstrap: [...bootstrap.slice(0, 3), silent],
    sockets: { connect, listen: (address) => sockets!.listen(address) },
  }));
  assertEquals(dial?.aborted, false);
  await cluster.run(600);
  assertEquals(dial?.aborted, true);
});
