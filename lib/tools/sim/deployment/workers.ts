/** Workers of a work group: they finish jobs, fail, give up, take long, die and stand still. */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Client } from "../../../queue/client/client.ts";
import type { Job } from "../../../queue/client/job.ts";
import type { Worker } from "../../../queue/client/worker.ts";
import { type WorkAnswer, workMethod, type WorkRequest } from "../../../queue/protocol/mod.ts";
import { type ClientProcess, Seat } from "./clients.ts";
import type { Deployment } from "./deployment.ts";
import { DEAD_LETTERS } from "./options.ts";
import type { WorkJudge } from "./work_judge.ts";

export const WORK_GROUP = "jobs";
/** Pause of a program that cannot work yet. */
const AGAIN_MS = 500;

export class WorkerSeat extends Seat {
  private readonly plan = this.deployment.options.work!;

  constructor(deployment: Deployment, name: string, random: Prng, private judge: WorkJudge) {
    super(deployment, name, random);
  }

  protected override launch(environment: ClientProcess, topics: string[]): Worker {
    const { random, plan: { leaseMs, ordered, retries, hasLetters } } = this;
    const terms = {
      leaseMs,
      ordered,
      retries,
      backoffMs: 10,
      longestBackoffMs: 200,
      ...hasLetters && { deadLetters: DEAD_LETTERS.name },
    };
    const worker = this.watched(environment)
      .work(topics, { group: WORK_GROUP, prefetch: random.pick([1, 10]), ...terms });
    const callers = random.between(1, 3);
    for (let caller = 0; caller < callers; caller += 1) {
      this.run(worker, environment).catch((thrown) => this.failed(environment, thrown));
    }
    return worker;
  }

  protected override failed(environment: ClientProcess, thrown: unknown): void {
    if (!environment.process.alive || this.environment !== environment) return;
    const isEarly = toTrilogError(thrown).code === "unsupported_version";
    if (!isEarly) this.failure ??= thrown;
    else this.strike("kill", AGAIN_MS);
  }

  private async run(worker: Worker, { clock }: ClientProcess): Promise<void> {
    for (;;) {
      const job = await worker.next();
      if (job === null) return;
      const { random, plan: { leaseMs } } = this;
      const longestMs = this.isCalm ? 1 : random.pick([1, 1, 50, 50, 2 * leaseMs]);
      await sleep(clock, random.below(longestMs));
      // It goes on with the next one at once, as a program may.
      this.answer(job).catch(() => {});
    }
  }

  private answer(job: Job): Promise<void> {
    const { random, isCalm } = this;
    if (isCalm || random.chance(0.7)) return job.done();
    if (random.chance(0.1)) return job.reject();
    return random.chance(0.5) ? job.retry() : job.release();
  }

  /** The client of a process, whose calls to the group's home are shown to the judge. */
  private watched({ client, process: { scheduler } }: ClientProcess): Client {
    const askLeader: Client["askLeader"] = async (route, method, request, deadlineMs) => {
      const ask = () => client.askLeader(route, method, request, deadlineMs);
      if (method.name !== workMethod.name) return await ask();
      const term = this.judge.termOfHome();
      const call = { request: request as unknown as WorkRequest, sentMs: scheduler.nowMs, term };
      this.judge.sent(call);
      const answer = await ask();
      try {
        this.judge.answered(call, answer as WorkAnswer, scheduler.nowMs);
      } catch (thrown) {
        this.failure ??= thrown;
      }
      return answer;
    };
    return Object.create(client, { askLeader: { value: askLeader } });
  }
}
