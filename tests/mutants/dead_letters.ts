/** These mutants lose, repeat or delay dead letters that are in transit. */

import type { Mutant } from "./mutant.ts";

const FAILURES = "lib/queue/coordinator/work_groups/failures";
const QUEUES = "lib/queue/coordinator/sqs_queues";
const GROUPS = ["tests/queue/work_groups/dead_letters_slow_test.ts"];
const SQS = ["tests/queue/sqs/dead_letters_test.ts"];

export const deadLetterMutants: readonly Mutant[] = [
  {
    name: "group-deleted-before-letters",
    file: "lib/queue/coordinator/work_groups/removal_guard.ts",
    find: "if (obstacle) throw",
    put: "if (false) throw",
    breaks: "Deleting or resetting a group loses the dead letters in transit.",
    killers: GROUPS,
    filter: "cannot be written",
  },
  {
    name: "topic-deleted-before-letters",
    file: "lib/queue/manager/topic_service.ts",
    find: "await this.prepareDeletion(request, call);",
    put: "",
    breaks: "Deleting a topic loses the dead letters in transit.",
    killers: GROUPS,
    filter: "deletions and resets wait",
  },
  {
    name: "refused-letter-pauses-others",
    file: `${FAILURES}/dead_letters.ts`,
    find: "if (!isRefusal(error)) throw thrown;",
    put: "throw thrown;",
    breaks: "Each letter that is too large delays the later ones by five seconds.",
    killers: GROUPS,
    filter: "refused letters",
  },
  {
    name: "letter-without-room-for-headers",
    file: "lib/queue/broker/produce/large_batches.ts",
    find: "&& mayBeDeadLetter(batch)",
    put: "&& false",
    breaks: "The largest message of a topic never gets a dead letter.",
    killers: GROUPS,
    filter: "its sender is no peer",
  },
  {
    name: "second-level-letter-sent-again",
    file: `${FAILURES}/second_level_letters.ts`,
    find: "return identities.has(letterIdentity(source, job.from, null));",
    put: "return false;",
    breaks: "A kill after the rise to level 3 stores a batch of dead letters twice.",
    killers: GROUPS,
    filter: "rise from level 2",
  },
  {
    name: "letter-identity-changes-at-level-4",
    file: `${FAILURES}/dead_letters.ts`,
    find: "secondLevelLetters === null ? null : job.diedAtMs",
    put: "secondLevelLetters === null ? null : job.diedAtMs + this.options.level()",
    breaks: "A kill after the rise to level 4 stores a batch of dead letters twice.",
    killers: GROUPS,
    filter: "rise from level 3",
  },
  {
    name: "sqs-letter-counted-nowhere",
    file: `${QUEUES}/queue_contents.ts`,
    find: 'sum + table.count("dead")',
    put: "sum",
    breaks: "A queue counts 0 while its dead letters are still being copied.",
    killers: SQS,
    filter: "counted in at least one",
  },
  {
    name: "sqs-purge-cancels-letters",
    file: `${QUEUES}/queue_contents.ts`,
    find: "sparesDeadJobs ? table",
    put: "false ? table",
    breaks: "PurgeQueue loses the dead letters in transit.",
    killers: SQS,
    filter: "a purge spares",
  },
  {
    name: "sqs-move-misses-letters",
    file: "lib/queue/sqs/actions/moves.ts",
    find: "await awaitLettersTo(context, catalog, source);",
    put: "",
    breaks: "A move task starts although the dead letters in transit cannot be written.",
    killers: SQS,
    filter: "a move task is refused",
  },
  {
    name: "sqs-move-applies-redrive",
    file: `${QUEUES}/message_mover.ts`,
    find: "appliesRedrive: false",
    put: "appliesRedrive: true",
    breaks: "A move task sends a message to the next dead-letter queue, and reports success.",
    killers: SQS,
    filter: "ignores the redrive policy",
  },
  {
    name: "failed-fifo-letter-goes-last",
    file: "lib/queue/coordinator/work_groups/failures/letter_backlog.ts",
    find: "keepsOrder ? null : ",
    put: "",
    breaks: "A short outage of a FIFO dead-letter queue reorders the letters of a message group.",
    killers: ["tests/queue/sqs/dead_letters_test.ts"],
    filter: "keep their order if one fails",
  },
];
