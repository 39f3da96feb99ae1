/**
 * This module reads and changes the outbox table through the application's query function. Every
 * statement returns rows, because some drivers need a different call for a statement that does not.
 */

import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { withTimeout } from "../../base/async/retry.ts";
import { reportedErrorOf } from "../workers/job_errors.ts";
import { type DialectSql, sqlOfDialect, validTableName } from "./outbox_schema.ts";
import type { OutboxDialect, OutboxQuery } from "./relay_types.ts";

const QUERY_TIMEOUT_MS = 30_000;
/** A row for another queue is reported at this age, by which a deployment has probably ended. */
export const STRAY_AGE_MS = 60_000;
const MAX_STRAY_QUEUES = 10;

export interface OutboxRow {
  readonly id: string;
  /** It is null too if no topic could accept it, so that it is never loaded into memory. */
  readonly data: string | null;
  readonly dataBytes: number;
  readonly options: string | null;
  readonly ageMs: number;
}

type Columns = Readonly<Record<string, unknown>>;
/** Builds a statement. `text` returns the SQL for a value, and must be called in their order. */
type Statement = (text: (value: string) => string) => string;

export class OutboxTable {
  readonly name: string;
  private readonly sql: DialectSql;

  constructor(
    private readonly clock: Clock,
    private readonly query: OutboxQuery,
    dialect: OutboxDialect,
    name: string,
  ) {
    this.sql = sqlOfDialect(dialect);
    this.name = validTableName(name);
  }

  /** Returns the oldest rows of a queue that are not marked as invalid. */
  async read(queue: string, limit: number): Promise<OutboxRow[]> {
    const { ageMs, dataBytes, isInTransaction } = this.sql;
    const rows = await this.run(
      "read",
      (text) =>
        `SELECT CAST(id AS text) AS id, CAST(options AS text) AS options, ${ageMs} AS age, ` +
        `CASE WHEN ${dataBytes} <= ${limits.largeMessageBytes} THEN CAST(data AS text) END AS data, ` +
        `${dataBytes} AS size, ${isInTransaction} AS uncommitted FROM ${this.name} ` +
        `WHERE queue = ${text(queue)} AND error IS NULL ORDER BY position LIMIT ${limit}`,
    );
    if (rows.some(({ id }) => typeof id !== "string")) {
      throw this.misuse("read", "returned a row without an id. It must return rows as objects");
    }
    if (rows.some(({ uncommitted }) => Number(uncommitted) === 1)) {
      throw this.misuse("read", "ran inside a transaction. Give it a pool or its own connection");
    }
    return rows.map(({ id, data, size, options, age }) => ({
      id: id as string,
      data: data as string | null,
      dataBytes: Number(size),
      options: options as string | null,
      ageMs: Math.max(0, Math.floor(Number(age))),
    }));
  }

  async delete(ids: readonly string[]): Promise<void> {
    const sql: Statement = (text) =>
      `DELETE FROM ${this.name} WHERE id IN (${ids.map(text).join(", ")}) RETURNING id`;
    await this.run("delete rows of", sql);
  }

  /** Returns false if another relay has marked or deleted the row first. */
  async markInvalid(id: string, reason: string): Promise<boolean> {
    const sql: Statement = (text) =>
      `UPDATE ${this.name} SET error = ${text(reason)} ` +
      `WHERE id = ${text(id)} AND error IS NULL RETURNING id`;
    return (await this.run("mark an invalid row of", sql)).length > 0;
  }

  /** Returns some names other than `queues` for which rows have been waiting for a while. */
  async strayQueues(queues: readonly string[]): Promise<string[]> {
    const sql: Statement = (text) =>
      `SELECT DISTINCT queue FROM ${this.name} WHERE error IS NULL ` +
      `AND queue NOT IN (${queues.map(text).join(", ")}) ` +
      `AND ${this.sql.ageMs} > ${STRAY_AGE_MS} LIMIT ${MAX_STRAY_QUEUES}`;
    return (await this.run("read", sql)).map(({ queue }) => String(queue));
  }

  private async run(
    action: string,
    statement: Statement,
  ): Promise<Columns[]> {
    const parameters: string[] = [];
    const sql = statement((value) => this.sql.text(value, parameters));
    const prefix = `Cannot ${action} table ${this.name}`;
    const running = Promise.resolve().then(() => this.query(sql, parameters)).catch(
      (cause) => {
        throw new TrilogError("unavailable", `${prefix}: ${reportedErrorOf(cause).message}`, {
          cause,
        });
      },
    );
    const result = await withTimeout(this.clock, QUERY_TIMEOUT_MS, running, () => {
      const reason = `the database did not answer within ${QUERY_TIMEOUT_MS / 1_000} seconds. ` +
        "Check the database, and whether another transaction has locked the table";
      return new TrilogError("deadline_exceeded", `${prefix}: ${reason}`);
    });
    const rows = Array.isArray(result) ? result : (result as Columns | null)?.rows;
    if (Array.isArray(rows)) return rows;
    throw this.misuse(action, "returned neither a list of rows nor an object with rows");
  }

  private misuse(action: string, reason: string): TrilogError {
    const message = `Cannot ${action} table ${this.name}: the function in option query ${reason}`;
    return new TrilogError("invalid_argument", message);
  }
}
