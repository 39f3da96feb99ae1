/** These tests check how `Access` evaluates the permissions of users. */

import { assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { Principal } from "../../../lib/consensus/net/handshake/credentials.ts";
import { Access, CLUSTER } from "../../../lib/protocol/access/access.ts";
import type { Grant, Permission } from "../../../lib/protocol/users.ts";
import { verifiersOf } from "../../manager/metadata/fixture.ts";

function accessOf(users: Readonly<Record<string, readonly Grant[]>>): Access {
  const access = new Access(false);
  const rest = { verifiers: verifiersOf(1), createdAtMs: 1 };
  access.setUsers(7, Object.entries(users).map(([name, grants]) => ({ name, grants, ...rest })));
  return access;
}

const anonymous: Principal = { kind: "anonymous" };
const user = (name: string): Principal => ({ kind: "user", name });

Deno.test("without users every client may do everything, and before users are loaded no client may", () => {
  const open = accessOf({});
  assertEquals([open.required, open.allows(anonymous, "admin", CLUSTER)], [false, true]);
  const unknown = new Access(false);
  assertEquals([unknown.required, unknown.allows({ kind: "peer" }, "admin", "t")], [true, true]);
  const error = assertThrows(() => unknown.authorize(anonymous, "produce", "t"), TrilogError);
  assertEquals([error.code, error.retryable], ["unavailable", true]);
});

Deno.test("grants cover one topic or a prefix, admin includes all permissions, and errors name the missing one", () => {
  const access = accessOf({
    alice: [{ right: "produce", topics: "logs-*" }, { right: "consume", topics: "logs" }],
    bob: [{ right: "admin", topics: "logs*" }],
    root: [{ right: "admin", topics: "*" }],
  });
  const can = (name: string, right: Permission, topic: string) =>
    access.allows(user(name), right, topic);
  assertEquals(
    [
      can("alice", "produce", "logs-web"),
      can("alice", "produce", "logs"),
      can("alice", "consume", "logs"),
      can("alice", "consume", "logs-web"),
      can("alice", "admin", "logs"),
    ],
    [true, false, true, false, false],
  );
  assertEquals(
    [can("bob", "produce", "logs2"), can("bob", "admin", "logs2"), can("bob", "admin", CLUSTER)],
    [true, true, false],
  );
  assertEquals([can("root", "admin", CLUSTER), can("nobody", "consume", "logs")], [true, false]);
  const refusal = (principal: Principal, right: Permission, topic: string) => {
    const error = assertThrows(() => access.authorize(principal, right, topic), TrilogError);
    return `${error.code}: ${error.message}`;
  };
  assertEquals(
    refusal(user("alice"), "produce", "logs"),
    "not_authorized: Cannot produce to topic logs: user alice lacks the produce permission for logs",
  );
  assertEquals(
    refusal(user("bob"), "admin", CLUSTER),
    "not_authorized: Cannot administer the cluster: user bob lacks the admin permission for *",
  );
  assertEquals(
    refusal(anonymous, "consume", "logs"),
    "unauthorized: Cannot consume topic logs: the cluster requires authentication. Log in as a user",
  );
});
