/**
 * This module implements `trilog recover`, which rewrites a node's data directory so that the node
 * forms a cluster on its own.
 */

import { join } from "@std/path";
import { TrilogError } from "../../base/errors.ts";
import { kvApp } from "../../apps/kv/application.ts";
import { hasSkip } from "./migrations/old_stores.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { OLD_MANAGER_REMEDY } from "../../monitor/explain/remedies/former_servers.ts";
import { encodeCommand } from "../../manager/metadata/command.ts";
import { skipVersions } from "../../manager/metadata/recovery_skip.ts";
import { counterNames } from "../../manager/metadata/state.ts";
import {
  readStoredNode,
  recoverSingleNode,
  type StoredNode,
  uncertainEntries,
} from "../../consensus/node/single_node_recovery.ts";
import { openSessionCommand, sessionCommand } from "../../consensus/node/sessions.ts";
import { MANAGERS_GROUP } from "../../server/stored_commands.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printResult } from "../../terminal/terminal.ts";
import { existingDataDirectory, otherOwnerOf } from "../inspect/deno_data_directory.ts";
import { isServerDirectory, loneServerLines, recoverServer } from "./recover_server.ts";

const SEGMENT_BYTES = 16 * 2 ** 20;
/** The Raft group id of the nodes of `trilog kv`. */
const STORE_GROUP = "kv";
const OTHER_SURVIVORS_LINE =
  "only the brokers' data stays valid: if another server has survived, " +
  `${OLD_MANAGER_REMEDY}, before you run \`trilog cluster recover\``;

/**
 * Prints the node's stored state. With `acceptLoss`, it makes the node the only member of its
 * cluster.
 */
export async function recoverDirectory(
  { flags, args, ...output }: Invocation<
    { readonly acceptLoss: boolean },
    RequiredArgs<"directory">
  >,
): Promise<number> {
  if (isServerDirectory(args.directory)) {
    refuseRoot(join(args.directory, "manager"));
    return await recoverServer(args.directory, flags.acceptLoss, output);
  }
  const disk = existingDataDirectory(args.directory);
  refuseRoot(args.directory);
  if (!flags.acceptLoss) {
    const node = nodeObject(readStoredNode(disk));
    await printResult(output, node, [
      ...nodeLines(node),
      ...loneServerLines(args.directory, node.members),
    ]);
    return exitStatus.failed;
  }
  const { node, cluster, replicaId, setAside } = await recoverSingleNode(disk, {
    newIdentity: randomIdentity,
    segmentBytes: SEGMENT_BYTES,
    keepsCluster: (group) => group === MANAGERS_GROUP,
    commands: (stored, lastIndex) => inNewSession(lastIndex, skipCommand(stored)),
  });
  const { name, group, last, members } = nodeObject(node);
  await printResult(output, { name, group, last, cluster, replicaId, setAside }, [
    `${name} is the only member of group ${group} now, as ${replicaId} in cluster ${cluster}`,
    `it has all entries up to index ${last.index}; entries that only the other nodes had ` +
    "are lost",
    ...(group === STORE_GROUP ? [revisionsLine(node)] : []),
    `its old files are in ${setAside}; never start the other nodes on their old data again`,
    ...(group === MANAGERS_GROUP ? [OTHER_SURVIVORS_LINE] : []),
    ...loneServerLines(args.directory, members),
  ]);
  return exitStatus.done;
}

/** The server's user could not read the files that root creates. */
function refuseRoot(directory: string): void {
  const uid = otherOwnerOf(directory);
  if (uid === null) return;
  const reason = `it belongs to user ${uid}, who could not read the files that root creates. ` +
    `Run the command as that user, for example with \`sudo -u '#${uid}'\``;
  throw new TrilogError("invalid_argument", `Cannot recover ${directory}: ${reason}`);
}

/**
 * Returns the command that advances the metadata's version and id counters, or the store's revision.
 * The lost log entries may have used higher values than this node has, and the command skips those
 * values. This is necessary
 * because brokers and clients ignore versions that they have already seen, and because ids and
 * fencing tokens must never be reused.
 */
function skipCommand(node: StoredNode): Uint8Array | null {
  const { group } = node.group;
  if (group === MANAGERS_GROUP) return encodeCommand(skipVersions, { purposes: counterNames });
  if (group !== STORE_GROUP || !hasSkip(node.log.membership)) return null;
  return kvApp.encodeCommand({ op: "skip", timeMs: Math.floor(systemClock.wallMs()) });
}

function revisionsLine(node: StoredNode): string {
  return hasSkip(node.log.membership)
    ? "revisions continue from the current time in microseconds, and all fencing tokens are void"
    : "the revisions of lost changes will be used again, because the feature level is below 3";
}

/** Returns the entries after `lastIndex` that open a session and run the command in it. */
function inNewSession(lastIndex: number, command: Uint8Array | null): Uint8Array[] {
  if (command === null) return [];
  // A session's id is the index of the entry that opens it.
  const session = lastIndex + 1;
  const request = { session, sequence: 1, lowestUnacknowledged: 1, commands: [command] };
  return [openSessionCommand(), sessionCommand(request)];
}

function nodeObject(node: StoredNode) {
  const { identity: { name, replicaId }, group: { cluster, group }, log } = node;
  const { term } = log.hardState;
  const members = Object.values(log.membership.nodes).map((member) => member.name).sort();
  const uncertain = uncertainEntries(node);
  return { name, replicaId, cluster, group, term, last: log.last, uncertain, members };
}

function nodeLines(node: ReturnType<typeof nodeObject>): string[] {
  const { name, cluster, group, term, last, uncertain, members } = node;
  const commitText = uncertain === 0 ? "all of them known to be committed" : `of which the last ` +
    `${uncertain} may or may not be committed`;
  return [
    `${name} is a node of group ${group} in cluster ${cluster}, with ${members.join(", ")}`,
    `its log ends at index ${last.index} of term ${last.term}, ${commitText}; its term is ${term}`,
    "any write that the other nodes acknowledged without it would be lost",
    "nothing was changed: --accept-loss makes it a single-node cluster",
  ];
}
