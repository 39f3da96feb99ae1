/**
 * This module serves the page of a bank, key-value or library node, which shows its Raft group as
 * each of its nodes sees it.
 */

import type { CallServer } from "../explain/collect_evidence.ts";
import { explainMembers } from "../../consensus/diagnosis/member_contacts.ts";
import type { NodeState } from "../../consensus/diagnosis/group.ts";
import { CLUSTER } from "../../protocol/access/access.ts";
import type { Route } from "../../gateways/http/exchange.ts";
import { fileRoutes } from "./files.ts";
import { raftRoute } from "./raft.ts";
import { viewRoute } from "./route.ts";

export interface GroupPageOptions {
  /** The Raft group id, such as `atm`. */
  readonly group: string;
  /** Returns one node's current view of the group. */
  readonly status: () => NodeState | Promise<NodeState>;
  /** Fetches the view of the node at an address. */
  readonly statusAt: (address: string, timeoutMs: number) => Promise<NodeState>;
  readonly callServer: CallServer;
}

/** Returns the page's routes. The first is the HTML page. */
export function groupPageRoutes(
  { group, status, statusAt, callServer }: GroupPageOptions,
): Route[] {
  const locateGroup = async () => {
    const servers = (await status()).members.map(({ name, address }) => ({ name, address }));
    return { group, topic: CLUSTER, servers };
  };
  return [
    ...fileRoutes("group_app.js"),
    raftRoute(locateGroup, callServer),
    viewRoute("group_state", async () => {
      const localStatus = await status();
      const findings = await explainMembers(localStatus, statusAt);
      return {
        node: localStatus.name,
        group,
        findings: findings.map((finding) => ({ ...finding })),
      };
    }),
  ];
}
