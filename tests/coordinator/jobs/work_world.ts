/**
 * This module simulates a coordinator partition with successive leaders, and a topic that it reads,
 * on virtual time.
 */

import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { BatchRecord } from "../../../lib/protocol/batch/batch_reader.ts";
import { type CoordinatorCommand, encodeCommand } from "../../../lib/coordinator/commands.ts";
import { WorkGroupCoordinator } from "../../../lib/coordinator/jobs/coordinator.ts";
import type { FetchedRecords } from "../../../lib/coordinator/jobs/message_source.ts";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";
import { DEFAULT_WORK_SETTINGS } from "../../../lib/coordinator/jobs/work_rules.ts";
import { ScanBudget } from "../../../lib/coordinator/jobs/dispatch/scan_budget.ts";
import type { WorkTable } from "../../../lib/coordinator/jobs/table/work_table.ts";
import type {
  Delivery,
  JobCounts,
  Outcome,
  WorkJob,
  WorkRequest,
  WorkResult,
  WorkSettings,
} from "../../../lib/protocol/jobs/work.ts";
import { exactClock, SimClock } from "../../../lib/verify/sim/clock.ts";
import { SimProcess } from "../../../lib/verify/sim/process.ts";
import { Scheduler } from "../../../lib/verify/sim/scheduler.ts";
import { EarmarkTable } from "../../../lib/partition/earmark_table.ts";
import { VirtualTime } from "../../support/virtual_time.ts";
import { ClusterTime } from "../../../lib/consensus/multiraft/time/cluster_time.ts";
import { ValueHolds } from "../../../lib/coordinator/workflows/values/value_holds.ts";
import { DECLARED_SETTINGS_LEVEL, HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { mergeDeclaration } from "../../../lib/protocol/jobs/declared_settings.ts";
import { UNCHANGED_LIMITS, valuesOfUpdate } from "../../../lib/protocol/jobs/jobs.ts";

/** A worker's first request, for all available jobs. */
export const TAKE = { sequence: 1, maxJobs: 1_000, maxWaitMs: 1_000 };
/** An upper bound for the longest chain of awaits. */
const MICROTASK_TURNS = 40;

export class WorkWorld extends VirtualTime {
  readonly process = new SimProcess(this.scheduler, "broker");
  readonly clock = new SimClock(this.process, exactClock);
  readonly machine = new GroupMachine();
  /** The limits of the leaders. A test may change them. */
  readonly limits: Record<string, number> = { ...this.machine.limits };
  afterRound: (coordinator: WorkGroupCoordinator) => void = () => {};
  readonly topic: BatchRecord[][] = [];
  startOffset = 0;
  /** The number of entries so far. */
  index = 0;
  term = 1;
  /** The feature level of the entries. */
  level: number = HIGHEST_LEVEL;
  /** The number in the ids of the topic's partitions. A recreated topic has a different one. */
  topicNumber = 1;
  leader: WorkGroupCoordinator;
  /** Decides whether the next proposal succeeds, is lost, or is applied without a response. */
  fault: () => "none" | "lost" | "unanswered" = () => "none";

  /** The time until an entry is committed. */
  entryMs = 1;
  /** Whether the leader cannot reach a majority and has not noticed that yet. */
  isCutOff = false;
  /** The offsets of the dead letters, in order of arrival. */
  readonly deadLetterOffsets: number[] = [];
  /** The partitions of the dead letters. */
  readonly deadLetterPartitions: number[] = [];
  /** The identities of the letters that the dead-letter topic had from the start. */
  readonly storedLetters = new Set<number>();
  /** The time until a dead letter is acknowledged. */
  deadLetterMs = 0;
  /** Returns whether a dead letter is refused. */
  refuses: (group: string, offset: number) => boolean = () => false;
  /** The number of reads so far that found messages. */
  reads = 0;
  /** The number of messages that reads of ranges have returned so far. */
  rangeRecords = 0;
  /** The maximum number of messages that one read returns. */
  pageRecords = 7;
  /** The time that a read takes at least. */
  readMs = 1;
  /** A partition whose reads fail. */
  unreadablePartition: number | null = null;
  /** A partition that the cached metadata still lists, although it no longer exists. */
  missingPartition: number | null = null;
  readonly warnings: string[] = [];
  /** The number of next reads that fail. */
  failingReads = 0;
  /** The earmarks of the first partition. */
  readonly earmarks = new EarmarkTable();
  refusesFences = false;

  constructor(readonly settings: Partial<WorkSettings> = {}, partitions = 1) {
    super(60_000, new Scheduler(MICROTASK_TURNS));
    for (let at = 0; at < partitions; at += 1) this.topic.push([]);
    this.leader = this.elect();
  }

  /** Replaces the leader with one that knows only the replicated state. */
  newLeader(): void {
    this.leader.stop();
    this.term += 1;
    this.leader = this.elect();
  }

  private elect(): WorkGroupCoordinator {
    const { term, clock, machine } = this;
    const isOver = () => term !== this.term;
    const logTimeMs = () => Math.round(clock.monotonicMs());
    return new WorkGroupCoordinator({
      clock,
      logger: Object.create(silentLogger, {
        warn: { value: (text: string) => this.warnings.push(text) },
      }),
      machine,
      leaderLimits: this.limits,
      afterRound: (coordinator) => this.afterRound(coordinator),
      coordinatorPartition: 0,
      term,
      reign: term,
      appliedIndex: () => this.index,
      fence: async () => {
        await sleep(clock, this.readMs);
        if (this.refusesFences) throw new TrilogError("disk_full", "Cannot fence: test");
        this.earmarks.fence(term);
        return this.earmarks.list();
      },
      isOver,
      level: () => this.level,
      barrier: () =>
        this.isCutOff
          ? Promise.reject(new TrilogError("not_leader", "Cannot read: test"))
          : Promise.resolve(),
      logTimeMs,
      backdatedCommands: () => [],
      isCompacted: () => Promise.resolve(false),
      time: new ClusterTime({ wallMs: logTimeMs, monotonicMs: logTimeMs }),
      scanBudget: new ScanBudget(clock),
      valueHolds: new ValueHolds(),
      propose: async (command) => {
        const fault = this.fault();
        await sleep(clock, this.entryMs);
        const failed = new TrilogError("outcome_unknown", "Cannot say what became of it");
        if (isOver() || fault === "lost") throw failed;
        const index = this.index += 1;
        const response = machine.apply(command, {
          index,
          term,
          timeMs: logTimeMs(),
          level: this.level,
        });
        if (fault === "unanswered") throw failed;
        return { index, response };
      },
      messages: {
        partitions: (topic) =>
          topic === "missing"
            ? Promise.reject(new TrilogError("no_such_topic", "Cannot find it: test"))
            : Promise.resolve(
              this.topic.map((_, partition) => ({
                topic,
                partition,
                raftGroupId: `p/${this.topicNumber}/${partition}`,
              })),
            ),
        refreshPartitions: () => Promise.resolve(),
        offset: ({ partition }, at) =>
          partition === this.missingPartition
            ? Promise.reject(new TrilogError("no_such_partition", "Cannot find it: test"))
            : Promise.resolve(at === "latest" ? this.topic[partition].length : this.startOffset),
        read: ({ partition }, offset) => this.read(partition, offset),
        lostRanges: () => Promise.resolve([]),
        readRanges: ({ partition }, ranges) => this.readRanges(partition, ranges),
        identitiesSince: () => Promise.resolve(this.storedLetters),
        sendDeadLetter: ({ partition }, { group }, { offset }) => {
          if (this.refuses(group, offset)) {
            return Promise.reject(new TrilogError("message_too_large", "Cannot copy: test"));
          }
          this.deadLetterOffsets.push(offset);
          this.deadLetterPartitions.push(partition);
          return this.deadLetterMs === 0 ? Promise.resolve() : sleep(clock, this.deadLetterMs);
        },
      },
    });
  }

  private async read(partition: number, offset: number): Promise<FetchedRecords> {
    const records = this.topic[partition];
    if (offset < records.length) this.reads += 1;
    if (this.failingReads > 0 || partition === this.unreadablePartition) {
      this.failingReads = Math.max(0, this.failingReads - 1);
      throw new TrilogError("unavailable", "Cannot read: test");
    }
    const kept = () => {
      const from = Math.max(offset, this.startOffset);
      return records.slice(from, from + this.pageRecords);
    };
    await sleep(this.clock, this.readMs);
    for (let left = 10; left > 0 && kept().length === 0; left -= 1) await sleep(this.clock, 10);
    return {
      records: kept(),
      startOffset: this.startOffset,
      endOffset: records.length,
    };
  }

  private async readRanges(partition: number, ranges: readonly { from: number; to: number }[]) {
    this.reads += 1;
    if (this.failingReads > 0 || partition === this.unreadablePartition) {
      this.failingReads = Math.max(0, this.failingReads - 1);
      throw new TrilogError("unavailable", "Cannot read: test");
    }
    await sleep(this.clock, this.readMs);
    const { startOffset, pageRecords } = this;
    const all = ranges.flatMap(({ from, to }) =>
      this.topic[partition].slice(Math.max(from, startOffset), to)
    );
    const records = all.slice(0, pageRecords);
    this.rangeRecords += records.length;
    return { records, startOffset, readTo: all[pageRecords]?.offset ?? ranges.at(-1)!.to };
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
      raftGroupId: "home",
      epoch: 1,
      group: "g",
      worker,
      client: "test",
      topics: ["jobs"],
      partitionRefs: null,
      fromEnd: false,
      settings: { ...DEFAULT_WORK_SETTINGS, ...this.settings },
      results: [],
      sequence: 0,
      maxJobs: 0,
      maxBytes: 1_000_000,
      leased: null,
      maxWaitMs: 0,
      immediate: null,
      ...more,
    };
  }

  /** Sends a worker's request to the current leader. */
  call(worker: string, more: Partial<WorkRequest> = {}) {
    return this.leader.work(this.request(worker, more), "host");
  }

  /** Applies an entry directly. `term` is the term of the leader that decided it. */
  apply(command: CoordinatorCommand, term = this.term) {
    const context = { index: this.index += 1, term: this.term, timeMs: 0, level: this.level };
    return this.machine.apply(encodeCommand(command, term), context);
  }

  /** Returns the table of a group's jobs in the first partition. */
  table(group = "g"): WorkTable {
    return this.machine.group(group)!.sharePartitions.get("p/1/0")!.table;
  }

  /** Creates the group `g` without a worker. */
  createGroup(): void {
    const settings = { ...DEFAULT_WORK_SETTINGS, ...this.settings };
    // The first request of a worker then has no declaration to write.
    const values = valuesOfUpdate({ settings, limits: UNCHANGED_LIMITS });
    const declared = this.level >= DECLARED_SETTINGS_LEVEL
      ? mergeDeclaration(settings, values, false).declared
      : null;
    this.apply({ kind: "set_group", group: "g", settings: { ...settings, declared } });
    const partitions = this.topic.map((_, partition) => (
      { topic: "jobs", partition, raftGroupId: `p/${this.topicNumber}/${partition}`, offset: 0 }
    ));
    this.apply({ kind: "begin", group: "g", partitions });
    this.leader.wake();
  }

  /** Returns the counts of the group `g`, as a view gets them. */
  async counts(): Promise<JobCounts> {
    await this.settle(this.leader.catchUp("g"));
    return this.leader.countsOf("g").counts;
  }

  override runTo(atMs: number, isDone?: () => boolean): Promise<boolean> {
    // Schedule an event for work that a test has just started. Otherwise time would advance before
    // that work runs.
    this.scheduler.after(0, "test", () => {});
    return super.runTo(atMs, isDone);
  }
}

