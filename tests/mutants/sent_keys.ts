/** These mutants give a sent job a new idempotency key after a restore, or that of another job. */

import type { Mutant } from "./mutant.ts";

const ORIGIN = "lib/queue/coordinator/work_groups/steps/sent_origin.ts";
const SENDERS = "lib/queue/coordinator/service/sender_keys.ts";
const killers = ["tests/queue/steps/sent_keys_test.ts"];

export const sentKeyMutants: readonly Mutant[] = [
  {
    name: "sent-job-gets-new-key",
    file: ORIGIN,
    find: "sentOriginOf(job);",
    put: "null;",
    breaks: "A job that is sent again after a restore has a new idempotency key.",
    killers,
    filter: "share none",
  },
  {
    name: "equal-sent-jobs-share-key",
    file: ORIGIN,
    find: "count + 1",
    put: "count",
    breaks: "Two equal jobs that one run sends have the same idempotency key.",
    killers,
    filter: "share none",
  },
  {
    name: "steps-send-jobs-with-one-key",
    file: SENDERS,
    find: "stepKeyOf(key, stepName)",
    put: "key",
    breaks: "Equal jobs that two steps send have the same idempotency key.",
    killers,
    filter: "share none",
  },
  {
    name: "failover-loses-sender-key",
    file: SENDERS,
    find: "await readKey(queue, owner, sender.offset)",
    put: "null",
    breaks: "The jobs that a run sends after a failover get new keys after a restore.",
    killers,
    filter: "outlasts its coordinator",
  },
  {
    name: "origin-below-its-level",
    file: SENDERS,
    find: " || level < SENT_ORIGINS_LEVEL",
    put: "",
    breaks: "The servers of a mixed cluster give one job different idempotency keys.",
    killers,
    filter: "below level 5",
  },
  {
    name: "copied-origin-counts",
    file: ORIGIN,
    find: "text === origin + checksum",
    put: "true",
    breaks: "A job to which a program passes on the headers of a sent job gets that job's key.",
    killers,
    filter: "passed on",
  },
  {
    name: "copied-key-header-counts",
    file: ORIGIN,
    find: " || isKeyOnlyHeader(header)",
    put: "",
    breaks: "A job to which a worker passes on its job's headers gets that job's key.",
    killers,
    filter: "cannot pass on",
  },
  {
    name: "sent-job-of-queue-shows-parent",
    file: ORIGIN,
    find: " && (group !== topic || origin.startsWith(QUEUE_MARK))",
    put: "",
    breaks: "A queue's worker of 0.5.0 takes a sent job for a child.",
    killers,
    filter: "never change",
  },
  {
    name: "child-of-sent-job-gets-new-key",
    file: SENDERS,
    find: "asDelivered(group, { ...record, topic, partition })",
    put: "{ ...record, topic, partition }",
    breaks: "The children of a job that is sent again after a restore have new idempotency keys.",
    killers,
    filter: "sends or creates",
  },
];
