/**
 * Each front end must write the sentences of release 0.9.0, whether an error is made in its own
 * process, arrives with its phrases, or arrives as text alone.
 */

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
import { missingTopicReason } from "../../lib/client/connection/missing_topics.ts";
import { UNSCANNED_REASON } from "../../lib/client/jobs/key_selection.ts";
import { staleRetryWarning } from "../../lib/client/jobs/superseded.ts";
import { queueError } from "../../lib/client/queues/queue_errors.ts";
import { HOW_TO_SUPPORT_LEVEL } from "../../lib/consensus/node/level_service.ts";
import { unsentLettersError } from "../../lib/protocol/jobs/dead_letters.ts";
import { retentionConflict } from "../../lib/protocol/jobs/delays.ts";
import { queueWording } from "../../lib/protocol/jobs/queue_terms.ts";
import { noSuchSchedule } from "../../lib/protocol/jobs/schedules.ts";
import { noSuchWorkGroup } from "../../lib/protocol/jobs/work.ts";
import { groupNoun, partitionNoun, THIS_GROUP, topicNoun } from "../../lib/protocol/nouns.ts";
import { howToRaiseLimit } from "../../lib/protocol/topics/message_limit.ts";
import { textsInSource } from "../support/texts_in_source.ts";
import * as released from "./released_wording.ts";

const SERVERS = ["partition", "manager", "coordinator", "broker", "protocol", "consensus"];

/** Each front end, as it is today and as it was released. */
const FRONT_ENDS = {
  program: [(error) => inWords(error, PROGRAM_WORDING), released.inProgramTerms],
  application: [(error) => inWordsOf({ isApplication: true }, error), released.inApplicationTerms],
  ...Object.fromEntries(["queue", "subscription", "event"].flatMap((kind) => [
    [`${kind} object`, [
      (error) => queueError(kind, "mail", error, "try"),
      (text) => released.inTermsOfQueueObject(kind, "mail", text, "try"),
    ]],
    [`command or route about a ${kind}`, [
      (error) => inWords(error, queueWording(kind, "mail")),
      (text) => released.inQueueTerms(kind, "mail", text),
    ]],
  ])),
};

function differences(errors: readonly TrilogError[]): string[] {
  return errors.flatMap((error) =>
    Object.entries(FRONT_ENDS).flatMap(([name, [today, before]]) => {
      const [actual, expected] = [today(error).message, before(error.message)];
      return actual === expected ? [] : [`${name} says "${actual}" instead of "${expected}"`];
    })
  );
}

const refusal = (reason) => new TrilogError("invalid_argument", sentence`Cannot do it: ${reason}`);
const asText = (error) => errorFromWire(errorToWire(error));

function withAnnex(error: TrilogError): TrilogError {
  const { subcode, phrases } = errorAnnex(error);
  return errorFromWire(errorToWire(error), subcode, unpack(pack(phrases)));
}

function errorsAbout(name: string): TrilogError[] {
  const letters = { group: name, deadLetterTopic: name, count: 2, state: "refused", reason: null };
  return [
    noSuchWorkGroup(name),
    noSuchSchedule("delete", name, "nightly"),
    unsentLettersError("delete it", letters, 1_000),
    new TrilogError("unavailable", sentence`Cannot use ${partitionNoun(`${name}/0`)}: it is down`),
    ...[
      missingTopicReason(name),
      howToRaiseLimit(name),
      retentionConflict({ name, settings: { retentionMs: 1_000 } }, 2_000),
      staleRetryWarning(name),
      UNSCANNED_REASON,
      HOW_TO_SUPPORT_LEVEL,
      sentence`${groupNoun(name, "work group")} reads ${topicNoun(name)} as its ${THIS_GROUP} does`,
    ].map(refusal),
  ];
}

Deno.test("an error is worded as in 0.9.0, wherever it was made", () => {
  const errors = ["mail", "other", "-dashed"].flatMap(errorsAbout).flatMap((error) => [
    error,
    retriesExhaustedError(error, true),
    retriesExhaustedError(error, false),
  ]);
  assertEquals(differences([...errors, ...errors.map(withAnnex), ...errors.map(asText)]), []);
});

Deno.test("every text in the source of the servers is worded as in 0.9.0", () => {
  const texts = textsInSource(SERVERS.map((folder) => `lib/${folder}`), "mail");
  const errors = texts.filter(({ text }) => /\b([Gg]roup|topic)\b/.test(text))
    .map(({ text }) => refusal(text));
  assert(errors.length > 100, `only ${errors.length} texts were found`);
  assertEquals(differences([...errors.map(asText), ...errors.map(withAnnex)]), []);
});

Deno.test("a client searches only the text of an error that arrives without an annex", () => {
  const wire = ["invalid_argument", "Cannot use group a: they have steps, which", false, null];
  const found = (error) => [sentenceOf(error).hasPhrases, error.subcode];
  assertEquals(found(errorFromWire(wire)), [true, "group_has_steps"]);
  assertEquals(found(errorFromWire(wire, null, [])), [false, undefined]);
  assertEquals(found(errorFromWire(wire, null, [["this_group", "other"]])), [false, undefined]);
});

