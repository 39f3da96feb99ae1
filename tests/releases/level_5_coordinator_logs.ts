/**
 * This module generates logs of a coordinator partition that use the commands, fields and rules of
 * level 5. Each group has one partition of the topic with its name. Only one of them has steps.
 */

import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { FIFTH_LEVEL } from "../../lib/base/stored_levels.ts";
import type { Prng } from "../../lib/base/prng.ts";
import {
  type CoordinatorCommand,
  encodeCommand,
  type EntryBounds,
} from "../../lib/coordinator/commands.ts";
import { GroupMachine } from "../../lib/coordinator/machine.ts";
import type { SharePartition } from "../../lib/coordinator/jobs/table/work_group.ts";
import type { StepWrite } from "../../lib/coordinator/workflows/step_batch.ts";
import {
  type Change,
  type ChangeKind,
  JobChanges,
} from "../../lib/coordinator/jobs/table/changes.ts";
import { DEFAULT_WORK_SETTINGS } from "../../lib/coordinator/jobs/work_rules.ts";
import { encodeCommand as encodeGroupCommand } from "../../lib/manager/metadata/command.ts";
import { reserveGeneration } from "../../lib/manager/metadata/groups/groups.ts";
import { GAP_REASONS } from "../../lib/protocol/jobs/job_history.ts";
import { childTokenOf } from "../../lib/protocol/jobs/parent_link.ts";
import type { Action, DrawnCommand, LogGenerator } from "./generated_logs.ts";

export type CoordinatorAction = Action<GroupMachine>;

export const WITH_STEPS = "orders";
const GROUPS = [WITH_STEPS, "index"];
export const UNFINISHED = ["waiting", "leased", "dead"] as const;
/** With few jobs, the commands often meet in one job or one family. */
const MAX_JOBS = 5;

export const encode = (command: CoordinatorCommand) => encodeCommand(command, 1);
const partitionOf = (topic: string) => ({ topic, partition: 0, raftGroupId: `${topic}-0` });

/** Returns a command whose feature is the difference between two values of one of its fields. */
export function withField<Value>(
  feature: string,
  value: Value,
  absent: Value,
  commandOf: (value: Value) => CoordinatorCommand,
): DrawnCommand {
  return { feature, bytes: encode(commandOf(value)), baseline: encode(commandOf(absent)) };
}

export function work(
  fill: (changes: JobChanges) => void,
  bounds: EntryBounds | null = null,
): CoordinatorCommand {
  const changes = new JobChanges();
  fill(changes);
  return {
    kind: "work",
    sharePartitions: changes.encode(),
    failures: changes.failures.encode(),
    receives: null,
    results: changes.results.encode(),
    steps: changes.steps.encode(),
    bounds,
    served: changes.served.encode(),
    orphans: changes.orphans,
  };
}

function jobsOf({ table }: SharePartition, states: readonly typeof UNFINISHED[number][]) {
  return [...table.listIn(states)].flatMap(({ from, to, deliveryId: delivery }) =>
    Array.from({ length: to - from }, (_, at) => ({ offset: from + at, delivery }))
  );
}

/** Returns an action for a share partition of one of `groups`. */
function onPartition(
  draw: (random: Prng, owner: SharePartition, timeMs: number) => DrawnCommand | null,
  groups = GROUPS,
): CoordinatorAction {
  return (random, machine, { timeMs }) => {
    const [owner] = machine.sharePartitionsOf(random.pick(groups));
    return owner === undefined ? null : draw(random, owner, timeMs);
  };
}

interface Job {
  readonly sharePartition: number;
  readonly offset: number;
  readonly delivery: number;
}

/** Returns an action for a job in one of `states`. */
export function onJob(
  states: Parameters<typeof jobsOf>[1],
  draw: (random: Prng, job: Job, timeMs: number) => DrawnCommand,
  groups = GROUPS,
): CoordinatorAction {
  return onPartition((random, owner, timeMs) => {
    const jobs = jobsOf(owner, states);
    if (jobs.length === 0) return null;
    return draw(random, { sharePartition: owner.number, ...random.pick(jobs) }, timeMs);
  }, groups);
}

export function changeOf(job: Job, kind: ChangeKind, details: Partial<Change> = {}): Uint8Array {
  const { sharePartition, offset, delivery } = job;
  return encode(work((changes) => {
    if (kind === "retry" || kind === "reject") {
      changes.failures.add(job, null, { message: `error of ${delivery}`, stack: null });
    }
    if (kind === "complete") {
      const value = `${delivery}`;
      changes.results.addCompletion({ sharePartition, offset, enqueuedAtMs: 1, runMs: 2, value });
    }
    changes.add(sharePartition, kind, offset, offset + 1, { delivery, ...details });
  }));
}

export function writeOf(job: Job, fields: Partial<StepWrite>): CoordinatorCommand {
  const empty = { value: null, runMs: 0, sequence: 0, untilMs: null, signals: [], messages: [] };
  const write = { ...job, ...empty, origin: null, endsAtDate: false, sendsWithSave: false };
  const later = { error: null, version: 0, endMessages: null };
  return work(({ steps }) => steps.add("writes", { ...write, ...later, ...fields } as StepWrite));
}

