/** The Raft view: one group as all of its servers see it at the moment. */

import { TrilogError } from "../../base/errors.ts";
import { CLUSTER } from "../../queue/access/access.ts";
import { raftGroup } from "../../queue/broker/hosting_notes.ts";
import type { Client } from "../../queue/client/client.ts";
import type { Route } from "../../queue/http/exchange.ts";
import { metadataMethod } from "../../queue/protocol/mod.ts";
import type { Json } from "../../queue/http/message.ts";
import { raftViewMethod } from "../../consensus/node/raft_view.ts";
import { type AskServer, contactFailure } from "../explain/reading.ts";
import { viewRoute } from "./route.ts";

export interface GroupPlace {
  readonly group: string;
  /** Whose readers see what the entries say: a topic, or `CLUSTER` for its administrators. */
  readonly topic: string;
  readonly servers: readonly { readonly name: string; readonly address: string }[];
}

const ANSWER_MS = 1_000;
const PLACES_MS = 3_000;

/**
 * `subject` names a group that `find` returns. `after`: sequence numbers of the newest events that
 * the page has, by server, as `b1:17,b2:4`.
 */
export function raftRoute(find: (subject: string) => Promise<GroupPlace>, ask: AskServer): Route {
  return viewRoute("raft", async ({ parameters, mayReadLog }) => {
    const subject = parameters.text("subject");
    const known = new Map(
      parameters.text("after").split(",").map((part) => {
        const colon = part.lastIndexOf(":");
        return [part.slice(0, colon), Number(part.slice(colon + 1)) || 0] as const;
      }),
    );
    const { group, topic, servers } = await find(subject);
    const withWords = mayReadLog(topic);
    const nodes = await Promise.all(servers.map(async ({ name, address }): Promise<Json> => {
      const request = { group, after: Math.max(0, Math.floor(known.get(name) ?? 0)) };
      try {
        const view = await ask(address, raftViewMethod, request, ANSWER_MS);
        if (view === null) return { name, failure: "it has no replica of this group" };
        const entries = view.entries.map((entry) => withWords ? entry : { ...entry, text: "" });
        return { name, failure: null, ...view, entries };
      } catch (thrown) {
        return { name, failure: contactFailure(thrown) ?? "it refused to answer" };
      }
    }));
    return { subject, nodes };
  });
}

/** The groups of a queue cluster: `managers`, or `TOPIC/PARTITION`. */
export function queueGroups(client: Client, managersGroup: string) {
  return async (subject: string): Promise<GroupPlace> => {
    // Also a manager without a majority may say where the servers are.
    const request = { topics: null, consistency: "stale" } as const;
    const metadata = await client.managers.request(metadataMethod, request, PLACES_MS);
    const { managers, brokers, topics } = metadata;
    if (subject === "managers") {
      const servers = managers.map(({ id, address }) => ({ name: id, address }));
      return { group: managersGroup, topic: CLUSTER, servers };
    }
    const slash = subject.lastIndexOf("/");
    const found = topics.find(({ name }) => name === subject.slice(0, slash))
      ?.partitions.find(({ partition }) => partition === Number(subject.slice(slash + 1)));
    if (found === undefined) {
      const state = "there is no such partition";
      throw new TrilogError("no_such_partition", `Cannot show ${subject}: ${state}`);
    }
    const servers = brokers.filter(({ replicaId }) => found.replicas.includes(replicaId))
      .map(({ id, address }) => ({ name: id, address }))
      .sort((a, b) => a.name < b.name ? -1 : 1);
    return { group: raftGroup(found), topic: subject.slice(0, slash), servers };
  };
}
