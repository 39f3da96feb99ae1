/** These tests check what clients and `explain` see of a server that is short of processor time. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { limits } from "../../lib/base/limits.ts";
import { statusLines } from "../../lib/cli/shared/cluster_view.ts";
import { explainCluster } from "../../lib/monitor/explain/cluster.ts";
import { request } from "../../lib/verify/sim/deployment/http.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { readEvidence, serversOptions } from "./virtual_servers.ts";

/** Lets a server run only for moments between pauses, until the returned function is called. */
function starve({ program: { clock } }: VirtualCluster, { process }, pauseMs: number) {
  let timer;
  const pause = () => {
    process.pause();
    timer = clock.after(pauseMs, () => {
      process.resume();
      timer = clock.after(5, pause);
    });
  };
  pause();
  return () => {
    timer.cancel();
    process.resume();
  };
}

Deno.test("a full queue refuses the appends of each protocol without effect, and nothing else", async () => {
  const cluster = await VirtualCluster.start(1, serversOptions(1));
  const { client, sockets } = cluster.program;
  const [machine] = cluster.deployment.brokers;
  const ask = (route, body, headers) => request(sockets, machine.address, route, body, headers);
  const form = { "content-type": "application/x-www-form-urlencoded" };
  await cluster.settle(ask("POST /", "Action=CreateQueue&QueueName=q", form));
  const add = (id) => Promise.all([client.enqueue("q", "plain"), client.enqueue("q", "", { id })]);
  const count = () => cluster.settle(client.offset("q", 0, "latest"));
  await cluster.settle(add("a"));
  const stop = starve(cluster, machine, 250);
  await cluster.run(2_000);
  const { appends } = machine.server;
  const { promise: blocked, resolve: unblock } = Promise.withResolvers();
  for (let count = 0; count < 2 * limits.waitingAppends; count += 1) {
    appends.run({ start: () => blocked });
  }
  const QueueUrl = "/000000000000/q";
  const sends = Promise.all([
    ask("POST /topics/q/messages", '{"json":1}'),
    ask("POST /", `QueueUrl=${QueueUrl}&Action=SendMessage&MessageBody=a`, form),
    ask("POST /", JSON.stringify({ QueueUrl }), { "x-amz-target": "AmazonSQS.SendMessageBatch" }),
  ]);
  const adds = add("b");
  assertEquals((await cluster.settle(ask("POST /", "Action=ListQueues", form))).status, 200);
  await cluster.run(1_000);
  assert(appends.refusedCount >= 5);
  assertEquals(await count(), 2);
  unblock();
  stop();
  for (const { status, text } of await cluster.settle(sends)) {
    assertEquals(status, 503);
    assertStringIncludes(text, "short of CPU time");
  }
  await cluster.settle(adds);
  assertEquals(await count(), 4);
});

for (const pauseMs of [300, 1_500]) {
  Deno.test(`a server with pauses of ${pauseMs} ms is called overloaded, and not hung`, async () => {
    const cluster = await VirtualCluster.start(2, serversOptions(3));
    const machine = cluster.deployment.brokers[2];
    const findings = async () => explainCluster(await cluster.settle(readEvidence(cluster)));
    const stop = starve(cluster, machine, pauseMs);
    await cluster.run(15_000);
    for (let round = 0; round < 3; round += 1) {
      assertEquals((await findings()).map(({ code, subject }) => [code, subject]), [[
        "server_overloaded",
        "s3",
      ]]);
      await cluster.run(400);
    }
    const { status, contacts } = await cluster.settle(readEvidence(cluster));
    const [headline] = statusLines(status, false, Infinity, null, contacts);
    assertStringIncludes(headline, "SUSPECT: s3 is short of CPU time;");
    stop();
    if (pauseMs > 1_000) machine.process.pause();
    await cluster.run(15_000);
    assertEquals((await findings()).map(({ code }) => code), [
      pauseMs > 1_000 ? "server_down" : "healthy",
    ]);
  });
}
