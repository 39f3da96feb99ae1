/** A home of groups with one leader after the other, and a topic that it reads: on virtual time. */

import { utf8 } from "../../../lib/base/bytes.ts";
import { sleep } from "../../../lib/base/clock.ts";
import { THIRD_LEVEL } from "../../../lib/base/levels.ts";
import { silentLogger } from "../../../lib/base/logger.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { BatchRecord } from "../../../lib/queue/batch/batch_reader.ts";
import { encodeCommand, type HomeCommand } from "../../../lib/queue/groups/commands.ts";
import { Coordinator } from "../../../lib/queue/groups/coordinator.ts";
import type { Part } from "../../../lib/queue/groups/lane_supply.ts";
import { GroupMachine } from "../../../lib/queue/groups/machine.ts";
import { USUAL_SETTINGS } from "../../../lib/queue/groups/work_rules.ts";
import type { WorkTable } from "../../../lib/queue/groups/work_table.ts";
import type {
  Outcome,
  WorkJob,
  WorkRequest,
  WorkResult,
  WorkSettings,
} from "../../../lib/queue/protocol/work.ts";
import { exactClock, SimClock } from "../../../lib/tools/sim/clock.ts";
import { SimProcess } from "../../../lib/tools/sim/process.ts";
import { Scheduler } from "../../../lib/tools/sim/scheduler.ts";
import { VirtualTime } from "../../virtual_time.ts";

/** A worker's first request, for all jobs that there are. */
export const TAKE = { turn: 1, room: 1_000, maxWaitMs: 1_000 };
/** The longest chain of awaits, with room to spare. */
const MICROTASK_TURNS = 40;

export class WorkWorld extends VirtualTime {
  readonly process = new SimProcess(this.scheduler, "broker");
  readonly clock = new SimClock(this.process, exactClock);
  readonly machine = new GroupMachine();
  readonly topic: BatchRecord[][] = [];
  startOffset = 0;
  /** Entries so far. */
  index = 0;
  term = 1;
  /** The feature level of the entries. */
  level: number = THIRD_LEVEL;
  /** The number in the ids of the topic's partitions; a topic that is created again has another. */
  topicNumber = 1;
  leader: Coordinator;
  /** What the next proposal meets: it is carried out, lost, or carried out without an answer. */
  fault: () => "none" | "lost" | "unanswered" = () => "none";

  /** Time until an entry is committed. */
  entryMs = 1;
  /** The leader reaches no majority, and does not know it yet. */
  isCutOff = false;
  /** Offsets of the dead letters, as they came. */
  readonly buried: number[] = [];
  /** Their partitions. */
  readonly buriedIn: number[] = [];
  /** Whether a dead letter is refused. */
  refuses: (group: string, offset: number) => boolean = () => false;
  /** Reads so far that found messages. */
  reads = 0;
  readonly warnings: string[] = [];
  /** Reads that fail from now on. */
  unread = 0;

  constructor(readonly settings: Partial<WorkSettings> = {}, partitions = 1) {
    super(60_000, new Scheduler(MICROTASK_TURNS));
    for (let at = 0; at < partitions; at += 1) this.topic.push([]);
    this.leader = this.elect();
  }

  /** The leader dies, or is deposed; the next one knows what the log says. */
  newLeader(): void {
    this.leader.stop();
    this.term += 1;
    this.leader = this.elect();
  }

