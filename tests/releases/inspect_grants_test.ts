/** These tests check that `inspect` grants never reach a release or a level that lacks them. */

import { assertEquals, assertThrows } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { FOURTH_LEVEL, THIRD_LEVEL } from "../../lib/base/stored_levels.ts";
import { levelOfBackup, readBackup } from "../../lib/cli/backup/backup_file.ts";
import { MIN_ITERATIONS } from "../../lib/consensus/net/handshake/credentials.ts";
import { verifiersOf } from "../../lib/consensus/net/handshake/scram.ts";
import * as protocol from "../../lib/protocol/mod.ts";
import { PASSWORD, World } from "../support/backup_world.ts";
import { rejectsWith } from "../support/refusals.ts";
import { hasSources, LEVEL_3_RELEASE, sourcesOf } from "./builds.ts";

const verifiers = verifiersOf(PASSWORD, () => new Uint8Array(16), MIN_ITERATIONS);
const ADMIN = { right: "admin", topics: "*" } as const;
const INSPECT = { right: "inspect", topics: "orders" } as const;
const GRANT = { requestId: "grant", user: "root", grant: INSPECT, granted: true };

async function worldWithUser(level: number): Promise<World> {
  const world = await World.start(1, { managers: 1 }, level);
  const root = { requestId: "root", user: "root", verifiers, grants: [ADMIN] };
  await world.ask(protocol.addUserMethod, root);
  await world.cluster.run(1_000);
  world.logIn("root");
  return world;
}

Deno.test(`${LEVEL_3_RELEASE} reads users without their inspect grants`, {
  ignore: !hasSources(LEVEL_3_RELEASE),
}, async () => {
  const path = join(await sourcesOf(LEVEL_3_RELEASE), "lib/queue/protocol/users.ts");
  const released = await import(toFileUrl(path).href);
  const user = { name: "root", verifiers, grants: [ADMIN, INSPECT], createdAtMs: 0 };
  const response = {
    ...user,
    kind: "user",
    user: "root",
    required: true,
    version: 2,
    users: [user],
  };
  for (const name of ["listUsersMethod", "userDirectoryMethod", "whoamiMethod"]) {
    const read = released[name].answer.decode(protocol[name].answer.encode(response, THIRD_LEVEL));
    assertEquals((read.users?.[0] ?? read).grants, [ADMIN], name);
  }
  // Replicas of both releases must refuse such a command with the same text.
  const command = protocol.grantMethod.fields.encode(GRANT);
  const [before, now] = [released, protocol].map(({ grantMethod }) =>
    assertThrows(() => grantMethod.fields.decode(command, "grant", THIRD_LEVEL)).message
  );
  assertEquals(now, before);
});

Deno.test("a list of grants for level 3 is valid at that level", () => {
  const { answer } = protocol.whoamiMethod;
  const response = {
    kind: "user",
    user: "root",
    grants: [ADMIN, INSPECT],
    required: true,
  } as const;
  const grantsAt = (level: number) =>
    answer.decode(answer.encode(response, level), "whoami", level).grants;
  assertEquals([grantsAt(THIRD_LEVEL), grantsAt(FOURTH_LEVEL)], [[ADMIN], [ADMIN, INSPECT]]);
});

Deno.test("inspect is refused at level 3, and a backup for that level omits it", async () => {
  const [third, fourth] = [await worldWithUser(THIRD_LEVEL), await worldWithUser(FOURTH_LEVEL)];
  const grant = () => third.ask(protocol.grantMethod, GRANT);
  await rejectsWith("unsupported_version", grant, "needs feature level 4");
  await fourth.ask(protocol.grantMethod, GRANT);
  const contentOf = (file: string) => [
    levelOfBackup(file),
    [...readBackup(file)].flatMap((part) => part.kind === "user" ? part.user.grants : []),
  ];
  const complete = await fourth.backUp({ withData: false });
  assertEquals(contentOf(complete), [FOURTH_LEVEL, [ADMIN, INSPECT]]);
  const restore = () => third.settle(third.startRestore(complete).done);
  await rejectsWith("unsupported_version", restore, "its content needs feature level 4");

  const older = fourth.startBackup({ withData: false, maxLevel: THIRD_LEVEL });
  await fourth.settle(older.done);
  assertEquals(contentOf(older.file), [1, [ADMIN]]);
  assertEquals(older.warnings.filter((text) => text.includes("grants")), [
    "the inspect grants of user root are omitted because they need feature level 4",
  ]);
});
