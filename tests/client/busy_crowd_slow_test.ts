/**
 * This test searches for reactions of clients to slow responses that keep the servers slow. The
 * settled group needs about half of the servers' processor time.
 */

import { assertEquals } from "@std/assert";
import { RpcSession } from "../../lib/consensus/net/rpc.ts";
import { ClientProcess } from "../../lib/verify/sim/deployment/clients.ts";
import { sweepSize } from "../runner/sweeps.ts";
import { serversOptions } from "../server/virtual_servers.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const MEMBERS = 60;
const REQUEST_MS = 8;

function costlyRequests(): Disposable {
  const { request } = RpcSession.prototype;
  RpcSession.prototype.request = function (...args) {
    this.server.options.clock.process.block(REQUEST_MS);
    return request.apply(this, args);
  };
  return { [Symbol.dispose]: () => RpcSession.prototype.request = request };
}

for (let seed = 1; seed <= sweepSize({ sample: 1, full: 6 }); seed += 1) {
  Deno.test(`consumers that join busy servers at once settle, seed ${seed}`, async () => {
    const sizes = { segmentBytes: 2 ** 24, managerSegmentBytes: 2 ** 24, journalBytes: 2 ** 24 };
    const timing = { syncMs: [0.2, 0.8], electionTimeoutMs: 300 };
    const options = { ...serversOptions(3), ...sizes, ...timing, hasOracles: false };
    const cluster = await VirtualCluster.start(seed, options);
    const { deployment, random, program: { client } } = cluster;
    await cluster.settle(client.queue("creates-the-coordinators").add(0));
    await cluster.settle(client.createTopic("events", { partitions: MEMBERS }));
    await cluster.run(4_000);
    using _ = costlyRequests();
    const members = Array.from({ length: MEMBERS }, (_, at) => {
      const { client } = new ClientProcess(deployment, `member${at}`, random.fork());
      return client.consumer("crowd", ["events"]);
    });
    const errors = [];
    for (const member of members) member.next().catch((error) => errors.push(error));
    const settled = () => members.filter(({ assigned }) => assigned.length === 1).length;
    for (let second = 0; second < 60 && settled() < MEMBERS; second += 1) await cluster.run(1_000);
    assertEquals([settled(), errors], [MEMBERS, []]);
  });
}
