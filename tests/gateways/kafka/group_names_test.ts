/** These tests check the names under which the groups of Kafka's clients are stored. */

import { assert, assertEquals } from "@std/assert";
import { isValidName } from "../../../lib/base/limits.ts";
import { displayGroupName, storedGroupName } from "../../../lib/protocol/groups/group_names.ts";

Deno.test("any text of up to 183 bytes can name a group, and clients see it unchanged", () => {
  const names = ["заказы-обработка-платежей-и-возвратов-москва-основной", "注".repeat(61)];
  for (const name of [...names, " ".repeat(183), "x".repeat(249), "a b", "..___5rOo"]) {
    const stored = storedGroupName(name);
    assert(isValidName(stored), name);
    assertEquals(displayGroupName(stored), name);
  }
  for (const name of ["", " ".repeat(184), "x".repeat(250)]) {
    assertEquals(storedGroupName(name), null);
  }
});

Deno.test("the stored names of earlier releases keep their meaning", () => {
  assertEquals(storedGroupName("注".repeat(27)), `.._${"_E6_B3_A8".repeat(27)}`);
  for (const stored of ["..___5rOo", "..___a.b"]) assertEquals(displayGroupName(stored), stored);
});
