/**
 * `deno task bench:partitions`: what thousands of partitions cost three brokers on this machine:
 * making them, keeping them, adding more, and starting again after a kill of all brokers. Elections
 * are counted by the terms of the groups. Writes a table of docs/figures.md for the default number.
 *
 *     --partitions N    how many before more are added (default 9,000)
 *     --more N          how many are added to them (default 1,000)
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { Client } from "../../lib/queue/client/mod.ts";
import { leadersMethod, metadataMethod } from "../../lib/queue/protocol/mod.ts";
import { nowMs, sleep, withHarness } from "../e2e/harness.ts";
import { QueueCluster, type Server } from "../e2e/queue_cluster.ts";
import { markdownTable, writeReadmeTable } from "../readme_table.ts";
import { processorMicros } from "./processor_time.ts";

const FIGURES = join(import.meta.dirname!, "../../docs/figures.md");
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

/** Processor time of these servers so far, in seconds; unlike durations it holds on a busy machine. */
function spentSeconds(servers: readonly Server[]): number {
  return servers.reduce((all, { process }) => all + processorMicros(process.pid).own, 0) / 1e6;
}

/** Share of a core that one broker takes while nothing happens, in per cent. */
async function idleShare({ brokers }: QueueCluster): Promise<string> {
  const [before, startMs] = [spentSeconds(brokers), nowMs()];
  await sleep(IDLE_MS);
  const share = (spentSeconds(brokers) - before) / brokers.length / (nowMs() - startMs) * 1e5;
  return `${share.toFixed(1)} % of a core`;
}

/** Measures all of it; `note` takes each figure as soon as it is known. */
async function measure(
  partitions: number,
  more: number,
  note: (what: string, figure: string | number) => void,
): Promise<void> {
  await withHarness(async (harness) => {
    const cluster = new QueueCluster(harness);
    await cluster.ready();
    const watcher = new Watcher(cluster);
    harness.defer(() => watcher.close());
    const create = async (count: number, prefix: string) => {
      for (let made = 0; made < count; made += TOPIC_PARTITIONS) {
        await cluster.createTopic(`${prefix}${made}`, Math.min(TOPIC_PARTITIONS, count - made));
      }
    };
    let startMs = nowMs();
    await create(partitions, "first");
    let groups = await watcher.groups();
    const created = await watcher.allLed(groups, startMs);
    note(`${partitions.toLocaleString("en")} new partitions: all are led`, `${created.seconds} s`);
    note("processor time of all servers", `${spentSeconds(cluster.servers).toFixed(0)} s`);
    note("elections beyond the first of each", sum(created.terms) - groups.length);

    startMs = nowMs();
    await create(more, "more");
    const before = groups;
    groups = await watcher.groups();
    const added = await watcher.allLed(groups, startMs);
    note(`${more.toLocaleString("en")} more: all are led`, `${added.seconds} s`);
    const old = await watcher.terms(before);
    note("elections in the partitions before", sum(old) - sum(created.terms));

    await sleep(REST_MS);
    note("a broker while nothing happens", await idleShare(cluster));

    const { terms } = await watcher.allLed(groups, nowMs());
    await Promise.all(cluster.brokers.map(({ process }) => process.kill()));
    startMs = nowMs();
    const spent = spentSeconds(cluster.managers);
    cluster.brokers.forEach((broker) => cluster.restart(broker));
    const again = await watcher.allLed(groups, startMs);
    note("all brokers killed (-9) and started: all are led", `${again.seconds} s`);
    note(
      "processor time of all servers",
      `${(spentSeconds(cluster.servers) - spent).toFixed(0)} s`,
    );
    await sleep(REST_MS);
    const idle = await idleShare(cluster);
    const settled = await watcher.allLed(groups, nowMs());
    note(
      "elections for each partition",
      ((sum(settled.terms) - sum(terms)) / groups.length).toFixed(3),
    );
    note("a broker while nothing happens after that", idle);
  });
}

if (import.meta.main) {
  const options = { string: ["partitions", "more"], default: { partitions: "9000", more: "1000" } };
  const { partitions, more } = parseArgs(Deno.args, options);
  const rows: string[][] = [];
  await measure(Number(partitions), Number(more), (what, figure) => {
    console.error(`${what}: ${figure}`);
    rows.push([what, String(figure)]);
  });
  const table = markdownTable(["what", "figure"], rows);
  if (Number(partitions) + Number(more) === 10_000) {
    await writeReadmeTable("partitions", table, FIGURES);
  } else console.log(table);
}
