/** These tests check the parsing of log positions on the command line. */

import { assertEquals } from "@std/assert";
import { parsePosition } from "../../lib/cli/shared/log_position.ts";
import { throwsWith } from "../support/refusals.ts";

Deno.test("a log position is a keyword, an offset as it is printed, or a time", () => {
  assertEquals(parsePosition("latest"), { kind: "latest" });
  assertEquals(parsePosition("10001"), { kind: "offset", offset: 10_001 });
  assertEquals(parsePosition("10,001"), { kind: "offset", offset: 10_001 });
  const timeMs = Date.UTC(2026, 10, 21, 8);
  assertEquals(parsePosition("2026-11-21T08:00Z"), { kind: "time", timeMs });
  assertEquals(parsePosition("lates"), null);
  throwsWith("usage", () => parsePosition("2026-02-31"), "is not a valid date");
});
