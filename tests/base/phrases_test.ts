/** An error states its phrases at its source, because no reader searches a message for them. */

import { assert, assertEquals } from "@std/assert";
import { PROGRAM_WORDING } from "../../lib/apps/library/wording.ts";
import { retriesExhaustedError } from "../../lib/base/async/retry.ts";
import { pack, unpack } from "../../lib/base/encoding/msgpack.ts";
import {
  errorAnnex,
  errorFromWire,
  errorToWire,
  inWords,
  sentenceOf,
  TrilogError,
} from "../../lib/base/errors.ts";
import { PHRASE_FIELDS } from "../../lib/base/text/phrases.ts";
import { phrase, sentence } from "../../lib/base/text/sentence.ts";
import { inWordsOf } from "../../lib/client/application_wording.ts";
import { queueError } from "../../lib/client/queues/queue_errors.ts";
import { groupNoun, partitionNoun, THIS_GROUP, topicNoun } from "../../lib/protocol/nouns.ts";
import { howToRaiseLimit } from "../../lib/protocol/topics/message_limit.ts";
import { sourceFiles, textsInSource } from "../support/texts_in_source.ts";
import { RestWorld, SEND } from "../gateways/http/rest_world.ts";

function sent(error: TrilogError): TrilogError {
  const { subcode, phrases } = errorAnnex(error);
  return errorFromWire(errorToWire(error), subcode, unpack(pack(phrases)));
}

const refusal = (reason) => new TrilogError("invalid_argument", sentence`Cannot do it: ${reason}`);

Deno.test("each front end writes its own words, wherever the error was made", () => {
  const nouns = refusal(
    sentence`${groupNoun("mail")} reads ${topicNoun("mail")}, as the ${THIS_GROUP} of ${
      topicNoun("other")
    } does`,
  );
  const down = new TrilogError("unavailable", sentence`Cannot use ${partitionNoun("mail/0")}: no`);
  const asQueue = (error) => queueError("queue", "mail", error, "try");
  const cases = [
    [nouns, asQueue, "Cannot do it: queue mail reads queue mail, as the queue of topic other does"],
    [down, asQueue, "Cannot try queue mail: no"],
    [retriesExhaustedError(down, false), asQueue, "Cannot try queue mail in time"],
    [
      refusal(howToRaiseLimit("mail")),
      (error) => inWordsOf({ isApplication: true }, error),
      'client.alterTopic("mail", { maxMessageBytes })',
    ],
    [
      refusal(phrase("peers_setting", "--peers")),
      (error) => inWords(error, PROGRAM_WORDING),
      "Cannot do it: the option peers",
    ],
  ];
  for (const [error, word, expected] of cases) {
    for (const { message } of [word(error), word(sent(error))]) {
      assert(message.includes(expected), message);
    }
  }
});

Deno.test("an error has only the phrases and the subcode that were sent with it", () => {
  const wire = ["invalid_argument", "Cannot use group a: they have steps, which", false, null];
  const found = (error) => [sentenceOf(error).hasPhrases, error.subcode];
  assertEquals(found(errorFromWire(wire)), [false, undefined]);
  assertEquals(found(errorFromWire(wire, "group_has_steps", [])), [false, "group_has_steps"]);
  assertEquals(found(errorFromWire(wire, null, [["this_group", "other"]])), [false, undefined]);
  assertEquals(errorAnnex(errorFromWire(wire)), { subcode: null, phrases: [] });
});

Deno.test("a phrase that a client cannot use keeps its words", () => {
  const wire = ["usage", "Cannot do it: its queue is full", false, null] as const;
  const worded = (detail) =>
    inWords(errorFromWire(wire, null, detail), { this_group: () => "line" }).message;
  const parts = (phrase) => ["Cannot do it: its ", phrase, " is full"];
  assertEquals(worded(parts(["this_group", "queue"])), "Cannot do it: its line is full");
  assert(!("later_kind" in PHRASE_FIELDS));
  const unusable = [["later_kind", "queue", "field"], ["group", "queue"], ["group"], 7, null];
  assertEquals(unusable.map(parts).map(worded), unusable.map(() => wire[1]));
});

