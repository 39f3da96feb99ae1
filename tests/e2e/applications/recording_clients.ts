/** Clients of the key-value store record their operations, so that `trilog check` can judge them. */

import { assert } from "@std/assert";
import { Terminal } from "../../../tools/harness/app_cluster.ts";
import { eventually, type Harness, sleep } from "../../../tools/harness/harness.ts";
import type { KvCluster } from "../../../tools/harness/kv_cluster.ts";

const KEYS = ["a", "b", "c"];
const CLIENTS = 4;
const PAUSE_MS = 15;
/** The error codes that a client may receive while nodes are killed and suspended. */
const FAILURES = ["value_differs", "unavailable", "outcome_unknown"];

/** A set of clients that each send one request at a time and record to the same file. */
export class RecordingClients {
  readonly history: string;
  succeeded = 0;
  private stopped = false;
  private written = 0;
  private readonly working: Promise<void>[] = [];

  constructor(
    private readonly harness: Harness,
    private readonly cluster: KvCluster,
    private readonly flags: readonly string[] = [],
  ) {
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
    const running = this.harness.start(...words, ...this.flags);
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
