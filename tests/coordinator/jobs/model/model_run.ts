/**
 * This module offers the operations of the model test. Each one acts on a simulated cluster through
 * a driver, and records what it did and saw in the history.
 */

import { HIGHEST_LEVEL } from "../../../../lib/base/levels.ts";
import type { Prng } from "../../../../lib/base/prng.ts";
import { readAudit } from "./audit.ts";
import {
  type Driver,
  namesOf,
  type Operator,
  type SettingsChange,
  type WorkerOptions,
  type WorkerSettings,
} from "./drivers/driver.ts";
import { DRIVER_NAMES, type DriverName, DRIVERS, QUEUE_DRIVER_NAMES } from "./drivers/drivers.ts";
import { messageOf } from "./drivers/library.ts";
import { RETRY_MS } from "./drivers/polling.ts";
import { type SqsDriver, VISIBILITY_MS } from "./drivers/sqs.ts";
import { JobCluster, type ServerFault } from "./job_cluster.ts";
import { auditResults } from "./lookups.ts";
import {
  type Action,
  EFFECT_MS,
  History,
  type Job,
  type JobRequest,
  type Settings,
  type Violation,
} from "./model/history.ts";
import { LATE_MS } from "./model/job_states.ts";
import { reportOf, violationsOf } from "./model/judge.ts";
import { DISCOVERY_MS } from "./model/progress.ts";
import { type Script, SimulatedWorker, SUCCEED } from "./workers.ts";

export interface RunOptions {
  readonly seed: number;
  /** The feature level at which the cluster starts. */
  readonly level?: number;
  readonly partitions?: number;
  readonly isUntilDone?: boolean;
  /** How long the group keeps results. */
  readonly keepResultsMs?: number;
  readonly settings?: WorkerSettings & Partial<Pick<Settings, "hasDeadLetters" | "isQueue">>;
}

export interface Verdict {
  readonly history: History;
  readonly violations: readonly Violation[];
  /** The description of the violations, which is empty if there are none. */
  readonly report: string;
}

const DEFAULT_SETTINGS: Settings = {
  ...{ retries: 3, backoffMs: 200, longestBackoffMs: 1_000, leaseMs: 3_000, ordered: false },
  ...{ isQueue: false, hasDeadLetters: false, timeoutMs: 0, rate: null, concurrency: null },
};
const DEFAULT_JOB = { bytes: 20, key: null, id: null, priority: "normal", delayMs: 0, ttlMs: null };
const RECREATED = "the topic is recreated";
const MAX_RUN_MS = 240_000;
/** The time in which the coordinator has scanned new jobs and all views are up to date. */
const QUIET_MS = 1_500;

/** Runs `direct` against a new cluster, audits the final state, and judges the history. */
export async function runModel(
  options: RunOptions,
  direct: (run: ModelRun) => Promise<void>,
): Promise<Verdict> {
  const names = namesOf({ ...DEFAULT_SETTINGS, ...options.settings });
  const run = new ModelRun(
    await JobCluster.start(options.seed, options.level ?? HIGHEST_LEVEL, names),
    options,
  );
  const directed = run.setUp().then(() => run.keepResults()).then(() => direct(run))
    .then(() => run.audit());
  const violations: Violation[] = [];
  try {
    await run.cluster.virtual.settle(Promise.race([directed, run.failure.promise]), MAX_RUN_MS);
    run.history.endMs = run.cluster.nowMs;
    violations.push(...violationsOf(run.history));
  } catch (thrown) {
    const text = thrown instanceof Error ? thrown.stack! : String(thrown);
    violations.push({ rule: "error", text: `at ${Math.round(run.cluster.nowMs)}: ${text}` });
  }
  const report = violations.length === 0 ? "" : reportOf(run.history, violations);
  return { history: run.history, violations, report };
}

export class ModelRun {
  readonly history = new History();
  readonly failure = Promise.withResolvers<never>();
  readonly random: Prng;
  drivers: Readonly<Record<DriverName, Driver>>;
  workers: SimulatedWorker[] = [];
  /** Whether every job succeeds from now on, whatever its script says. */
  isDraining = false;
  partitions: number;
  private readonly scripts = new Map<string, Script>();
  /** The number of times that all workers were stopped. It ends the earlier supervisors. */
  private shift = 0;

  constructor(readonly cluster: JobCluster, readonly options: RunOptions) {
    this.random = cluster.virtual.random.fork();
    this.partitions = options.partitions ?? 1;
    this.drivers = this.newDrivers();
  }

