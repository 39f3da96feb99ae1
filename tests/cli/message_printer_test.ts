/** These tests check the output formats and templates of `trilog consume`. */

import { assertEquals } from "@std/assert";
import { MessagePrinter } from "../../lib/cli/consume/message_printer.ts";
import { parseTemplate, type Render } from "../../lib/cli/consume/message_template.ts";
import { displayText, utf8 } from "../../lib/base/encoding/bytes.ts";
import type { BatchRecord } from "../../lib/protocol/batch/batch_reader.ts";
import { Progress } from "../../lib/terminal/progress.ts";
import { OPEN_LINE } from "../../lib/client/producer/lines.ts";
import { throwsWith } from "../support/refusals.ts";
import { FakeTerminal } from "../terminal/fake_terminal.ts";
import { VirtualClock } from "../support/virtual_time.ts";

const ERASE = "\r\x1b[K";
const SUMMARY = "messages consumed";

function recordOf(value: string | Uint8Array | null, more: Partial<BatchRecord> = {}): BatchRecord {
  const bytes = typeof value === "string" ? utf8(value) : value;
  return {
    offset: 7,
    timestampMs: 1_700_000_000_000,
    key: null,
    value: bytes,
    headers: [],
    compression: "none",
    ...more,
  };
}

function printerOn(terminal: FakeTerminal, form: "value" | "metadata" | "json" | Render) {
  const clock = new VirtualClock();
  const progress = new Progress({ terminal, clock, verb: "consumed", silent: form === "json" });
  const printer = new MessagePrinter({ terminal, topic: "t", form, max: Infinity, progress });
  const finish = () => progress.during(() => printer.finish());
  return { printer, clock, finish };
}

/** Returns the lines that a terminal would show, without the erased ones. */
function shown(text: string): string[] {
  return text.split("\n").map((line) =>
    line.slice(line.lastIndexOf(ERASE) + 1).replace("\x1b[K", "")
  );
}

Deno.test("on a terminal, messages and the progress line alternate on separate lines", async () => {
  const terminal = new FakeTerminal({ isTerminal: true });
  const { printer, clock, finish } = printerOn(terminal, "value");
  await printer.print(0, [recordOf("first")]);
  await clock.run(250);
  assertEquals(shown(terminal.screen)[1].startsWith("1 message consumed"), true);
  await printer.print(0, [recordOf("second")]);
  await clock.run(250);
  await finish();
  const lines = shown(terminal.screen);
  assertEquals(lines.slice(0, 2), ["first", "second"]);
  assertEquals([lines.length, lines[2].startsWith(`2 ${SUMMARY}`), lines[3]], [4, true, ""]);
});

Deno.test("the progress line is not drawn after a message without a trailing newline", async () => {
  const terminal = new FakeTerminal({ isTerminal: true });
  const { printer, clock, finish } = printerOn(terminal, "value");
  await printer.print(0, [recordOf("open", { headers: [OPEN_LINE] })]);
  await clock.run(1_000);
  assertEquals(terminal.screen, "open");
  await finish();
  assertEquals(shown(terminal.screen)[0], "open");
  assertEquals(shown(terminal.screen)[1].startsWith("1 message consumed"), true);
});

Deno.test("the summary follows all messages, though output is buffered", async () => {
  class SlowTerminal extends FakeTerminal {
    private held: Uint8Array[] = [];
    override write(bytes: Uint8Array): void {
      this.held.push(bytes);
    }
    override async flush(): Promise<void> {
      await Promise.resolve();
      for (const bytes of this.held.splice(0)) void super.write(bytes);
    }
  }
  const terminal = new SlowTerminal();
  const { printer, finish } = printerOn(terminal, "value");
  await printer.print(0, [recordOf("a"), recordOf("b")]);
  await finish();
  assertEquals(terminal.screen.split("\n").slice(0, 2), ["a", "b"]);
  assertEquals(terminal.screen.split("\n")[2].startsWith(`2 ${SUMMARY}`), true);
});

Deno.test("the summary lists the compression codecs of the batches", async () => {
  const terminal = new FakeTerminal();
  const { printer, finish } = printerOn(terminal, "metadata");
  const compressions = ["none", "gzip", "snappy", "gzip"] as const;
  await printer.print(0, compressions.map((compression) => recordOf("a", { compression })));
  await finish();
  assertEquals(terminal.screen.trimEnd().endsWith("/s, compressed with gzip and snappy"), true);
});

