/** This module runs BullMQ's one Redis, which syncs every write. */

import { bullmqTitle, REDIS_SYNCED } from "../peers/bullmq.ts";
import { hostOf } from "../sites/sites.ts";
import { type System, USER } from "./system.ts";

const PORT = "6379";

/**
 * Returns null if BullMQ or Redis is not installed. The application runs at site 0, so by default
 * Redis is a link away.
 */
export function bullmq(site = 1): System | null {
  const title = bullmqTitle();
  return title === null ? null : {
    title,
    async start(harness, sites, secrets) {
      const host = hostOf(site);
      const server = sites[site].start(
        ...["redis-server", "--bind", host, "--port", "0", "--tls-port", PORT],
        ...["--tls-cert-file", secrets.certificateFile(host), "--tls-auth-clients", "no"],
        ...["--tls-key-file", secrets.keyFile(host), "--requirepass", secrets.password],
        ...["--user", USER, "on", `>${secrets.password}`, "~*", "&*", "+@all"],
        ...["--dir", harness.temporaryDirectory(), "--save", "", ...REDIS_SYNCED],
      );
      await server.line("stdout", /Ready to accept connections/);
      return { pids: [server.pid], target: { kind: "bullmq", addresses: [`${host}:${PORT}`] } };
    },
  };
}