/** The noun in a flag, in a command or in "dead-letter topic" is fixed text. */
const NOUN =
  /(?<!-|trilog |letter )\b([Gg]roup|topic) mail(?![\w.-]*[\w-])|\b(the|its|an?|ordered|debounced) group\b/;

function fixedNouns(folders: readonly string[], exempt: readonly string[]): string[] {
  return textsInSource(folders, "mail")
    .filter(({ text }) => NOUN.test(text.replace(/"[^"]*"/g, "")))
    .map(({ path, text }) => `${path}: ${text}`)
    .filter((line) => !exempt.some((start) => line.startsWith(start)));
}

Deno.test("the client and the commands for jobs name a group or a topic with a phrase", () => {
  // No queue object, command for jobs or route for jobs passes these on with the queue's own name.
  const exempt = [
    "lib/cli/job/group_client.ts: Cannot find queue or work group",
    "lib/client/consumer/",
    "lib/client/jobs/group_configuration.ts: Cannot change the retention",
    "lib/client/jobs/job_changes.ts: Group mail has not finished",
    "lib/client/logs/log_writer.ts",
    // These distinguish a queue from its group.
    "lib/client/queues/queue_deletion.ts: Cannot delete group",
    "lib/client/queues/queue_deletion.ts: its work group reads",
    "lib/client/queues/worker_groups.ts",
    "lib/client/queues/queue_setup.ts: its work group reads",
    "lib/client/rerun/bulk_rerun.ts",
    "lib/client/workers/job_processor.ts: it is a setting of the group",
  ];
  assertEquals(fixedNouns(["lib/client", "lib/cli/job", "lib/cli/schedule"], exempt), []);
});

Deno.test("the services name a group or a topic with a phrase", () => {
  const exempt = [
    // These are audit entries.
    "lib/manager/metadata/",
    // A consumer group is no queue.
    "lib/coordinator/consumer_groups/",
    "lib/coordinator/jobs/work_rules.ts: Cannot consume as",
    // These are assertions, fields of log lines, keys, and the names of stored values.
    "lib/coordinator/jobs/invariants/",
    "lib/coordinator/jobs/results/result_table.ts: results of a group",
    "lib/coordinator/jobs/table/work_table.ts: jobs of a group",
    "lib/coordinator/service/work_group_service.ts: take jobs of",
    "lib/coordinator/workflows/outbox/outbox_sender.ts",
    // This names the internal topic.
    "lib/coordinator/jobs/service/queue_messages.ts",
  ];
  const folders = ["broker", "coordinator", "manager", "partition"].map((name) => `lib/${name}`);
  assertEquals(fixedNouns(folders, exempt), []);
});

Deno.test("a service that quotes an error keeps its phrases", () => {
  // A template without the tag `sentence` keeps only the words.
  const quoted =
    /(?<!sentence)`[^`\n]*\$\{[^}]*\b(error|cause|failure|outcome|thrown)\)?\.message\}/;
  const files = sourceFiles(["lib/broker", "lib/coordinator", "lib/gateways/http", "lib/manager"])
    .filter(({ text }) => quoted.test(text));
  assertEquals(files.map(({ path }) => path), []);
});

Deno.test("the failure of an HTTP batch has the phrases of its message's refusal", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    const messages = [{ text: "x".repeat(1_100_000) }];
    const body = await world.ask(SEND, { messages });
    assertEquals(body.code, "message_too_large");
    assert(body.phrases.length > 0, body.message);
  }));

Deno.test("a broker names the partition of a failed action with a phrase", () => {
  // Only servers and operators read the errors of these.
  const isInternal = /\/(migrations|recovery)\/|compaction/;
  const plain = /`Cannot [^:`]*\$\{([\w.]+\.)?label\}: /;
  const files = sourceFiles(["lib/broker", "lib/partition"])
    .filter(({ path, text }) => !isInternal.test(path) && plain.test(text));
  assertEquals(files.map(({ path }) => path), []);
});
