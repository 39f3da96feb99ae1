/**
 * These tests record the operations of key-value clients with `--record`, and check that the
 * history is linearizable.
 */

import { assert, assertEquals } from "@std/assert";
import { eventually, type Harness, processes, sleep } from "../../../tools/harness/harness.ts";
import { Terminal } from "../../../tools/harness/app_cluster.ts";
import { KvCluster } from "../../../tools/harness/kv_cluster.ts";

const KEYS = ["a", "b", "c"];
const CLIENTS = 4;
const PAUSE_MS = 15;
/** The error codes that a client may receive while nodes are killed and suspended. */
const FAILURES = ["value_differs", "unavailable", "outcome_unknown"];

/** A set of clients that each send one request at a time and record to the same file. */
class RecordingClients {
  readonly history: string;
  succeeded = 0;
  private stopped = false;
  private written = 0;
  private readonly working: Promise<void>[] = [];

  constructor(private readonly harness: Harness, private readonly cluster: KvCluster) {
    this.history = harness.temporaryPath("history.jsonl");
    for (let at = 0; at < CLIENTS; at += 1) this.working.push(this.work(at));
  }

  async stop(): Promise<void> {
    this.stopped = true;
    await Promise.all(this.working);
  }

  /** Waits until `count` more requests have succeeded. */
  async progress(count: number): Promise<void> {
    const goal = this.succeeded + count;
    await eventually(`${count} more successes`, () => this.succeeded >= goal);
  }

  private async work(client: number): Promise<void> {
    // Each client prefers a different node, and fails over to the next node if that one is down.
    const nodes = this.cluster.nodes.map((_, at, all) => all[(at + client) % all.length].address);
    const words = ["kv", "--connect", nodes.join(","), "--json", "--record", this.history];
    const running = this.harness.start(...words);
    const terminal = new Terminal(running);
    for (let sequence = client; !this.stopped; sequence += 1) {
      const { ok, code, message } = await terminal.send(this.next(sequence));
      if (ok || code === "no_such_key") this.succeeded += 1;
      else assert(FAILURES.includes(code), `${code}: ${message}`);
      await sleep(PAUSE_MS);
    }
    await running.endInput();
    await running.status();
  }

  private next(sequence: number): string {
    const key = KEYS[sequence % KEYS.length];
    if (sequence % 2 === 0) return `get ${key}`;
    this.written += 1;
    const value = `v${this.written}`;
    if (sequence % 7 === 0) return `cas ${key} v${this.written - 1} ${value}`;
    return `set ${key} ${value}`;
  }
}

const LEASED = ["--reads", "lease", "--lease", "400ms", "--election-timeout", "500ms"];

for (const [how, flags] of [["under a lease", LEASED], ["by read index", []]] as const) {
  processes.test(`reads ${how} are linearizable while leaders are killed and stopped`, async (harness) => {
    const cluster = await KvCluster.start(harness, 3, ["--log-level", "warn", ...flags]);
    await cluster.leader();
    const crowd = new RecordingClients(harness, cluster);
    await crowd.progress(50);
    const killed = await cluster.leader();
    await cluster.kill(killed);
    await crowd.progress(50);
    await cluster.restart(killed);
    const stopped = await cluster.leader();
    cluster.process(stopped).signal("SIGSTOP");
    await crowd.progress(50);
    cluster.process(stopped).signal("SIGCONT");
    await crowd.progress(50);
    await crowd.stop();
    await harness.runOk(["check", crowd.history, "--model", "kv"]);
  });
}

processes.test("bench kv deletes its keys, and its record is a linearizable history", async (harness) => {
  const cluster = await KvCluster.start(harness, 1);
  await cluster.leader();
  const path = harness.temporaryPath("history.jsonl");
  const { address } = cluster.nodes[0];
  const words = ["bench", "kv", "--connect", address, "--messages", "300", "--json"];
  assert(JSON.parse(await harness.runOk([...words, "--record", path])).setPerSecond > 0);
  assertEquals((await cluster.sendOk(["k1"], "list")).entries, []);
  // The history has 300 sets, 300 gets and 300 deletions, each with its response.
  assertEquals(Deno.readTextFileSync(path).trim().split("\n").length, 1_800);
  await harness.runOk(["check", path, "--model", "kv"]);
});

processes.test("the checker detects a stale read", async (harness) => {
  const events = [
    ["1", "invoke", "set", "v1"],
    ["1", "ok", "set", "v1"],
    ["1", "invoke", "set", "v2"],
    ["1", "ok", "set", "v2"],
    ["2", "invoke", "get", null],
    ["2", "ok", "get", "v1"],
  ];
  const history = events.map(([process, type, f, value], time) =>
    JSON.stringify({ process, type, f, key: "a", value, time })
  );
  const path = harness.temporaryPath("history.jsonl");
  Deno.writeTextFileSync(path, history.join("\n") + "\n");
  assertEquals((await harness.run(["check", path, "--model", "kv"])).code, 1);
});