Deno.test("JSON shows UTF-8 as text, and other bytes as base64 with an encoding field", async () => {
  const terminal = new FakeTerminal();
  const { printer } = printerOn(terminal, "json");
  const strange = Uint8Array.of(0xff, 0xfe, 0);
  const header = { key: "trace", value: utf8("x") };
  await printer.print(3, [
    recordOf("grün"),
    recordOf(null, { key: utf8("k") }),
    recordOf("text", { headers: [header, { key: "none", value: null }, OPEN_LINE] }),
    recordOf(strange, { key: utf8("k"), headers: [header] }),
    recordOf("text", { key: strange }),
    recordOf("packed", { compression: "lz4" }),
    recordOf("far", { timestampMs: Number.MAX_SAFE_INTEGER }),
  ]);
  const base = { partition: 3, offset: 7, time: "2023-11-14T22:13:20.000Z", key: null };
  assertEquals(terminal.stdout.trim().split("\n").map((line) => JSON.parse(line)), [
    { ...base, value: "grün" },
    { ...base, key: "k", value: null },
    {
      ...base,
      value: "text",
      headers: [{ key: "trace", value: "x" }, { key: "none", value: null }],
    },
    {
      ...base,
      key: "aw==",
      value: "//4A",
      headers: [{ key: "trace", value: "eA==" }],
      encoding: "base64",
    },
    { ...base, key: "//4A", value: "dGV4dA==", encoding: "base64" },
    { ...base, value: "packed", compression: "lz4" },
    { ...base, time: String(Number.MAX_SAFE_INTEGER), value: "far" },
  ]);
});

Deno.test("a template has kcat's fields and escapes", () => {
  const headers = [{ key: "a", value: utf8("1") }, { key: "b", value: null }, OPEN_LINE];
  const full = recordOf("value", { key: utf8("key"), headers });
  const render = (template: string, record = full) =>
    displayText(parseTemplate(template)("t", 2, record));
  assertEquals(render("%t/%p %o %T %k(%K) %s(%S)\\n"), "t/2 7 1700000000000 key(3) value(5)\n");
  assertEquals(render("%h"), "a=1,b=NULL");
  assertEquals(render("%c", recordOf("", { compression: "snappy" })), "snappy");
  assertEquals(render("100%% \\t\\r\\\\\\x41é"), "100% \t\r\\Aé");
  assertEquals(render("[%k %K %s %S %h]", recordOf(null)), "[ -1  -1 ]");
  assertEquals([...parseTemplate("%R")("t", 0, full)], [0, 0, 0, 5]);
  assertEquals([...parseTemplate("%R")("t", 0, recordOf(null))], [255, 255, 255, 255]);
  assertEquals(render(""), "");
});

Deno.test("an invalid template is refused with the invalid part", () => {
  const states = { "%q": "%q", "a%": "percent", "a\\": "backslash", "\\q": "\\q" };
  for (const [template, state] of Object.entries(states)) {
    throwsWith("usage", () => parseTemplate(template), state);
  }
});

async function printed(isTerminal: boolean, form, record: BatchRecord) {
  const terminal = new FakeTerminal({ isTerminal });
  await printerOn(terminal, form).printer.print(0, [record]);
  return terminal.stdout;
}

Deno.test("every format escapes control characters for a terminal, and for nothing else", async () => {
  const text = "a\u202eb\u009bc\x1b\rd";
  const record = recordOf(text, { key: utf8(text), headers: [{ key: text, value: utf8(text) }] });
  for (const form of ["value", "metadata", "json", parseTemplate("%k %s %h %R\\n")]) {
    assertEquals((await printed(true, form, record)).match(/(?![\n\t])\p{C}/gu), null);
    assertEquals((await printed(false, form, record)).includes("a\u202eb\u009bc"), true);
  }
  assertEquals(JSON.parse(await printed(true, "json", record)).value, text);
});

Deno.test("a terminal keeps tabs, line endings and the colors of a template", async () => {
  assertEquals(await printed(true, "value", recordOf("é\tb\nc\r")), "é\tb\nc\r\n");
  const colored = await printed(true, parseTemplate("\\x1b[1m%S %s"), recordOf("\x1b"));
  assertEquals(colored, "\x1b[1m1 \\u{1b}");
});
