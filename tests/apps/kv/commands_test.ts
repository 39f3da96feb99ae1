/** These tests check how the key-value store's responses and failures are formatted. */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import type { KvResponse } from "../../../lib/apps/kv/application.ts";
import { base64Language, type KvOutcome, language } from "../../../lib/apps/kv/client.ts";
import { formatChange } from "../../../lib/apps/kv/commands/watch.ts";
import { formatOutcome } from "../../../lib/apps/replicated_app/repl.ts";
import type { Layout } from "../../../lib/terminal/repl.ts";

const key = utf8("color");
const binary = Uint8Array.of(0xff, 0);

function entry(value: Uint8Array, expiresAtMs: number | null = null) {
  return { key, value, revision: 3, expiresAtMs };
}

function format(outcome: KvOutcome, layout: Layout, base64 = false) {
  return formatOutcome(base64 ? base64Language : language, outcome, layout);
}

/** Formats the response to a command line. */
function shown(layout: Layout, line: string, answer: KvResponse, base64: boolean) {
  const parsed = language.line(line);
  assert(parsed?.ok);
  return format({ ok: true, request: parsed.request, answer }, layout, base64);
}

const text = (line: string, answer: KvResponse, base64 = false) =>
  shown("lines", line, answer, base64);
const json = (line: string, answer: KvResponse, base64 = false) =>
  shown("json", line, answer, base64);

Deno.test("a value is printed as its own bytes, or in base64", () => {
  assertEquals(text("get color", { kind: "value", entry: entry(binary) }), binary);
  assertEquals(text("get color", { kind: "value", entry: entry(binary) }, true), "/wA=");
});

Deno.test("lists have one line per entry, whatever the keys and values contain", () => {
  const items = [
    entry(utf8("blue")),
    entry(utf8("two\nlines")),
    { ...entry(binary), key: utf8("a key") },
  ];
  const lines = ["color blue", 'color "two\\u{a}lines"', '"a key" "\\u{fffd}\\u{0}"'];
  assertEquals(text("list", { kind: "entries", items, more: false }), lines.join("\n"));
  assertEquals(text("list", { kind: "entries", items: [], more: false }), null);
});

Deno.test("JSON results use text for UTF-8 and base64 for other bytes", () => {
  assertEquals(
    json("get color", { kind: "value", entry: entry(utf8("blue"), 1_700_000_000_000) }),
    '{"ok":true,"op":"get","key":"color","value":"blue","revision":3,' +
      '"expiresAt":"2023-11-14T22:13:20.000Z"}',
  );
  assertEquals(
    json("get color", { kind: "value", entry: entry(binary) }),
    '{"ok":true,"op":"get","key":"color","valueBase64":"/wA=","revision":3}',
  );
  assertEquals(
    json("set color red", { kind: "set", revision: 4 }, true),
    '{"ok":true,"op":"set","key":"Y29sb3I=","revision":4}',
  );
  assertEquals(
    json("delete color", { kind: "deleted", existed: false }),
    '{"ok":true,"op":"delete","key":"color","existed":false}',
  );
});

Deno.test("a missing key prints nothing as text, and its code as JSON", () => {
  const failure = { op: "get", code: "no_such_key", message: "Cannot get: none" } as const;
  assertEquals(format({ ok: false, failure }, "lines"), null);
  assertEquals(
    format({ ok: false, failure }, "json"),
    '{"ok":false,"op":"get","code":"no_such_key","message":"Cannot get: none"}',
  );
});

Deno.test("a failure shows the leader and the id for a retry", () => {
  const failure = { op: "get", code: "unavailable", message: "Cannot get", leader: "h:1" } as const;
  assertEquals(
    format({ ok: false, failure }, "line"),
    "error unavailable: Cannot get; the leader is h:1",
  );
  const unknown = { op: "set", code: "outcome_unknown", message: "Hm", requestId: "t1.x" } as const;
  assertEquals(
    format({ ok: false, failure: unknown }, "line"),
    "error outcome_unknown: Hm; repeat it with --request-id t1.x, so that it takes effect only once",
  );
});

Deno.test("changes are lines of text or JSON", () => {
  const change = { revision: 7, kind: "set", key, value: utf8("light blue") } as const;
  assertEquals(formatChange(change, false, false), "7 set color light blue");
  assertEquals(
    formatChange(change, true, false),
    '{"revision":7,"type":"set","key":"color","value":"light blue"}',
  );
  const gone = { revision: 8, kind: "expire", key: binary, value: null } as const;
  assertEquals(formatChange(gone, false, true), "8 expire /wA=");
  assertEquals(
    formatChange(gone, true, false),
    '{"revision":8,"type":"expire","keyBase64":"/wA="}',
  );
});

Deno.test("a listed key that begins with a quote cannot be mistaken for another key", () => {
  const items = [{ ...entry(utf8('b" c')), key: utf8('"a') }];
  assertEquals(text("list", { kind: "entries", items, more: false }), '"\\"a" b" c');
});
