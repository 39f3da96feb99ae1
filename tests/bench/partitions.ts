/**
 * `deno task bench:partitions`: what thousands of partitions cost three brokers on this machine:
 * making them, keeping them, adding more, and starting again after a kill of all brokers. Elections
 * are counted by the terms of the groups. Writes a table of docs/figures.md for the default number.
 *
 *     --partitions N    how many before more are added (default 9,000)
 *     --more N          how many are added to them (default 1,000)
 */

import { parseArgs } from "@std/cli/parse-args";
import { Client } from "../../lib/queue/client/mod.ts";
import { leadersMethod, metadataMethod } from "../../lib/queue/protocol/mod.ts";
import { type Harness, nowMs, sleep, withHarness } from "../e2e/harness.ts";
import { QueueCluster } from "../e2e/queue_cluster.ts";
import { report, whole } from "./figures.ts";
import { percentOfCore, pidsOf, spentMicros } from "./processor_time.ts";

const TOPIC_PARTITIONS = 1_000;
/** After a load V8 compacts its heap once or twice, which is no cost of being idle. */
const REST_MS = 60_000;
const IDLE_MS = 30_000;
const LOOK_MS = 500;
const LONGEST_MS = 600_000;
const ANSWER_MS = 60_000;

interface Group {
  readonly groupId: string;
  readonly epoch: number;
}

/** Asks the brokers of a cluster which leaders their replicas follow. */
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
    const { topics } = await this.client.managers.request(metadataMethod, request, ANSWER_MS);
    return topics.flatMap(({ partitions }) => partitions)
      .map(({ groupId, epoch }) => ({ groupId, epoch }));
  }

  /** Highest known term of each group that has a leader, as its replicas say. */
  async terms(groups: readonly Group[]): Promise<Map<string, number>> {
    const terms = new Map<string, number>();
    for (const { address } of this.cluster.brokers) {
      const { leaders } = await this.client.askServer(address, leadersMethod, { groups }, ANSWER_MS)
        .catch(() => ({ leaders: [] }));
      for (const { groupId, term } of leaders) {
        terms.set(groupId, Math.max(terms.get(groupId) ?? 0, term));
      }
    }
    return terms;
  }

  /** Waits until every group has a leader; gives the terms, and what it took in seconds. */
  async allLed(groups: readonly Group[], sinceMs: number) {
    // To ask for all of them each time would take a good part of the brokers' time.
    for (let asked = groups;;) {
      const terms = await this.terms(asked);
      const missing = asked.filter(({ groupId }) => !terms.has(groupId));
      const tookMs = nowMs() - sinceMs;
      const seconds = (tookMs / 1_000).toFixed(1);
      console.error(`${seconds} s: ${groups.length - missing.length} of ${groups.length} led`);
      if (terms.size === groups.length) return { terms, seconds };
      asked = missing.length === 0 ? groups : missing;
      if (missing.length === 0) continue;
      if (tookMs > LONGEST_MS) throw new Error("some partitions have no leader");
      await sleep(LOOK_MS);
    }
  }
}

function sum(terms: ReadonlyMap<string, number>): number {
  return [...terms.values()].reduce((all, term) => all + term, 0);
}

/** Share of a core that one broker takes while nothing happens. */
async function idleShare({ brokers }: QueueCluster): Promise<string> {
  const percent = await percentOfCore(pidsOf(brokers), IDLE_MS) / brokers.length;
  return `${percent.toFixed(1)} % of a core`;
}

/** Measures all of it; `note` takes each figure as soon as it is known. */
async function measure(
  harness: Harness,
  partitions: number,
  more: number,
  note: (what: string, figure: string | number) => void,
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
    note("processor time of all servers", `${seconds.toFixed(0)} s`);
  };
  let startMs = nowMs();
  await create(partitions, "first");
  let groups = await watcher.groups();
  const created = await watcher.allLed(groups, startMs);
  note(`${whole(partitions)} new partitions: all are led`, `${created.seconds} s`);
  noteSpent(0);
  note("elections beyond the first of each", sum(created.terms) - groups.length);

  startMs = nowMs();
  await create(more, "more");
  const before = groups;
  groups = await watcher.groups();
  const added = await watcher.allLed(groups, startMs);
  note(`${whole(more)} more: all are led`, `${added.seconds} s`);
  const old = await watcher.terms(before);
  note("elections in the partitions before", sum(old) - sum(created.terms));

  await sleep(REST_MS);
  note("a broker while nothing happens", await idleShare(cluster));

  const { terms } = await watcher.allLed(groups, nowMs());
  await Promise.all(cluster.brokers.map(({ process }) => process.kill()));
  startMs = nowMs();
  const spent = spentMicros(pidsOf(cluster.managers));
  cluster.brokers.forEach((broker) => cluster.restart(broker));
  const again = await watcher.allLed(groups, startMs);
  note("all brokers killed (-9) and started: all are led", `${again.seconds} s`);
  noteSpent(spent);
  await sleep(REST_MS);
  const idle = await idleShare(cluster);
  const settled = await watcher.allLed(groups, nowMs());
  const each = (sum(settled.terms) - sum(terms)) / groups.length;
  note("elections for each partition", each.toFixed(3));
  note("a broker while nothing happens after that", idle);
}

if (import.meta.main) {
  const options = { string: ["partitions", "more"], default: { partitions: "9000", more: "1000" } };
  const { partitions, more } = parseArgs(Deno.args, options);
  const rows: string[][] = [];
  const note = (what: string, figure: string | number) => {
    console.error(`${what}: ${figure}`);
    rows.push([what, String(figure)]);
  };
  await withHarness((harness) => measure(harness, Number(partitions), Number(more), note));
  const isDefault = Number(partitions) + Number(more) === 10_000;
  await report(isDefault ? "partitions" : null, ["what", "figure"], rows);
}