Deno.test("the advice that a member of 0.9.0 sends is worded as it was", () => {
  const reasons = [
    "it speaks another protocol (TLS needs --tls-ca)",
    "it does not use TLS (remove --tls-ca)",
    "waiting for b at b:1 (it does not use TLS (remove --tls-ca))",
    "b lists this node in its --peers, but this node's --peers does not list b",
    "--peers must name the same nodes everywhere: this node lists a,b, but b lists a,b,c",
    "b:1 also has the name a; give one of them a different --id",
    "no member has that name; add b=[::1]:7 first",
    "a member at b:1 has that name; replace b with b=b.example:2 if that member is dead",
  ];
  assertEquals(differences(reasons.map(refusal).map(asText)), []);
});

Deno.test("the advice that stays in a node's process is worded as in 0.9.0", () => {
  const tooHigh = "Cannot start node a with --max-level 8: its data directory is already at " +
    "feature level 9. Start it without that flag";
  const reasons = [
    phrase("tls_unconfigured", "there is no --tls-cert"),
    sentence`which ${phrase("tls_setting", "--tls-cert")} requires`,
    sentence`${phrase("use_stored_name", "Start it with --id b", { name: "b" })}, or use another`,
    phrase("stored_level_too_high", tooHigh, { name: "a", level: "9" }),
    phrase("add_member_again", "it may also have to be added again"),
    sentence`raise it${phrase("flag_of_option", " (--session-timeout)")}`,
  ];
  assertEquals(differences(reasons.map(refusal)), []);
});

/** No queue object, command for jobs or route for jobs passes these on with the queue's own name. */
const FIXED_NOUNS = [
  "lib/cli/job/group_client.ts: Cannot find queue or work group",
  "lib/client/consumer/",
  "lib/client/jobs/group_configuration.ts: Cannot change the retention",
  "lib/client/jobs/job_changes.ts: Group mail has not finished",
  "lib/client/logs/log_writer.ts",
  "lib/client/queues/queue_setup.ts: its work group reads",
  "lib/client/rerun/bulk_rerun.ts",
  "lib/client/workers/job_processor.ts: it is a setting of the group",
];

Deno.test("the client and the commands for jobs name a group or a topic with a phrase", () => {
  const fixed = textsInSource(["lib/client", "lib/cli/job", "lib/cli/schedule"], "mail")
    .filter(({ text }) => released.inQueueTerms("queue", "mail", text) !== text)
    .map(({ path, text }) => `${path}: ${text}`);
  assertEquals(fixed.filter((line) => !FIXED_NOUNS.some((start) => line.startsWith(start))), []);
});

/** These are no refusals of a service, or no front end has other words for them. */
const FIXED_IN_SERVICES = [
  // The texts of state machines are frozen.
  "lib/manager/metadata/",
  "lib/partition/offsets/committed_offsets.ts",
  "lib/coordinator/jobs/work_rules.ts",
  "lib/coordinator/jobs/results/result_table.ts: results of a group",
  "lib/coordinator/jobs/table/work_table.ts: jobs of a group",
  // A consumer group is no queue.
  "lib/coordinator/consumer_groups/",
  // These are assertions, fields of log lines, and keys.
  "lib/coordinator/jobs/invariants/",
  "lib/coordinator/service/work_group_service.ts: take jobs of",
  "lib/coordinator/workflows/outbox/outbox_sender.ts",
  // These name the internal topic.
  "lib/coordinator/jobs/service/queue_messages.ts",
  "lib/manager/cluster_level.ts",
];

Deno.test("the services name a group or a topic with a phrase", () => {
  const folders = ["broker", "coordinator", "manager", "partition"].map((name) => `lib/${name}`);
  const fixed = textsInSource(folders, "mail")
    .filter(({ text }) => released.inQueueTerms("queue", "mail", text) !== text)
    .map(({ path, text }) => `${path}: ${text}`);
  assertEquals(fixed.filter((line) => !FIXED_IN_SERVICES.some((one) => line.startsWith(one))), []);
});

Deno.test("a server sends the subcode that released clients would derive from the text", () => {
  const message = missingTopicReason("trilog.internal.groups");
  const given = new TrilogError("no_such_topic", message, { subcode: "no_coordinator_topic" });
  for (const error of [given, new TrilogError("no_such_topic", message)]) {
    assertEquals(errorAnnex(error).subcode, "no_coordinator_topic");
    assertEquals(differences([withAnnex(error)]), []);
  }
  const plain = new TrilogError("usage", "Cannot do it: it is odd");
  assertEquals(errorAnnex(plain), { subcode: null, phrases: [] });
});

Deno.test("phrases that a server sends need no pattern, and unknown ones keep their words", () => {
  const wire = ["usage", "Cannot do it: its queue is full", false, null] as const;
  const worded = (detail) =>
    inWords(errorFromWire(wire, null, detail), { this_group: () => "line" }).message;
  const parts = (phrase) => ["Cannot do it: its ", phrase, " is full"];
  assertEquals(worded(parts(["this_group", "queue"])), "Cannot do it: its line is full");
  assert(!("later_kind" in PHRASE_FIELDS));
  const unusable = [["later_kind", "queue", "field"], ["group", "queue"], ["group"], 7, null];
  assertEquals(unusable.map(parts).map(worded), unusable.map(() => wire[1]));
});
