/** This test floods a manager's HTTP port through raw sockets and checks its memory usage. */

import { assert, assertEquals } from "@std/assert";
import { sendRequest } from "../http_client.ts";
import { onUnix, sleep } from "../../../tools/harness/harness.ts";
import { QueueCluster } from "../../../tools/harness/queue_cluster.ts";
import { residentMiB } from "../../../tools/harness/process_table.ts";

/** The memory limit that lib/gateways/http/DESIGN.md states. */
const MAX_MIB = 200;
const CONNECTIONS = 200;
/** The number of requests per connection. With more pending requests, the server would close it. */
const REQUESTS = 32;
const FLOOD_MS = 4_000;

/** Sends many pipelined requests on a new connection, and does not read the responses. */
async function flood(port: number, path: string): Promise<Deno.Conn> {
  const requests = `GET ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`.repeat(REQUESTS);
  const connection = await Deno.connect({ port });
  await connection.write(new TextEncoder().encode(requests));
  return connection;
}

onUnix.test("pipelined requests whose responses are not read use little memory, and other clients are served", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 100, { http: true });
  const [{ http, process }] = cluster.managers;
  const port = Number(http!.split(":")[1]);
  assertEquals((await sendRequest(http!, "GET /metrics")).http, 200);
  for (const path of ["/metrics", "/topics"]) {
    const before = residentMiB(process.pid);
    const length = CONNECTIONS;
    const floods = await Promise.all(Array.from({ length }, () => flood(port, path)));
    const { http: status } = await sendRequest(http!, "GET /health/live");
    assertEquals(status, 200, "others are served meanwhile");
    await sleep(FLOOD_MS);
    for (const connection of floods) connection.close();
    const grown = residentMiB(process.pid) - before;
    console.log(`${path}: ${Math.round(grown)} MiB above ${Math.round(before)} MiB`);
    assert(grown < MAX_MIB, `${path}: the manager grew by ${grown} MiB`);
  }
});
