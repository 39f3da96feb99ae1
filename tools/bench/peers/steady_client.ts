/**
 * This module runs the program in steady/, which sends messages or transactions and checks that its
 * consumers receive all of them. The program stays connected between the rounds of a load, so that
 * its topic and its consumer group are set up only once.
 */

import { join } from "@std/path";
import { type Harness, ROOT, type RunningProcess, TIMEOUT_MS } from "../../harness/harness.ts";
import { outputOf } from "../../harness/programs.ts";
import { withServerMicros } from "../processor_time.ts";
import type { Figures, Nodes } from "./peer.ts";

const PROGRAM = join(ROOT, "dist/peers/steady");
/** The program has a time limit for each step of its set-up, and says which one has failed. */
const SET_UP_MS = 180_000;

/** The flags of the program. */
export interface SteadyLoad {
  readonly partitions: number;
  readonly producers: number;
  /** The messages a second of all producers. With 0, each producer waits for its answer. */
  readonly rate: number;
  /** The number of messages in a transaction, if the producers use transactions. */
  readonly transaction?: number;
}

export interface RoundTimes {
  /** The time at the start of a round whose messages are not timed. */
  readonly leadInMs: number;
  readonly measuredMs: number;
}

let built: Promise<string> | null = null;

export class SteadyClient {
  private readonly programs = new Map<Nodes, RunningProcess>();

  constructor(private readonly load: SteadyLoad) {}

  /** Runs one round. Returns `perSecond`, `p50Ms`, `p99Ms` and `serverMicros`. */
  async round(nodes: Nodes, harness: Harness, times: RoundTimes): Promise<Figures> {
    const [leadInMs, measuredMs] = [times.leadInMs, times.measuredMs].map(Math.ceil);
    try {
      const program = this.programs.get(nodes) ?? await this.start(nodes, harness);
      return await withServerMicros(nodes.pids(), async () => {
        const from = program.lines("stdout").length;
        await program.write(`${leadInMs} ${measuredMs}\n`);
        const timeoutMs = leadInMs + measuredMs + TIMEOUT_MS;
        return JSON.parse((await program.line("stdout", /^\{/, { from, timeoutMs })).text);
      });
    } catch (thrown) {
      // The next round starts a new program, with a new topic.
      await this.programs.get(nodes)?.kill();
      this.programs.delete(nodes);
      throw thrown;
    }
  }

  /** Ends the programs, which delete their topics. */
  async stop(): Promise<void> {
    const programs = [...this.programs.values()];
    this.programs.clear();
    await Promise.all(programs.map((program) => program.endInput().then(() => program.status())));
  }

  private async start(nodes: Nodes, harness: Harness): Promise<RunningProcess> {
    const cwd = join(import.meta.dirname!, "steady");
    await (built ??= outputOf(["go", "build", "-buildvcs=false", "-o", PROGRAM, "."], { cwd }));
    const servers = nodes.kafka === undefined
      ? { protocol: "floor", addresses: nodes.replicators }
      : { protocol: "kafka", addresses: nodes.kafka.bootstrap };
    const flags = Object.entries({ ...servers, ...this.load })
      .map(([name, value]) => `-${name}=${value}`);
    const program = harness.startCommand(PROGRAM, ...flags);
    this.programs.set(nodes, program);
    await program.line("stdout", /^ready$/, { timeoutMs: SET_UP_MS });
    return program;
  }
}
