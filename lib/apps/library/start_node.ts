/** This module starts a node of the library on the system's disk, sockets and clock. */

import { createLogger, type Logger } from "../../base/logging/logger.ts";
import { randomIdentity, systemRandom } from "../../base/system_random.ts";
import { systemClock as clock } from "../../base/time/system_clock.ts";
import { printToStderr } from "../../base/logging/system_stderr.ts";
import { bindSockets } from "../../consensus/net/tcp_bound.ts";
import { withNeededSpace } from "../../consensus/storage/disks/needed_space.ts";
import { openSystemDisk } from "../../consensus/storage/disks/system_disk.ts";
import { callsOf } from "./calls.ts";
import type { Machine } from "./machine.ts";
import { Member } from "./member.ts";
import { checkNodeOptions, pemText } from "./options.ts";
import { backupFilesOutside } from "./system_backups.ts";
import type { NodeOptions, RaftNode } from "./types.ts";
import { sleep } from "../../base/time/clock.ts";
import { inWords } from "../../base/errors.ts";
import { PROGRAM_WORDING } from "./wording.ts";

/** A snapshot is due after this much log, which bounds the replay after a crash. */
const SEGMENT_BYTES = 16 * 1024 * 1024;
/** The host's own work delays heartbeats, so this is longer than for trilog's servers. */
const ELECTION_TIMEOUT_MS = 1_000;
const HEARTBEAT_MS = 50;

export async function startOnSystem<M extends Machine>(
  options: NodeOptions<M>,
  segmentBytes: number = SEGMENT_BYTES,
): Promise<RaftNode<M>> {
  checkNodeOptions(options);
  const { name, peers, tls, log, listen = peers[name] } = options;
  const pems = tls &&
    { ca: pemText("ca", tls.ca), cert: pemText("cert", tls.cert), key: pemText("key", tls.key) };
  const logger = loggerFor(log).with({ node: name });
  const warn = (reason: string) =>
    logger.warn("the file system cannot sync directories", { reason });
  const withBackupFile = backupFilesOutside(options.directory);
  const port = await bindSockets(listen, pems ?? null);
  const files = await openSystemDisk(options.directory, warn).catch((thrown) => {
    port.close();
    throw withNeededSpace(thrown);
  });
  const member = await Member.start({
    node: {
      name,
      listen,
      peers: Object.entries(peers).map(([name, address]) => ({ name, address })),
      bootstrap: options.bootstrap,
      // A token that was read from a file ends with a line break, which trilog's commands ignore too.
      token: options.token!.trim(),
      disk: files.disk,
      sockets: port.sockets,
      clock,
      random: systemRandom,
      newIdentity: randomIdentity,
      logger,
      heartbeatMs: HEARTBEAT_MS,
      electionTimeoutMs: options.electionTimeoutMs ?? ELECTION_TIMEOUT_MS,
      segmentBytes,
    },
    machine: options.machine,
    onLeader: options.onLeader,
    async release() {
      port.close();
      await files.close();
      // Deno frees a port only when its pending accept has ended, in a later turn.
      await sleep(clock, 1);
    },
  }).catch((thrown) => {
    throw inWords(withNeededSpace(thrown), PROGRAM_WORDING);
  });
  return callsOf(member, withBackupFile);
}

/** Without the user's function, only warnings and errors are logged, to stderr. */
function loggerFor(log: NodeOptions<Machine>["log"]): Logger {
  // An error of the user's function must not interrupt the code that logs.
  const write = (line: string) => queueMicrotask(() => (log ?? printToStderr)(line.trimEnd()));
  const level = log === undefined ? "warn" : "info";
  return createLogger({ level, format: "text", clock, write, wording: PROGRAM_WORDING });
}
