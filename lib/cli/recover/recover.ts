/**
 * This module implements `trilog recover`, which rewrites a node's data directory so that the node
 * forms a cluster on its own.
 */

import { randomIdentity } from "../../base/system_random.ts";
import { encodeCommand } from "../../queue/metadata/command.ts";
import { skipVersions } from "../../queue/metadata/recovery_skip.ts";
import { counterNames } from "../../queue/metadata/state.ts";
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
import { existingDataDirectory } from "../inspect/deno_data_directory.ts";

const SEGMENT_BYTES = 16 * 2 ** 20;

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
  const disk = existingDataDirectory(args.directory);
  if (!flags.acceptLoss) {
    const node = nodeObject(readStoredNode(disk));
    await printResult(output, node, nodeLines(node));
    return exitStatus.failed;
  }
  const { node, cluster, replicaId, setAside } = await recoverSingleNode(disk, {
    newIdentity: randomIdentity,
    segmentBytes: SEGMENT_BYTES,
    keepsCluster: (group) => group === MANAGERS_GROUP,
    commands: (group, lastIndex) => group === MANAGERS_GROUP ? versionSkipCommands(lastIndex) : [],
  });
  const { name, group, last } = nodeObject(node);
  await printResult(output, { name, group, last, cluster, replicaId, setAside }, [
    `${name} is the only member of group ${group} now, as ${replicaId} in cluster ${cluster}`,
    `it has all entries up to index ${last.index}; entries that only the other nodes had ` +
    "are lost",
    `its old files are in ${setAside}; never start the other nodes on their old data again`,
  ]);
  return exitStatus.done;
}

/**
 * Returns commands that advance the metadata's version and id counters. The lost log entries may
 * have used higher values than this node has, and the commands skip those values. This is necessary
 * because brokers and clients ignore versions that they have already seen, and because ids must
 * never be reused.
 */
function versionSkipCommands(lastIndex: number): Uint8Array[] {
  // A session's id is the index of the entry that opens it.
  const session = lastIndex + 1;
  const command = encodeCommand(skipVersions, { purposes: counterNames });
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