export function resultOf(
  { sharePartition, offset, delivery }: Delivery,
  outcome: Outcome,
): WorkResult {
  return { sharePartition, offset, delivery, outcome, delayMs: null, error: null };
}

/** Sends one request, advances time until it is answered, and returns its jobs. */
export async function ask(world: WorkWorld, ...request: Parameters<WorkWorld["request"]>) {
  return (await world.settle(world.call(...request))).jobs;
}

/** Returns a world with the given number of jobs in its first partition. */
export function filled(jobs: number, settings: Partial<WorkSettings> = {}, partitions = 1) {
  const world = new WorkWorld(settings, partitions);
  for (let at = 0; at < jobs; at += 1) world.produce(0);
  return world;
}

/** A worker that reports the outcomes of its jobs before it asks for more. */
export class TestWorker {
  private sequence = 0;

  constructor(private readonly world: WorkWorld, private readonly id: string) {}

  take(maxJobs = 1, more: Partial<WorkRequest> = {}): Promise<readonly WorkJob[]> {
    return ask(this.world, this.id, { ...TAKE, sequence: this.sequence += 1, maxJobs, ...more });
  }

  async report(jobs: readonly WorkJob[], outcome: Outcome): Promise<void> {
    await ask(this.world, this.id, { results: jobs.map((job) => resultOf(job, outcome)) });
  }

  /** Runs at most `count` jobs one at a time, and returns them. */
  async run(count: number, outcomeOf = (_: WorkJob): Outcome => "done"): Promise<WorkJob[]> {
    const jobs: WorkJob[] = [];
    while (jobs.length < count) {
      const [job] = await this.take();
      if (job === undefined) break;
      jobs.push(job);
      await this.report([job], outcomeOf(job));
    }
    return jobs;
  }
}

export function offsetsOf(jobs: readonly WorkJob[]): number[] {
  return jobs.map(({ offset }) => offset);
}
