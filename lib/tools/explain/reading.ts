/** Collects the evidence for explanations from a cluster. */

import { toTrilogError } from "../../base/errors.ts";
import { labelOf, type MetricFamily } from "../../base/metrics.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  leadersMethod,
  metadataMethod,
  type Method,
  metricsMethod,
} from "../../queue/protocol/mod.ts";
import type { Contact, Finding, ReplicaLag } from "./evidence.ts";
import { explainGroup, type NodeState } from "./group.ts";
import { lagsIn } from "./lagging.ts";
import { missingGroupsOf } from "./positions.ts";

/** Asks whichever manager can answer; rejects after `deadlineMs`. */
export type AskManagers = <Request, Answer>(
  method: Method<Request, Answer>,
  request: Request,
  deadlineMs: number,
) => Promise<Answer>;

type Server = Pick<ClusterStatus["managers"][number], "id" | "address">;

/** Asks one server. */
export type AskServer = <Request, Answer>(
  address: string,
  method: Method<Request, Answer>,
  request: Request,
  deadlineMs: number,
) => Promise<Answer>;

/** A look at a cluster in trouble must not take long. */
const LINEARIZABLE_MS = 4_000;
const STALE_MS = 2_000;
/** A server that has not answered after this time is late. */
const CONTACT_MS = 1_000;
/** The same for a look at all servers: what has stopped is to be said within a second. */
const LOOK_MS = 700;

/** The leader's answer, or without a quorum that of any manager. */
export async function readStatus(
  ask: AskManagers,
): Promise<[status: ClusterStatus, stale: boolean]> {
  try {
    const request = { consistency: "linearizable" } as const;
    return [await ask(clusterStatusMethod, request, LINEARIZABLE_MS), false];
  } catch (thrown) {
    const error = toTrilogError(thrown);
    if (!error.retryable) throw error;
    try {
      return [await ask(clusterStatusMethod, { consistency: "stale" }, STALE_MS), true];
    } catch {
      throw error;
    }
  }
}

/** Whether each server of the cluster answers when it is asked directly, by its name. */
export async function readContacts(
  { managers, brokers }: Pick<ClusterStatus, "managers" | "brokers">,
  askServer: AskServer,
  deadlineMs: number = LOOK_MS,
): Promise<Map<string, Contact>> {
  const look = async ({ id, address }: Server, isHere: Promise<unknown>) => {
    // Costly where there are thousands of partitions: one that takes long over it is there all the same.
    const counted = askServer(address, metricsMethod, { asker: "explain" }, deadlineMs).then(
      ({ families }) => ({
        freeBytes: freeBytesOf(families),
        directory: directoryOf(families),
        http: httpOf(families),
        groups: missingGroupsOf(families),
        lags: lagsIn(families),
        replicaLags: replicaLagsOf(families),
      }),
      () => ({ freeBytes: null }),
    );
    const failure = await isHere.then(() => null, contactFailure);
    const counts = failure === null ? await counted : { freeBytes: null };
    return [id, { failure, ageMs: 0, ...counts }] as const;
  };
  const topics = { topics: [], consistency: "stale" } as const;
  return new Map(
    await Promise.all([
      ...managers.map((one) =>
        look(one, askServer(one.address, metadataMethod, topics, deadlineMs))
      ),
      ...brokers.map((one) =>
        look(one, askServer(one.address, leadersMethod, { groups: [] }, deadlineMs))
      ),
    ]),
  );
}

/** Free space on the disk of a server's data, as it counts it; null where it does not. */
export function freeBytesOf(families: readonly MetricFamily[]): number | null {
  const family = families.find(({ name }) => name === "trilog_disk_free_bytes");
  return family?.samples[0]?.value ?? null;
}

/** The followers that a server reports as far behind, in the Raft groups that it leads. */
export function replicaLagsOf(families: readonly MetricFamily[]): ReplicaLag[] {
  const family = families.find(({ name }) => name === "trilog_replica_behind_entries");
  return (family?.samples ?? []).map(({ labels, value }) => ({
    group: labelOf(labels, "group"),
    replicaId: labelOf(labels, "replica"),
    entries: value,
  }));
}

/** Where a server has its data; null where it does not say. */
export function directoryOf(families: readonly MetricFamily[]): string | null {
  return placeIn(families, "directory");
}

/** The `--http` of a manager; null where it has none, or does not say. */
export function httpOf(families: readonly MetricFamily[]): string | null {
  return placeIn(families, "http");
}

function placeIn(families: readonly MetricFamily[], label: string): string | null {
  const family = families.find(({ name }) => /^trilog_(data|manager)_info$/.test(name));
  return family === undefined ? null : labelOf(family.samples[0].labels, label) || null;
}

/** Explains the group of a node that has answered: each member is asked by itself. */
export async function explainMembers(
  status: NodeState,
  statusAt: (address: string, timeoutMs: number) => Promise<NodeState>,
): Promise<readonly Finding[]> {
  const nodes = status.members.map(({ name, address }) =>
    statusAt(address, CONTACT_MS).then(
      (answer) => ({ name, address, answer, failure: null }),
      (thrown) => {
        const failure = contactFailure(thrown) ?? toTrilogError(thrown).message;
        return { name, address, answer: null, failure };
      },
    )
  );
  return explainGroup(status, await Promise.all(nodes));
}

/** Why a server did not answer, without the words of the request; null where it answered at all. */
export function contactFailure(thrown: unknown): string | null {
  const { answered, code, message } = toTrilogError(thrown);
  if (answered) return null;
  if (code === "deadline_exceeded") return "no answer within a second";
  return /[^:]*$/.exec(message)![0].trim().replace(/ \(os error \d+\)$/, "");
}
