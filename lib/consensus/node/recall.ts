/**
 * A member that has lost its disk, and whose list of peers names only itself, would bootstrap a
 * second cluster. The other members keep dialling its address, so they notice when another identity
 * answers there. They then recall it, which means that they tell it to which cluster it belongs.
 *
 * This file sends recalls. `bootstrap.ts` obeys them on an empty node, and `other_clusters.ts` on a
 * node that already has a cluster.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { type Decoded, flag, list, record, token, word } from "../../base/encoding/codec.ts";
import type { Caller } from "../net/rpc_client.ts";
import type { ReplicaId } from "../raft/types.ts";
import type { NodeContext } from "./context.ts";
import { identitiesOf } from "./member_plan.ts";

export const RECALL_METHOD = "node.recall";

export const recallCodec = record({
  cluster: token,
  role: token,
  /** The name of the member that the sender expects at the receiver's address. */
  name: token,
  sender: token,
  members: list(record({ name: token, address: token })),
  /** Whether the sender leads its cluster, and a majority has just confirmed that. */
  isConfirmed: flag,
});
export type Recall = Decoded<typeof recallCodec>;

/**
 * - `ignored`: the receiver has another name or role, or is already in the sender's cluster.
 * - `joining`: the receiver is empty, and joins the sender's cluster.
 * - `solitary`: the receiver has a cluster of its own, and stops if the recall is confirmed.
 * - `conflict`: the receiver belongs to another cluster, and keeps running.
 */
export const recallResponseCodec = word("ignored", "joining", "solitary", "conflict");
export type RecallResponse = Decoded<typeof recallResponseCodec>;

export interface RecallSenderOptions extends Pick<NodeContext, "replica"> {
  /** It must present no cluster id, or a node of another cluster would refuse the connection. */
  readonly guestCaller: Caller;
  readonly self: () => Pick<Recall, "cluster" | "role" | "sender">;
  /** Called when the node at a member's address has turned out to serve another cluster. */
  readonly onConflict: (name: string, address: string) => void;
}

const CALL_TIMEOUT_MS = 1_000;

export class RecallSender {
  private readonly busyAddresses = new Set<string>();

  constructor(private readonly options: RecallSenderOptions) {}

  /** Recalls the member `id`, at whose address another identity or cluster has answered. */
  recall(id: ReplicaId, address: string): void {
    if (this.busyAddresses.has(address)) return;
    this.busyAddresses.add(address);
    void this.exchange(id, address)
      .catch(ignoreBecause("the next dial repeats the recall, and older releases do not know it"))
      .finally(() => this.busyAddresses.delete(address));
  }

  private async exchange(id: ReplicaId, address: string): Promise<void> {
    const replica = this.options.replica();
    if (await this.send(id, address, false) !== "solitary" || !replica?.isLeader) return;
    // A leader that was deposed, or left behind by a recovery, must not stop a running node.
    await replica.readBarrier();
    await this.send(id, address, true);
  }

  private async send(
    id: ReplicaId,
    address: string,
    isConfirmed: boolean,
  ): Promise<RecallResponse> {
    const { replica, guestCaller, self, onConflict } = this.options;
    const membership = replica()?.raft.membership;
    const name = membership?.nodes[id]?.name;
    if (membership === undefined || name === undefined) return "ignored";
    // A second identity of that name shows that the node has already joined again.
    if (identitiesOf(membership, name).length > 1) return "ignored";
    const members = Object.values(membership.nodes).filter((member) => member.name !== name);
    const params = recallCodec.encode({ ...self(), name, members, isConfirmed });
    const options = { deadlineMs: CALL_TIMEOUT_MS, skipsBackoff: true };
    const packed = await guestCaller.call(address, RECALL_METHOD, params, options);
    const response = recallResponseCodec.decode(packed, "recall");
    if (response === "solitary" || response === "conflict") onConflict(name, address);
    return response;
  }
}
