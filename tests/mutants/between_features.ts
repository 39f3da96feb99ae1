/**
 * These mutants bring back faults that appeared where two features meet. The simulation `mix` is
 * measured by them (`tests/verify/sim/mix/acceptance.ts`).
 */

import type { Mutant } from "./mutant.ts";
import { pytest } from "./pytest.ts";

const COORDINATOR = "lib/coordinator";
const STEP_TRACKER = `${COORDINATOR}/workflows/step_tracker.ts`;
const PYTHON_WAITS = "python/src/trilog/_steps/wait_calls.py";
const STEP_LIMITS_TEST = "tests/coordinator/workflows/step_limits_test.ts";
const CHANGES_TEST = "tests/coordinator/workflows/changes_test.ts";

export const betweenFeatureMutants: readonly Mutant[] = [
  {
    name: "awaited-signal-refused-at-limit",
    file: "lib/coordinator/workflows/record_growth.ts",
    find: "awaited.includes(signal.name) &&",
    put: "false &&",
    breaks: "Jobs that fill the records while they wait for signals can never get them.",
    killers: [STEP_LIMITS_TEST],
    filter: "early signals are refused",
  },
  {
    name: "wake-signal-exceeds-step-limit",
    file: STEP_TRACKER,
    find: "this.growth.excessOf(wake, round) === null;",
    put: "true;\n      const death = wake && this.refusalOf(wake, null, round);\n" +
      "      if (death !== null) return () => death;",
    breaks: "The wake signal makes a job dead that has no room for another step.",
    killers: ["tests/coordinator/workflows/wake_test.ts"],
    filter: "without room for another step",
  },
  {
    name: "wake-signal-refused-at-limit",
    file: "lib/coordinator/workflows/record_growth.ts",
    find: "signal.name === WAKE_SIGNAL &&",
    put: "false &&",
    breaks: "Sleeping jobs that fill the records cannot be woken.",
    killers: [STEP_LIMITS_TEST],
    filter: "the wake signal still ends a sleep",
  },
  {
    name: "joined-import-skips-name-check",
    file: `${COORDINATOR}/consumer_groups/offset_manager.ts`,
    find: "inFlight.then(() => this.ensureImported(topicPartition))",
    put: "inFlight",
    breaks: "During an import, a user changes the offsets of a topic that it may not consume.",
    killers: ["tests/coordinator/consumer_groups/coordinator_offsets_test.ts"],
    filter: "refused during an import too",
  },
  {
    name: "compaction-unknown-without-quorum",
    file: "lib/coordinator/workflows/service/sent_messages.ts",
    find: "this.options.topics.including(name, partitions[0].raftGroupId)",
    put:
      "this.options.topics.tryLatest().then((isLatest) => isLatest ? this.options.topics.current : { byName: new Map() })",
    breaks:
      "While the managers have no quorum, a job sends a keyless message to a compacted topic.",
    killers: [CHANGES_TEST],
    filter: "a compacted topic gets no message without a key",
  },
  {
    name: "deleted-child-queue-not-created",
    file: "lib/client/workflows/wait_calls.ts",
    find: "for (const { reset } of sources) reset();",
    put: "throw thrown;",
    breaks: "A worker fails every parent after the queue of its children has been deleted.",
    killers: [CHANGES_TEST],
    filter: "creates the queue of its children again",
  },
  {
    name: "python-deleted-child-queue-not-created",
    file: PYTHON_WAITS,
    find: "child._queue.is_created = False",
    put: "pass",
    breaks: "A Python worker fails every parent after the queue of its children has been deleted.",
    ...pytest(
      "test_handlers.py",
      "test_a_worker_creates_the_queue_of_its_children_again_after_its_deletion",
    ),
  },
  {
    name: "wait-follows-recreated-address",
    file: "lib/client/jobs/job_status_reader.ts",
    find: "!address?.raftGroupId && wait.timeoutMs > 0",
    put: "address === null && wait.timeoutMs > 0",
    breaks: "A wait turns to the job at the same address in a queue that was created again.",
    killers: [CHANGES_TEST],
    filter: "a repeated poll",
  },
  {
    name: "python-lost-wait-raises-fenced",
    file: "python/src/trilog/_steps/writes.py",
    find: "ends_delivery and error._follows_lost_response:",
    put: "False:",
    breaks: "A wait whose response was lost raises an error in a handler that was suspended.",
    ...pytest(
      "test_lost_responses.py",
      "test_a_wait_whose_response_is_lost_still_suspends_its_handler",
    ),
  },
  {
    name: "sqs-move-count-used-up-by-arrivals",
    file: `${COORDINATOR}/sqs_queues/message_mover.ts`,
    find: "const state = await this.stateOfEarlierMessages(source, task);",
    put: 'const state = "gone";',
    breaks: "A move task completes with later arrivals, and leaves earlier messages behind.",
    killers: ["tests/gateways/sqs/dead_letters_test.ts"],
    filter: "later arrivals",
  },
  {
    name: "reader-fails-before-first-message",
    file: "lib/client/consumer/partition_reader.ts",
    find: "await this.passLostRange(requestedOffset)",
    put: "false",
    breaks: "After a salvage has lost the oldest messages, readers fail instead of continuing.",
    killers: ["tests/broker/salvage_test.ts"],
    filter: "pass a cut at offset 0",
  },
  {
    name: "recovery-gap-counted-as-unscanned",
    file: `${COORDINATOR}/jobs/job_counts.ts`,
    find: "if (!lostRanges) return Math.max(1, offsetsWithoutJumps(next, endOffset));",
    put: "if (endOffset > next) return endOffset - next;",
    breaks: "After an unclean recovery, a group reports a trillion unscanned jobs.",
    killers: ["tests/coordinator/jobs/third_level_table_test.ts"],
    filter: "not counted as unscanned",
  },
  {
    name: "open-batch-compacted-after-deletion",
    file: "lib/broker/retention/compaction.ts",
    find: "if (endOffsetOf(batch) > this.end) break;",
    put: "",
    breaks: "After a deletion into its batch, compaction copies an open transaction as committed.",
    killers: ["tests/broker/compaction_test.ts"],
    filter: "not compacted after a deletion",
  },
];
