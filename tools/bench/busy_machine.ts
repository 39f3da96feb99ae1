/**
 * This benchmark (`deno task bench busy-machine`) sends messages to 500 partitions on three servers,
 * first beside busy loops and then alone, and counts the changes of leaders. It writes a table in
 * tools/bench/README.md.
 *
 *     --loops N    the number of busy loops for each core (default 6); another writes no file
 */

import { parseArgs } from "@std/cli/parse-args";
import { Client } from "../../lib/client/mod.ts";
import { type RunningProcess, sleep, withHarness } from "../harness/harness.ts";
import { Servers } from "../harness/servers.ts";
import { formatInteger, report } from "./figures.ts";

const USUAL_LOOPS = "6";
const flags = parseArgs(Deno.args, { string: ["loops"], default: { loops: USUAL_LOOPS } });

const TOPIC = "spread";
const PARTITIONS = 500;
const IN_FLIGHT = 1_000;
const PERIOD_SECONDS = 30;
const VALUE = new Uint8Array(100);

/** Sends messages to each partition in turn until it is stopped. */
class Load {
  stored = 0;
  failed = 0;
  private sent = 0;
  private isStopped = false;
  private readonly lanes: Promise<void>[];

  constructor(client: Client) {
    const producer = client.producer();
    this.lanes = Array.from({ length: IN_FLIGHT }, async () => {
      while (!this.isStopped) {
        const partition = this.sent++ % PARTITIONS;
        await producer.send(TOPIC, { value: VALUE, partition })
          .then(() => this.stored += 1, () => this.failed += 1);
      }
    });
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await Promise.all(this.lanes);
  }
}

function countLogged(servers: readonly RunningProcess[], text: string): number {
  return servers.flatMap((one) => one.lines("stderr")).filter((line) => line.includes(text)).length;
}

async function measurePeriod(load: Load, servers: readonly RunningProcess[]): Promise<string[]> {
  const read = () => [
    load.stored / PERIOD_SECONDS,
    load.failed,
    countLogged(servers, "became leader"),
    countLogged(servers, "transferring leadership to the preferred leader"),
  ];
  const before = read();
  await sleep(PERIOD_SECONDS * 1_000);
  return read().map((count, at) => formatInteger(count - before[at]));
}

await withHarness(async (harness) => {
  const servers = new Servers(harness);
  const serverFlags = ["--join", servers.addresses.join(","), "--log-level", "debug"];
  const processes = servers.addresses.map((_, at) => servers.start(at + 1, ...serverFlags));
  await servers.waitForSize(3, 3);
  await servers.cluster.runOk(["topic", "create", TOPIC, "--partitions", `${PARTITIONS}`]);
  await servers.cluster.waitForCoordinatorPartitions();
  await servers.cluster.leadersSettled();
  const client = await Client.connect({ bootstrap: servers.addresses });
  harness.defer(() => client.close());

  const load = new Load(client);
  const table: string[][] = [];
  const measure = async (title: string) => {
    table.push([title, ...await measurePeriod(load, processes)]);
  };
  await measure("alone");
  const loops = Array.from(
    { length: Number(flags.loops) * navigator.hardwareConcurrency },
    () => harness.startCommand("sh", "-c", "while :; do :; done"),
  );
  await measure(`beside ${loops.length} busy loops`);
  await measure("still beside them");
  await Promise.all(loops.map((loop) => loop.kill()));
  await measure("alone again");
  await measure("still alone");
  await load.stop();
  await report(flags.loops === USUAL_LOOPS ? "busy machine" : null, [
    `${PERIOD_SECONDS} s`,
    "messages a second",
    "failed sends",
    "elections",
    "returns to the preferred leader",
  ], table);
});
