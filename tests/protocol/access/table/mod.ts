/**
 * This module lists every operation of every protocol with the permission that it needs.
 * `../permissions_test.ts` tests the list, and the reference shows it. `deno task docs`
 * writes that page.
 */

import { join } from "@std/path";
import { writeReadmeTable } from "../../../../tools/harness/readme_table.ts";
import { httpRows } from "./http.ts";
import { kafkaRows } from "./kafka.ts";
import { nativeRows } from "./native.ts";
import { grantIn, type Row } from "./row.ts";
import { sqsRows } from "./sqs.ts";

/** The rows by protocol. Each key is also the name of the file that defines the rows. */
export const TABLE = {
  native: nativeRows,
  http: httpRows,
  kafka: kafkaRows,
  sqs: sqsRows,
} as const;
export type Protocol = keyof typeof TABLE;
export const PROTOCOLS = Object.keys(TABLE) as Protocol[];

export const PAGE = join(import.meta.dirname!, "../../../../docs/reference/permissions.md");
export const WRITE_PAGE = "deno task docs";

function permissionOf({ needs, alternative, isFiltered }: Row): string {
  const grant = grantIn(needs);
  if (grant === null) return needs === "server" ? "servers only" : needs;
  const { right, topic } = grant;
  const either = `\`${right}\`${alternative === null ? "" : ` or \`${alternative}\``}`;
  const text = topic === "*"
    ? `\`${right} '*'\``
    : topic === "any"
    ? `${either} for any topic`
    : either;
  return isFiltered ? `${text} (filtered)` : text;
}

/** Returns the name, the permission and the note of each operation, as the docs show them. */
export function documentedRows(protocol: Protocol): string[][] {
  return TABLE[protocol].toSorted((left, right) => left.name.localeCompare(right.name, "en"))
    .map((row) => [`\`${row.name}\``, permissionOf(row), row.note]);
}

/** Returns a list with an item for each permission, and below it an item for each note. */
export function documentedText(protocol: Protocol): string {
  const names = (rows: readonly string[][]) => rows.map(([name]) => name).join(", ");
  const sortKey = (permission: string) => permission.replaceAll("`", "");
  return [...Map.groupBy(documentedRows(protocol), ([, permission]) => permission)]
    .toSorted(([left], [right]) => sortKey(left).localeCompare(sortKey(right), "en"))
    .flatMap(([permission, rows]) => {
      const byNote = Map.groupBy(rows, ([, , note]) => note);
      const notes = [...byNote].filter(([note]) => note !== "")
        .map(([note, some]) => `  - ${names(some)} (${note})`);
      return [`- **${permission}**: ${names(byNote.get("") ?? [])}`.trimEnd(), ...notes];
    }).join("\n");
}

export async function writePage(): Promise<void> {
  for (const protocol of PROTOCOLS) {
    await writeReadmeTable(protocol, documentedText(protocol), PAGE);
  }
}
