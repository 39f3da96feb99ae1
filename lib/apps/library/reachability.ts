/**
 * Every member pings every other one, so each knows which members it can reach, whether it leads or
 * not. The status, the metric and the log all take that from `isReachable`.
 */

import type { Logger } from "../../base/logging/logger.ts";
import { labelledMetric } from "../../base/metric_catalog.ts";
import type { MetricFamily } from "../../base/metrics.ts";
import type { Node } from "../../consensus/node/node.ts";
import type { ReplicaId } from "../../consensus/raft/types.ts";
import type { MemberStatus } from "./types.ts";

/** A start or a redial, which takes up to a second, is not worth a warning. */
const WARN_AFTER_MS = 2_000;

/** A link stops working when a connection closes, or after three unanswered pings. */
export function isReachable({ process }: Node, id: ReplicaId): boolean {
  return id === process.directory.replicaId || process.peers.linkState(id)?.isWorking === true;
}

export function reachabilityFamily(members: readonly MemberStatus[]): MetricFamily {
  return labelledMetric(
    "trilog_member_reachable",
    members.map(({ name, isReachable }) => [[name], Number(isReachable)]),
  );
}

/** Logs one line when a member has become unreachable, and one when it is back. */
export class ReachabilityLog {
  /** They are kept by name, because a member that has lost its disk returns under another id. */
  private readonly outages = new Map<string, { readonly sinceMs: number; isLogged: boolean }>();

  constructor(private readonly node: Node, private readonly logger: Logger) {}

  check(nowMs: number): void {
    const { node, outages, logger } = this;
    const members = Object.entries(node.replica?.raft.membership.nodes ?? {});
    for (const name of outages.keys()) {
      if (!members.some(([, member]) => member.name === name)) outages.delete(name);
    }
    for (const [id, { name, address }] of members) {
      const outage = outages.get(name);
      if (isReachable(node, id)) {
        if (outage?.isLogged) logger.info("a member is reachable again", { member: name });
        outages.delete(name);
      } else if (outage === undefined) outages.set(name, { sinceMs: nowMs, isLogged: false });
      else if (!outage.isLogged && nowMs - outage.sinceMs >= WARN_AFTER_MS) {
        outage.isLogged = true;
        const reason = node.process.peers.dialFailureOf(id)?.message ?? "it does not respond";
        logger.warn("a member is unreachable", { member: name, address, reason });
      }
    }
  }
}
