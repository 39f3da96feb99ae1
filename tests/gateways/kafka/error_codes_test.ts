/** These tests check the mapping from trilog's errors to Kafka's error codes. */

import { assert, assertEquals } from "@std/assert";
import { ClientClosedError, type ErrorCode, TrilogError } from "../../../lib/base/errors.ts";
import { CorruptBatchError, TimestampOutOfRange } from "../../../lib/protocol/batch/varint.ts";
import { kafkaErrorOf, readErrorCodeOf } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { groupErrorOf, transactionErrorOf } from "../../../lib/gateways/kafka/groups/host.ts";

Deno.test("trilog's errors map to the codes that Kafka clients expect", () => {
  const expected: Partial<Record<ErrorCode, number>> = {
    offset_out_of_range: 1,
    invalid_batch: 87,
    no_such_topic: 3,
    no_such_partition: 3,
    not_leader: 6,
    outcome_unknown: 7,
    message_too_large: 10,
    invalid_topic: 17,
    unavailable: 19,
    too_many_attempts: 19,
    not_authorized: 29,
    unauthorized: 31,
    topic_exists: 36,
    out_of_order_sequence: 45,
    disk_full: 56,
    internal: -1,
  };
  const codes = Object.keys(expected) as ErrorCode[];
  const found = codes.map((code) => [code, kafkaErrorOf(new TrilogError(code, "Cannot do it"))]);
  assertEquals(Object.fromEntries(found), expected);
  assertEquals(kafkaErrorOf(new CorruptBatchError()), 2, "it may be sent again");
  assertEquals(kafkaErrorOf(new TimestampOutOfRange()), 32);
});

Deno.test("a temporary read error never gets a code that is fatal to the Java consumer", () => {
  const codeOf = (code: ErrorCode) => readErrorCodeOf(new TrilogError(code, "Cannot read"));
  const known = [1, 3, 5, 6, 9, 29, 56, 74, 75, 76, 78, 100, 103];
  for (const code of ["unavailable", "overloaded", "deadline_exceeded", "cancelled"] as const) {
    assert(known.includes(codeOf(code)), code);
  }
  assertEquals([codeOf("offset_out_of_range"), codeOf("not_authorized")], [1, 29]);
});

Deno.test("a stopping server tells clients to retry, although its own client is closed for good", () => {
  const closed = new ClientClosedError("b2:9001");
  assertEquals(transactionErrorOf(closed, true), 51);
  assertEquals(groupErrorOf(closed, 15), 15);
  assertEquals(readErrorCodeOf(closed), 6);
});

Deno.test("a commit whose outcome is unknown is retried and not aborted", () => {
  for (
    const code of ["outcome_unknown", "connection_closed", "cancelled", "disk_failed"] as const
  ) {
    assertEquals(transactionErrorOf(new TrilogError(code, "Cannot commit"), true), 51, code);
  }
});
