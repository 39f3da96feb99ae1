/** Level 2 gave dead letters another identity, so a partition does not recognise their repetition. */

import { assertEquals } from "@std/assert";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { SECOND_LEVEL } from "../../../lib/base/stored_levels.ts";
import { letterIdentity } from "../../../lib/coordinator/jobs/failures/dead_letter_message.ts";
import { EMPTY_WORK } from "../../../lib/coordinator/jobs/results/result_tracker.ts";
import { JobChanges } from "../../../lib/coordinator/jobs/table/changes.ts";
import { WorkWorld } from "./work_world.ts";

Deno.test("dead letters: a letter that level 2 stored but did not record is not sent again", async () => {
  const world = new WorkWorld({ deadLetters: "dead" });
  world.leader.stop();
  world.level = SECOND_LEVEL;
  world.createGroup();
  const [source] = world.machine.sharePartitionsOf("g");
  for (const offset of [0, 1]) {
    world.produce(0);
    for (const kind of ["lease", "reject"] as const) {
      const changes = new JobChanges();
      const delivery = world.table().at(offset)?.deliveryId ?? 0;
      changes.add(source.number, kind, offset, offset + 1, { delivery, untilMs: 0 });
      world.apply({ ...EMPTY_WORK, sharePartitions: changes.encode() });
    }
  }
  assertEquals(world.table().count("dead"), 2);
  world.storedLetters.add(letterIdentity(source, 0, null));

  world.level = HIGHEST_LEVEL;
  world.newLeader();
  await world.run(2_000);
  assertEquals([world.deadLetterOffsets, world.table().count("dead")], [[1], 0]);
});
