/** This test checks the ids of SQS messages in a cluster into which a backup was restored. */

import { assertEquals, assertNotEquals } from "@std/assert";
import { deadLetterOf } from "../../../lib/coordinator/jobs/failures/dead_letter_message.ts";
import { originOf } from "../../../lib/protocol/sqs/sqs_origin.ts";
import { presenterOf } from "../../../lib/gateways/sqs/actions/received_message.ts";

const SENT = { key: null, value: null, headers: [], timestampMs: 1 };

function idOf(clusterId, partitionId, offset, message) {
  const receipt = { partitionId, offset, attempt: 1, receivedAtMs: 1 };
  const origin = originOf(partitionId, offset, message);
  return presenterOf({}, { name: "mail", clusterId }, {})({ ...message, origin, receipt })
    .MessageId;
}

function letterOf(clusterId, raftGroupId, offset, message) {
  const source = { group: "sqs.mail", topic: "mail", partition: 0, raftGroupId };
  const death = { attempts: 1, diedAtMs: 1, errors: [] };
  return { ...message, ...deadLetterOf(source, { ...message, offset }, death, clusterId).message };
}

Deno.test("a restored dead letter keeps its id, and shares it with no message of the new cluster", () => {
  const original = idOf("old", "p/3/0", 7, SENT);
  const letter = letterOf("old", "p/3/0", 7, SENT);
  assertEquals(idOf("new", "p/4/0", 0, letter), original);
  assertEquals(idOf("new", "p/5/0", 0, letterOf("new", "p/4/0", 0, letter)), original);
  assertNotEquals(idOf("new", "p/3/0", 7, SENT), original);
  assertEquals(idOf("old", "p/4/0", 0, letterOf(null, "p/3/0", 7, SENT)), original);
});
