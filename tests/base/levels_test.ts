/** These tests check that a refusal names the feature, the level that it needs, and the remedy. */

import { assertEquals, assertThrows } from "@std/assert";
import * as t from "../../lib/base/encoding/codec.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { levelTooLowError } from "../../lib/base/levels.ts";
import { SCHEDULES_LEVEL } from "../../lib/base/stored_levels.ts";
import { levelCheckFor } from "../../lib/protocol/calls.ts";
import { method } from "../../lib/protocol/method.ts";
import { BY_REQUEST_ID } from "../../lib/base/requests/effects.ts";

Deno.test("a cluster at a low level names the level that a feature needs", () => {
  const { code, message } = levelTooLowError("use schedules", SCHEDULES_LEVEL, 2);
  assertEquals(code, "unsupported_version");
  assertEquals(
    message,
    "Cannot use schedules: that needs feature level 3, but the cluster is at level 2. Upgrade " +
      "the servers that `trilog cluster level` lists, and then run `trilog cluster level --raise`",
  );
});

Deno.test("a request to an old server names the level of its method or of its field", () => {
  const request = t.record({ color: t.since(3, t.text, ""), size: t.since(4, t.whole, 0) });
  const paint = method("walls.paint", BY_REQUEST_ID, request, t.whole, {
    since: 2,
    act: "paint walls",
  });
  const check = levelCheckFor(paint, { color: "", size: 5 });
  const refusals = [
    [1, "that needs feature level 2, but the server supports only level 1. Upgrade the server"],
    [2, "size needs feature level 4, but the server supports only level 2. Upgrade the server"],
  ] as const;
  for (const [level, reason] of refusals) {
    assertThrows(() => check(level), TrilogError, `Cannot paint walls: ${reason}`);
  }
  check(4);
});
