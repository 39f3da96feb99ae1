/** These tests check the readiness probe and the fatal errors of a manager and a broker behind one port. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { SyncTimes } from "../../lib/consensus/storage/disks/timed_disk.ts";
import { randomIdentity } from "../../lib/base/system_random.ts";
import { tcpSockets } from "../../lib/consensus/net/tcp.ts";
import { DenoDisk } from "../../lib/consensus/storage/disks/deno_disk.ts";
import { corrupt } from "../../lib/consensus/storage/recovery/corrupt_file.ts";
import { ClusterHttp } from "../../lib/server/cluster_http.ts";
import { startServer } from "../../lib/server/server.ts";
import { eventually, serverOptions } from "../support/real_time.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { limits } from "../../lib/base/limits.ts";
import { Access } from "../../lib/protocol/access/access.ts";

const OUTER = "outer.invalid:19001";
const MAX_ATTEMPTS = 5;
const HTTP = { isShared: true, tls: null, hostNames: [], operations: false, maxConnections: 8 };

/** Starts a server whose broker cannot register until `dials` is resolved. */
function start(httpOptions = {}) {
  const root = temporaryDirectory();
  const [manager, broker] = ["manager", "broker"]
    .map((part) => ({ disk: new DenoDisk(join(root, part)), syncTimes: new SyncTimes() }));
  // The only manager needs no connection for its quorum; the broker needs one to register.
  const dials = Promise.withResolvers<void>();
  const connect = (address: string) =>
    address === OUTER
      ? Promise.reject(new Error("no route"))
      : dials.promise.then(() => tcpSockets.connect(address));
  const fatalErrors: string[] = [];
  const { address, stop, node, broker: startedBroker } = startServer({
    ...serverOptions("s1"),
    listen: "127.0.0.1:0",
    // This is the external side of a port mapping, which the server itself cannot reach.
    advertise: OUTER,
    token: "",
    sockets: { ...tcpSockets, connect },
    onFatal: ({ message }) => fatalErrors.push(message),
    disks: { manager, broker },
    join: [],
    manager: {
      liveness: { intervalMs: 100, timeToDeadMs: 60_000, takeoverMs: 60_000 },
      maintenance: { replaceAfterMs: 600_000, rebalancing: "off" },
      groupRetentionMs: 0,
      maxPartitions: 100,
    },
    broker: {
      rack: "",
      segmentBytes: 2 ** 20,
      autoCreatesTopics: false,
      logDirectory: "data",
      newRequestId: randomIdentity,
    },
    openHttp: (host) => new ClusterHttp({ ...HTTP, ...host, ...httpOptions }),
  });
  const ask = async (path: string, request?: RequestInit) => {
    const answer = await fetch(`http://${address}${path}`, request);
    return { ...await answer.json(), http: answer.status };
  };
  const processes = [node.process, startedBroker.process];
  return { ask, dials, processes, fatalErrors, [Symbol.asyncDispose]: stop };
}

Deno.test("a server is ready once its broker is registered, and then serves its first request", async () => {
  await using server = start();
  const { ask, dials } = server;
  await eventually("a quorum", async () => (await ask("/health")).ready || null);
  const reason = "Cannot serve requests: this server's broker is not registered yet";
  const { http, ready } = await eventually(reason, async () => {
    const answer = await ask("/health/ready");
    return answer.message === reason ? answer : null;
  });
  dials.resolve();
  assertEquals([http, ready], [503, false]);
  await eventually("it is ready", async () => (await ask("/health/ready")).ready || null);
  // Readiness promises that a request is not refused, but a starved machine may miss its deadline.
  for (let attempt = 1;; attempt += 1) {
    const startMs = performance.now();
    const answer = await ask("/topics", { method: "POST", body: `{"name":"t${attempt}"}` });
    const isOverdue = answer.http === 503 && performance.now() - startMs >= limits.responseMs;
    if (!isOverdue || attempt === MAX_ATTEMPTS) {
      return assertEquals(answer.http, 200, answer.message);
    }
  }
});

Deno.test("a server is not ready while it would refuse requests for lack of the users", async () => {
  const access = new Access(false);
  await using server = start({ access });
  server.dials.resolve();
  const reason = "Cannot serve requests: this server has not received the list of users yet";
  await eventually(
    reason,
    async () => (await server.ask("/health/ready")).message === reason || null,
  );
  access.setUsers(0, []);
  await eventually("it is ready", async () => (await server.ask("/health/ready")).ready || null);
});

Deno.test("corruption that is found after the start names the manager's or the broker's file", async () => {
  await using server = start();
  server.dials.resolve();
  for (const { options } of server.processes) options.onFatal(corrupt("groups/1", 0, "it is torn"));
  assertEquals(
    server.fatalErrors.map((message) => /\S*groups\/1/.exec(message)?.[0]),
    ["manager/groups/1", "broker/groups/1"],
  );
});
