/**
 * A link of limited bandwidth delivers its messages in order, so a heartbeat waits behind the
 * entries that were sent before it. This helper runs a cluster over such links, one millisecond at
 * a time, with syncs that take one millisecond.
 */

import type { Message, ReplicaId } from "../../../lib/consensus/raft/types.ts";
import type { Cluster } from "./harness.ts";

/** Returns the bandwidth of a link in bytes of entries per millisecond. */
export type Bandwidth = (from: ReplicaId, to: ReplicaId) => number;

export class SlowLinks {
  private readonly arrivalsMs = new WeakMap<Message, number>();
  private readonly busyUntilMs = new Map<string, number>();

  constructor(private readonly cluster: Cluster, private readonly bandwidth: Bandwidth) {}

  advance(durationMs: number): void {
    const { cluster } = this;
    for (let passedMs = 0; passedMs < durationMs; passedMs += 1) {
      cluster.nowMs += 1;
      for (const id of cluster.nodes.keys()) {
        cluster.sync(id);
        cluster.apply(id);
        cluster.fetch(id);
        cluster.step(id, { kind: "tick" });
      }
      cluster.deliverAll((message) => this.arrivalMs(message) <= cluster.nowMs);
      for (const id of cluster.nodes.keys()) cluster.take(id);
    }
  }

  private arrivalMs(message: Message): number {
    const known = this.arrivalsMs.get(message);
    if (known !== undefined) return known;
    const { from, to } = message;
    const entries = message.kind === "append_request" ? message.entries : [];
    const bytes = entries.reduce((sum, { data }) => sum + data.length, 0);
    const startMs = Math.max(this.cluster.nowMs, this.busyUntilMs.get(`${from}>${to}`) ?? 0);
    const arrivalMs = startMs + bytes / this.bandwidth(from, to);
    this.busyUntilMs.set(`${from}>${to}`, arrivalMs);
    this.arrivalsMs.set(message, arrivalMs);
    return arrivalMs;
  }
}
