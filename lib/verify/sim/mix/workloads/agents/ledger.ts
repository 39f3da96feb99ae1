/** This module judges the values that the handlers and the readers of the workload `agents` receive. */

import type { ExcuseName } from "../../excuses.ts";
import { hits } from "../../history.ts";
import type { MixWorld } from "../../world.ts";

export const AGENTS = "agents";

export interface Settings {
  readonly partitions: number;
}

/** The steps of a stage run in parallel, and the job then continues in one of four ways. */
export interface Stage {
  /** The size of each step's value as JSON. */
  readonly sizes: readonly number[];
  /** Each step takes this much longer than the one before it, so that it meets that one's upload. */
  readonly staggerMs?: number;
  readonly then: "continue" | "sleep" | "fail" | "die";
}

export interface AgentPlan {
  readonly stages: readonly Stage[];
  /** The job restarts after each round but the last, and then uses the same names of steps. */
  readonly rounds: number;
  /** Whether it finally waits for a signal, which keeps its values among those that are deleted. */
  readonly stays: boolean;
}

export interface Order extends AgentPlan {
  readonly addedMs: number;
}

/** The result of a step, when a handler or a reader has first received it. */
interface Result {
  readonly run: number;
  readonly seenMs: number;
}

/** One round of one job. A repeated request can give an order two jobs. */
export interface Agent {
  readonly order: Order;
  readonly address: string;
  readonly round: number;
  readonly results: Map<string, Result>;
  /** The names of the steps, in the order in which handlers have received their results. */
  readonly sequence: string[];
  /** The stages after which it has failed on purpose. */
  readonly failedStages: Set<number>;
  isEnded?: boolean;
}

/** One execution of a step's function. */
interface Run {
  readonly agent: Agent;
  readonly name: string;
  readonly bytes: number;
}

/** The length of the repeated part is odd, so that it does not divide the size of a chunk. */
function valueOf(run: number, bytes: number): string {
  return "".padEnd(bytes - 2, `${run},`.padStart(7, "0"));
}

export class AgentLedger {
  readonly orders: Order[] = [];
  readonly agents: Agent[] = [];
  private readonly runs: Run[] = [];

  constructor(private readonly world: MixWorld) {}

  get excuse(): ExcuseName | null {
    return this.world.history.excuseForState([AGENTS]);
  }

  count(situation: string): void {
    this.world.operations.add(situation, 1);
  }

  agentOf(order: Order, address: string, round: number): Agent {
    const known = this.agents
      .find((one) => one.order === order && one.address === address && one.round === round);
    if (known !== undefined) return known;
    const history = { results: new Map(), sequence: [], failedStages: new Set<number>() };
    const agent: Agent = { order, address, round, ...history };
    this.agents.push(agent);
    return agent;
  }

  /** Returns a value that no other execution of any step returns. */
  newValue(agent: Agent, name: string, bytes: number): string {
    return valueOf(this.runs.push({ agent, name, bytes }) - 1, bytes);
  }

  /** Judges the value of a step that is the one at `position` among those that a run has received. */
  noteResult(agent: Agent, name: string, value: unknown, position: number): void {
    const owner = this.noteValue(agent.address, name, value);
    if (owner === null) return;
    const evidence = () => `${name} of ${agent.address} in round ${agent.round}`;
    this.world.judge.require(owner === agent, "A step receives only its own value", evidence);
    const expected = agent.sequence[position] ??= name;
    if (expected === name) return;
    this.world.judge.requireExcuse(
      this.excuseOf(agent, expected),
      "A replay receives the values in their acknowledged order",
      () => `${evidence()} has taken the place of ${expected}`,
    );
  }

  /** Judges a stored value, and returns the round whose step has returned it. No loss may alter one. */
  noteValue(address: string, name: string, value: unknown): Agent | null {
    const { judge, nowMs } = this.world;
    const evidence = () => `${name} of ${address} is ${String(value).slice(0, 20)}`;
    const run = parseInt(String(value).slice(0, 6));
    const origin: Run | undefined = this.runs[run];
    const isIntact = origin?.agent.address === address && origin.name === name &&
      value === valueOf(run, origin.bytes);
    if (!judge.require(isIntact, "A value is one that its step has returned", evidence)) {
      return null;
    }
    const { agent } = origin;
    if (agent.results.getOrInsert(name, { run, seenMs: nowMs }).run !== run) {
      judge.requireExcuse(this.excuseOf(agent, name), "An acknowledged value stays", evidence);
    }
    return agent;
  }

  /** A stale worker may run anything, so this is called only once the step's request has succeeded. */
  noteRepeatedRun(agent: Agent, name: string): void {
    this.world.judge.requireExcuse(
      this.excuseOf(agent, name),
      "An acknowledged step never runs again",
      () => `${name} of ${agent.address}`,
    );
  }

  noteLostValue(address: string): void {
    this.count("lost_values");
    this.world.judge.requireExcuse(
      this.world.history.excuseForLostValues(AGENTS),
      "Every reference to a large value is readable",
      () => `a value of ${address} is lost`,
    );
  }

  /** A step that was acknowledged before a backup or a survivor's state outlasts their use. */
  private excuseOf({ order, results }: Agent, name: string): ExcuseName | null {
    const { seenMs } = results.get(name)!;
    return this.world.history
      .lossSince(order.addedMs, (loss) => hits(loss, AGENTS) && loss.fromMs <= seenMs)?.excuse ??
      null;
  }
}
