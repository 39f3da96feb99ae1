/** Floods of a manager's HTTP address by raw sockets: what they cost in memory. */

import { assert, assertEquals } from "@std/assert";
import { ask } from "./http_client.ts";
import { onLinux, sleep } from "./harness.ts";
import { QueueCluster } from "./queue_cluster.ts";

/** The number that lib/queue/http/DESIGN.md states. */
const MOST_MIB = 200;
const CONNECTIONS = 200;
/** On each connection; no more than the server lets wait, or it would close the connection. */
const REQUESTS = 32;
const FLOOD_MS = 4_000;

/** Memory of a process that was resident at the same time, in MiB, at most so far. */
function peakMib(pid: number): number {
  const status = Deno.readTextFileSync(`/proc/${pid}/status`);
  return Number(/VmHWM:\s*(\d+)/.exec(status)![1]) / 1024;
}

/** Sends many requests at once on a connection of its own, and reads nothing. */
async function flood(port: number, path: string): Promise<Deno.Conn> {
  const requests = `GET ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`.repeat(REQUESTS);
  const connection = await Deno.connect({ port });
  await connection.write(new TextEncoder().encode(requests));
  return connection;
}

onLinux.test("pipelined requests whose answers are not read cost little, and others are served", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 100, { http: true });
  const [{ http, process }] = cluster.managers;
  const port = Number(http!.split(":")[1]);
  assertEquals((await ask(http!, "GET /metrics")).http, 200);
  for (const path of ["/metrics", "/topics"]) {
    const before = peakMib(process.pid);
    const length = CONNECTIONS;
    const floods = await Promise.all(Array.from({ length }, () => flood(port, path)));
    const { http: status } = await ask(http!, "GET /health/live");
    assertEquals(status, 200, "others are served meanwhile");
    await sleep(FLOOD_MS);
    for (const connection of floods) connection.close();
    const grown = peakMib(process.pid) - before;
    console.log(`${path}: ${Math.round(grown)} MiB above ${Math.round(before)} MiB`);
    assert(grown < MOST_MIB, `${path}: the manager grew by ${grown} MiB`);
  }
});
