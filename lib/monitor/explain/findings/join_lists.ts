/**
 * PURE. This module checks that the servers could bootstrap a cluster again after all have lost their
 * data. That needs a list of `--join` or `--peers` which every server on it has, or a server without
 * `--join`. A running cluster ignores the lists, so they become outdated unnoticed.
 */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { codeAndLevel } from "../catalog/mod.ts";
import type { Evidence, Finding } from "../evidence.ts";
import { formerServerOf } from "../remedies/former_servers.ts";
import { isPartOfServer } from "../reports/growth.ts";

type ListEvidence = Pick<Evidence, "status"> & Partial<Pick<Evidence, "contacts">>;

export function joinListIn(families: readonly MetricFamily[]): string[] | null {
  const [sample] = families.find(({ name }) => name === "trilog_join_info")?.samples ?? [];
  return sample === undefined ? null : labelOf(sample.labels, "peers").split(",").filter(Boolean);
}

export function explainJoinLists(evidence: Evidence): Finding[] {
  const { status, contacts, ageMs } = evidence;
  const { managers } = status;
  const lists = managers.map(({ id }) => contacts.get(id)?.joinList ?? null);
  if (lists.includes(null)) return [];
  // After `trilog recover`, the lists rightly name the lost servers, whose replacements are to come.
  if (status.brokers.some(({ id, alive }) => !alive && formerServerOf(id, evidence))) return [];
  if (lists.some((list) => mayBootstrap(list!, evidence))) return [];
  const areServers = managers.every((manager) => isPartOfServer(manager, status));
  const flag = areServers ? "--join" : "--peers";
  const complete = managers.map(({ id, address }) => areServers ? address : `${id}=${address}`);
  return [{
    ...codeAndLevel("join_lists_differ"),
    subject: "cluster",
    text: `If all data were lost, the ${flag} lists could not bootstrap a cluster for the restore`,
    fact: managers.map(({ id }, at) => `${id} lists ${lists[at]!.join()}`).join("; "),
    ageMs,
    advice: `Give every ${areServers ? "server" : "manager"} ${flag} ${complete.join()}, and ` +
      "restart one at a time",
    command: null,
  }];
}

/**
 * Returns the addresses for the `--join` of a server at `address`. They are the list with which the
 * others could bootstrap a cluster, or else those of all servers.
 */
export function joinListFor(address: string, evidence: ListEvidence): readonly string[] {
  const { status: { managers }, contacts } = evidence;
  if (managers.length < 2) return [];
  const shared = managers.map(({ id }) => contacts?.get(id)?.joinList).find((list) =>
    list?.some((other) => other !== address) && mayBootstrap(list, evidence)
  );
  return shared ?? managers.map((manager) => manager.address);
}

/** A server that has not reported its list is assumed to agree. */
function mayBootstrap(list: readonly string[], { status, contacts }: ListEvidence): boolean {
  return list.every((entry) => {
    const manager = status.managers.find(({ id, address }) => entry === id || entry === address);
    if (manager === undefined) return false;
    return (contacts?.get(manager.id)?.joinList ?? list).join() === list.join();
  });
}
