/** These tests send HTTP requests as soon as a new server listens, on virtual time. */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { request } from "../../lib/verify/sim/deployment/http.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { serversOptions } from "./virtual_servers.ts";

const READS = [
  ["GET /topics", "", {}],
  // A cluster without a token ignores this header, so it needs to know its users here too.
  ["GET /topics", "", { authorization: "Bearer unused" }],
  ["POST /", "{}", { "x-amz-target": "AmazonSQS.ListQueues" }],
] as const;
const CREATIONS = [
  ["POST /topics", '{"name":"loans","until_done":true}', {}],
  ["PUT /kv/greeting", '{"value":"hello"}', {}],
  ["POST /", '{"QueueName":"jobs"}', { "x-amz-target": "AmazonSQS.CreateQueue" }],
] as const;

/** Sends a request to the first server, once that server accepts connections. */
async function firstResponse({ program, deployment }: VirtualCluster, [route, body, headers]) {
  const { sockets, clock } = program;
  for (;; await sleep(clock, 1)) {
    const startMs = clock.monotonicMs();
    const response = await request(sockets, deployment.brokers[0].address, route, body, headers)
      .catch(() => null);
    if (response !== null) return { ...response, tookMs: clock.monotonicMs() - startMs };
  }
}

for (
  const [layout, servers, requests] of [
    ["one server", 1, [...READS, ...CREATIONS]],
    // Three servers refuse a new topic until all of them have registered.
    ["three servers", 3, READS],
  ] as const
) {
  Deno.test(`the first HTTP requests wait until a new cluster of ${layout} is ready`, async () => {
    for (const syncMs of [[0.1, 3], [20, 60]] as const) {
      let responses, probe;
      const options = { ...serversOptions(servers), syncMs };
      const cluster = await VirtualCluster.start(1, options, undefined, (starting) => {
        responses = Promise.all(requests.map((call) => firstResponse(starting, call)));
        probe = firstResponse(starting, ["GET /health/live", "", {}]);
      });
      for (const { status, text, tookMs } of await cluster.settle(responses)) {
        assertEquals(status, 200, text);
        assert((await probe).tookMs < tookMs, "the probe must not wait for the users");
      }
    }
  });
}
