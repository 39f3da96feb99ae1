/** From feature level 10 on, no state machine returns or stores the wording of a refusal. */

import { assert, assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { createHash } from "node:crypto";
import { unpack } from "../../lib/base/encoding/msgpack.ts";
import { sentenceOf, TrilogError } from "../../lib/base/errors.ts";
import { REFUSAL_FIELDS_LEVEL } from "../../lib/base/levels.ts";
import { ACTIONS } from "../../lib/base/refusals/actions.ts";
import { REFUSALS } from "../../lib/base/refusals/catalog.ts";
import { STORED_ACTIONS, STORED_TEXTS } from "../../lib/base/refusals/migrations/stored_wording.ts";
import { errorOfReason, reasonOf, refusal } from "../../lib/base/refusals/refusal.ts";
import { MembershipState } from "../../lib/coordinator/consumer_groups/membership_state.ts";
import { decodeCommandResult, encodeCommand } from "../../lib/manager/metadata/command.ts";
import { joinMembers } from "../../lib/manager/metadata/groups/group_batches.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { deleteTopic } from "../../lib/manager/metadata/topics.ts";
import * as partition from "../../lib/partition/commands.ts";
import { queueWording } from "../../lib/protocol/jobs/queue_terms.ts";
import { joining } from "../manager/metadata/fixture.ts";
import { sourceFiles } from "../support/texts_in_source.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const LAST_TEXT_LEVEL = REFUSAL_FIELDS_LEVEL - 1;

const contextAt = (level: number) => ({ index: 1, term: 1, timeMs: 1, level });
const fieldsIn = (text: string) => [...new Set(text.match(/(?<=\{)\w+/g))].sort();

const MACHINES = sourceFiles(["lib/manager/metadata", "lib/partition", "lib/coordinator"])
  .filter(({ path, text }) =>
    path.startsWith("lib/coordinator/")
      ? /\bMACHINE\b/.test(text.slice(0, 120))
      : !path.startsWith("lib/partition/replica/")
  );

Deno.test("a state machine builds no error of its own, except for data that it cannot decode", () => {
  // Only services call the functions that throw these.
  const ofServices = [
    'lib/coordinator/jobs/failures/failure_records.ts: "invalid_argument"',
    'lib/manager/metadata/brokers.ts: "unavailable"',
  ];
  const built = MACHINES.flatMap(({ path, text }) =>
    [...text.matchAll(/new TrilogError\(\s*([^,]+)/g)]
      .filter(([, code]) => code !== '"malformed"' && code !== '"unsupported_version"')
      .map(([, code]) => `${path}: ${code}`)
  );
  assertEquals(built.sort(), ofServices);
});

Deno.test("every subcode is thrown, and has a wording that names all its fields", () => {
  const source = MACHINES.map(({ text }) => text).join();
  const isComposed = /^too_few_(undrained_)?(brokers|servers)$|_unregistered$|^invalid_entry$/;
  const unused = Object.keys(REFUSALS)
    .filter((subcode) => !isComposed.test(subcode) && !source.includes(`"${subcode}"`));
  assertEquals(unused, []);
  for (const [subcode, { code, text }] of Object.entries(REFUSALS)) {
    const fields = Object.fromEntries(fieldsIn(text).map((name) => [name, 7]));
    for (const action of "action" in fields ? Object.keys(ACTIONS) : [null]) {
      const error = refusal(subcode, action ? { ...fields, action, subject: "a" } : fields);
      assertMatch(error.message, /^Cannot [^:{}?]+: [^{}?]+$/);
      const decoded = errorOfReason(code, reasonOf(error, REFUSAL_FIELDS_LEVEL));
      assertEquals(sentenceOf(decoded), sentenceOf(error));
    }
    // The types require the fields of today's text, and the stored sentence needs the same.
    assertEquals(fieldsIn(STORED_TEXTS[subcode] ?? text), fieldsIn(text), subcode);
  }
});

Deno.test("the sentences of levels 1 to 9 never change", () => {
  const hash = createHash("sha256").update(JSON.stringify([STORED_ACTIONS, STORED_TEXTS]));
  assertEquals(hash.digest("hex").slice(0, 16), "0db0174f7161337e");
});

Deno.test("a name that is not fit to print is left out, and an empty one is not", () => {
  const messages = [null, ""].flatMap((subject) => {
    const error = refusal("topic_missing", { action: "delete_topic", subject });
    return [error.message, reasonOf(error, LAST_TEXT_LEVEL)];
  });
  assertEquals(messages, [
    "Cannot delete topic: it does not exist",
    "Cannot delete topic: there is none of that name",
    "Cannot delete topic : it does not exist",
    "Cannot delete topic : there is none of that name",
  ]);
});

Deno.test("the managers answer with a sentence at level 9, and with fields at level 10", () => {
  const deletion = (name: string) => encodeCommand(deleteTopic, { name }, name);
  const messageOf = (response) =>
    assertThrows(() => decodeCommandResult(deleteTopic, response), TrilogError).message;
  const machine = new MetadataMachine();
  const old = machine.apply(deletion("old"), contextAt(LAST_TEXT_LEVEL));
  assertEquals(messageOf(old), "Cannot delete topic old: there is none of that name");
  const current = machine.apply(deletion("new"), contextAt(REFUSAL_FIELDS_LEVEL));
  const reason = ["topic_missing", "action", "delete_topic", "subject", "new"];
  assertEquals(unpack(current), [false, ["no_such_topic", reason, false, null]]);
  assertEquals(messageOf(current), "Cannot delete topic new: it does not exist");

  // A late copy gets the stored refusal, whichever form that has.
  const restored = new MetadataMachine();
  restored.restore(machine.snapshot());
  assertEquals(restored.apply(deletion("old"), contextAt(REFUSAL_FIELDS_LEVEL)), old);
  assertEquals(restored.apply(deletion("new"), contextAt(REFUSAL_FIELDS_LEVEL)), current);
  assert(!new TextDecoder().decode(machine.snapshot()).includes("does not exist"));
});

Deno.test("a refused join of a batch has fields at level 10", () => {
  const joins = [{
    fields: joining("a", { topics: ["none"] }),
    returning: false,
    exclusive: false,
  }];
  const [old, current] = [LAST_TEXT_LEVEL, REFUSAL_FIELDS_LEVEL].map((level) => {
    const command = encodeCommand(joinMembers, { joins });
    const response = new MembershipState().run(command, contextAt(level));
    return decodeCommandResult(joinMembers, response).refusals[0].reason;
  });
  assertEquals(old, "Cannot join group g: there is no topic none");
  assertEquals(current, ["subscribed_topic_missing", "group", "g", "topic", "none"]);
});

Deno.test("an error that is no refusal keeps only its code at level 10", () => {
  const responseAt = (level: number) =>
    partition.catchRefusal({ level }, () => {
      throw new TrilogError("invalid_batch", "Cannot read batch: it is odd");
    });
  assertEquals(responseAt(LAST_TEXT_LEVEL), [1, "invalid_batch", "Cannot read batch: it is odd"]);
  const response = responseAt(REFUSAL_FIELDS_LEVEL);
  assertEquals(response, [1, "invalid_batch", ["invalid_entry"]]);
  const error = assertThrows(() => partition.produceResponse.decode(response), TrilogError);
  assertEquals([error.code, error.message], ["invalid_batch", REFUSALS.invalid_entry.text]);
});

Deno.test("a client gets the message of a refusal, and at level 10 also its phrases", async () => {
  const expected = [
    [LAST_TEXT_LEVEL, "Cannot create topic t: it exists"],
    [REFUSAL_FIELDS_LEVEL, "Cannot create queue t: it already exists"],
  ] as const;
  for (const [level, message] of expected) {
    const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 1 }, level);
    await cluster.settle(cluster.createTopic("t"));
    const again = () => cluster.settle(cluster.createTopic("t", 1, "again"));
    const error = await assertRejects(again, TrilogError);
    const worded = String(sentenceOf(error).in(queueWording("queue", "t")));
    assertEquals([error.code, worded], ["topic_exists", message]);
  }
});