  private newDrivers(): Record<DriverName, Driver> {
    const { cluster } = this;
    const { addresses, names, partitionOf } = cluster;
    return Object.fromEntries(this.driverNames.map((name) => {
      const program = cluster.newProgram("user");
      return [name, new DRIVERS[name]({ program, addresses, names, partitionOf })];
    })) as unknown as Record<DriverName, Driver>;
  }

  get driverNames(): readonly DriverName[] {
    return this.cluster.names.isQueue ? QUEUE_DRIVER_NAMES : DRIVER_NAMES;
  }

  sleep(forMs: number): Promise<void> {
    return this.cluster.sleep(forMs);
  }

  /** Creates the topics, and the group by means of a worker that gets no job. */
  async setUp(): Promise<void> {
    const { cluster, options } = this;
    const settings = { ...DEFAULT_SETTINGS, ...options.settings };
    const { retries, backoffMs, longestBackoffMs, leaseMs, ordered, hasDeadLetters } = settings;
    await cluster.createTopic(this.cluster.names.topic, this.partitions, options.isUntilDone);
    if (hasDeadLetters) await cluster.createTopic(this.cluster.names.deadLetters, 1);
    if (settings.isQueue) return await this.setUpQueue(settings);
    const { client } = cluster.newProgram("setup");
    const worker = client.work(this.cluster.names.topic, {
      ...{
        group: this.cluster.names.group,
        retries,
        backoffMs,
        longestBackoffMs,
        leaseMs,
        ordered,
      },
      ...hasDeadLetters && { deadLetters: this.cluster.names.deadLetters },
    });
    worker.next().catch(this.failure.reject);
    while (!worker.isConnected) await this.sleep(100);
    await worker.stop();
    client.close();
    await this.sleep(EFFECT_MS);
    this.history.changes.push({ fromMs: 0, toMs: 0, settings });
  }

  private async setUpQueue(wanted: Settings): Promise<void> {
    // Without a redrive policy, a message returns until it is deleted.
    const retries = wanted.hasDeadLetters ? wanted.retries : Infinity;
    const settings = { ...wanted, retries, leaseMs: VISIBILITY_MS };
    await (this.drivers.sqs as SqsDriver).createQueue(settings);
    await this.sleep(EFFECT_MS);
    this.history.changes.push({ fromMs: 0, toMs: 0, settings });
  }

  /** Makes the group keep results, if the options ask for that. */
  async keepResults(): Promise<void> {
    const { cluster, history, options: { keepResultsMs } } = this;
    if (keepResultsMs === undefined) return;
    await cluster.client.jobs(cluster.names.group).configure({ keepResultsMs });
    history.keptResults = { forMs: keepResultsMs, fromMs: cluster.nowMs };
  }

  get keepsResults(): boolean {
    return this.history.keptResults.forMs > 0;
  }

  /** Sends a job. The driver may adapt the request to what it can express. */
  async send(driver: DriverName, request: Partial<JobRequest> = {}, script?: Script): Promise<Job> {
    const job = this.newJob(driver, request, script);
    const sent = await this.drivers[driver].send(job).catch((thrown) => this.excuse(job, thrown));
    this.confirmSent(job, sent?.result ?? "unknown", sent?.address ?? null);
    return job;
  }

  /** Sends jobs in one batch, inside a transaction if `ending` is set. */
  async sendAll(
    requests: readonly (readonly [Partial<JobRequest>, Script?])[],
    ending?: "commit" | "abort",
  ): Promise<void> {
    const { client } = this.cluster;
    const jobs = requests.map(([request, script]) => this.newJob("library", request, script));
    if (ending === undefined) {
      const producer = client.producer();
      await Promise.all(jobs.map(async (job) => {
        const { partition, offset } = await producer.send(
          this.cluster.names.topic,
          messageOf(job, client),
        );
        this.confirmSent(job, "stored", `${this.cluster.names.topic}/${partition}/${offset}`);
      }));
      return await producer.stop();
    }
    const abort = new Error("the transaction is aborted");
    const result = await client.transaction(async (transaction) => {
      for (const job of jobs) {
        await transaction.produce(this.cluster.names.topic, messageOf(job, client));
      }
      await this.sleep(200);
      if (ending === "abort") throw abort;
    }).then(() => "stored" as const, (thrown) => {
      if (thrown === abort) return "aborted";
      this.excuse(jobs[0], thrown);
      return ending === "abort" ? "aborted" : "unknown";
    });
    for (const job of jobs) this.confirmSent(job, result, null);
  }

