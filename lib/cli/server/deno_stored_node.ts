/** This module reads what a node's directory says about its cluster, without locking or changing it. */

import { TrilogError } from "../../base/errors.ts";
import { listGroups } from "../../consensus/storage/directory/groups.ts";
import { readIdentity } from "../../consensus/storage/directory/identity.ts";
import { lastSetAsideDirectory } from "../../consensus/storage/directory/layout.ts";
import { DenoDisk } from "../../consensus/storage/disks/deno_disk.ts";
import type { Disk } from "../../consensus/storage/disks/disk.ts";
import { RecoveryPlanner } from "../../consensus/storage/recovery/recovery_plan.ts";
import { exists } from "../../terminal/deno_text_file.ts";
import type { Member } from "../../terminal/flags.ts";
import type { StoredNode } from "./default_checks.ts";
import { NO_STORED_PEERS, type StoredPeers } from "./node_defaults.ts";

const DAMAGED_NODE: StoredNode = { cluster: null, founders: {}, hasJoined: true };

/** Returns null if no node has used the directory. */
export function storedNode(directory: string): StoredNode | null {
  if (!exists(directory)) return null;
  return unlessUnreadable(DAMAGED_NODE, () => {
    const disk = new DenoDisk(directory);
    const identity = readIdentity(disk);
    const wasSetAside = lastSetAsideDirectory(disk) !== undefined;
    if (identity === null) return wasSetAside ? DAMAGED_NODE : null;
    const { cluster, founding } = identity;
    const founders = founding?.cluster === cluster ? founding.membership.nodes : {};
    return { cluster, founders, hasJoined: cluster !== null || wasSetAside };
  });
}

/**
 * The members are sorted by name, and are the founders if the log cannot be read. Both lists are
 * empty if the node has not joined a cluster.
 */
export function storedPeers(directory: string): StoredPeers {
  const stored = storedNode(directory);
  if (stored === null || stored.cluster === null) return NO_STORED_PEERS;
  const founders = Object.values(stored.founders);
  const logged = unlessUnreadable([], () => loggedMembers(new DenoDisk(directory)));
  const known = logged.length > 0 ? logged : founders;
  const byName = new Map(known.map(({ name, address }) => [name, { name, address }]));
  return { members: [...byName.keys()].sort().map((name) => byName.get(name)!), founders };
}

/** Two replicas share a name while one replaces the other, so the node's own entry is repeated last. */
function loggedMembers(disk: Disk): Member[] {
  const [group] = listGroups(disk);
  if (group === undefined || group.identity === null) return [];
  const { directory, identity } = group;
  const plan = new RecoveryPlanner({ disk, directory, identity }, "opening").plan();
  const nodes = plan?.index.currentMembership().nodes ?? {};
  const own = nodes[readIdentity(disk)?.replicaId ?? ""];
  return [...Object.values(nodes), ...own === undefined ? [] : [own]];
}

/** The node itself reports or repairs a file that is damaged or was written by a newer release. */
function unlessUnreadable<T>(fallback: T, read: () => T): T {
  try {
    return read();
  } catch (thrown) {
    if (thrown instanceof TrilogError) return fallback;
    throw thrown;
  }
}
