/** These tests check the parsing of ATM command lines. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { LINE_CHARACTERS, type Request } from "../../../lib/apps/bank/application.ts";
import { language } from "../../../lib/apps/bank/client.ts";
import type { CommonRequest } from "../../../lib/apps/replicated_app/common.ts";

function requestOf(line: string): Request | CommonRequest {
  const parsed = language.line(line);
  assert(parsed !== null && parsed.ok, `${line} is a command`);
  return parsed.request;
}

function failureOf(line: string) {
  const parsed = language.line(line);
  assert(parsed !== null && !parsed.ok, `${line} is refused`);
  return parsed.failure;
}

Deno.test("every command is parsed", () => {
  const changes = {
    "deposit alice 100": { op: "deposit", account: "alice", cents: 10_000 },
    "withdraw alice 0.5": { op: "withdraw", account: "alice", cents: 50 },
    "transfer a b 1.25": { op: "transfer", from: "a", to: "b", cents: 125 },
  } as const;
  for (const [line, request] of Object.entries(changes)) {
    assertEquals(requestOf(line), { ...request, requestId: null });
  }
  assertEquals(requestOf("balance alice"), { op: "balance", account: "alice" });
  assertEquals(requestOf("history alice"), { op: "history", account: "alice" });
  for (const op of ["accounts", "members", "status", "explain", "help", "quit"] as const) {
    assertEquals(requestOf(op), { op });
  }
});

Deno.test("spaces, tabs, quotes and a trailing carriage return separate words", () => {
  const plain = requestOf("deposit alice 100");
  const lines = [
    "  deposit   alice  100  ",
    "\tdeposit\talice\t100",
    "deposit alice 100\r",
    "deposit alice 100 \r",
    `deposit "alice" '100'`,
    `"deposit" alice "100"`,
  ];
  for (const line of lines) assertEquals(requestOf(line), plain);
  for (const blank of ["", " ", "\t", "\r", "  \r"]) assertEquals(language.line(blank), null);
});

Deno.test("a request id may appear at any position and in either syntax", () => {
  const request = { op: "deposit", account: "alice", cents: 100, requestId: "abc" } as const;
  const lines = [
    "deposit alice 1 --request-id abc",
    "deposit alice 1 --request-id=abc",
    "deposit --request-id abc alice 1",
    "deposit alice --request-id 'abc' 1",
  ];
  for (const line of lines) assertEquals(requestOf(line), request);
  assertEquals(language.words(["transfer", "a", "b", "1", "--request-id", "t1.x"]), {
    ok: true,
    request: { op: "transfer", from: "a", to: "b", cents: 100, requestId: "t1.x" },
  });
});

Deno.test("request ids that are missing, malformed, repeated or not allowed are refused", () => {
  const lines = [
    "deposit alice 1 --request-id",
    "deposit alice 1 --request-id=",
    "deposit alice 1 --request-id 'a b'",
    "deposit alice 1 --request-id a --request-id b",
    "balance alice --request-id a",
    "accounts --request-id a",
  ];
  for (const line of lines) {
    const { code, message } = failureOf(line);
    assertEquals(code, "unknown_command");
    assertStringIncludes(message, "--request-id");
  }
});

Deno.test("a quoted word is never a flag: a name may look like one", () => {
  assertEquals(requestOf(`balance "--request-id"`), { op: "balance", account: "--request-id" });
});

Deno.test("an unknown command is refused with a suggestion or the list of commands", () => {
  const { op, code, message } = failureOf("depsit alice 1");
  assertEquals([op, code], ["depsit", "unknown_command"]);
  assertStringIncludes(message, "there is no such command; did you mean deposit?");
  assertStringIncludes(failureOf("xyzzy").message, "expected deposit, withdraw, balance");
  const lines = ["__proto__", "constructor", "''", "-- deposit a 1", "/x"];
  for (const line of lines) assertEquals(failureOf(line).code, "unknown_command");
  assertEquals(failureOf("balance 'alice").message, "Cannot run a command: a quote is not closed");
  assertEquals(failureOf("x".repeat(LINE_CHARACTERS + 1)).code, "unknown_command");
  assertEquals(language.words([]).ok, false);
});

Deno.test("too few or too many arguments are refused with the usage line", () => {
  const tooFew = ["deposit", "deposit alice", "transfer a b", "transfer a 1", "balance"];
  const deposits = ["deposit alice 1 2", "deposit alice 1 000", "deposit al ice 1"];
  for (const line of [...tooFew, ...deposits, "balance a b", "accounts all", "quit now"]) {
    const { op, code, message } = failureOf(line);
    assertEquals(code, "unknown_command");
    assertStringIncludes(message, `Cannot run ${op}: usage: ${op}`);
  }
});

const BAD_NAMES = [
  "''",
  ".",
  "..",
  "../x",
  "a/b",
  "'a b'",
  "al\u0007ice",
  "al\u001b[31mice",
  "alice\0",
  "al\rice",
  "al\nice",
  "al\u0085ice",
  "'al\u00a0ice'",
  "\u202ealice",
  "\u0430lice",
  "al\ufffdice",
  "a".repeat(250),
  "$alice",
  "a*",
];

for (const name of BAD_NAMES) {
  Deno.test(`the account name ${JSON.stringify(name.slice(0, 20))} is refused, with invisible characters escaped`, () => {
    const ofOne = [`deposit ${name} 1`, `withdraw ${name} 1`, `balance ${name}`, `history ${name}`];
    for (const line of [...ofOne, `transfer ${name} bob 1`, `transfer bob ${name} 1`]) {
      const { code, message } = failureOf(line);
      assertEquals(code, "invalid_account");
      assert(!/[\p{C}\p{Zl}\p{Zp}\u00a0]/u.test(message), message);
    }
  });
}

Deno.test("comments and empty lines are ignored, and any whitespace separates words", () => {
  for (const line of ["# prices", "  # deposit alice 5", "", " \u00a0\t\r"]) {
    assertEquals(language.line(line), null, line);
  }
  const amount = requestOf("deposit alice 5.00");
  assertEquals(requestOf("\u00a0deposit\u00a0alice\u202f5.00"), amount);
  assertEquals(failureOf("deposit alice #5").code, "invalid_amount");
});

Deno.test("letters of any language are shown as they are", () => {
  assertStringIncludes(failureOf("balance Zo\u00eb").message, '"Zo\u00eb"');
  assertStringIncludes(failureOf("deposit zoe 5\u20ac").message, '"5\u20ac"');
});

Deno.test("a control character in a name is shown as its code point", () => {
  assertStringIncludes(failureOf("balance al\u001bice").message, '"al\\u{1b}ice"');
});

Deno.test("names may use every allowed character", () => {
  for (const account of ["a", "A-b_c.9", "-", "-5", "...", "1", "a".repeat(249)]) {
    assertEquals(requestOf(`balance ${account}`), { op: "balance", account });
  }
});

Deno.test("bad amounts are refused in every command that takes one", () => {
  for (const amount of ["-5", "+5", "1.234", "1e3", "NaN", "99999999999999999999", "''", "0"]) {
    for (const line of [`deposit a ${amount}`, `withdraw a ${amount}`, `transfer a b ${amount}`]) {
      assertEquals(failureOf(line).code, "invalid_amount");
    }
  }
});

Deno.test("a transfer to the same account is refused", () => {
  assertEquals(failureOf("transfer alice alice 1").code, "same_account");
});

Deno.test("the first word is completed, later ones are not", () => {
  assertEquals(language.completionsOf("h"), ["history", "heal", "help"]);
  assertEquals(language.completionsOf("  de"), ["deposit"]);
  assertEquals(language.completionsOf("").length, 14);
  assertEquals(language.completionsOf("deposit a"), []);
  assertEquals(language.completionsOf("x"), []);
});

Deno.test("a command may have any letter case, and an account keeps its own", () => {
  assertEquals(language.line("DEPOSIT Alice 1"), language.line("deposit Alice 1"));
  assertStringIncludes(JSON.stringify(language.line("Balance Alice")), '"Alice"');
  assertStringIncludes(failureOf("DEPSIT alice 1").message, "did you mean deposit?");
});
