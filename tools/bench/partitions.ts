/**
 * This benchmark (`deno task bench partitions`) measures what thousands of partitions cost three
 * brokers on this machine. It creates the partitions, leaves them idle, adds more, and restarts all
 * brokers after killing them. It counts elections by the terms of the Raft groups.
 *
 *     --partitions N    the initial number of partitions (default 9,000)
 *     --more N          the number of partitions that are added later (default 1,000)
 */

import { parseArgs } from "@std/cli/parse-args";
import { ignoreBecause } from "../../lib/base/async/ignored_failures.ts";
import { Client } from "../../lib/client/mod.ts";
import { leadersMethod, metadataMethod } from "../../lib/protocol/mod.ts";
import { type Harness, nowMs, sleep, withHarness } from "../harness/harness.ts";
import { QueueCluster } from "../harness/queue_cluster.ts";
import { formatInteger, report } from "./figures.ts";
import { percentOfCore, pidsOf, spentMicros } from "./processor_time.ts";

const TOPIC_PARTITIONS = 1_000;
/** The wait before idle cost is measured. V8 compacts its heap once or twice after a load. */
const SETTLE_MS = 60_000;
const IDLE_MS = 30_000;
const POLL_INTERVAL_MS = 500;
const TIMEOUT_MS = 600_000;
const RESPONSE_TIMEOUT_MS = 60_000;

interface Group {
  readonly raftGroupId: string;
  readonly epoch: number;
}

/** Queries the brokers of a cluster for the leaders of their replicas. */
class Watcher {
  private readonly client: Client;

  constructor(private readonly cluster: QueueCluster) {
    this.client = Client.unconnected({ bootstrap: cluster.bootstrap.split(",") });
  }

  close(): void {
    this.client.close();
  }

  async groups(): Promise<Group[]> {
    const request = { topics: null, consistency: "linearizable" } as const;
    const { topics } = await this.client.managers.request(
      metadataMethod,
      request,
      RESPONSE_TIMEOUT_MS,
    );
    return topics.flatMap(({ partitions }) => partitions)
      .map(({ raftGroupId, epoch }) => ({ raftGroupId, epoch }));
  }

  /** Returns the highest term that the replicas report for each Raft group that has a leader. */
  async terms(groups: readonly Group[]): Promise<Map<string, number>> {
    const terms = new Map<string, number>();
    for (const { address } of this.cluster.brokers) {
      const { leaders } = await this.client.askServer(
        address,
        leadersMethod,
        { groups },
        RESPONSE_TIMEOUT_MS,
      )
        .catch(ignoreBecause("the other replicas report the terms", { leaders: [] }));
      for (const { raftGroupId, term } of leaders) {
        terms.set(raftGroupId, Math.max(terms.get(raftGroupId) ?? 0, term));
      }
    }
    return terms;
  }

  /** Waits until every Raft group has a leader. Returns the terms and the elapsed seconds. */
  async waitForLeaders(groups: readonly Group[], sinceMs: number) {
    // Querying all groups on every poll would put a significant load on the brokers.
    for (let pending = groups;;) {
      const terms = await this.terms(pending);
      const missing = pending.filter(({ raftGroupId }) => !terms.has(raftGroupId));
      const tookMs = nowMs() - sinceMs;
      const seconds = (tookMs / 1_000).toFixed(1);
      console.error(`${seconds} s: ${groups.length - missing.length} of ${groups.length} led`);
      if (terms.size === groups.length) return { terms, seconds };
      pending = missing.length === 0 ? groups : missing;
      if (missing.length === 0) continue;
      if (tookMs > TIMEOUT_MS) throw new Error("some partitions have no leader");
      await sleep(POLL_INTERVAL_MS);
    }
  }
}

function sum(terms: ReadonlyMap<string, number>): number {
  return [...terms.values()].reduce((all, term) => all + term, 0);
}

/** Returns the share of a core that one idle broker uses. */
async function idleShare({ brokers }: QueueCluster): Promise<string> {
  const percent = await percentOfCore(pidsOf(brokers), IDLE_MS) / brokers.length;
  return `${percent.toFixed(1)} % of a core`;
}

/** Runs all measurements, and passes each result to `record` as soon as it is available. */
async function measure(
  harness: Harness,
  partitions: number,
  more: number,
  record: (what: string, figure: string | number) => void,
): Promise<void> {
  const cluster = await QueueCluster.started(harness);
  const watcher = new Watcher(cluster);
  harness.defer(() => watcher.close());
  const create = async (count: number, prefix: string) => {
    for (let made = 0; made < count; made += TOPIC_PARTITIONS) {
      await cluster.createTopic(`${prefix}${made}`, Math.min(TOPIC_PARTITIONS, count - made));
    }
  };
  const noteSpent = (beforeMicros: number) => {
    const seconds = (spentMicros(pidsOf(cluster.servers)) - beforeMicros) / 1e6;
    record("CPU time of all servers", `${seconds.toFixed(0)} s`);
  };
  let startMs = nowMs();
  await create(partitions, "first");
  let groups = await watcher.groups();
  const created = await watcher.waitForLeaders(groups, startMs);
  record(
    `${formatInteger(partitions)} new partitions: until all have a leader`,
    `${created.seconds} s`,
  );
  noteSpent(0);
  record("elections beyond the first of each", sum(created.terms) - groups.length);

  startMs = nowMs();
  await create(more, "more");
  const before = groups;
  groups = await watcher.groups();
  const added = await watcher.waitForLeaders(groups, startMs);
  record(`${formatInteger(more)} more: until all have a leader`, `${added.seconds} s`);
  const old = await watcher.terms(before);
  record("elections in the existing partitions", sum(old) - sum(created.terms));

  await sleep(SETTLE_MS);
  record("an idle broker", await idleShare(cluster));

  const { terms } = await watcher.waitForLeaders(groups, nowMs());
  await Promise.all(cluster.brokers.map(({ process }) => process.kill()));
  startMs = nowMs();
  const spent = spentMicros(pidsOf(cluster.managers));
  cluster.brokers.forEach((broker) => cluster.restart(broker));
  const again = await watcher.waitForLeaders(groups, startMs);
  record("all brokers killed (-9) and started: until all have a leader", `${again.seconds} s`);
  noteSpent(spent);
  await sleep(SETTLE_MS);
  const idle = await idleShare(cluster);
  const settled = await watcher.waitForLeaders(groups, nowMs());
  const each = (sum(settled.terms) - sum(terms)) / groups.length;
  record("elections for each partition", each.toFixed(3));
  record("an idle broker after that", idle);
}

if (import.meta.main) {
  const options = { string: ["partitions", "more"], default: { partitions: "9000", more: "1000" } };
  const { partitions, more } = parseArgs(Deno.args, options);
  const rows: string[][] = [];
  const record = (what: string, figure: string | number) => {
    console.error(`${what}: ${figure}`);
    rows.push([what, String(figure)]);
  };
  await withHarness((harness) => measure(harness, Number(partitions), Number(more), record));
  await report(null, ["what", "figure"], rows);
}
