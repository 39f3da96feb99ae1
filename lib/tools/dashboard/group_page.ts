/** The page of one node of a bank or a key-value store: its Raft group as all of its nodes see it. */

import { type AskServer, explainMembers } from "../explain/reading.ts";
import type { NodeState } from "../explain/group.ts";
import { CLUSTER } from "../../queue/access/access.ts";
import type { Route } from "../../queue/http/exchange.ts";
import { fileRoutes } from "./files.ts";
import { raftRoute } from "./raft.ts";
import { viewRoute } from "./route.ts";

export interface GroupPageOptions {
  /** The group's id, such as `atm`. */
  readonly group: string;
  /** The node's present view of the group. */
  readonly status: () => NodeState;
  /** Asks the node at an address for the same. */
  readonly statusAt: (address: string, timeoutMs: number) => Promise<NodeState>;
  readonly ask: AskServer;
}

/** The first route is the page itself. */
export function groupPageRoutes({ group, status, statusAt, ask }: GroupPageOptions): Route[] {
  const place = () => {
    const servers = status().members.map(({ name, address }) => ({ name, address }));
    return Promise.resolve({ group, topic: CLUSTER, servers });
  };
  return [
    ...fileRoutes("group_app.js"),
    raftRoute(place, ask),
    viewRoute("group_state", async () => {
      const own = status();
      const findings = await explainMembers(own, statusAt);
      return { node: own.name, group, findings: findings.map((one) => ({ ...one })) };
    }),
  ];
}
