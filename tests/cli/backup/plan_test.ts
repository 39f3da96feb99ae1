/**
 * These tests check the steps that the restore planner produces, and its errors for files that it
 * rejects.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { recordsOf } from "../../../lib/protocol/batch/batch_reader.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import type { Part } from "../../../lib/cli/backup/backup_file.ts";
import {
  checkRestorable,
  planRestore,
  RESTORE_LIMITS,
} from "../../../lib/cli/backup/restore_plan.ts";
import { throwsWith } from "../../support/refusals.ts";
import {
  backupFile,
  batchPart,
  jobsPart,
  partitionPart,
  topicPart,
  workGroupPart,
} from "./files.ts";

const waiting = (
  count: number,
  timestampMs = 0,
) => ({ count, state: "waiting", attempts: 0, timestampMs, details: null } as const);

function userPart(name: string, topics: readonly string[]): Part {
  const bytes = new Uint8Array(64);
  const verifier = { salt: bytes, iterations: 4_096, storedKey: bytes, serverKey: bytes };
  const verifiers = { "sha-256": verifier, "sha-512": verifier };
  const grants = topics.map((topics) => ({ right: "admin", topics } as const));
  return { kind: "user", user: { name, verifiers, grants, createdAtMs: 1 } };
}

function stepsOf(...parts: readonly Part[]) {
  return [...planRestore(checkRestorable(backupFile(...parts)), RESTORE_LIMITS)];
}

Deno.test("the planner omits deleted messages, and those that an earlier release copied twice", () => {
  const steps = stepsOf(
    topicPart("t"),
    batchPart("t", 0, "deleted", "b"),
    batchPart("t", 1, "b", "c"),
    batchPart("t", 2, "c"),
    partitionPart("t", 1, 9),
  ).filter((step) => step.kind === "batches");
  const records = steps.flatMap(({ request }) =>
    request.batches.flatMap((one) => [...recordsOf(one)])
  );
  assertEquals(records.map(({ offset, value }) => [offset, textOf(value!)]), [[1, "b"], [2, "c"]]);
  assertEquals(steps.at(-1)!.request.endOffset, 9);
});

Deno.test("a work group is not restored beyond the end, where it would skip new messages", () => {
  const finished = { ...waiting(10), state: "finished" } as const;
  const steps = stepsOf(
    topicPart("t"),
    batchPart("t", 0, "a", "b", "c"),
    workGroupPart("g"),
    jobsPart("g", "t", 1, [waiting(1), finished, waiting(1)]),
  ).filter((step) => step.kind === "jobs");
  assertEquals(steps.map(({ request }) => request.page!.jobs), [[waiting(1), {
    ...finished,
    count: 1,
  }]]);
});

Deno.test("the largest messages, the smallest batches and the largest users fit into requests", () => {
  const patterns = Array.from(
    { length: limits.userGrants - 1 },
    (_, at) => `${at}`.padEnd(249, "x"),
  );
  const spans = Array.from({ length: 30_000 }, (_, at) => waiting(1, 2 ** 50 + at));
  const { messages } = checkRestorable(backupFile(
    topicPart("t"),
    ...[0, 1, 2].map((offset) => batchPart("t", offset, "x".repeat(limits.messageBytes))),
    ...Array.from({ length: 5_000 }, (_, at) => batchPart("t", 3 + at, "")),
    partitionPart("t", 0, 30_000),
    workGroupPart("g"),
    jobsPart("g", "t", 0, spans),
    ...Array.from({ length: 25 }, (_, at) => userPart(`u${at}`, ["*", ...patterns])),
  ));
  assertEquals(messages, 5_003);
});

Deno.test("the check rejects what a cluster would reject", () => {
  const spans = Array.from({ length: 20_000 }, (_, at) => waiting(1, at));
  const ofJobs = [topicPart("t"), partitionPart("t", 0, 20_000), workGroupPart("g")];
  const large = backupFile(...ofJobs, jobsPart("g", "t", 0, spans));
  const sizes = { ...RESTORE_LIMITS, pageSpans: 20_000 };
  throwsWith("invalid_argument", () => checkRestorable(large, sizes), "larger than servers accept");
  const rejected: [string, ...Part[]][] = [
    ["is reserved", topicPart(COORDINATOR_TOPIC)],
    ["0 partitions", { ...topicPart("t"), partitions: 0 }],
    ["too high", topicPart("t"), partitionPart("t", 0, 2 ** 52 + 1)],
    ["none of its users is an administrator", userPart("alice", ["orders"])],
  ];
  for (const [words, ...parts] of rejected) {
    throwsWith("invalid_argument", () => checkRestorable(backupFile(...parts)), words);
  }
  const page = { ...jobsPart("g", "t", 5, [waiting(1)]), kind: "work_page" } as const;
  const torn = backupFile(...ofJobs, jobsPart("g", "t", 0, [waiting(1)]), page);
  throwsWith("corrupt", () => checkRestorable(torn), "the jobs of group g in t/0 are inconsistent");
});

Deno.test("every truncation is reported as truncation, and every flipped bit of a part as damage", () => {
  const file = backupFile(topicPart("t"), batchPart("t", 0, "a"), partitionPart("t", 0, 1));
  const whole = Deno.readFileSync(file);
  const complaint = (bytes: Uint8Array) => {
    Deno.writeFileSync(file, bytes);
    try {
      return `accepted ${checkRestorable(file).messages}`;
    } catch (thrown) {
      return thrown instanceof TrilogError && thrown.code === "corrupt"
        ? thrown.message
        : `${thrown}`;
    }
  };
  for (let at = 0; at < whole.length; at += 1) {
    assertMatch(complaint(whole.subarray(0, at)), at < 12 ? /too short/ : /is truncated/);
    if (at < 12) continue;
    const flipped = whole.with(at, whole[at] ^ (1 << at % 8));
    assertMatch(complaint(flipped), /is damaged: the part at byte \d+/, `byte ${at}`);
  }
});
