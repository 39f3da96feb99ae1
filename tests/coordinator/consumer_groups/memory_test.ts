/** This test checks the memory limit for the members of consumer groups. */

import { assertEquals } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { GroupMemory } from "../../../lib/coordinator/consumer_groups/group_memory.ts";

Deno.test("a group within its guaranteed share is admitted without measuring the other groups", () => {
  const memory = new GroupMemory<object>(() => limits.groupsBytes);
  const others = new Map([["other", {}]]);
  let looks = 0;
  const joiningBytes = () => looks += 1;
  const hasRoom = (bytes: number) =>
    memory.hasCapacity({ groupsShare: 1 }, others, "g", bytes, joiningBytes);
  const share = limits.groupsBytes / limits.groups;
  assertEquals([hasRoom(share), looks], [true, 0]);
  assertEquals([hasRoom(share + 1), looks], [false, 1]);
});