export function messageTo(topic: string, childGroup: string | null) {
  return { topic, key: null, value: utf8("1"), headers: [], childGroup };
}

const SETTINGS = {
  perKey: [null, { concurrency: 2, rate: null }, {
    concurrency: null,
    rate: { limit: 10, periodMs: 1_000 },
  }],
  debounce: [null, { quietMs: 500, longestMs: 5_000 }, { quietMs: 9_000, longestMs: 9_000 }],
  isOrderImplied: [false, true],
  history: [
    null,
    ...["past", "older"].map((topic, at) => ({
      topic,
      logTopic: at === 0 ? "lines" : null,
      inputs: at === 0,
      keepMs: at === 0 ? 1_000 : null,
      keepBytes: at === 0 ? null : 2_000,
    })),
  ],
};

const setGroup: CoordinatorAction = (random, machine) => {
  const group = random.pick(GROUPS);
  const settings = machine.group(group)?.settings ?? {
    ...DEFAULT_WORK_SETTINGS,
    keepResultsMs: 600_000,
    ...group === WITH_STEPS && { steps: true, outcomes: "ended" },
  };
  const [name, values] = random.pick(Object.entries<readonly unknown[]>(SETTINGS));
  return withField(`settings.${name}`, random.pick(values), values[0], (value) => (
    { kind: "set_group", group, settings: { ...settings, [name]: value } }
  ));
};

const begin: CoordinatorAction = (random, machine) => {
  const group = random.pick(GROUPS);
  const next = machine.sharePartitionsOf(group)[0]?.table.next ?? 0;
  return withField("begin.backlogEnd", next + random.below(2), 0, (backlogEnd) => (
    { kind: "begin", group, partitions: [{ ...partitionOf(group), offset: 0, backlogEnd }] }
  ));
};

const reset = onPartition((random, owner) => {
  const { group, table } = owner;
  const { offset } = random.pick([{ offset: table.next }, ...jobsOf(owner, UNFINISHED)]);
  const partitionRefs = [{ ...partitionOf(group), offset }];
  return { bytes: encode({ kind: "reset", group, partitionRefs }), feature: "rescanned children" };
});

const admit = onPartition((_, owner) => {
  const { number, table: { next } } = owner;
  if (jobsOf(owner, UNFINISHED).length >= MAX_JOBS) return null;
  return { bytes: changeOf({ sharePartition: number, offset: next, delivery: 0 }, "admit") };
});

/** Does one step of the outbox's work. A child is admitted by the entry that records its append. */
const serveOutbox: CoordinatorAction = (_, machine) => {
  const { outbox } = machine;
  const [owner] = machine.sharePartitionsOf(WITH_STEPS);
  if (outbox.isEmpty) return null;
  const command = work((changes) => {
    const { steps } = changes;
    for (const topic of outbox.unrouted.keys()) {
      steps.add("routes", { topic, raftGroupIds: [`${topic}-0`], keylessPartition: 0 });
    }
    for (const [raftGroupId, { number, batchLength, messages }] of outbox.queues) {
      const baseOffset = owner.table.next;
      steps.add("appended", { raftGroupId, number, baseOffset });
      for (const [at, { child }] of messages.slice(0, batchLength).entries()) {
        if (child === null) continue;
        steps.addLink(owner.number, baseOffset + at, child.link);
        changes.add(owner.number, "admit", baseOffset + at, baseOffset + at + 1);
      }
    }
    for (const [group, notices] of outbox.notices) {
      steps.add("delivered", { group, lastNumber: notices.at(-1)!.number });
      for (const { notice } of notices) steps.add("notices", notice);
    }
  });
  return { bytes: encode(command) };
};

export const save = onJob(["leased"], (random, job) => {
  const cursor = { kind: "cursor", name: "page", value: `${random.below(9)}` } as const;
  const fields = { ...cursor, sequence: random.below(3), messages: [messageTo("ledger", null)] };
  return withField("write.sendsWithSave", true, false, (sendsWithSave) => (
    writeOf(job, { ...fields, sendsWithSave })
  ));
}, [WITH_STEPS]);

/** Only the leader reads `endsAtDate`, so the state machine must just accept it. */
const sleepUntil = onJob(["leased"], (random, job, timeMs) => {
  const sleep = { kind: "sleep", name: "rest", untilMs: timeMs + random.below(60_000) } as const;
  return {
    bytes: encode(writeOf(job, { ...sleep, endsAtDate: true })),
    feature: "write.endsAtDate",
  };
}, [WITH_STEPS]);

export function createChildren(isRepairable: boolean, reportsPermanent = false): CoordinatorAction {
  return onJob(["leased"], (random, job, timeMs) => {
    const token = childTokenOf(`t${job.delivery}`, { repairable: isRepairable, reportsPermanent });
    return {
      bytes: encode(writeOf(job, {
        kind: "children",
        name: "parts",
        untilMs: random.pick([null, timeMs, timeMs + 10_000]),
        messages: Array(random.between(1, 2)).fill(messageTo(WITH_STEPS, WITH_STEPS)),
        origin: { token, idempotencyKey: "key", isUnderKey: false },
      })),
      feature: "timeouts of children",
    };
  }, [WITH_STEPS]);
}

