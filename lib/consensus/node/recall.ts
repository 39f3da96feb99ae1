/**
 * A member that has lost its disk, and whose list of peers names only itself, would bootstrap a
 * second cluster. The other members keep dialling its address, so they notice when another identity
 * answers there. They then recall it, which means that they tell it to which cluster it belongs.
 *
 * This file sends recalls. `bootstrap.ts` obeys them on an empty node, and `other_clusters.ts` on a
 * node that already has a cluster.
 */

import { type Decoded, flag, list, record, token, word } from "../../base/encoding/codec.ts";
import { toTrilogError, type TrilogError } from "../../base/errors.ts";
import type { Caller } from "../net/rpc_client.ts";
import type { ReplicaId } from "../raft/types.ts";
import type { NodeContext } from "./context.ts";
import { plainName } from "./member_plan.ts";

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

  /** Recalls the member `id`, at whose address another identity has answered with `refusal`. */
  recall(id: ReplicaId, address: string, refusal: TrilogError): void {
    const name = this.nameOf(id);
    if (name === undefined || this.busyAddresses.has(address)) return;
    this.busyAddresses.add(address);
    void this.exchange(id, address).catch((thrown) => {
      // The next dial repeats a recall that has failed for any other reason.
      if (showsConflict(refusal, toTrilogError(thrown))) this.options.onConflict(name, address);
    }).finally(() => this.busyAddresses.delete(address));
  }

  private nameOf(id: ReplicaId): string | undefined {
    const name = this.options.replica()?.raft.membership.nodes[id]?.name;
    return name && plainName(name);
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
    const name = this.nameOf(id);
    if (name === undefined) return "ignored";
    const members = Object.values(replica()!.raft.membership.nodes)
      .filter((member) => plainName(member.name) !== name);
    const params = recallCodec.encode({ ...self(), name, members, isConfirmed });
    const options = { deadlineMs: CALL_TIMEOUT_MS, skipsBackoff: true };
    const packed = await guestCaller.call(address, RECALL_METHOD, params, options);
    const response = recallResponseCodec.decode(packed, "recall");
    if (response === "solitary" || response === "conflict") onConflict(name, address);
    return response;
  }
}

/**
 * A recovered node refuses its former members as superseded. A node of another release or feature
 * level may be unable to take a recall, but the refusal of the dial has shown its cluster.
 */
function showsConflict(ofDial: TrilogError, ofRecall: TrilogError): boolean {
  const isOtherVersion = ofRecall.code === "unsupported_version";
  return ofRecall.code === "superseded" || (ofDial.code === "wrong_cluster" && isOtherVersion);
}
