/**
 * These tests check the reference model against which the partitions of a simulated deployment are
 * audited.
 */

import { assertEquals, assertThrows } from "@std/assert";
import { Reference, type SentMessage } from "../../../../lib/verify/sim/deployment/reference.ts";
import { BrokenInvariant } from "../../../../lib/verify/sim/oracle.ts";

function sent(number: number, more: Partial<SentMessage> = {}): SentMessage {
  const place = { topic: "t", partition: 0, offset: number - 1 };
  const message = { producer: "p1", value: `p1-${number}`, sentMs: number };
  return { ...message, ...place, outcome: "acknowledged", ...more };
}

/** Returns a reference model with three acknowledged messages at offsets 0 to 2. */
function reference(...more: SentMessage[]): Reference {
  const reference = new Reference();
  reference.sent.push(sent(1), sent(2), sent(3), ...more);
  return reference;
}

function content(values: readonly string[], startOffset = 0) {
  return { startOffset, values: new Map(values.map((value, at) => [startOffset + at, value])) };
}

const ALL = ["p1-1", "p1-2", "p1-3"];

Deno.test("the reference model accepts a partition that contains the acknowledged messages", () => {
  reference().audit("t", 0, content(ALL));
  reference(sent(4, { outcome: "unknown" })).audit("t", 0, content([...ALL, "p1-4"]));
  reference(sent(4, { outcome: "unknown" })).audit("t", 0, content(ALL));
  reference().audit("t", 0, content(ALL.slice(1), 1));
});

Deno.test("the reference model detects lost, duplicated, moved, reordered and unsent messages", () => {
  const wrong: Record<string, readonly string[]> = {
    lost: ["p1-1", "p1-2"],
    doubled: [...ALL, "p1-2"],
    swapped: ["p1-1", "p1-3", "p1-2"],
    unsent: [...ALL, "p9-1"],
  };
  for (const [what, values] of Object.entries(wrong)) {
    assertThrows(() => reference().audit("t", 0, content(values)), BrokenInvariant, "", what);
  }
  const refused = sent(4, { outcome: "refused" });
  assertThrows(() => reference(refused).audit("t", 0, content([...ALL, "p1-4"])), BrokenInvariant);
  assertThrows(() => reference().audit("t", 1, content(ALL)), BrokenInvariant);
});

Deno.test("the reference model detects delivered messages that are not in the log", () => {
  const kept = reference();
  kept.recordDelivery("g", "t", 0, 0, "p1-1");
  kept.audit("t", 0, content(ALL));
  assertThrows(() => kept.recordDelivery("g", "t", 0, 0, "p1-2"), BrokenInvariant);
  kept.recordDelivery("g", "t", 0, 3, "p1-4");
  assertThrows(() => kept.audit("t", 0, content(ALL)), BrokenInvariant);
  assertEquals(kept.missing("g", "t", 0, content(ALL)), [1, 2]);
});

Deno.test("an unclean recovery excuses only earlier messages beyond the survivor's end offset", () => {
  const recovered = reference(sent(4, { offset: 5, sentMs: 100 }));
  recovered.recordRecovery("t", 0, 2, 50);
  const values = new Map([[0, "p1-1"], [1, "p1-2"], [5, "p1-4"]]);
  recovered.audit("t", 0, { startOffset: 0, values });
  values.delete(5);
  assertThrows(() => recovered.audit("t", 0, { startOffset: 0, values }), BrokenInvariant);
  values.set(5, "p1-4").delete(1);
  assertThrows(() => recovered.audit("t", 0, { startOffset: 0, values }), BrokenInvariant);
});
