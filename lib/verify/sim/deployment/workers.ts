/**
 * This module simulates the workers of a work group. They finish, retry and reject jobs, exceed
 * their leases, die, and get paused.
 */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Client } from "../../../queue/client/client.ts";
import type { Job } from "../../../queue/client/job.ts";
import type { Worker } from "../../../queue/client/worker.ts";
import { workMethod, type WorkRequest, type WorkResponse } from "../../../queue/protocol/mod.ts";
import { type ClientProcess, MemberSlot } from "./clients.ts";
import type { Deployment } from "./deployment.ts";
import { DEAD_LETTERS } from "./options.ts";
import type { WorkChecker } from "./work_checker.ts";
import type { EarlyDeliveries } from "../mix/workloads/jobs/early_deliveries.ts";

export const WORK_GROUP = "jobs";
/**
 * The restart delay of a worker that failed because the cluster does not support work groups yet.
 */
const RESTART_DELAY_MS = 500;

export class WorkerSlot extends MemberSlot {
  private readonly plan = this.deployment.options.work!;

  constructor(
    deployment: Deployment,
    name: string,
    random: Prng,
    private readonly checker: WorkChecker,
    private readonly early: EarlyDeliveries | null,
  ) {
    super(deployment, name, random);
  }

  protected override launch(clientProcess: ClientProcess, topics: string[]): Worker {
    const { random, plan: { leaseMs, ordered, retries, hasDeadLetterTopic } } = this;
    const settings = {
      leaseMs,
      ordered,
      retries,
      backoffMs: 10,
      longestBackoffMs: 200,
      ...hasDeadLetterTopic && { deadLetters: DEAD_LETTERS.name },
    };
    const worker = this.watchedClient(clientProcess)
      .work(topics, { group: WORK_GROUP, prefetch: random.pick([1, 10]), ...settings });
    const callers = random.between(1, 3);
    for (let caller = 0; caller < callers; caller += 1) {
      this.run(worker, clientProcess).catch((thrown) => this.recordFailure(clientProcess, thrown));
    }
    return worker;
  }

  protected override recordFailure(clientProcess: ClientProcess, thrown: unknown): void {
    if (!clientProcess.process.alive || this.clientProcess !== clientProcess) return;
    const isUnsupported = toTrilogError(thrown).code === "unsupported_version";
    if (!isUnsupported) this.failure ??= thrown;
    else this.injectFault("kill", RESTART_DELAY_MS);
  }

  private async run(worker: Worker, { clock }: ClientProcess): Promise<void> {
    for (;;) {
      const job = await worker.next();
      if (job === null) return;
      const { random, plan: { leaseMs } } = this;
      const maxDurationMs = this.isHealed ? 1 : random.pick([1, 1, 50, 50, 2 * leaseMs]);
      await sleep(clock, random.below(maxDurationMs));
      // The worker takes the next job without waiting for the acknowledgement, as a real program
      // may.
      this.reportResult(job).catch(() => {});
    }
  }

  private reportResult(job: Job): Promise<void> {
    const { random, isHealed } = this;
    if (isHealed || random.chance(0.7)) return job.done();
    if (random.chance(0.1)) return job.reject();
    return random.chance(0.5) ? job.retry() : job.release();
  }

  /**
   * Returns the client of a process, wrapped so that its calls to the group coordinator are
   * reported to the checker.
   */
  private watchedClient({ client, process: { scheduler } }: ClientProcess): Client {
    const askLeader: Client["askLeader"] = async (route, method, request, deadlineMs) => {
      const sendRequest = () => client.askLeader(route, method, request, deadlineMs);
      if (method.name !== workMethod.name) return await sendRequest();
      const term = this.checker.coordinatorTerm();
      const call = { request: request as unknown as WorkRequest, sentMs: scheduler.nowMs, term };
      this.checker.recordRequest(call);
      const response = await sendRequest();
      try {
        this.checker.recordResponse(call, response as WorkResponse, scheduler.nowMs);
      } catch (thrown) {
        this.failure ??= thrown;
      }
      this.early?.observe(this.name, response as WorkResponse);
      return response;
    };
    return Object.create(client, { askLeader: { value: askLeader } });
  }
}
