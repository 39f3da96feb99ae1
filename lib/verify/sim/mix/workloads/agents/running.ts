/** This module runs the programs of the workload `agents`, and finally helps every job to its end. */

import { DEFAULT_LIMITS } from "../../../../../base/server_limits.ts";
import type { Queue } from "../../../../../client/mod.ts";
import { readTimeline } from "../../../../../client/workflows/job_signals.ts";
import { isOpen } from "../../../../../coordinator/workflows/job_record.ts";
import { formatJobAddress } from "../../../../../protocol/jobs/job_address.ts";
import type { PinnedAddress } from "../../../../../protocol/mod.ts";
import { finalRead } from "../../final_reads.ts";
import type { Call } from "../../history.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Program } from "../../programs.ts";
import type { Session } from "../../session.ts";
import type { RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { backlogOf, machineOf } from "../steps/backlog.ts";
import { QUIET, startWorker } from "../workers.ts";
import { RELEASE, runAgent, type State } from "./handler.ts";
import { type Agent, AgentLedger, type AgentPlan, AGENTS, type Settings } from "./ledger.ts";
import { unrestOf } from "./rest.ts";
import { watchHolds } from "./rounds.ts";

const OPTIONS = { retries: 1_000, backoffMs: 20, longestBackoffMs: 200, leaseMs: 4_000 };
const NO_WARNINGS = { onWarning() {} };
const PROBE: AgentPlan = { stages: [{ sizes: [40_000], then: "fail" }], rounds: 1, stays: false };
const WORKERS = 2;
const POLL_MS = 250;
const POLLS_PER_PROBE = 40;
/** The time that each of the three waiting phases of the audit may take. */
const PHASE_MS = 18_000;

/** A job that has a record, as its coordinator's leader sees it. */
interface BegunJob {
  readonly pinned: PinnedAddress;
  readonly address: string;
  readonly state: "dead" | "staying" | "active";
}

export class RunningAgents implements RunningWorkload {
  private readonly ledger: AgentLedger;
  private readonly workers: Program[] = [];

  constructor(private readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {
    this.ledger = new AgentLedger(world);
  }

  private get session(): Session {
    return this.world.session(this.plan.user);
  }

  async setUp(): Promise<void> {
    watchHolds(this.world);
    await this.open();
    const options = { concurrency: 4, ...QUIET };
    for (let number = 1; number <= WORKERS; number += 1) {
      const launch = (session: Session) =>
        this.queueOf(session).process((job) => runAgent(this.ledger, job, session), options);
      this.workers.push(
        startWorker(this.world, `${AGENTS}-worker-${number}`, this.plan.user, launch),
      );
    }
  }

  async probe(): Promise<void> {
    const { world, ledger: { agents, orders } } = this;
    const first = orders.length;
    const hasEnded = ({ order, isEnded }: Agent) => isEnded && orders.indexOf(order) >= first;
    for (let polls = 0; !agents.some(hasEnded); polls += 1) {
      if (polls % POLLS_PER_PROBE === 0) {
        await this.open().then(() => this.add(PROBE, world.operator));
      }
      await world.sleep(POLL_MS);
    }
  }

  /** Dead jobs and those that stay keep their values until the audit has read them. */
  pending(): string[] {
    return this.begunJobs().filter(({ state }) => state === "active")
      .map(({ address }) => `job ${address} is active`);
  }

  async audit(): Promise<void> {
    const { world } = this;
    await this.eventually(() => unrestOf(world.deployment));
    await Promise.all(this.begunJobs().map((job) => this.auditJob(job)));
    await this.eventually(async () => {
      await Promise.all(this.begunJobs().map((job) => this.release(job, world.operator)));
      const reasons = backlogOf(world.deployment, AGENTS);
      if (reasons.length === 0) return null;
      await this.call(world.operator, "cancel_agent", (queue) => this.cancelDead(queue));
      return ["Every agent ends", reasons.join("; ")];
    });
    await this.eventually(() => unrestOf(world.deployment));
  }

  add(plan: AgentPlan, session = this.session): Promise<Call> {
    const order = this.ledger.orders.push({ ...plan, addedMs: this.world.nowMs }) - 1;
    return this.call(session, "add_agent", (queue) => queue.add({ order, round: 0 }));
  }

  /** Applies an action to one of the jobs that have a record. */
  act(number: number, action: "read" | "release" | "cancel"): Promise<Call> | false {
    const jobs = this.begunJobs();
    if (jobs.length === 0) return false;
    const [job, { session }] = [jobs[number % jobs.length], this];
    if (action !== "cancel") return this[action](job, session);
    return this.call(session, "cancel_agent", (queue) => queue.cancel(job.address, NO_WARNINGS));
  }

  /** Reads all values of a job, as `replayJobs` does. */
  private async read({ pinned, address }: BegunJob, session: Session): Promise<Call> {
    const { ledger } = this;
    const call = await session.call(
      { kind: "read_agent", subject: AGENTS, isRead: true },
      () => readTimeline(session.client, AGENTS, pinned, true),
    );
    if (call.error?.code === "value_lost") ledger.noteLostValue(address);
    for (const { kind, name, value } of call.value?.steps ?? []) {
      if (kind === "step") ledger.noteValue(address, name, JSON.parse(value!));
    }
    if (call.outcome === "done") ledger.count("read_agents");
    return call;
  }

  private async auditJob(job: BegunJob): Promise<void> {
    const { world, ledger, world: { judge, plan: { cluster } } } = this;
    const { error } = await finalRead(
      world,
      () => this.read(job, world.operator),
      ({ code }) => code === "value_lost" || judge.accepts(ledger.excuse),
    );
    if (job.state !== "dead" || error !== undefined) return;
    const { valueBytesPerJob } = { ...DEFAULT_LIMITS, ...cluster.limits };
    const mayDie = ({ address, order: { stages } }: Agent) =>
      address === job.address && (stages.some(({ then }) => then === "die") ||
        stages.flatMap(({ sizes }) => sizes).reduce((sum, one) => sum + one) > valueBytesPerJob);
    ledger.count("dead_agents");
    judge.require(
      ledger.agents.some(mayDie) || judge.accepts(ledger.excuse),
      "An agent dies only if its handler fails, exceeds a limit or has lost a value",
      () => job.address,
    );
  }

  /** Retries a dead job, and signals any other. */
  private release({ address, state }: BegunJob, session: Session): Promise<Call> {
    return this.call(
      session,
      "release_agent",
      (queue) =>
        state === "dead" && !this.world.isHealed
          ? queue.retry(address, NO_WARNINGS)
          : queue.job(address).signal(RELEASE),
    );
  }

  private cancelDead(queue: Queue<State>): Promise<number> {
    return queue.cancel({ state: "dead" }, NO_WARNINGS);
  }

  /** Fails the run unless a check stops returning a broken promise. */
  private async eventually(
    check: () => Promise<readonly string[] | null> | readonly string[] | null,
  ): Promise<void> {
    const { world } = this;
    for (const untilMs = world.nowMs + PHASE_MS;; await world.sleep(POLL_MS)) {
      const broken = await check();
      if (broken === null) return;
      if (world.nowMs > untilMs) return world.judge.fail(broken[0], broken[1]);
    }
  }

  private begunJobs(): BegunJob[] {
    const machine = machineOf(this.world.deployment, AGENTS);
    return machine?.sharePartitionsOf(AGENTS).flatMap(({ number, partition, raftGroupId, table }) =>
      [...machine.records.of(number)?.records.values() ?? []].map(({ offset, steps }): BegunJob => {
        const pinned = { topic: AGENTS, partition, offset, raftGroupId };
        const isStaying = steps.some((step) => step.kind === "signal" && isOpen(step));
        const isDead = table.at(offset)?.state === "dead";
        const state = isDead ? "dead" : isStaying ? "staying" : "active";
        return { pinned, address: formatJobAddress(pinned), state };
      })
    ) ?? [];
  }

  private call(session: Session, kind: string, perform: (queue: Queue<State>) => Promise<unknown>) {
    return session.call({ kind, subject: AGENTS }, () => perform(this.queueOf(session)));
  }

  /** Declares the workflow afresh, because a loss may have undone its settings. */
  private async open(): Promise<void> {
    const { operator } = this.world;
    await operator.retried(() => this.queueOf(operator).configure(OPTIONS), ["no_such_topic"]);
  }

  private queueOf({ client }: Session): Queue<State> {
    const { partitions } = this.plan.settings;
    return client.queue<State>(AGENTS, { ...OPTIONS, history: false, partitions });
  }
}
