/** These mutants affect what the SQS actions store, refuse and return. */

import type { Mutant } from "./mutant.ts";

const MESSAGES = "tests/queue/sqs/messages_test.ts";
const QUEUES = "tests/queue/sqs/queues_test.ts";

export const sqsActionMutants: readonly Mutant[] = [
  {
    name: "sqs-accepts-foreign-receipt",
    file: "lib/queue/sqs/actions/identifiers.ts",
    find: "receiptHandleOf(queue, receipt) === handle",
    put: "queue !== handle",
    breaks: "Deleting with the receipt handle of another queue appears to succeed.",
    killers: [MESSAGES],
  },
  {
    name: "sqs-attribute-acts-as-header",
    file: "lib/queue/sqs/actions/message_headers.ts",
    find: "name.startsWith(OWN_PREFIX) ? ESCAPE_PREFIX + name : name",
    put: "name",
    breaks: "A message attribute can delay its message, and is not returned.",
    killers: [MESSAGES],
  },
  {
    name: "sqs-deduplicates-across-groups",
    file: "lib/queue/sqs/actions/outgoing_message.ts",
    find: 'attributes.DeduplicationScope === "queue"',
    put: 'attributes.DeduplicationScope !== ""',
    breaks: "A message is dropped because another group has used its deduplication id.",
    killers: [MESSAGES],
  },
  {
    name: "sqs-cache-never-refreshes",
    file: "lib/queue/client/connection/topic_directory.ts",
    find: "void this.follow();",
    put: "",
    breaks: "A busy server ignores attributes that were set through another server.",
    killers: [QUEUES],
  },
];
