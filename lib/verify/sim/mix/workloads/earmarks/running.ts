/** The programs of the workload `earmarks` are one or two workers, and callers that add few jobs. */

import type { Queue, QueueJob } from "../../../../../client/mod.ts";
import { parseJobAddress } from "../../../../../protocol/jobs/job_address.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Session } from "../../session.ts";
import type { RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { backlogOf } from "../steps/backlog.ts";
import { QUIET, startWorker } from "../workers.ts";
import { pollForJobs } from "./http_worker.ts";
import {
  type Addition,
  DELAY_MS,
  EarmarkLedger,
  type Input,
  LEASE_MS,
  QUEUE,
  type Settings,
} from "./ledger.ts";
import { type Loss, LostStarts } from "./lost_starts.ts";

const OPTIONS = { retries: 1_000, backoffMs: 20, longestBackoffMs: 200, leaseMs: LEASE_MS };
const PROBE: Addition = { afterMs: 0, runMs: 0, kind: "plain" };
const POLL_MS = 500;
const POLLS_PER_PROBE = 20;

export class RunningEarmarks implements RunningWorkload {
  private readonly ledger: EarmarkLedger;
  private readonly lostStarts: LostStarts;
  private isPausing = false;

  constructor(private readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {
    this.ledger = new EarmarkLedger(world);
    this.lostStarts = new LostStarts(world);
  }

  async setUp(): Promise<void> {
    const { world, plan: { user, settings: { concurrency, workers } } } = this;
    await this.open();
    for (const [at, kind] of workers.entries()) {
      const name = `${QUEUE}-${kind}-${at + 1}`;
      const process = (session: Session) =>
        this.queueOf(session).process((job) => this.handle(job, session), {
          concurrency,
          ...QUIET,
        });
      const launch = (session: Session) =>
        world.judge.watch(pollForJobs(session, concurrency, (...job) => this.run(session, ...job)));
      if (kind === "library") startWorker(world, name, user, process);
      else world.startProgram({ name, user, role: "worker", launch });
    }
  }

  async probe(): Promise<void> {
    const { world, ledger } = this;
    while (this.isPausing) await world.sleep(POLL_MS);
    const numbers: number[] = [];
    for (let polls = 0; !numbers.some((number) => ledger.hasStarted(number)); polls += 1) {
      if (polls % POLLS_PER_PROBE === 0) {
        numbers.push(await this.open().then(() => this.add(PROBE)));
      }
      await world.sleep(POLL_MS);
    }
  }

  pending(): string[] {
    return backlogOf(this.world.deployment, QUEUE);
  }

  audit(): void {
    this.ledger.audit();
  }

  async addAll(additions: readonly Addition[]): Promise<void> {
    let atMs = 0;
    await Promise.all(additions.map(async (addition) => {
      await this.world.session(this.plan.user).sleep(atMs += addition.afterMs);
      await this.add(addition);
    }));
  }

  /** With `pauseMs`, the queue is paused for that long as soon as the jobs have been added. */
  async loseStart(how: Loss, forMs: number, additions: readonly Addition[], pauseMs: number) {
    if (!this.lostStarts.arm(how, forMs)) return false;
    await this.addAll(additions);
    if (pauseMs > 0) await this.pause(pauseMs);
    return true;
  }

  async pause(forMs: number): Promise<boolean> {
    const { world, world: { operator } } = this;
    if (this.isPausing) return false;
    this.isPausing = true;
    await operator.retried(() => this.queueOf(operator).pause(), ["no_such_group"]);
    const period = { fromMs: world.nowMs, toMs: Infinity };
    this.ledger.pauses.push(period);
    await Promise.all([this.add(PROBE), operator.sleep(forMs)]);
    period.toMs = world.nowMs;
    await operator.retried(() => this.queueOf(operator).resume(), ["no_such_group"]);
    this.isPausing = false;
    return true;
  }

  private add(addition: Addition): Promise<number> {
    const session = this.world.session(this.plan.user);
    return this.ledger.add(addition, (input) => {
      const options = {
        ...input.kind === "id" && { id: `job-${input.number}` },
        ...input.kind === "delayed" && { delayMs: DELAY_MS },
      };
      return session.send(QUEUE, "library", () => this.queueOf(session).add(input, options));
    });
  }

  private async handle(job: QueueJob<Input>, session: Session): Promise<void> {
    await Promise.all([
      this.run(session, job.data, parseJobAddress(job.address).offset, job.attempt),
      job.data.kind === "step" && job.step("first", () => job.data.number),
    ]);
  }

  private async run(session: Session, input: Input, offset: number, attempt: number) {
    this.ledger.recordStart(input, attempt);
    this.lostStarts.onStart(offset);
    if (input.runMs > 0) await session.sleep(input.runMs);
  }

  /** Declares the queue afresh, because a loss may have undone its settings. */
  private async open(): Promise<void> {
    const { operator } = this.world;
    await operator.retried(() => this.queueOf(operator).configure(OPTIONS), ["no_such_topic"]);
  }

  private queueOf({ client }: Session): Queue<Input> {
    return client.queue<Input>(QUEUE, { ...OPTIONS, history: false });
  }
}
