/** This module raises a cluster's version, once every member runs code that knows it. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { whole } from "../../base/encoding/codec.ts";
import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { READ } from "../../base/requests/effects.ts";
import { describeBlockingServers, type LevelState } from "../../consensus/node/level_service.ts";
import type { Node } from "../../consensus/node/node.ts";
import { encodeCommand } from "./commands.ts";

const VERSION_METHOD = "app.version";

export function serveKnownVersion(rpc: Node["process"]["rpc"], knownVersion: number): void {
  rpc.effects.set(VERSION_METHOD, READ);
  rpc.handle(VERSION_METHOD, () => knownVersion, "peers");
}

/** Asks the node at `address` for the highest version that its machine knows. */
export async function knownVersionAt(
  { process }: Node,
  address: string,
  deadlineMs: number,
): Promise<number> {
  // A member that has just been deployed must not be judged by the dial that failed before.
  const options = { deadlineMs, skipsBackoff: true };
  return whole.decode(await process.caller.call(address, VERSION_METHOD, null, options), "version");
}

/**
 * Also raises trilog's own feature level, if all members support a higher one. Otherwise it only warns,
 * because released programs raise their machine's version while trilog's releases are mixed.
 */
export async function upgradeCluster(
  node: Node,
  version: number,
  timeoutMs: number,
): Promise<number> {
  const { clock } = node.process.options;
  const endMs = clock.monotonicMs() + timeoutMs;
  const remainingMs = () => Math.max(1, Math.ceil(endMs - clock.monotonicMs()));
  // After the read barrier, this node knows the current members.
  await node.service.query(EMPTY_BYTES, false, remainingMs());
  const replica = node.replica!;
  const members = await Promise.all(
    Object.entries(replica.raft.membership.nodes).map(async ([id, { name }]) => {
      if (id === node.process.directory.replicaId) return { name, known: version };
      try {
        return { name, known: await knownVersionAt(node, replica.addressOf(id)!, remainingMs()) };
      } catch (cause) {
        const message = `Cannot upgrade: ${name} does not answer. Start it, or remove it`;
        throw new TrilogError("unavailable", message, { cause });
      }
    }),
  );
  // The caller may itself be one of the members with old code.
  const newest = Math.max(...members.map(({ known }) => known));
  const outdated = members.filter(({ known }) => known < newest).map(({ name, known }) =>
    `${name} knows only version ${known}`
  );
  if (outdated.length > 0) {
    const reason = `${outdated.sort().join(", ")}. Deploy the new release there first`;
    throw new TrilogError("unsupported_version", `Cannot upgrade to version ${newest}: ${reason}`);
  }
  const reached = await node.service.command(encodeCommand(version, null, null), remainingMs());
  const { next, missing } = await node.levels.answer({ raise: false, deadlineMs: remainingMs() });
  if (next !== null && missing.length === 0) {
    await node.levels.answer({ raise: true, deadlineMs: remainingMs() });
    // After the read barrier, this node's status shows the new level.
    await node.service.query(EMPTY_BYTES, false, remainingMs())
      .catch(ignoreBecause("the level has been raised"));
  }
  warnOfOlderMembers(node, missing);
  return Number(reached);
}

/** An older leader may not know this node's level, so its list of `missing` members is not enough. */
function warnOfOlderMembers({ process, replica }: Node, missing: LevelState["missing"]): void {
  const ownLevel = process.levelOfPeer(process.directory.replicaId)!;
  if (replica === null || replica.level >= ownLevel) return;
  const older = Object.entries(replica.raft.membership.nodes).flatMap(([id, { name }]) => {
    const level = process.levelOfPeer(id);
    return level !== null && level < ownLevel ? [{ name, level, connected: true }] : [];
  });
  const reasons = describeBlockingServers([...missing, ...older]);
  if (reasons.length === 0) return;
  process.options.logger.warn(
    "upgrade() could not raise the cluster to this release's feature level",
    {
      level: replica.level,
      reason: reasons.join(", "),
      advice: "Call upgrade() again once all members run this release of trilog",
    },
  );
}
