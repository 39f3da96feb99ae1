/** A node's directory becomes that of a cluster of one: for `trilog recover`. */

import { randomIdentity } from "../../base/system_random.ts";
import { encodeCommand } from "../../queue/metadata/command.ts";
import { skipVersions } from "../../queue/metadata/recovery_skip.ts";
import { numbered } from "../../queue/metadata/state.ts";
import {
  readStoredNode,
  recoverSingleNode,
  type StoredNode,
  uncertainEntries,
} from "../../consensus/node/single_node_recovery.ts";
import { openSessionCommand, sessionCommand } from "../../consensus/node/sessions.ts";
import { MANAGERS_GROUP } from "../../server/stored_commands.ts";
import type { Invocation, Words } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";
import { printResult } from "../cli/terminal.ts";
import { existingDataDirectory } from "../inspect/deno_data_directory.ts";

const SEGMENT_BYTES = 16 * 2 ** 20;

/** Prints what a node has; with `acceptLoss` makes it the only member of its cluster. */
export async function recoverDirectory(
  { flags, args, ...output }: Invocation<{ readonly acceptLoss: boolean }, Words<"directory">>,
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
    commands: (group, lastIndex) => group === MANAGERS_GROUP ? versionSkip(lastIndex) : [],
  });
  const { name, group, last } = nodeObject(node);
  await printResult(output, { name, group, last, cluster, replicaId, setAside }, [
    `${name} is the only member of group ${group} now, as ${replicaId} in cluster ${cluster}`,
    `it has all entries up to index ${last.index}; what only the others had is lost`,
    `its old files are in ${setAside}; the others must never run again on theirs`,
  ]);
  return exitStatus.done;
}

/** Brokers and clients pass over versions that they have seen, and numbers are never reused. */
function versionSkip(lastIndex: number): Uint8Array[] {
  // A session has the number of the entry that opens it.
  const session = lastIndex + 1;
  const command = encodeCommand(skipVersions, { purposes: numbered });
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
  const known = uncertain === 0 ? "all of them known to be committed" : `of which the last ` +
    `${uncertain} may or may not be committed`;
  return [
    `${name} is a node of group ${group} in cluster ${cluster}, with ${members.join(", ")}`,
    `its log ends at index ${last.index} of term ${last.term}, ${known}; its term is ${term}`,
    "whatever the others acknowledged without it would be lost",
    "nothing was changed: --accept-loss makes it a cluster of one",
  ];
}
