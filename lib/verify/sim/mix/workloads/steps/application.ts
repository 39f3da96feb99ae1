/** This module simulates the programs that add workflows, signal and cancel their jobs, and await them. */

import { ignoreBecause } from "../../../../../base/async/ignored_failures.ts";
import { JobFailedError, type JobHandle } from "../../../../../client/jobs/job_handle.ts";
import type { JobTimeline } from "../../../../../client/workflows/step_types.ts";
import { WAKE_SIGNAL } from "../../../../../protocol/jobs/job_steps.ts";
import type { Call } from "../../history.ts";
import type { Session } from "../../session.ts";
import type { MixWorld } from "../../world.ts";
import type { JobLife, StepLedger, Value } from "./ledger.ts";
import { queueOf, type WorkflowQueue } from "./queues.ts";
import type { JobPlan } from "./workflows.ts";

export type Via = "library" | "http";

/** How a call names its job and reaches the cluster. A job whose address is unknown is named by id. */
export interface Route {
  readonly via: Via;
  readonly by: "handle" | "address" | "id";
}

/** The time within which a healthy cluster identifies the job of a wait. */
const IDENTIFICATION_MS = 500;
/** The time within which two responses on one connection arrive, even if one is retransmitted. */
const SAME_RESPONSE_MS = 300;
/** A wait of this length outlasts a long poll. */
export const LONG_WAIT_MS = 25_000;
/** The time after a fault during which requests may still be slow. */
const RECOVERY_MS = 10_000;

export class Application {
  private readonly world: MixWorld;
  private readonly handles = new WeakMap<Session, Map<JobLife, JobHandle<Value>>>();

  /** `session` returns the current process, because a fault may have replaced the last one. */
  constructor(private readonly ledger: StepLedger, private readonly session: () => Session) {
    this.world = ledger.world;
  }

  add(plan: JobPlan, via: Via, delayMs = 0, hasId = true): Promise<Call<JobLife>> {
    const { ledger } = this;
    const session = this.session();
    const { queue, key } = plan;
    const needs = [["produce", queue]] as const;
    return session.call({ kind: "add_job", subject: queue, via, needs }, async (call) => {
      const job = ledger.addWorkflow(plan, call);
      const { name: id } = job;
      if (via === "http") {
        const fields = { json: id, ...hasId && { id }, key, delay_seconds: delayMs / 1_000 };
        const route = `POST /topics/${queue}/messages`;
        const { address } = await session.http<{ address: string }>(route, fields);
        return ledger.recordAddress(id, address);
      }
      const handle = await this.queueOf(session, job).add(id, { key, delayMs, ...hasId && { id } });
      this.handles.getOrInsertComputed(session, () => new Map()).set(job, handle);
      return ledger.recordAddress(id, handle.address);
    });
  }

  /** With the timeline that the sender has just read, it checks that an awaited signal finds room. */
  async signal(
    job: JobLife,
    name: string,
    bytes: number,
    route: Route,
    before: JobTimeline | null,
  ): Promise<Call<boolean>> {
    const session = this.session();
    const { queue } = job.plan;
    const { via } = route;
    const value = this.ledger.newValue(job, bytes);
    const reference = referenceOf(job, route);
    const details = { job: job.name, ...reference, name, nonce: value.nonce, bytes };
    const rights = name === WAKE_SIGNAL ? ["produce", "consume"] as const : ["produce"] as const;
    const needs = rights.map((right) => [right, queue] as const);
    const send = async () => {
      if (via === "library") return await this.handleOf(session, job, route).signal(name, value);
      const fields = { ...reference, name, value, request_id: value.nonce };
      const path = `POST /groups/${queue}/job/signal`;
      return (await session.http<{ stored: boolean }>(path, fields)).stored;
    };
    const call = await session.call({ kind: "signal", subject: queue, via, details, needs }, send);
    this.ledger.recordSight(job);
    const wait = before && waitEndedBy(before, name);
    if (call.error?.code !== "storage_full" || wait === null) return call;
    const after = await this.timeline(job);
    this.ledger.require(
      job,
      after === null || waitEndedBy(after, name) !== wait,
      "A signal that ends a wait is never refused for lack of room",
      () => `is suspended in wait ${wait}, but "${call.error!.message}"`,
    );
    return call;
  }

  /** Returns null if the timeline cannot be read. */
  timeline(job: JobLife): Promise<JobTimeline | null> {
    const route = { via: "library", by: "address" } as const;
    return this.handleOf(this.session(), job, route).timeline().catch(
      ignoreBecause("faults make requests fail", null),
    );
  }

