/** This module runs BullMQ's one Redis, which syncs every write, a link away from the application. */

import { bullmqTitle, REDIS_SYNCED } from "../peers/bullmq.ts";
import { hostOf } from "../sites/sites.ts";
import { type System, USER } from "./system.ts";

const SITE = 1;
const PORT = "6379";

/** Returns null if BullMQ or Redis is not installed. */
export function bullmq(): System | null {
  const title = bullmqTitle();
  return title === null ? null : {
    title,
    async start(harness, sites, secrets) {
      const host = hostOf(SITE);
      const server = sites[SITE].start(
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