const bound: CoordinatorAction = (random, { results, failures }) => {
  const loose = { resultsBytes: results.bytes, failuresBytes: failures.bytes };
  const name = random.pick(["resultsBytes", "failuresBytes"] as const);
  const lowered = { ...loose, [name]: random.below(loose[name] + 1) };
  return withField(`bounds.${name}`, lowered, loose, (bounds) => work(() => {}, bounds));
};

const moveCursor: CoordinatorAction = (random, machine) => {
  const group = random.pick(GROUPS);
  const results = machine.results.of(group);
  if (!results?.cursor) return null;
  const next = random.between(results.cursor.next, results.nextSequence);
  const { gap } = results.cursor;
  if (random.chance(0.3)) {
    const reason = random.pick(GAP_REASONS);
    return {
      bytes: encode({ kind: "skip_history", group, next, reason }),
      feature: "skip_history",
    };
  }
  const advance = { kind: "advance_history", group, next } as const;
  return gap !== null && random.chance(0.5)
    ? withField("advance_history.gap", gap, null, (gap) => ({ ...advance, gap }))
    : { bytes: encode({ ...advance, gap: null }), feature: "advance_history" };
};

export function resultOf(sharePartition: number, offset: number, timeMs: number) {
  return {
    sequence: 0,
    sharePartition,
    offset,
    count: 1,
    id: null,
    attempts: 0,
    value: null,
    error: null,
    enqueuedAtMs: null,
    runMs: null,
    endedAtMs: timeMs,
    outcome: "cancelled",
  } as const;
}

const restoreResult = onPartition((random, { group, number, table }, timeMs) => {
  const offset = random.below(table.next + 1);
  const result = resultOf(number, offset, timeMs);
  const restore = (successor: number | null, unrecordedUntilMs: number | null) => {
    const page = { results: [{ ...result, successor }], ids: [], unrecordedUntilMs };
    return { kind: "restore_results", group, page } as const;
  };
  return random.chance(0.5)
    ? withField("restore_results.successor", offset + 1, null, (one) => restore(one, null))
    : withField("restore_results.unrecordedUntilMs", timeMs, null, (one) => restore(null, one));
});

const changeConsumerGroup: CoordinatorAction = (random, _, { index }) => {
  const fields = { group: `g${random.below(2)}`, topic: "ledger" };
  const command = encodeGroupCommand(reserveGeneration, fields, `q${index}`);
  return { bytes: encode({ kind: "members", command }), feature: "kept requests" };
};

export const COORDINATOR_LOGS: LogGenerator<GroupMachine> = {
  level: FIFTH_LEVEL,
  machine: GroupMachine,
  entries: 1_500,
  actions: [
    [5, setGroup],
    [1, begin],
    [2, reset],
    [16, admit],
    [24, serveOutbox],
    [24, onJob(["waiting"], (_, job) => ({ bytes: changeOf(job, "lease") }))],
    [
      16,
      onJob(["leased"], (random, job) => (
        { bytes: changeOf(job, random.pick(["complete", "retry", "reject", "reject"])) }
      )),
    ],
    [2, onJob(["dead"], (_, job) => ({ bytes: changeOf(job, "revive") }))],
    [
      8,
      onJob(UNFINISHED, (_, job) => (
        { bytes: changeOf(job, "cancel"), feature: "dead children" }
      )),
    ],
    [
      6,
      onJob(["waiting"], (random, job) => {
        const successor = job.offset + random.between(1, 2);
        return { bytes: changeOf(job, "supersede", { successor }), feature: "supersede" };
      }),
    ],
    [
      3,
      onJob(["waiting"], (random, job, timeMs) => {
        const untilMs = timeMs + random.below(90_000);
        return { bytes: changeOf(job, "prolong_wait", { untilMs }), feature: "prolong_wait" };
      }, [WITH_STEPS]),
    ],
    [3, save],
    [4, sleepUntil],
    [14, createChildren(false)],
    [2, bound],
    [4, moveCursor],
    [2, restoreResult],
    [1, (_random, _, { timeMs }) => (
      { bytes: encode({ kind: "expire_results", trustedMs: timeMs }) }
    )],
    [1, changeConsumerGroup],
  ],
  features: [
    ...Object.keys(SETTINGS).map((name) => `settings.${name}`),
    "begin.backlogEnd",
    "supersede",
    "prolong_wait",
    "write.sendsWithSave",
    "write.endsAtDate",
    "timeouts of children",
    "dead children",
    "rescanned children",
    "bounds.resultsBytes",
    "bounds.failuresBytes",
    "advance_history",
    "advance_history.gap",
    "skip_history",
    "restore_results.successor",
    "restore_results.unrecordedUntilMs",
    "kept requests",
  ],
  states: {
    formerQuietEndMs: (machine) => machine.list().some((group) => group.formerQuietEndMs > 0),
  },
};
