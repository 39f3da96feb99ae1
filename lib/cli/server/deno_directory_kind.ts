/**
 * This module refuses a `--data` directory that holds the data of another kind of server. Each kind
 * has its own directory layout. Without this check, a command would not find the existing files,
 * and would start an empty cluster in the same directory.
 */

import { join } from "@std/path";
import { TrilogError } from "../../base/errors.ts";
import { DenoDisk } from "../../consensus/storage/disks/deno_disk.ts";
import { readIdentity } from "../../consensus/storage/directory/identity.ts";
import { GROUPS_DIRECTORY, IDENTITY_FILE } from "../../consensus/storage/directory/layout.ts";

/**
 * The name patterns of the subdirectories in which `trilog server` and `trilog up` keep the data of
 * their managers and brokers.
 */
const SUBDIRECTORY_PATTERNS = {
  server: /^(manager|broker|broker-\d+)$/,
  up: /^[mb]\d+$/,
} as const;

/** The commands that run one node, which keeps its files at the top of the directory. */
const NODE_COMMANDS = ["manager", "broker", "atm", "kv"];

/** The kind of a node whose identity file is damaged, or too old to record a role. */
const UNKNOWN_NODE = "node";

const QUEUE_COMMANDS = ["up", "manager", "broker"];
const MOVE_ADVICE = "To keep its cluster, follow " +
  '"Move to trilog server" (docs/operations/managers-and-brokers.md)';

/**
 * Throws `invalid_argument` if `directory` holds the data of another command but no data of
 * `command`. `command` is a name such as `server` or `atm`. A directory with the data of both
 * commands is accepted, because earlier releases let several commands share a directory. This
 * function writes nothing.
 */
export function refuseOtherKind(command: string, directory: string): void {
  const kinds = kindsIn(directory);
  const matchesCommand = (kind: string) =>
    kind === command || (kind === UNKNOWN_NODE && NODE_COMMANDS.includes(command));
  if (kinds.length === 0 || kinds.some(matchesCommand)) return;
  const [kind] = kinds;
  const owner = kind === UNKNOWN_NODE ? "a manager, a broker, an ATM or a store" : `trilog ${kind}`;
  const moveAdvice = command === "server" && QUEUE_COMMANDS.includes(kind)
    ? `. ${MOVE_ADVICE}`
    : "";
  throw new TrilogError(
    "invalid_argument",
    `Cannot use ${directory} for trilog ${command}: it has the data of ${owner}. Run that ` +
      `command on it, or give trilog ${command} a different --data${moveAdvice}`,
  );
}

function kindsIn(directory: string): string[] {
  const names = namesIn(directory);
  const nested = Object.entries(SUBDIRECTORY_PATTERNS).filter(([, pattern]) =>
    names.some((name) => pattern.test(name) && hasNode(join(directory, name)))
  ).map(([kind]) => kind);
  return hasNode(directory) ? [roleOf(directory), ...nested] : nested;
}

function namesIn(directory: string): string[] {
  try {
    return [...Deno.readDirSync(directory)].map(({ name }) => name);
  } catch {
    // The error is ignored here. The command later creates the directory if it is missing, and
    // reports an error if the directory cannot be opened.
    return [];
  }
}

/**
 * Returns whether a directory holds a node's data. Logs also count, because the identity file may
 * be lost.
 */
function hasNode(directory: string): boolean {
  return namesIn(directory).includes(IDENTITY_FILE) ||
    namesIn(join(directory, GROUPS_DIRECTORY)).some((name) => /^\d{8,}$/.test(name));
}

function roleOf(directory: string): string {
  try {
    return readIdentity(new DenoDisk(directory))?.role ?? UNKNOWN_NODE;
  } catch (thrown) {
    // The node itself reports or repairs a file that is damaged or was written by a newer release.
    if (thrown instanceof TrilogError) return UNKNOWN_NODE;
    throw thrown;
  }
}