  private newJob(driver: DriverName, request: Partial<JobRequest>, script?: Script): Job {
    const name = `job${this.scripts.size + 1}`;
    const wanted = { ...DEFAULT_JOB, name, ...request } as JobRequest;
    const job: Job = {
      ...this.drivers[driver].adaptJob(wanted),
      ...{ driver, sent: { fromMs: this.cluster.nowMs, toMs: Infinity } },
      ...{ result: "unknown", address: null, runs: [], actions: [] },
    };
    this.history.jobs.set(name, job);
    this.scripts.set(name, script ?? (() => SUCCEED));
    return job;
  }

  private confirmSent(job: Job, result: Job["result"], address: string | null): void {
    const sent = { ...job.sent, toMs: this.cluster.nowMs };
    // A retried request finds the job that its own first attempt has stored.
    const isOwn = result === "duplicate" &&
      this.history.faultsDuring(sent.fromMs, sent.toMs).length;
    if (job.address !== null && address !== null && address !== job.address) {
      throw new Error(`${job.name} is stored at both ${address} and ${job.address}`);
    }
    Object.assign(job, isOwn ? { sent } : { sent, result, address: address ?? job.address });
  }

  /** Returns whether servers may have known only the deleted predecessor of the topic since a time. */
  private isNewTopic(fromMs: number): boolean {
    const hazards = this.history.hazardsDuring(fromMs, this.cluster.nowMs);
    return hazards.some(({ what }) => what === RECREATED);
  }

  /** Throws the error of a request, unless a fault explains it. */
  private excuse({ sent: { fromMs } }: Pick<Job, "sent">, thrown: unknown): null {
    if (this.history.faultsDuring(fromMs, this.cluster.nowMs).length === 0) throw thrown;
    return null;
  }

  /** Starts a worker, which is restarted whenever it is killed. */
  startWorker(driver: DriverName, options: Omit<WorkerOptions, "stop">): SimulatedWorker {
    const { cluster, history, shift } = this;
    const { settings, ...restarted } = options;
    if (settings !== undefined) this.recordChange(settings).toMs = cluster.nowMs + 2 * EFFECT_MS;
    const context = {
      ...{ cluster, history, fail: this.failure.reject },
      scriptOf: (name: string) => this.isDraining ? () => SUCCEED : this.scripts.get(name)!,
      hasResults: this.options.keepResultsMs !== undefined,
      longestLeaseMs: () => this.longestLeaseMs,
    };
    const restart = () => shift === this.shift && this.startWorker(driver, restarted);
    const worker = new SimulatedWorker(context, driver, options, restart);
    this.workers = [...this.workers.filter(({ record }) => record.ending !== "killed"), worker];
    return worker;
  }

  async stopWorkers(): Promise<void> {
    this.shift += 1;
    await Promise.all(this.workers.splice(0).map((worker) => worker.stop()));
  }

  private get longestLeaseMs(): number {
    return Math.max(...this.history.changes.map(({ settings }) => settings.leaseMs));
  }

  private recordChange(change: Partial<Settings>) {
    const settings = { ...this.history.settings, ...change };
    const record = { fromMs: this.cluster.nowMs, toMs: Infinity, settings };
    this.history.changes.push(record);
    return record;
  }

  /** Changes settings with a command, which is repeated until it succeeds. */
  async change(change: SettingsChange, command: () => Promise<unknown>): Promise<void> {
    const record = this.recordChange(change);
    const attempt = () => ({ sent: { fromMs: this.cluster.nowMs, toMs: Infinity } });
    for (let at = attempt(); await command().catch((thrown) => this.excuse(at, thrown)) === null;) {
      await this.sleep(200);
      at = attempt();
    }
    record.toMs = this.cluster.nowMs;
  }

  /** Runs an operator's command that concerns these jobs, and records its result. */
  async act(
    driver: DriverName,
    kind: Action["kind"],
    jobs: readonly Job[],
    command: (operator: Operator) => Promise<number>,
  ): Promise<void> {
    const { cluster, history } = this;
    const sent = { fromMs: cluster.nowMs, toMs: Infinity };
    const count = await command(this.drivers[driver].operator!).catch((thrown) => {
      const isRefusal = kind === "cancel" && history.settings.ordered &&
        /order/.test(thrown.message);
      return isRefusal ? 0 : this.excuse({ sent }, thrown);
    });
    const toMs = cluster.nowMs;
    // A retried request does not count the jobs that its first attempt has changed.
    const isUnknown = count === null || history.faultsDuring(sent.fromMs, toMs).length > 0 ||
      // A group has no jobs in a recreated topic until a worker has found that topic.
      (count === 0 && this.isNewTopic(sent.fromMs));
    const result = isUnknown ? "unknown" : count > 0 ? "applied" : "ignored";
    for (const job of jobs) job.actions.push({ kind, driver, fromMs: sent.fromMs, toMs, result });
  }

