/** This module runs the relays of the workload `relay`, and says which rows may become two jobs. */

import { Queue } from "../../../../../client/queues/queue.ts";
import type { ExcuseName } from "../../excuses.ts";
import type { Call } from "../../history.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Session } from "../../session.ts";
import type { RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { type Row, TableInMemory } from "./table.ts";

export const QUEUE = "invoices";
/** The shortest time for which a relay may ask its queue to remember ids. */
export const MIN_UNIQUE_FOR_MS = 60_000;
/** The manual's limit on the age of a read whose rows are sent. */
const MAX_READ_AGE_MS = 30_000;
/** The time after a fault for which a connection may still deliver an earlier request. */
const RECOVERY_MS = 10_000;
const TOLERANCE_MS = 1_000;

export interface RelayPlan {
  readonly batchSize: number;
  readonly pollMs: number;
  /** The longest time that a response of the database takes. */
  readonly latencyMs: number;
}

export interface Settings {
  readonly relays: readonly RelayPlan[];
  readonly uniqueForMs: number;
}

/** A failing database refuses some statements, or runs them and loses their responses. */
export interface DatabaseFault {
  readonly statements: "SELECT" | "DELETE";
  readonly isApplied: boolean;
}

export class RunningRelays implements RunningWorkload {
  readonly table: TableInMemory;
  readonly faults = new Set<DatabaseFault>();

  constructor(readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {
    this.table = new TableInMemory(world, QUEUE);
  }

  setUp(): void {
    const { user, settings } = this.plan;
    for (const [at, relay] of settings.relays.entries()) {
      const launch = (session: Session) => this.launch(session, relay);
      this.world.startProgram({ name: `relay${at + 1}`, user, role: "producer", launch });
    }
  }

  async probe(): Promise<void> {
    const { sending } = this.table.insert(null);
    while (sending.outcome !== "done") await this.world.sleep(200);
  }

  pending(): string[] {
    return this.table.remaining.map(({ message }) => `the row of ${message.id} is in the table`);
  }

  /** The ledger of messages then requires each row to be stored once, and in the order of its key. */
  audit(): void {
    for (const row of this.table.rows) row.message.mayRepeat = this.excuseForRepetition(row);
  }

  private launch(session: Session, { latencyMs, ...options }: RelayPlan) {
    const { world, table, faults, plan: { settings: { uniqueForMs } } } = this;
    let readMs = 0;
    const query = async (sql: string) => {
      const fault = faults.values().find(({ statements }) => sql.startsWith(statements));
      const rows = fault?.isApplied === false ? [] : table.run(sql);
      if (sql.includes("ORDER BY")) readMs = world.nowMs;
      await session.sleep(world.isHealed ? 1 : session.random.between(1, latencyMs));
      if (fault !== undefined) throw new Error("the connection was closed");
      return rows;
    };
    const queues = [this.recordingQueue(session, () => readMs)];
    const onError = ({ message }: Error) =>
      world.scheduler.addTraceLine(`log ${session.name} ${message}`);
    const database = { dialect: "postgres", query } as const;
    return session.client.relay({ ...options, ...database, queues, uniqueForMs, onError });
  }

  private recordingQueue(session: Session, readMs: () => number): Queue {
    const { table } = this;
    class RecordingQueue extends Queue {
      override async addRows(...[jobs, sending]: Parameters<Queue["addRows"]>) {
        if (jobs.length === 0) return await super.addRows(jobs, sending);
        const { value, error } = await session.send(QUEUE, "library", (call) => {
          const rows = table.rows.filter(({ id }) => jobs.some((job) => job.id!.endsWith(id)));
          for (const { sends } of rows) sends.push({ call, readMs: readMs() });
          return super.addRows(jobs, sending);
        });
        if (error !== undefined) throw error;
        return value!;
      }
    }
    return new RecordingQueue(session.client, QUEUE, {});
  }

  private excuseForRepetition({ sends, sending }: Row): ExcuseName | null {
    const forgottenMs = (sends.at(0)?.call.startMs ?? 0) + this.plan.settings.uniqueForMs;
    const isLate = sends.some(({ call, readMs }) =>
      call.startMs - readMs <= MAX_READ_AGE_MS &&
      this.world.judge.tolerates(forgottenMs - this.lastArrivalMs(call), TOLERANCE_MS)
    );
    return isLate ? "late_row" : this.world.history.excuseForForgottenId(QUEUE, sending);
  }

  /** A fault may deliver the first attempt of a request after its retry has succeeded. */
  private lastArrivalMs({ startMs, effectUntilMs }: Call): number {
    const { history } = this.world;
    const endsMs = history.faultsBetween(startMs - RECOVERY_MS, effectUntilMs)
      .filter(({ kind }) => kind !== "sleep")
      .map(({ toMs }) => history.afterRunning(toMs, RECOVERY_MS));
    return Math.max(effectUntilMs, ...endsMs);
  }
}
