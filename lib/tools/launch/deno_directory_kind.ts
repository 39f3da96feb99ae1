/**
 * Refuses a `--data` directory that holds the data of another kind of server. Each kind has its own
 * layout, so a command would not see the other's files and would start an empty cluster beside them.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { TrilogError } from "../../base/errors.ts";
import { DenoDisk } from "../../consensus/storage/deno_disk.ts";
import { readIdentity } from "../../consensus/storage/identity.ts";
import { GROUPS_DIRECTORY, IDENTITY_FILE } from "../../consensus/storage/layout.ts";

/** The subdirectories in which these commands keep the data of their managers and brokers. */
const PARTS = {
  server: /^(manager|broker|broker-\d+)$/,
  up: /^[mb]\d+$/,
} as const;

/** The commands that run one node, which keeps its files at the top of the directory. */
const NODES = ["manager", "broker", "atm", "kv"];

/** A node whose identity file is damaged, or so old that it names no role. */
const UNKNOWN_NODE = "node";

const QUEUE_PROCESSES = ["up", "manager", "broker"];
const MOVE_ADVICE = "To keep its cluster, follow " +
  '"Move to trilog server" in docs/operations.md';

/**
 * Throws `invalid_argument` if `directory` holds data of another command and none of `command`, such
 * as `server` or `atm`. Earlier releases let several commands share a directory, and each of those
 * keeps opening its own data. Nothing is written.
 */
export function refuseOtherKind(command: string, directory: string): void {
  const kinds = kindsIn(directory);
  const isOwn = (kind: string) =>
    kind === command || (kind === UNKNOWN_NODE && NODES.includes(command));
  if (kinds.length === 0 || kinds.some(isOwn)) return;
  const [kind] = kinds;
  const owner = kind === UNKNOWN_NODE ? "a manager, a broker, an ATM or a store" : `trilog ${kind}`;
  const move = command === "server" && QUEUE_PROCESSES.includes(kind) ? `. ${MOVE_ADVICE}` : "";
  throw new TrilogError(
    "invalid_argument",
    `Cannot use ${directory} for trilog ${command}: it has the data of ${owner}. ` +
      `Start that on it, or give trilog ${command} another --data${move}`,
  );
}

function kindsIn(directory: string): string[] {
  const names = namesIn(directory);
  const nested = Object.entries(PARTS).filter(([, pattern]) =>
    names.some((name) => pattern.test(name) && hasNode(join(directory, name)))
  ).map(([kind]) => kind);
  return hasNode(directory) ? [roleOf(directory), ...nested] : nested;
}

function namesIn(directory: string): string[] {
  try {
    return [...Deno.readDirSync(directory)].map(({ name }) => name);
  } catch {
    // The command creates a missing directory, and reports one that it cannot open.
    return [];
  }
}

/** Logs count too, because the identity file may be lost. */
function hasNode(directory: string): boolean {
  return existsSync(join(directory, IDENTITY_FILE)) ||
    namesIn(join(directory, GROUPS_DIRECTORY)).some((name) => /^\d{8,}$/.test(name));
}

function roleOf(directory: string): string {
  try {
    return readIdentity(new DenoDisk(directory))?.role ?? UNKNOWN_NODE;
  } catch (thrown) {
    // The node itself reports or repairs a file that is damaged or of a newer release.
    if (thrown instanceof TrilogError) return UNKNOWN_NODE;
    throw thrown;
  }
}