  /** Records a fault of the servers for as long as `fault` runs. */
  async disturb(what: string, attempts: number, fault: () => Promise<void>): Promise<void> {
    const { cluster } = this;
    const times = { fromMs: cluster.nowMs, toMs: Infinity, recoveredMs: Infinity };
    const hazard = { what, isServerFault: true, attempts, ...times };
    this.history.hazards.push(hazard);
    await fault();
    hazard.toMs = cluster.nowMs;
    hazard.recoveredMs = cluster.nowMs + this.longestLeaseMs + 2 * EFFECT_MS;
  }

  fail(fault: ServerFault): Promise<void> {
    return this.disturb(fault, 1, () => this.cluster.fail(fault));
  }

  async upgrade(level = HIGHEST_LEVEL, beforeRise?: () => Promise<void>): Promise<void> {
    await this.disturb("upgrade", 3, () => this.cluster.upgrade(level, beforeRise));
  }

  /**
   * Returns whether a server may still store a job for a request that its sender has repeated. The
   * id of the job or of an HTTP request selects the partition, so the manual allows a second copy
   * if the topic gains a partition meanwhile.
   */
  private mayBeStoredAgain({ driver, id, sent: { fromMs, toMs } }: Job): boolean {
    if ((driver !== "http" && id === null) || toMs - fromMs < RETRY_MS) return false;
    return this.history.faultsDuring(fromMs, toMs)
      .some((fault) => Math.max(fault.toMs, toMs) + LATE_MS > this.cluster.nowMs);
  }

  /** Adds a partition as soon as that cannot store a job twice, which the model cannot express. */
  async addPartition(): Promise<void> {
    const { jobs } = this.history;
    while (jobs.values().some((job) => this.mayBeStoredAgain(job))) await this.sleep(100);
    const fromMs = this.cluster.nowMs;
    await this.cluster.setPartitions(this.partitions += 1);
    this.recordNewPartitions("a partition is added", fromMs);
    await this.sleep(1_000);
  }

  /** Deletes the topic and creates it again. Call it after an audit, while no worker runs. */
  async recreateTopic(): Promise<void> {
    const { cluster, history } = this;
    const fromMs = cluster.nowMs;
    await cluster.deleteTopic(this.cluster.names.topic);
    await cluster.createTopic(this.cluster.names.topic, this.partitions, this.options.isUntilDone);
    await this.sleep(1_000);
    const action = { kind: "purge", driver: "library", result: "applied" } as const;
    for (const job of history.jobs.values()) {
      job.actions.push({ ...action, fromMs, toMs: cluster.nowMs });
    }
    history.ownsCounters = false;
    this.recordNewPartitions(RECREATED, fromMs);
  }

  /** Continues in a new cluster. Call it after an audit, while no worker runs. */
  async moveByBackup(level = HIGHEST_LEVEL): Promise<void> {
    await this.disturb("backup and restore", 0, () => this.cluster.moveByBackup(level));
    this.history.idResetsMs.push(this.cluster.nowMs);
    this.drivers = this.newDrivers();
  }

  private recordNewPartitions(what: string, fromMs: number): void {
    const { hazards, idResetsMs } = this.history;
    const toMs = this.cluster.nowMs + DISCOVERY_MS;
    idResetsMs.push(toMs);
    hazards.push({ what, isServerFault: false, attempts: 0, fromMs, toMs, recoveredMs: toMs });
  }

  /** Waits until all faults are over and all lost leases have expired. */
  async recover(): Promise<void> {
    const { cluster, history: { hazards } } = this;
    while (hazards.some(({ recoveredMs }) => recoveredMs > cluster.nowMs)) await this.sleep(100);
  }

  /** Records what every view displays. Workers are stopped first, unless `keepsWorkers` is set. */
  async audit(keepsWorkers = false): Promise<void> {
    const { history } = this;
    if (!keepsWorkers) await this.stopWorkers();
    await this.recover();
    await this.sleep(QUIET_MS);
    const { cluster, drivers, options, partitions } = this;
    const { hasDeadLetters } = history.settings;
    const measuredPartitions = options.isUntilDone ? partitions : 0;
    const audit = await readAudit({
      cluster,
      drivers,
      hasDeadLetters,
      measuredPartitions,
    });
    if (this.keepsResults) await auditResults(this);
    history.audits.push({ ...audit, toMs: cluster.nowMs });
  }
}
