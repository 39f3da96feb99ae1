/** These mutants affect work that is paced or shared: rolls, checkpoints, appends and long polls. */

import type { Mutant } from "./mutant.ts";

const ROLLS = "tests/queue/broker/age_rolls_slow_test.ts";
const POLLS = "tests/queue/sqs/held_polls_test.ts";
const LOG = "tests/consensus/storage/segment_log_test.ts";

export const pacingMutants: readonly Mutant[] = [
  {
    name: "missing-timestamp-is-old",
    file: "lib/consensus/storage/segment_log.ts",
    find: "entries.find(({ timeMs }) => timeMs > 0)?.timeMs",
    put: "entries[0]?.timeMs",
    breaks: "The first write to every new partition rolls a segment.",
    killers: [LOG],
  },
  {
    name: "idle-log-not-rolled",
    file: "lib/queue/broker/retention/retention.ts",
    find: "    replica.ageRolls.check();\n",
    put: "",
    breaks: "A burst over idle partitions rolls all of their segments at once.",
    killers: [ROLLS],
  },
  {
    name: "age-roll-not-paced",
    file: "lib/consensus/multiraft/age_rolls.ts",
    find: "if (!mayWait) pacer.run(roll);",
    put: "if (mayWait || !mayWait) pacer.run(roll);",
    breaks: "Busy partitions that grow old together block their broker.",
    killers: ["tests/consensus/multiraft/age_rolls_test.ts"],
  },
  {
    name: "age-roll-always-waits",
    file: "lib/consensus/storage/segment_log.ts",
    find: "delayMs < Math.min(this.rollAfterMs, MAX_ROLL_DELAY_MS);",
    put: "delayMs < Infinity;",
    breaks: "A late entry keeps the messages of an old segment for another retention period.",
    killers: [LOG],
  },
  {
    name: "checkpoint-not-paced",
    file: "lib/consensus/multiraft/checkpoints.ts",
    find: 'if (compaction === "previous") return this.start(freeze, meta);',
    put: "if (compaction) return this.start(freeze, meta);",
    breaks: "A burst over idle partitions writes all of their checkpoints at once.",
    killers: [ROLLS],
  },
  {
    name: "refused-job-overtaken",
    file: "lib/queue/broker/produce/job_ids.ts",
    find: "for (const item of items) results.push(map(item));",
    put: "for (const item of items) try { results.push(map(item)); } catch { continue; }",
    breaks: "A job is stored although an earlier one of its batch was refused.",
    killers: ["tests/queue/job_ids/enqueue_batch_test.ts"],
  },
  {
    name: "held-polls-stay-held",
    file: "lib/queue/sqs/actions/long_polls.ts",
    find: "for (const poll of polls.held) release(polls, poll, true);",
    put: "",
    breaks: "Only one of the waiting workers is told that a queue has messages.",
    killers: [POLLS],
  },
  {
    name: "held-polls-without-request",
    file: "lib/queue/sqs/actions/long_polls.ts",
    find: "      release(polls, last, true);\n",
    put: "",
    breaks: "The polls that waited behind a poll that has ended get no messages.",
    killers: [POLLS],
  },
];
