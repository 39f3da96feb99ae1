/** These tests run the library behind a slow link on virtual time, and count the bytes that it sends. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../lib/base/levels.ts";
import { Client } from "../../lib/client/client.ts";
import type { ClientOptions } from "../../lib/client/client_options.ts";
import { identityFrom } from "../../lib/verify/sim/deployment/machine.ts";
import { SlowLink } from "../support/slow_link.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const MEGABYTE = "x".repeat(1_000_000);
const HALF_MBIT = 62.5;

async function start(level = HIGHEST_LEVEL) {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 3 }, level);
  const { clock, sockets, random } = cluster.program;
  const link = new SlowLink(clock, sockets);
  const options: ClientOptions = {
    bootstrap: cluster.deployment.peers.map(({ address }) => address),
    clock,
    random: random.fork(),
    newRequestId: () => identityFrom(random),
    sockets: link,
  };
  const slowDown = (bytesPerMs: number) => {
    for (const way of [link.up, link.down]) {
      Object.assign(way, { bytesPerMs, delayMs: 20, bytes: 0 });
    }
  };
  return { cluster, link, options, slowDown, client: Client.unconnected(options) };
}

function assertSentOnce({ bytes }: { bytes: number }, payloadBytes: number): void {
  assert(bytes >= payloadBytes && bytes < 1.2 * payloadBytes, `${bytes} bytes were sent`);
}

for (const level of [HIGHEST_LEVEL, SERVED_LEVEL]) {
  Deno.test(`a job, a message and a value of 1 MB are each sent once (level ${level})`, async () => {
    const { cluster, link, client, slowDown } = await start(level);
    const queue = client.queue<string>("reports");
    await cluster.settle(Promise.all([queue.add("first"), client.kv.set("key", "first")]));
    for (
      const send of [
        () => queue.add(MEGABYTE),
        () => queue.add(MEGABYTE, { id: "a" }),
        () => client.producer().send("reports", { value: MEGABYTE }),
        () => client.kv.set("key", MEGABYTE),
      ]
    ) {
      slowDown(HALF_MBIT);
      await cluster.settle<unknown>(send());
      assertSentOnce(link.up, MEGABYTE.length);
    }
    slowDown(HALF_MBIT);
    assert((await cluster.settle(client.kv.get("key")))?.text() === MEGABYTE);
    assertSentOnce(link.down, MEGABYTE.length);
  });

  Deno.test(`a worker sends each step once (level ${level})`, async () => {
    const { cluster, link, client, slowDown } = await start(level);
    const near = cluster.program.client.queue<string, number>("reports", { steps: true });
    const job = await cluster.settle(near.add(MEGABYTE.slice(0, 400_000)));
    slowDown(HALF_MBIT);
    client.queue<string, number>("reports", { steps: true }).process(async (job) => {
      const first = await job.step("first", () => MEGABYTE.slice(0, 200_000));
      return first.length + (await job.step("second", () => first)).length;
    });
    assertEquals(await cluster.settle(job.result()), 400_000);
    assertSentOnce(link.up, 400_000);
    // The response to a step may repeat its value.
    assert(link.down.bytes < 1.2 * 800_000, `${link.down.bytes} bytes were received`);
  });
}

Deno.test("every timeout that the user sets ends a request whose bytes are moving", async () => {
  const { cluster, options, client, slowDown } = await start();
  await cluster.settle(client.queue("reports").add("first"));
  await cluster.settle(client.kv.set("key", "first"));
  const timeoutMs = 5_000;
  const sends: [Partial<ClientOptions>, (client: Client) => Promise<unknown>][] = [
    [{}, (client) => client.queue("reports").add(MEGABYTE, { timeoutMs })],
    [{ timeoutMs }, (client) => client.queue("reports").add(MEGABYTE, { id: "a" })],
    [{}, (client) => client.kv.set("key", MEGABYTE, { timeoutMs })],
    [{ timeoutMs }, (client) => client.kv.set("key", MEGABYTE)],
    [
      {},
      (client) => client.producer({ deliveryMs: timeoutMs }).send("reports", { value: MEGABYTE }),
    ],
  ];
  slowDown(HALF_MBIT);
  for (const [own, send] of sends) {
    const sending = send(Client.unconnected({ ...options, ...own }));
    const error = await assertRejects(() => cluster.settle(sending, timeoutMs + 500), TrilogError);
    assertEquals(error.code, "outcome_unknown");
    await cluster.run(15_000);
  }
});

Deno.test("a wait for a result ends in time behind a long request", async () => {
  const { cluster, client, slowDown } = await start();
  const queue = client.queue<string>("reports");
  const job = await cluster.settle(queue.add("first"));
  slowDown(HALF_MBIT);
  // Any broker may be the coordinator, so each gets a long request.
  await cluster.settle(client.createTopic("wide", { partitions: 6 }));
  const producer = client.producer();
  for (let partition = 0; partition < 6; partition += 1) {
    void producer.send("wide", { value: MEGABYTE, partition }).catch(() => {});
  }
  await cluster.run(2_000);
  const waiting = job.result({ timeoutMs: 1_000 });
  const error = await assertRejects(() => cluster.settle(waiting, 2_500), TrilogError);
  assertEquals(error.code, "deadline_exceeded");
});
