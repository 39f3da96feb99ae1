/**
 * This module serves the Raft view, which shows one group as each of its servers currently sees it.
 */

import { TrilogError } from "../../base/errors.ts";
import { CLUSTER } from "../../protocol/access/access.ts";
import { raftGroupName } from "../../broker/replicas/replica_manifest.ts";
import type { Client } from "../../client/client.ts";
import type { Route } from "../../gateways/http/exchange.ts";
import { metadataMethod } from "../../protocol/mod.ts";
import type { Json } from "../../gateways/http/message.ts";
import { raftViewMethod } from "../../consensus/node/raft_view.ts";
import type { CallServer } from "../explain/collect_evidence.ts";
import { contactFailure } from "../../consensus/diagnosis/member_contacts.ts";
import { viewRoute } from "./route.ts";

export interface GroupLocation {
  readonly group: string;
  /**
   * The topic that a user must be allowed to read in order to see the contents of the log entries.
   * It is `CLUSTER` if only administrators may see them.
   */
  readonly topic: string;
  readonly servers: readonly { readonly name: string; readonly address: string }[];
}

const VIEW_TIMEOUT_MS = 1_000;
const METADATA_TIMEOUT_MS = 3_000;

/**
 * Returns the route of the Raft view. The URL parameter `subject` names the Raft group, which
 * `locateGroup` locates. The URL parameter `after` lists the newest event that the page has from
 * each server, such as `b1:17,b2:4`.
 */
export function raftRoute(
  locateGroup: (subject: string) => Promise<GroupLocation>,
  callServer: CallServer,
): Route {
  return viewRoute("raft", async ({ parameters, mayReadLog }) => {
    const subject = parameters.text("subject");
    const lastSequences = new Map(
      parameters.text("after").split(",").map((part) => {
        const colon = part.lastIndexOf(":");
        return [part.slice(0, colon), Number(part.slice(colon + 1)) || 0] as const;
      }),
    );
    const { group, topic, servers } = await locateGroup(subject);
    const mayShowContents = mayReadLog(topic);
    const nodes = await Promise.all(servers.map(async ({ name, address }): Promise<Json> => {
      const request = { group, after: Math.max(0, Math.floor(lastSequences.get(name) ?? 0)) };
      try {
        const view = await callServer(address, raftViewMethod, request, VIEW_TIMEOUT_MS);
        if (view === null) return { name, failure: "it has no replica of this group" };
        const entries = view.entries.map((entry) =>
          mayShowContents ? entry : { ...entry, text: "" }
        );
        return { name, failure: null, ...view, entries };
      } catch (thrown) {
        return { name, failure: contactFailure(thrown) ?? "it refused to answer" };
      }
    }));
    return { subject, nodes };
  });
}

/**
 * Returns a function that locates a Raft group of a queue cluster by its subject: `managers` or
 * `TOPIC/PARTITION`.
 */
export function queueGroupLocator(client: Client, managersGroup: string) {
  return async (subject: string): Promise<GroupLocation> => {
    // A stale read lets even a manager without a majority report the servers' addresses.
    const request = { topics: null, consistency: "stale" } as const;
    const metadata = await client.managers.request(metadataMethod, request, METADATA_TIMEOUT_MS);
    const { managers, brokers, topics } = metadata;
    if (subject === "managers") {
      const servers = managers.map(({ id, address }) => ({ name: id, address }));
      return { group: managersGroup, topic: CLUSTER, servers };
    }
    const slash = subject.lastIndexOf("/");
    const partitionMetadata = topics.find(({ name }) => name === subject.slice(0, slash))
      ?.partitions.find(({ partition }) => partition === Number(subject.slice(slash + 1)));
    if (partitionMetadata === undefined) {
      const reason = "there is no such partition";
      throw new TrilogError("no_such_partition", `Cannot show ${subject}: ${reason}`);
    }
    const servers = brokers.filter(({ replicaId }) =>
      partitionMetadata.replicas.includes(replicaId)
    )
      .map(({ id, address }) => ({ name: id, address }))
      .sort((a, b) => a.name < b.name ? -1 : 1);
    return { group: raftGroupName(partitionMetadata), topic: subject.slice(0, slash), servers };
  };
}
