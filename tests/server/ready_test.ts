/** These tests check the readiness probe of a manager and a broker behind one port. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { SyncTimes } from "../../lib/consensus/storage/timed_disk.ts";
import { randomIdentity } from "../../lib/base/system_random.ts";
import { tcpSockets } from "../../lib/consensus/net/tcp.ts";
import { DenoDisk } from "../../lib/consensus/storage/deno_disk.ts";
import { ClusterHttp } from "../../lib/server/cluster_http.ts";
import { startServer } from "../../lib/server/server.ts";
import { eventually, serverOptions } from "../support/real_time.ts";
import { temporaryDirectory } from "../support/surroundings.ts";

const OUTER = "outer.invalid:19001";
const HTTP = { isShared: true, tls: null, hostNames: [], operations: false, maxConnections: 8 };

Deno.test("a server is ready once its broker is registered, and then serves its first request", async () => {
  const root = temporaryDirectory();
  const [manager, broker] = ["manager", "broker"]
    .map((part) => ({ disk: new DenoDisk(join(root, part)), syncTimes: new SyncTimes() }));
  // The only manager needs no connection for its quorum; the broker needs one to register.
  const dials = Promise.withResolvers<void>();
  const connect = (address: string) =>
    address === OUTER
      ? Promise.reject(new Error("no route"))
      : dials.promise.then(() => tcpSockets.connect(address));
  const { address, stop } = startServer({
    ...serverOptions("s1"),
    listen: "127.0.0.1:0",
    // This is the external side of a port mapping, which the server itself cannot reach.
    advertise: OUTER,
    token: "",
    sockets: { ...tcpSockets, connect },
    onFatal: () => {},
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
    openHttp: (host) => new ClusterHttp({ ...HTTP, ...host }),
  });
  await using _ = { [Symbol.asyncDispose]: stop };
  const ask = async (path: string, request?: RequestInit) => {
    const answer = await fetch(`http://${address}${path}`, request);
    return { ...await answer.json(), http: answer.status };
  };
  await eventually("a quorum", async () => (await ask("/health")).ready || null);
  const { http, ready, message } = await ask("/health/ready");
  dials.resolve();
  const reason = "Cannot serve requests: this server's broker is not registered yet";
  assertEquals([http, ready, message], [503, false, reason]);
  await eventually("it is ready", async () => (await ask("/health/ready")).ready || null);
  assertEquals((await ask("/topics", { method: "POST", body: '{"name":"t"}' })).http, 200);
});