  cancel(job: JobLife, route: Route): Promise<Call<number>> {
    const session = this.session();
    const { queue } = job.plan;
    const { via } = route;
    const reference = referenceOf(job, route);
    const details = { job: job.name, ...reference };
    const needs = [["consume", queue]] as const;
    return session.call({ kind: "cancel_job", subject: queue, via, details, needs }, async () => {
      const path = `POST /groups/${queue}/jobs/cancel`;
      const count = via === "http"
        ? (await session.http<{ count: number }>(path, { ...reference, free_id: false })).count
        : await this.queueOf(session, job)
          .cancel(reference.address ?? { id: job.name }, { freeId: false });
      this.ledger.recordSight(job);
      return count;
    });
  }

  async awaitResult(
    job: JobLife,
    by: Route["by"],
    timeoutMs: number,
    session = this.session(),
  ): Promise<Call<Value>> {
    const { ledger } = this;
    const { queue } = job.plan;
    const handle = this.handleOf(session, job, { via: "library", by });
    const isPinned = this.handles.get(session)?.get(job) === handle;
    const isById = !isPinned && referenceOf(job, { via: "library", by }).id !== undefined;
    const waiting = session.call(
      { kind: "await_result", isRead: true, subject: queue, via: "library" },
      () => handle.result({ timeoutMs }),
    );
    // This read takes the same way as the request with which the wait identifies its job.
    let foundMs = Infinity;
    if (timeoutMs >= LONG_WAIT_MS) {
      this.handleOf(session, job, { via: "library", by }).status()
        .then(() => foundMs = this.world.nowMs, ignoreBecause("faults make requests fail"));
    }
    const call = await waiting;
    const { value, error } = call;
    // An id names its newest job, so a wait that is delayed finds the child that has taken the id.
    const successor = isById ? job.successor : null;
    if (error instanceof JobFailedError) {
      const failed = successor !== null && error.address !== job.address ? successor : job;
      if (failed !== job) this.world.judge.excuse("reused_id");
      ledger.recordFailure(failed, error.state, error.lastError?.message ?? null);
    } else if (value?.job === job.name) ledger.recordResult(job, value);
    else if (successor !== null && value?.job === successor.name) {
      this.world.judge.excuse("reused_id");
      ledger.recordResult(successor, value);
    } else if (value !== undefined) {
      const namedAtMs = isPinned ? job.workflow.call.endMs : call.startMs;
      this.world.judge.requireExcuse(
        this.mayBeReplaced(job, namedAtMs, isPinned ? Infinity : foundMs)
          ? ledger.excuseOf(job)
          : null,
        "A wait returns the result of its own job",
        () => `the wait for job ${job.name} at ${job.address} got that of ${value.job}`,
      );
    }
    return call;
  }

  /**
   * Returns whether another job may have taken an address before the library had identified its job.
   * If a read has found the job at `foundMs`, the faults before the wait no longer delay requests.
   */
  private mayBeReplaced({ plan }: JobLife, namedAtMs: number, foundMs: number): boolean {
    const { history } = this.world;
    const isFound = foundMs < Infinity;
    const identifiedMs = (isFound ? foundMs : namedAtMs) + IDENTIFICATION_MS;
    const faults = isFound
      ? history.faultsBetween(namedAtMs, foundMs + SAME_RESPONSE_MS)
      : history.faultsBetween(namedAtMs - RECOVERY_MS, identifiedMs);
    return faults.length > 0 ||
      history.losses.some(({ topic, cause }) =>
        topic !== plan.queue ? topic === null : cause.startMs <= identifiedMs
      );
  }

  private queueOf(session: Session, { plan }: JobLife): WorkflowQueue {
    return queueOf(session, this.ledger.settings, plan.queue);
  }

  private handleOf(session: Session, job: JobLife, route: Route): JobHandle<Value> {
    const added = route.by === "handle" ? this.handles.get(session)?.get(job) : undefined;
    return added ??
      this.queueOf(session, job).job(referenceOf(job, route).address ?? { id: job.name });
  }
}

function referenceOf(
  { name, address, plan, successor }: JobLife,
  { by }: Route,
): { id?: string; address?: string } {
  const hasOwnId = plan.id === undefined && successor === null;
  return (by === "id" && hasOwnId) || address === null ? { id: name } : { address };
}

/** Returns the name of the open wait if a signal would end it, and no stored signal does. */
function waitEndedBy({ steps, signals }: JobTimeline, signal: string): string | null {
  const wait = steps.findLast(({ endedAtMs }) => endedAtMs === null);
  if (wait === undefined || signals.some(({ name }) => wait.signals.includes(name))) return null;
  const ends = signal === WAKE_SIGNAL ? wait.untilMs !== null : wait.signals.includes(signal);
  return ends ? wait.name : null;
}
