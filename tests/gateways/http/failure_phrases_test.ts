/** The body of a failure says where its message names a group or a topic. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { sentence, type Text } from "../../../lib/base/text/sentence.ts";
import { failure } from "../../../lib/gateways/http/message.ts";
import { groupNoun, partitionNoun, THIS_GROUP, topicNoun } from "../../../lib/protocol/nouns.ts";

function phrasesOf(message: Text): unknown {
  return JSON.parse(failure(new TrilogError("usage", message)).body as string).phrases;
}

Deno.test("a failure lists its nouns, by code points", () => {
  assertEquals(
    phrasesOf(sentence`Cannot use 😀 in ${groupNoun("a", "crew")}: the ${THIS_GROUP} is full`),
    [
      { kind: "group", start: 16, text: "crew a", name: "a" },
      { kind: "this_group", start: 28, text: "group" },
    ],
  );
});

Deno.test("an action on a partition is one phrase, unless it is quoted as a reason", () => {
  const action = sentence`Cannot move ${groupNoun("a")} to ${partitionNoun("b/0")}`;
  assertEquals(phrasesOf(sentence`${action}: ${topicNoun("b")} is gone`), [
    { kind: "partition_action", start: 0, text: "Cannot move group a to b/0" },
    { kind: "topic", start: 28, text: "topic b", name: "b" },
  ]);
  const quoted = sentence`Cannot go: Cannot use ${partitionNoun("b/0")}: it is down`;
  assertEquals(phrasesOf(quoted), undefined);
});
