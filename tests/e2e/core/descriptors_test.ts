/**
 * This test runs servers with a low file descriptor limit, many partitions and many idle
 * connections.
 */

import { assert, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import {
  eventually,
  freeAddress,
  type Harness,
  onUnix,
  type RunningProcess,
} from "../../../tools/harness/harness.ts";
import { openFileCount } from "../../../tools/harness/process_table.ts";

const LIMIT = 200;
const IDLE_CONNECTIONS = 300;
const PARTITIONS = 120;

function startLimited(harness: Harness, ...words: string[]): RunningProcess {
  const script = `ulimit -n ${LIMIT}; exec "$0" "$@"`;
  return harness.startCommand("sh", "-c", script, harness.binary, ...words);
}

/** Opens many connections to `address` and sends nothing on them. */
async function openIdleConnections(harness: Harness, address: string): Promise<void> {
  const port = Number(address.split(":")[1]);
  const open: Deno.TcpConn[] = [];
  harness.defer(() => open.forEach((connection) => connection.close()));
  for (let count = 0; count < IDLE_CONNECTIONS; count += 1) open.push(await Deno.connect({ port }));
}

onUnix.test("servers with few file descriptors host many partitions and survive idle connections", async (harness) => {
  const root = harness.temporaryDirectory();
  const [manager, http, ...brokers] = Array.from({ length: 5 }, freeAddress);
  const start = (role: string, id: string, listen: string, ...more: string[]) =>
    startLimited(harness, role, "--id", id, "--listen", listen, "--data", join(root, id), ...more);
  const startBroker = (id: string, address: string) =>
    start("broker", id, address, "--managers", manager);
  const servers = [
    start("manager", "m1", manager, "--peers", `m1=${manager}`, "--http", http),
    ...brokers.map((address, at) => startBroker(`b${at + 1}`, address)),
  ];
  const done = (...words: string[]) => harness.runOk([...words, "--bootstrap", manager], "a\n");
  // These connections occupy their slots until the server's request timeout expires.
  await servers[0].line("stderr", /serving HTTP/);
  await openIdleConnections(harness, http);
  const create = () => done("topic", "create", "t", "--partitions", String(PARTITIONS));
  await eventually("a topic is made", create);
  for (const address of [manager, ...brokers]) await openIdleConnections(harness, address);
  await servers[1].line("stderr", /more files than this process may keep open.*ulimit -n/);
  await done("produce", "t", "--partition", "7");
  assertStringIncludes(await done("consume", "t", "--partition", "7"), "a");
  const topics = await eventually("HTTP is served", async () => {
    const signal = AbortSignal.timeout(2_000);
    return await (await fetch(`http://${http}/topics`, { signal })).text();
  });
  assertStringIncludes(topics, '"t"');
  // A broker that needed a descriptor for each partition would fail to restart.
  await servers[1].kill();
  servers[1] = startBroker("b1", brokers[0]);
  await servers[1].line("stderr", /^listening/);
  await eventually("the broker to lead again", async () => {
    const { brokers } = JSON.parse(await done("cluster", "status", "--json"));
    return brokers.some(({ id, led }: { id: string; led: number }) => id === "b1" && led > 0);
  });
  for (const server of servers) {
    assert(!server.exited, "it goes on");
    const count = openFileCount(server.pid);
    assert(count < LIMIT, `${count} of ${LIMIT} descriptors are open`);
  }
});
