/** This module declares the options of `client.relay`. */

/** The databases whose SQL a relay can write. */
export type OutboxDialect = "postgres" | "sqlite";

/**
 * Runs one SQL statement outside any transaction, and returns its rows as objects: either a list,
 * or an object that has the list in `rows`. It may return a promise. `parameters` holds the values
 * of the `?` in a statement for SQLite, and is empty for PostgreSQL.
 */
export type OutboxQuery = (sql: string, parameters: string[]) => unknown;

/** A row that cannot become a job. It stays in the table, with the reason in its column `error`. */
export interface InvalidOutboxRow {
  /** The value of the column `id`. */
  readonly id: string;
  /** The name of the row's queue. */
  readonly queue: string;
}

/** The options of a relay. */
export interface RelayOptions {
  /** The results of `client.queue` or `client.event` whose rows are moved. Their validators apply. */
  readonly queues: readonly { readonly name: string }[];
  /** The kind of database. */
  readonly dialect: OutboxDialect;
  /**
   * The application's query function. It must not use a connection on which the application runs
   * transactions, because it would see their rows before they are committed.
   */
  readonly query: OutboxQuery;
  /** The name of the table, which may begin with a schema. Defaults to `trilog_outbox`. */
  readonly table?: string | undefined;
  /** The time between two reads of a queue that has no rows. Defaults to 500. */
  readonly pollMs?: number | undefined;
  /** The number of rows of one queue that are moved at a time, up to 1,000. Defaults to 100. */
  readonly batchSize?: number | undefined;
  /**
   * How long a queue remembers the id of a job, unless its row has this option. A row that was sent
   * but not deleted can become a second job if it is sent again after this time. Defaults to one hour.
   */
  readonly uniqueForMs?: number | undefined;
  /**
   * Is called once for each invalid row, and without a row for a failure after which the relay tries
   * again. Without it, the relay prints one line.
   */
  readonly onError?: ((error: Error, row: InvalidOutboxRow | null) => unknown) | undefined;
}
