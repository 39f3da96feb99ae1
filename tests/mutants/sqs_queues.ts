/** These mutants affect how a coordinator delivers the messages of SQS queues. */

import type { Mutant } from "./mutant.ts";

const QUEUES = "lib/queue/coordinator/sqs_queues";
const RECEIVE_TEST = "tests/queue/sqs_queues/receive_test.ts";
const FIFO_TEST = "tests/queue/sqs_queues/fifo_test.ts";

export const sqsQueueMutants: readonly Mutant[] = [
  {
    name: "unconfirmed-message-delivered",
    file: `${QUEUES}/sqs_dispatcher.ts`,
    find: "poll.picked.filter(isConfirmed)",
    put: "poll.picked",
    breaks: "A message goes to a second consumer although the first has just hidden it again.",
    killers: [RECEIVE_TEST],
  },
  {
    name: "lost-receive-stays-hidden",
    file: `${QUEUES}/receive_attempts.ts`,
    find: "if (ranges === undefined) return null;",
    put: "if (ranges === undefined || ranges.length > 0) return null;",
    breaks: "A failover hides messages that nobody has received for the whole visibility timeout.",
    killers: ["tests/queue/sqs_queues/long_polls_slow_test.ts"],
  },
  {
    name: "hidden-follower-skipped",
    file: `${QUEUES}/message_picker.ts`,
    find: "record === null || !isVisible ||",
    put: "record === null ||",
    breaks: "A FIFO message overtakes a hidden message of its group.",
    killers: [FIFO_TEST],
  },
  {
    name: "invisible-follower-loses-turn",
    file: `${QUEUES}/message_picker.ts`,
    find: "order!.recordInvisibleFollower(offset);",
    put: "",
    breaks: "Deleting the first message of a FIFO group reveals the group while others are hidden.",
    killers: [FIFO_TEST],
  },
  {
    name: "forged-origin-trusted",
    file: `${QUEUES}/message_mover.ts`,
    find: "origins.find((name) => name === origin)",
    put: "origin ?? undefined",
    breaks: "A producer of a dead-letter queue can make a move task write to any topic.",
    killers: ["tests/queue/sqs_queues/redrive_test.ts"],
  },
];
