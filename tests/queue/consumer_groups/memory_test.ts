import { assert, assertEquals } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { GroupMemory } from "../../../lib/queue/members/group_memory.ts";

Deno.test("a group within its share joins without a look at the others", () => {
  const memory = new GroupMemory<object>(() => limits.groupsBytes);
  const others = new Map([["other", {}]]);
  let looks = 0;
  const joiningBytes = () => looks += 1;
  assert(
    memory.hasRoom(
      { groupsShare: 1 },
      others,
      "g",
      limits.groupsBytes / limits.groups,
      joiningBytes,
    ),
  );
  assertEquals(looks, 0);
  assert(
    !memory.hasRoom(
      { groupsShare: 1 },
      others,
      "g",
      limits.groupsBytes / limits.groups + 1,
      joiningBytes,
    ),
  );
  assertEquals(looks, 1);
});
