/**
 * This module runs etcd, a key-value store that syncs each batch of writes on a majority of nodes
 * before it acknowledges them.
 */

import { join } from "@std/path";
import { freePort } from "../../harness/harness.ts";
import { findProgram } from "../../harness/programs.ts";
import { GoClient, hasGo } from "./go_client.ts";
import { type Peer, versionOf, waitForPorts } from "./peer.ts";

const url = (port: number) => `http://127.0.0.1:${port}`;

export const etcd: Peer = {
  name: "etcd",
  confirms: "synced",
  version: () => hasGo() ? versionOf(findProgram("etcd"), "--version") : null,

  async start(harness) {
    const directory = harness.temporaryDirectory();
    const [ports, peers] = [0, 1].map(() => [0, 1, 2].map(freePort));
    const cluster = peers.map((port, at) => `e${at}=${url(port)}`).join(",");
    const pids = ports.map((port, at) =>
      harness.startCommand(
        "etcd",
        ...["--name", `e${at}`, "--data-dir", join(directory, `e${at}`), "--log-level", "error"],
        ...["--listen-peer-urls", url(peers[at]), "--initial-advertise-peer-urls", url(peers[at])],
        ...["--listen-client-urls", url(port), "--advertise-client-urls", url(port)],
        ...["--initial-cluster", cluster, "--initial-cluster-state", "new"],
      ).pid
    );
    await waitForPorts(ports);
    const client = new GoClient("etcd", ports, pids);
    return {
      pids: () => pids,
      async store(inFlight) {
        const sets = await client.write({ queues: 1, size: 100, inFlight });
        const gets = await client.read(inFlight);
        return { setPerSecond: sets.perSecond, setP50Ms: sets.p50Ms, getPerSecond: gets.perSecond };
      },
      failover: () => client.failover(),
    };
  },
};
