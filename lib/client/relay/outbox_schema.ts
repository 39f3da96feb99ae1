/**
 * PURE. This module defines the outbox table, in which the application's database holds jobs until
 * a relay has moved them to their queues. It is unrelated to the outbox of a coordinator.
 */

import { utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import type { OutboxDialect } from "./relay_types.ts";

/** The parts of the SQL in which the databases differ. */
export interface DialectSql {
  readonly columns: readonly string[];
  /** Returns the SQL for a text, which it may add to the statement's `parameters`. */
  text(value: string, parameters: string[]): string;
  /** The age of a row by the database's clock, which need not agree with the relay's. */
  readonly ageMs: string;
  readonly dataBytes: string;
  /** Is 1 if the connection is known to be in a transaction that has written something. */
  readonly isInTransaction: string;
}

/**
 * PostgreSQL gets no parameters, because its drivers disagree about their placeholders and their
 * types. A text with any special character is written in hexadecimal, so nothing needs escaping.
 */
function postgresLiteral(value: string): string {
  if (/^[\w.-]*$/.test(value)) return `'${value}'`;
  const bytes = utf8(value.replaceAll("\0", "\ufffd"));
  const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
  return `convert_from(decode('${hex}', 'hex'), 'UTF8')`;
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
    text: postgresLiteral,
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
    text(value, parameters) {
      parameters.push(value);
      return "?";
    },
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
  const reason =
    "it must be TABLE or SCHEMA.TABLE, of letters, digits and underscores. Neither part " +
    "may begin with a digit, and TABLE has at most 55 characters";
  throw new TrilogError("invalid_argument", `Cannot use option table: ${reason}`);
}

/**
 * Returns the SQL statements that create the table of a relay, unless it exists. The default name of
 * the table is `trilog_outbox`.
 */
export function outboxSchema(dialect: OutboxDialect, table: string = DEFAULT_OUTBOX_TABLE): string {
  const { columns } = sqlOfDialect(dialect);
  const name = validTableName(table).split(".").at(-1);
  const create = (parts: readonly string[]) =>
    `CREATE TABLE IF NOT EXISTS ${table} (\n  ${parts.join(",\n  ")}\n);`;
  const pending = "WHERE (error IS NULL)";
  if (dialect === "sqlite") {
    const index = `CREATE INDEX IF NOT EXISTS ${table}_pending ON ${name} (queue, position)`;
    return `${create(columns)}\n${index} ${pending};`;
  }
  // CREATE INDEX blocks inserts even if the index exists. An exclusion constraint is the only way
  // to declare a partial index together with its table.
  const index = `CONSTRAINT ${name}_pending EXCLUDE (queue WITH =, position WITH =) ${pending}`;
  return create([...columns, index]);
}
