/** This module generates the reference of the error codes. */

import { type ErrorCode, errorCodes, TrilogError } from "../../lib/base/errors.ts";
import { failure } from "../../lib/gateways/http/message.ts";
import { exitStatusOf } from "../../lib/terminal/program.ts";
import { ERROR_SECTIONS, type ErrorSection } from "../../lib/base/error_descriptions.ts";
import * as md from "./markdown.ts";

const SOURCE = "lib/base/error_descriptions.ts";

const EXAMPLE = [
  "<!-- run: terminal 'trilog server' -->",
  "<!-- run: eventually trilog topic list -->",
  md.codeBlock(
    "console",
    "$ trilog topic describe orders",
    "trilog: Cannot describe topic orders: there is no such topic. ... (no_such_topic)",
    "$ curl -s http://127.0.0.1:9001/topics/orders",
    '{"status":"failure","message":"Cannot show topic orders: there is no such topic",' +
      '"code":"no_such_topic",...}',
  ),
];

export function errorsPage(sections: readonly ErrorSection[] = ERROR_SECTIONS): string {
  const codes = Object.keys(errorCodes) as ErrorCode[];
  for (const code of codes) {
    const count = sections.filter(({ errors }) => code in errors).length;
    if (count !== 1) throw md.undescribed(`the error code ${code}`, `one section of ${SOURCE}`);
  }
  const links = (codes: readonly string[]) =>
    codes.map((code) => md.linkTo(code, md.code(code))).join(", ");
  const unknown = codes.filter((code) => errorCodes[code].outcome === "unknown");
  return md.page("Error codes", `lib/base/errors.ts and ${SOURCE}`, [
    "Every failure has a message for people and a code for programs. With a running server:",
    ...EXAMPLE,
    md.paragraph(
      "Compare the code and not the message, because a code keeps its meaning in later releases.",
      "With `--json`, a command prints the error as a JSON object on standard error. The",
      "[client library](library.md#trilogerror) throws a `TrilogError`, which has the properties",
      "`code`, `retryable` and `outcomeUnknown`. [Kafka](../kafka.md) and [SQS](../sqs.md) clients",
      "get the error codes of their own protocols instead. The statuses below are the usual ones; a",
      "few [routes](http.md) and [commands](commands.md) define more specific ones.",
    ),
    md.paragraph(
      "**The codes are an open set.** A later release may add codes, so handle one that you do not",
      "know like any other failure. The TypeScript library reports a code that it does not know as",
      "`internal`, and has the type [`AnyErrorCode`](library.md#anyerrorcode) for the open set.",
    ),
    "## Did it happen, and may I retry?",
    md.bullets(
      "**Certainly failed** means that the request had no effect and never will. A command that " +
        "sends many requests, such as `trilog produce`, may have completed earlier ones.",
      `**Outcome unknown** means that the request may have taken effect, or may still do so. ` +
        `Only these codes say that: ${links(unknown)}.`,
      "**Retryable** means that the cause is usually temporary, so that the same request can " +
        "succeed later. The commands and the client library retry by themselves until their " +
        "timeout, and those retries never take effect twice, except with `--acks leader`. A single error can differ from the " +
        "default of its code, so read its `retryable` property if you have it.",
      "**If you retry an unknown outcome yourself**, make the retry recognisable. Use the same " +
        "job `id`, the same `request_id` in the HTTP API, the same `requestId` in the key-value " +
        "store, or the same `--request-id` at an ATM.",
    ),
    md.table(
      ["subject", "codes"],
      sections.map(({ title, errors }) => [md.linkTo(title), links(Object.keys(errors).sort())]),
    ),
    ...sections.flatMap(sectionBlocks),
  ]);
}

function sectionBlocks({ title, introduction, isLocal, errors }: ErrorSection): string[] {
  const blocks = (Object.keys(errors).sort() as ErrorCode[]).flatMap((code) => {
    const [meaning, remedy] = errors[code]!
      .map((text) => md.described(text, `the error code ${code}`, SOURCE));
    const error = new TrilogError(code, "");
    const facts = [
      error.outcomeUnknown ? "Outcome unknown" : "Certainly failed",
      error.retryable ? "retryable" : "not retryable",
      ...isLocal ? [] : [`HTTP status ${failure(error).status}`],
      `exit status ${exitStatusOf(error)}`,
    ];
    return [
      `### ${code}`,
      `_${facts.join(" · ")}_`,
      md.paragraph(meaning),
      md.paragraph("**What to do:**", remedy),
    ];
  });
  return [`## ${title}`, ...introduction ? [md.paragraph(introduction)] : [], ...blocks];
}
