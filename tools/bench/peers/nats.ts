/**
 * This module runs NATS JetStream with file-backed streams of three replicas. JetStream
 * acknowledges writes before it syncs them.
 */

import { join } from "@std/path";
import { freePort } from "../../harness/harness.ts";
import { findProgram } from "../../harness/programs.ts";
import { GoClient, hasGo } from "./go_client.ts";
import { type Peer, versionOf, waitForPorts } from "./peer.ts";

/** The maximum number of streams. Creating more would take minutes. */
const MAX_QUEUES = 64;

export const nats: Peer = {
  name: "NATS JetStream",
  confirms: "not synced",
  version: () => hasGo() ? versionOf(findProgram("nats-server"), "--version") : null,

  async start(harness) {
    const directory = harness.temporaryDirectory();
    const [ports, routes] = [0, 1].map(() => [0, 1, 2].map(freePort));
    const urls = routes.map((port) => `nats://127.0.0.1:${port}`).join(",");
    const pids = ports.map((port, at) => {
      const path = join(directory, `n${at}.conf`);
      Deno.writeTextFileSync(
        path,
        `server_name: n${at}
listen: 127.0.0.1:${port}
jetstream { store_dir: "${join(directory, `n${at}`)}", max_mem: 1G, max_file: 16G }
cluster { name: C, listen: 127.0.0.1:${routes[at]}, routes: [${urls}] }
`,
      );
      return harness.startCommand("nats-server", "-c", path).pid;
    });
    await waitForPorts(ports);
    const client = new GoClient("nats", ports, pids);
    return {
      pids: () => pids,
      publish: (load) => load.queues > MAX_QUEUES ? null : client.write(load),
      failover: () => client.failover(),
    };
  },
};
