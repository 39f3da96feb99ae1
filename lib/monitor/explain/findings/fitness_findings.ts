/** PURE. This module reports the broken links and slow disks for which servers give up leaderships. */

import { limits } from "../../../base/limits.ts";
import { listed } from "../../../base/text/listed.ts";
import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { disksOf } from "../reports/shared_disks.ts";
import { codeAndLevel } from "../catalog/mod.ts";
import type { Contact, Evidence, Finding, Impairment } from "../evidence.ts";
import { MIN_WRITABLE_BYTES } from "./outage.ts";
import { explainOverloads } from "./overload_findings.ts";
import { loneWritersOf } from "./second_replica_findings.ts";

export interface BrokenLink {
  /** The names of the two servers, in alphabetical order. */
  readonly ends: readonly string[];
  readonly reporters: readonly string[];
}

export function fitnessReportsIn(
  families: readonly MetricFamily[],
): Pick<Contact, "brokenLinks" | "hasSlowDisk"> {
  const samplesOf = (name: string) => families.find((one) => one.name === name)?.samples ?? [];
  return {
    brokenLinks: samplesOf("trilog_link_broken").filter(({ value }) => value > 0)
      .map(({ labels }) => labelOf(labels, "peer")),
    hasSlowDisk: samplesOf("trilog_disk_slow")[0]?.value === 1,
  };
}

/** Returns each broken link once, although both of its ends may report it. */
export function brokenLinksOf({ contacts }: Pick<Evidence, "contacts">): BrokenLink[] {
  const reports = [...contacts].flatMap(([id, { brokenLinks = [] }]) =>
    brokenLinks.map((peer) => ({ id, ends: [id, peer].sort() }))
  );
  return [...Map.groupBy(reports, ({ ends }) => ends.join(" "))]
    .sort(([left], [right]) => left < right ? -1 : 1)
    .map(([, same]) => ({ ends: same[0].ends, reporters: same.map(({ id }) => id).sort() }));
}

/** Returns the largest number of these servers that one of them reaches, including itself. */
export function largestReach(servers: readonly string[], links: readonly BrokenLink[]): number {
  const reaches = (from: string, to: string) =>
    from === to || !links.some(({ ends }) => ends.includes(from) && ends.includes(to));
  return Math.max(0, ...servers.map((from) => servers.filter((to) => reaches(from, to)).length));
}

/** Returns the findings about the links of `server`, or about all links if that is undefined. */
export function explainLinks(evidence: Evidence, server?: string): Finding[] {
  return brokenLinksOf(evidence).filter(({ ends }) => server === undefined || ends.includes(server))
    .map(({ ends, reporters }) => ({
      ...codeAndLevel("link_broken"),
      subject: server ?? reporters[0],
      text: `The link between ${listed(ends)} is broken, although both are running. Leaderships ` +
        "move to servers that both can reach",
      fact: `${listed(reporters)} reported this in ${
        reporters.length === 1 ? "its" : "their"
      } metrics`,
      ageMs: evidence.contacts.get(reporters[0])!.ageMs,
      advice: `Check the routes and firewalls between ${listed(ends)}, in both directions`,
      command: null,
    }));
}

export function explainSlowDisks({ contacts }: Evidence): Finding[] {
  const slow = [...contacts].filter(([, { hasSlowDisk }]) => hasSlowDisk);
  const fast = [...contacts.values()].filter(({ hasSlowDisk }) => hasSlowDisk === false);
  const consequence = fast.length > slow.length
    ? ". Its leaderships move to servers with faster disks"
    : "";
  return slow.map(([id, { ageMs }]) => ({
    ...codeAndLevel("disk_slow"),
    subject: id,
    text: `The disk of ${id} is slow: its syncs often take more than ${limits.slowSyncMs} ms` +
      consequence,
    fact: `${id} reported this in its metrics`,
    ageMs,
    advice: "Check the disk, its throughput limit, and what else writes to it",
    command: null,
  }));
}

export function impairmentsOf({ contacts }: Pick<Evidence, "contacts">): Impairment[] {
  const links = brokenLinksOf({ contacts }).map(({ ends }) => ({
    level: codeAndLevel("link_broken").level,
    text: `the link between ${listed(ends)} is broken`,
  }));
  const disks = disksOf({ contacts }).flatMap(({ name: id, servers, contact }) => {
    const { disk, freeBytes } = contact;
    const hasSlowDisk = servers.some((server) => contacts.get(server)!.hasSlowDisk);
    if (!disk?.isFull && (freeBytes ?? Infinity) < MIN_WRITABLE_BYTES) {
      const text = `the disk of ${id} has no free space`;
      return [{ level: codeAndLevel("disk_full").level, text }];
    }
    if (!disk?.isFull && !hasSlowDisk) return [];
    const { level } = codeAndLevel(disk?.isFull ? "disk_refuses_data" : "disk_slow");
    return [{ level, text: `the disk of ${id} is ${disk?.isFull ? "full" : "slow"}` }];
  });
  const overloads = explainOverloads({ contacts })
    .map(({ level, subject }) => ({ level, text: `${subject} is short of CPU time` }));
  const loneWriters = loneWritersOf({ contacts }, "out_of_sync").map(({ id }) => ({
    level: codeAndLevel("replica_out_of_sync").level,
    text: `${id} acknowledges writes alone, because the second server is out of sync`,
  }));
  return [...links, ...disks, ...overloads, ...loneWriters];
}
