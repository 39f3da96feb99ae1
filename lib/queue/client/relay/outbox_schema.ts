/**
 * PURE. This module defines the outbox table, in which the application's database holds jobs until
 * a relay has moved them to their queues. It is unrelated to the outbox of a coordinator.
 */

import { TrilogError } from "../../../base/errors.ts";
import type { OutboxDialect } from "./relay_types.ts";

/** The parts of the SQL in which the databases differ. */
export interface DialectSql {
  readonly columns: readonly string[];
  /** The placeholder of a parameter, counted from 1. */
  parameter(number: number): string;
  /** The age of a row by the database's clock, which need not agree with the relay's. */
  readonly ageMs: string;
  readonly dataBytes: string;
  /** Is 1 if the connection is known to be in a transaction that has written something. */
  readonly isInTransaction: string;
}

const DIALECTS: Readonly<Record<OutboxDialect, DialectSql>> = {
  postgres: {
    columns: [
      "position bigint GENERATED ALWAYS AS IDENTITY",
      "id uuid PRIMARY KEY DEFAULT gen_random_uuid()",
      "created_at timestamptz NOT NULL DEFAULT clock_timestamp()",
      "queue text NOT NULL",
      "data json",
      "options json",
      "error text",
    ],
    parameter: (number) => `$${number}`,
    ageMs: "extract(epoch FROM statement_timestamp() - created_at) * 1000",
    dataBytes: "octet_length(CAST(data AS text))",
    isInTransaction: "CAST(pg_current_xact_id_if_assigned() IS NOT NULL AS integer)",
  },
  sqlite: {
    columns: [
      "position integer PRIMARY KEY",
      "id text NOT NULL UNIQUE DEFAULT (lower(hex(randomblob(16))))",
      "created_at text NOT NULL DEFAULT (strftime('%Y-%m-%d %H:%M:%f'))",
      "queue text NOT NULL",
      "data text",
      "options text",
      "error text",
    ],
    parameter: () => "?",
    ageMs: "(julianday('now') - julianday(created_at)) * 86400000",
    dataBytes: "length(CAST(data AS blob))",
    isInTransaction: "0",
  },
};

export const DEFAULT_OUTBOX_TABLE = "trilog_outbox";

export function sqlOfDialect(dialect: OutboxDialect): DialectSql {
  if (Object.hasOwn(DIALECTS, dialect)) return DIALECTS[dialect];
  const reason = `it must be ${Object.keys(DIALECTS).join(" or ")}`;
  throw new TrilogError("invalid_argument", `Cannot use option dialect: ${reason}`);
}

/** SQL has no parameters for the names of tables, so only plain names are accepted. */
export function validTableName(table: string): string {
  if (typeof table === "string" && /^([a-z_]\w{0,62}\.)?[a-z_]\w{0,54}$/i.test(table)) return table;
  const reason = "it must be TABLE or SCHEMA.TABLE, of letters, digits and underscores";
  throw new TrilogError("invalid_argument", `Cannot use option table: ${reason}`);
}

/**
 * Returns the SQL statements that create the table of a relay, unless it exists. The default name of
 * the table is `trilog_outbox`.
 */
export function outboxSchema(dialect: OutboxDialect, table: string = DEFAULT_OUTBOX_TABLE): string {
  const columns = sqlOfDialect(dialect).columns.join(",\n  ");
  const name = validTableName(table).split(".").at(-1);
  // SQLite expects the schema before the name of the index, and PostgreSQL before that of the table.
  const index = dialect === "sqlite"
    ? `${table}_pending ON ${name}`
    : `${name}_pending ON ${table}`;
  return `CREATE TABLE IF NOT EXISTS ${table} (\n  ${columns}\n);\n` +
    `CREATE INDEX IF NOT EXISTS ${index} (queue, position) WHERE error IS NULL;`;
}
