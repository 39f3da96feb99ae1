/**
 * This module makes full disks known to the other members and to callers. A majority that cannot write
 * would otherwise look like one that does not answer.
 */

import { sentenceOf, TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import { sentence } from "../../base/text/sentence.ts";
import { type DiskReport, NO_DISK_REPORT } from "../../consensus/net/reports/disk_report.ts";
import type { Node } from "../../consensus/node/node.ts";

const CODES_OF_FULL_DISKS: readonly string[] = ["disk_full", "unavailable", "outcome_unknown"];

export function diskReportOf({ replica }: Node): DiskReport {
  return replica?.diskFull ? { isFull: true, roomBytes: 0 } : NO_DISK_REPORT;
}

/** Keeps the error's code, which says whether the command may still take effect. */
export function withFullDisks(thrown: unknown, { replica, process }: Node): unknown {
  if (!(thrown instanceof TrilogError) || !CODES_OF_FULL_DISKS.includes(thrown.code)) return thrown;
  const isFull = (id: string) =>
    id === process.directory.replicaId ? replica?.diskFull : process.peers.diskOf(id).isFull;
  const names = Object.entries(replica?.raft.membership.nodes ?? {})
    .filter(([id]) => isFull(id)).map(([, { name }]) => name).sort();
  if (names.length === 0) return thrown;
  const subject = names.length === 1 ? `disk of ${names[0]} is` : `disks of ${listed(names)} are`;
  const start = thrown.code === "disk_full"
    ? "Cannot propose the command: the"
    : sentence`${sentenceOf(thrown)}. The`;
  return new TrilogError(thrown.code, sentence`${start} ${subject} full. Free some space`, {
    cause: thrown,
  });
}
