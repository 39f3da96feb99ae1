/** These tests check the metadata commands for users and permissions, and the audit log. */

import { assertEquals, assertThrows } from "@std/assert";
import { type ErrorCode, TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { decodeCommandResult, encodeCommand } from "../../../lib/manager/metadata/command.ts";
import { MetadataMachine } from "../../../lib/manager/metadata/machine.ts";
import { createTopic } from "../../../lib/manager/metadata/topics.ts";
import {
  addUser,
  appendAuditEntry,
  removeUser,
  setGrant,
  setPassword,
  usersVersion,
  withRepeatsInText,
} from "../../../lib/manager/metadata/users.ts";
import type { AuditEntry, Grant } from "../../../lib/protocol/users.ts";
import { clusterOf, verifiersOf } from "./fixture.ts";
import { throwsWith } from "../../support/refusals.ts";
import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";

const administers: Grant = { right: "admin", topics: "*" };

/** Asserts that `act` is refused with this code and exactly this message. */
function refuses(code: ErrorCode, action: () => unknown, message: string): void {
  assertEquals(throwsWith(code, action).message, message);
}

Deno.test("the first user must be an administrator, and the last administrator cannot be removed", () => {
  const cluster = clusterOf(3);
  const add = (user: string, ...grants: Grant[]) =>
    cluster.run(addUser, { user, verifiers: verifiersOf(1), grants });
  refuses(
    "invalid_argument",
    () => add("alice", { right: "produce", topics: "*" }),
    "Cannot add user alice: the first user must administer the cluster " +
      "(--admin), since clients that do not log in are refused from then on",
  );
  add("alice", administers);
  add("bob");
  refuses("user_exists", () => add("bob"), "Cannot add user bob: it already exists");
  const last = "alice is the only user that administers the cluster";
  const remove = () => cluster.run(removeUser, { user: "alice" });
  const revoke = () => cluster.run(setGrant, { user: "alice", grant: administers, granted: false });
  refuses("last_admin", remove, `Cannot remove user alice: ${last}`);
  refuses("last_admin", revoke, `Cannot revoke permissions of user alice: ${last}`);
  cluster.run(setGrant, { user: "bob", grant: administers, granted: true });
  cluster.run(removeUser, { user: "alice" });
  cluster.run(removeUser, { user: "bob" });
  assertEquals(cluster.machine.state.users.size, 0, "the last user may go: all is open again");
});

Deno.test("permissions are granted once, revoked exactly, and apply to a topic name or a prefix", () => {
  const cluster = clusterOf(3);
  cluster.run(addUser, { user: "alice", verifiers: verifiersOf(1), grants: [administers] });
  const change = (right: Grant["right"], topics: string, granted: boolean) =>
    cluster.run(setGrant, { user: "alice", grant: { right, topics }, granted });
  change("produce", "logs-*", true);
  change("produce", "logs-*", true);
  change("consume", "logs", true);
  const grants = () => cluster.machine.state.users.get("alice")!.grants.slice(1);
  const granted = grants().map(({ right, topics }) => `${right} ${topics}`);
  assertEquals(granted, ["consume logs", "produce logs-*"]);
  const lacks =
    "Cannot revoke permissions of user alice: the user has no produce permission for logs";
  refuses("invalid_argument", () => change("produce", "logs", false), lacks);
  change("produce", "logs-*", false);
  assertEquals(grants().length, 1);
  for (const topics of ["a*b", "**", "a b", "../x"]) {
    throwsWith("invalid_argument", () => change("produce", topics, true));
  }
  const remove = () => cluster.run(removeUser, { user: "carol" });
  refuses("no_such_user", remove, "Cannot remove user carol: there is no such user");
});

Deno.test("a snapshot restores users, their verifiers and the audit log, and listeners are notified of changes", () => {
  const cluster = clusterOf(3);
  let heard = 0;
  cluster.machine.onUsers(() => heard += 1);
  cluster.run(addUser, { user: "alice", verifiers: verifiersOf(1), grants: [administers] });
  cluster.run(setPassword, { user: "alice", verifiers: verifiersOf(2) });
  assertEquals([heard, usersVersion(cluster.machine.state)], [2, 3]);
  const other = new MetadataMachine();
  other.onUsers(() => heard += 1);
  other.restore(cluster.machine.snapshot());
  assertEquals(heard, 3);
  assertEquals(other.state.users, cluster.machine.state.users);
  assertEquals(other.state.users.get("alice")!.verifiers, verifiersOf(2));
  assertEquals(other.state.audit, cluster.machine.state.audit);
});

Deno.test("an administrative operation and its audit entry are one command", () => {
  const machine = new MetadataMachine();
  let index = 0;
  const run = (requestId: string, name: string) => {
    const fields = { name, partitions: 1, settings: { retentionBytes: 0, retentionMs: 0 } };
    const actor = { who: "alice", from: "10.0.0.7:5555" };
    const command = encodeCommand(createTopic, fields, requestId, actor);
    index += 1;
    const response = machine.apply(command, {
      index,
      term: 1,
      timeMs: 1_000 * index,
      level: HIGHEST_LEVEL,
    });
    return decodeCommandResult(createTopic, response);
  };
  assertThrows(
    () => run("r1", "logs"),
    TrilogError,
    "has 0 registered brokers, of which 0 are running",
  );
  assertEquals(machine.state.audit, [{
    timeMs: 1_000,
    who: "alice",
    from: "10.0.0.7:5555",
    act: "create topic logs, partitions: 1",
    outcome: "not_enough_brokers",
    repeats: 0,
  }]);
  for (let at = 0; at < 2 * limits.auditEntries; at += 1) {
    assertThrows(() => run(`again${at}`, "logs"), TrilogError);
  }
  assertEquals(machine.state.audit.map(withRepeatsInText).map(({ act }) => act), [
    "create topic logs, partitions: 1 (2001 times)",
  ]);
  for (let at = 0; at < limits.auditEntries + 5; at += 1) {
    assertThrows(() => run(`x${at}`, `t${at}`), TrilogError);
  }
  assertEquals(machine.state.audit.length, limits.auditEntries);
  assertEquals(machine.state.audit[0].act, "create topic t5, partitions: 1");
});

Deno.test("attack: a user hides an operation behind a thousand denied requests of another user", () => {
  const audit: AuditEntry[] = [];
  const note = (who: string, action: string) =>
    appendAuditEntry({ audit }, { timeMs: 1, who, from: "-", act: action, outcome: "done" });
  note("mallory", "first");
  note("root", "add user eve");
  for (let at = 0; at < 2 * limits.auditEntries; at += 1) note("mallory", `${at}`);
  const kept = audit.map(({ who, act: action }) => `${who} ${action}`);
  assertEquals(kept.length, limits.auditEntries);
  assertEquals([kept[0], kept[1]], ["root add user eve", "mallory 1001"]);
  for (let at = 0; at < limits.auditEntries; at += 1) note("root", `${at}`);
  assertEquals(audit.filter(({ who }) => who === "root").length, limits.auditEntries / 2);
});
