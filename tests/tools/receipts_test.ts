/** Receipts against topics in memory: what counts as lost, changed and dropped. */

import { assertEquals, assertThrows } from "@std/assert";
import { utf8 } from "../../lib/base/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { receiptLine, Receipts } from "../../lib/tools/receipts/receipts.ts";

function receipt(offset: number, value: string): string {
  return receiptLine("t", { value }, { partition: 0, offset });
}

/** `stored`: values by offset; `droppedTo`: the topic's rules have removed what lies before. */
function verdictOf(file: string, stored: Record<number, string>, droppedTo = 0) {
  const receipts = new Receipts();
  for (const line of file.split("\n")) receipts.add(line);
  return receipts.check({
    async *read() {
      yield Object.entries(stored)
        .map(([offset, value]) => ({ offset: Number(offset), key: null, value: utf8(value) }));
    },
    dropped: () => Promise.resolve((offset) => offset < droppedTo),
  });
}

Deno.test("receipts: an offset that was given out again does not hide the message that had it", async () => {
  const file = receipt(0, "a") + receipt(1, "before the restore") + receipt(1, "after it");
  const { acknowledged, named } = await verdictOf(file, { 0: "a", 1: "after it" });
  assertEquals([acknowledged, named], [3, ["changed t/0@1"]]);
});

Deno.test("receipts: only what a rule of the topic explains is dropped, the rest is lost", async () => {
  const file = receipt(0, "a") + receipt(1, "b") + receipt(2, "c");
  const { dropped, named } = await verdictOf(file, { 2: "c" }, 1);
  assertEquals([dropped, named], [1, ["lost t/0@1"]]);
});

Deno.test("receipts: a producer may be killed at any byte, and another one may append", async () => {
  const cut = receipt(1, "b").trimEnd();
  for (let bytes = 1; bytes <= cut.length; bytes += 1) {
    for (const next of ["", receipt(2, "c")]) {
      const file = receipt(0, "a") + cut.slice(0, bytes) + next;
      const { acknowledged, unfinished, named } = await verdictOf(file, { 0: "a", 1: "b", 2: "c" });
      const whole = Number(bytes === cut.length);
      const expected = [1 + whole + Number(next !== ""), 1 - whole, []];
      assertEquals([acknowledged, unfinished, named], expected, file);
    }
  }
});

Deno.test("receipts: another file is refused", () => {
  for (const line of ["hello", '{"topic":"t"}', "[1]"]) {
    assertThrows(() => new Receipts().add(line), TrilogError, "line 1 is none");
  }
});
