/**
 * This module refuses a default that would put a node into the wrong cluster. Flags that the
 * user has given are never refused here, so each error can name the flag that overrides it.
 */

import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import { LOCAL_SHELL } from "../../base/platform/shells.ts";
import { flagWord } from "../../base/text/shell_words.ts";
import type { Member } from "../../terminal/flags.ts";
import { includesMember, type NodePlan, peersText } from "./node_defaults.ts";

/** What a node's data directory says about its cluster. */
export interface StoredNode {
  /** The id of the cluster, or null if the node has not joined one or its identity is damaged. */
  readonly cluster: string | null;
  /** The members that bootstrapped the cluster by replica id. It is empty if the node joined later. */
  readonly founders: Readonly<Record<string, Member>>;
  /** Whether the node has been a member, even if its identity is damaged or was set aside. */
  readonly hasJoined: boolean;
}

/** A process that answered at the address of one of a node's peers. */
export interface RunningPeer extends Member {
  readonly replicaId: string;
  readonly cluster: string | null;
  /** The names of the members of its Raft group. */
  readonly memberNames: readonly string[];
  /** Whether it is a `trilog server` rather than a separate manager. */
  readonly isServer: boolean;
}

/** Throws if a default of `plan` conflicts with the stored data, if any, or with a running peer. */
export function checkDefaults(
  plan: NodePlan,
  stored: StoredNode | null,
  running: readonly RunningPeer[],
): void {
  if (plan.isDefault.peers) refuseStrangers(plan, running);
  if (!plan.isDefault.data) return;
  if (stored === null) {
    const isTaken = running.some(({ memberNames }) => memberNames.includes(plan.id));
    if (isTaken && plan.program !== "broker") throw takeoverError(plan);
    return;
  }
  const difference = stored.cluster === null ? null : clusterDifference(plan, stored, running);
  if (difference === null) return;
  const reason = `its default directory ${plan.data} holds another cluster, ${difference}`;
  throw refusal(plan, "wrong_cluster", `${reason}. ${otherClusterAdvice(plan)}`);
}

/** A broker that starts before its managers learns only from their refusal that they are new. */
export function withDirectoryAdvice(plan: NodePlan, cause: unknown): unknown {
  if (!plan.isDefault.data || !(cause instanceof TrilogError) || cause.code !== "wrong_cluster") {
    return cause;
  }
  const reason = `The default directory ${plan.data} does not fit these managers`;
  const message = `${cause.message}. ${reason}. ${otherClusterAdvice(plan)}`;
  return new TrilogError(cause.code, message, { cause });
}

function otherClusterAdvice({ data }: NodePlan): string {
  return "Start each node in the folder where it ran before. For a new cluster, give another " +
    `--data, or delete ${data} if you no longer need its data`;
}

function refuseStrangers(plan: NodePlan, running: readonly RunningPeer[]): void {
  for (const { name, address, isServer } of running) {
    const expected = plan.peers.find((peer) => peer.address === address)!.name;
    if (name === expected && !isServer) continue;
    const owner = isServer ? "a trilog server" : `a node named ${name}`;
    const override = plan.program === "broker"
      ? `add --managers ${address} to join its cluster`
      : "choose other addresses with --peers";
    const reason = `${address}, the default address of ${expected}, belongs to ${owner}`;
    throw refusal(plan, "wrong_cluster", `${reason}. Stop it, or ${override}`);
  }
}

/** An empty node would replace the member of its name, whose real directory would then be useless. */
export function takeoverError(plan: NodePlan): TrilogError {
  const { id, data } = plan;
  return refusal(
    plan,
    "invalid_argument",
    `the running cluster already has a member ${id}, whose data is not in the default directory ` +
      `${data}. Start it in the folder where it ran before, or give its directory with --data. ` +
      `If its data is lost, add ${
        flagWord("data", data, LOCAL_SHELL)
      } to rebuild it from the others. If you meant to start a new cluster, another node ` +
      "still has its old directory: stop all nodes, and delete their directories on every machine",
  );
}

/** Says how the stored cluster differs from the expected one. Returns null if it may be the same. */
function clusterDifference(
  { peers, storedMembers, isDefault }: NodePlan,
  { cluster, founders }: StoredNode,
  running: readonly RunningPeer[],
): string | null {
  if (running.some((peer) => peer.cluster === cluster)) return null;
  const names = listed(running.map(({ name }) => name));
  if (running.some((peer) => peer.cluster !== null)) return `not that of the running ${names}`;
  const first = Object.values(founders);
  if (first.length === 0) return null;
  if (!sharesMostNames(first, peers) && !sharesMostNames(storedMembers, peers)) {
    const remedy = isDefault.peers ? "list its members with --peers" : "omit --peers";
    return `which was started with --peers ${
      peersText(first)
    }. To continue that cluster, ${remedy}`;
  }
  const empty = running.filter(({ replicaId }) => !Object.hasOwn(founders, replicaId));
  const hasMoved = !peers.some((peer) => includesMember([...first, ...storedMembers], peer));
  const lacksMajority = (isDefault.peers || hasMoved) && 2 * empty.length > peers.length;
  return lacksMajority ? `whereas ${names} have started with empty directories` : null;
}

/** Any address may have changed, and members may have been added or replaced. */
function sharesMostNames(members: readonly Member[], peers: readonly Member[]): boolean {
  const shared = members.filter(({ name }) => peers.some((peer) => peer.name === name));
  return 2 * shared.length > Math.max(members.length, peers.length);
}

function refusal({ program, id }: NodePlan, code: ErrorCode, reason: string): TrilogError {
  return new TrilogError(code, `Cannot start ${program} ${id}: ${reason}`);
}
