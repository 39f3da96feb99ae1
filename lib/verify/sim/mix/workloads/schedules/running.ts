/** This module runs the workload `schedules`: its calls, its worker, and its final reading. */

import { textOf } from "../../../../../base/encoding/bytes.ts";
import type { BatchRecord } from "../../../../../protocol/batch/batch_reader.ts";
import { parseJobAddress } from "../../../../../protocol/jobs/job_address.ts";
import type { Call } from "../../history.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Session } from "../../session.ts";
import type { RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { startWorker } from "../workers.ts";
import { type Definition, type Tick, TimeJudge, type Timing, TIMINGS } from "./judge.ts";

export const NAMES = ["hourly", "nightly", "weekly"] as const;
/** The schedule that exists throughout the run. */
const PULSE = "pulse";
const GROUP = "timers";

type Via = "library" | "http";

export interface Settings {
  readonly topic: string;
  readonly frontEnds: readonly Via[];
}

export class RunningSchedules implements RunningWorkload {
  readonly judge: TimeJudge;
  private readonly topic: string;

  constructor(readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {
    this.topic = plan.settings.topic;
    this.judge = new TimeJudge(world, this.topic, GROUP);
  }

  private get session(): Session {
    return this.world.session(this.plan.user);
  }

  private get schedules() {
    return this.session.client.schedules(this.topic);
  }

  async setUp(): Promise<void> {
    const { world, topic, judge } = this;
    await this.setPulse();
    startWorker(world, "timer-worker", this.plan.user, (session) => {
      const options = { group: GROUP, leaseMs: 5_000, retries: 1_000, longestBackoffMs: 1_000 };
      const processor = session.client.process(topic, options, ({ headers, value }) => {
        const tick = tickOf(headers);
        if (tick === null) judge.jobArrives(value);
        else judge.tickArrives(tick);
      });
      return { finished: processor.finished, stop: () => processor.stop({ graceMs: 0 }) };
    });
  }

  /** The jobs and the tick are awaited by `pending`, because a jump of the clocks may delay them. */
  async probe(): Promise<void> {
    await this.setPulse();
    await Promise.all(TIMINGS.map(async (timing) => {
      for (;; await this.world.sleep(200)) {
        // A delay that is not shorter than the retention time is refused.
        const { outcome, error } = await this.add(timing);
        if (outcome === "done" || error!.code === "invalid_argument") return;
      }
    }));
    this.judge.expectPunctuality();
  }

  pending(): string[] {
    return this.judge.missing();
  }

  async audit(): Promise<void> {
    const { world, topic } = this;
    await world.untilDone(() => this.list());
    const untilMs = world.nowMs;
    const partitions = await world.operator.readTopic(topic, ({ headers }) => tickOf(headers));
    const ticks = partitions.flatMap(({ values }) => [...values.values()]).filter((one) => !!one);
    this.judge.auditTicks(ticks, untilMs);
    // Other audits need no further ticks.
    await Promise.all([PULSE, ...NAMES].map((name) => this.delete(name, "library")));
  }

  set(name: string, definition: Definition, via: Via): Promise<Call> {
    const fields = { cron: `*/${definition.everyMs / 1_000} * * * * *`, missed: definition.missed };
    return this.call("set_schedule", name, via, definition, {
      http: (path) => this.session.http(`PUT ${path}`, { ...fields, text: name }),
      library: () => this.schedules.set(name, { ...fields, value: name }),
    });
  }

  delete(name: string, via: Via): Promise<Call> {
    return this.call("delete_schedule", name, via, null, {
      http: (path) => this.session.http(`DELETE ${path}`),
      library: () => this.schedules.delete(name),
    });
  }

  runNow(name: string, via: Via): Promise<Call> {
    return this.call("run_schedule", name, via, null, {
      http: (path) => this.session.http(`POST ${path}/run`, {}),
      library: () => this.schedules.runNow(name),
    });
  }

  async list(): Promise<Call> {
    const { session, topic } = this;
    const call = await session.call(
      { kind: "list_schedules", isRead: true, subject: topic, via: "library" },
      () => this.schedules.list(),
    );
    if (call.value !== undefined) this.judge.judgeList([PULSE, ...NAMES], call.value, call);
    this.world.operations.add("reads");
    return call;
  }

  add(timing: Timing): Promise<Call> {
    const { session, topic, world } = this;
    return session.send(topic, "library", async (call) => {
      const message = world.messages.create(topic, call);
      this.judge.jobIsSent(message, timing);
      const { address } = await session.client.enqueue(topic, message.body, timing);
      message.address = parseJobAddress(address);
      world.operations.add("acknowledged");
    });
  }

  /** With a tiny limit on schedules, the others may have taken the place of a lost one. */
  private async setPulse(): Promise<void> {
    for (;; await this.world.sleep(200)) {
      const { outcome, error } = await this.set(
        PULSE,
        { everyMs: 1_000, missed: "latest" },
        "library",
      );
      if (outcome === "done") return;
      if (error!.code !== "storage_full") continue;
      await Promise.all(NAMES.map((name) => this.delete(name, "library")));
    }
  }

  private call(
    kind: string,
    name: string,
    via: Via,
    definition: Definition | null,
    requests: Record<Via, (path: string) => Promise<unknown>>,
  ): Promise<Call> {
    const { session, topic } = this;
    const needs = [["produce", topic]] as const;
    return session.call(
      { kind, subject: topic, via, needs, details: { name, definition } },
      () => requests[via](`/topics/${topic}/schedules/${name}`),
    );
  }
}

function tickOf(headers: BatchRecord["headers"]): Tick | null {
  const header = (name: string) => headers.find(({ key }) => key === `trilog-${name}`)?.value;
  const [name, date] = [header("schedule"), header("tick")];
  if (!name || !date) return null;
  return { name: textOf(name), dateMs: Number(textOf(date)), isManual: !!header("manual") };
}