  private elect(): Coordinator {
    const { term, clock, machine } = this;
    const isOver = () => term !== this.term;
    const stampMs = () => Math.round(clock.monotonicMs());
    return new Coordinator({
      clock,
      logger: Object.create(silentLogger, {
        warn: { value: (text: string) => this.warnings.push(text) },
      }),
      machine,
      home: 0,
      term,
      isOver,
      barrier: () =>
        this.isCutOff
          ? Promise.reject(new TrilogError("not_leader", "Cannot read: test"))
          : Promise.resolve(),
      stampMs,
      propose: async (command) => {
        const fault = this.fault();
        await sleep(clock, this.entryMs);
        const failed = new TrilogError("outcome_unknown", "Cannot say what became of it");
        if (isOver() || fault === "lost") throw failed;
        const index = this.index += 1;
        const answer = machine.apply(command, {
          index,
          term,
          timeMs: stampMs(),
          level: this.level,
        });
        if (fault === "unanswered") throw failed;
        return { index, answer };
      },
      messages: {
        partitions: (topic) =>
          topic === "missing"
            ? Promise.reject(new TrilogError("no_such_topic", "Cannot find it: test"))
            : Promise.resolve(
              this.topic.map((_, partition) => ({
                topic,
                partition,
                groupId: `p/${this.topicNumber}/${partition}`,
              })),
            ),
        offset: ({ partition }, at) =>
          Promise.resolve(at === "latest" ? this.topic[partition].length : this.startOffset),
        read: ({ partition }, offset) => this.read(partition, offset),
        bury: ({ partition }, { group }, { offset }) => {
          if (this.refuses(group, offset)) {
            return Promise.reject(new TrilogError("message_too_large", "Cannot copy: test"));
          }
          this.buried.push(offset);
          this.buriedIn.push(partition);
          return Promise.resolve();
        },
      },
    });
  }

  private async read(partition: number, offset: number): Promise<Part> {
    const records = this.topic[partition];
    if (offset < records.length) this.reads += 1;
    if (this.unread > 0) {
      this.unread -= 1;
      throw new TrilogError("unavailable", "Cannot read: test");
    }
    const kept = () => records.slice(Math.max(offset, this.startOffset));
    await sleep(this.clock, 1);
    for (let left = 10; left > 0 && kept().length === 0; left -= 1) await sleep(this.clock, 10);
    return {
      records: kept().slice(0, 7),
      startOffset: this.startOffset,
      endOffset: records.length,
    };
  }

  produce(
    partition: number,
    key: string | null = null,
    headers: Record<string, string> = {},
  ): void {
    this.topic[partition].push({
      offset: this.topic[partition].length,
      timestampMs: 0,
      key: key === null ? null : utf8(key),
      value: utf8("job"),
      headers: Object.entries(headers).map(([key, value]) => ({ key, value: utf8(value) })),
      compression: "none",
    });
  }

  request(worker: string, more: Partial<WorkRequest> = {}): WorkRequest {
    return {
      groupId: "home",
      epoch: 1,
      group: "g",
      worker,
      client: "test",
      topics: ["jobs"],
      places: null,
      fromEnd: false,
      settings: { ...USUAL_SETTINGS, ...this.settings },
      results: [],
      turn: 0,
      room: 0,
      roomBytes: 1_000_000,
      held: null,
      maxWaitMs: 0,
      ...more,
    };
  }

  /** A worker's request to the present leader. */
  call(worker: string, more: Partial<WorkRequest> = {}) {
    return this.leader.work(this.request(worker, more), "host");
  }

  /** An entry that the test makes; `term`: that of the leader who has decided it. */
  apply(command: HomeCommand, term = this.term) {
    const context = { index: this.index += 1, term: this.term, timeMs: 0, level: this.level };
    return this.machine.apply(encodeCommand(command, term), context);
  }

  /** The jobs of a group in the first partition. */
  table(group = "g"): WorkTable {
    return this.machine.group(group)!.lanes.get("p/1/0")!.table;
  }

  override runTo(atMs: number, isDone?: () => boolean): Promise<boolean> {
    // What a test has just begun gets an event of its own, or time would pass without it.
    this.scheduler.after(0, "test", () => {});
    return super.runTo(atMs, isDone);
  }
}

export function resultOf({ lane, offset, delivery }: WorkJob, outcome: Outcome): WorkResult {
  return { lane, offset, delivery, outcome, pauseMs: null };
}

/** Asks once, and runs until the answer is there. */
export async function ask(world: WorkWorld, ...request: Parameters<WorkWorld["request"]>) {
  return (await world.settle(world.call(...request))).jobs;
}

/** A world with so many jobs in its first partition. */
export function filled(jobs: number, settings: Partial<WorkSettings> = {}, partitions = 1) {
  const world = new WorkWorld(settings, partitions);
  for (let at = 0; at < jobs; at += 1) world.produce(0);
  return world;
}
