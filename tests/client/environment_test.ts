/** These tests check which options a client takes from the environment. */

import { assert, assertEquals, assertFalse, assertThrows } from "@std/assert";
import { join } from "@std/path";
import { TrilogError } from "../../lib/base/errors.ts";
import { withEnvironment } from "../../lib/client/system_options.ts";
import { temporaryDirectory } from "../support/surroundings.ts";

const folder = temporaryDirectory();
const NAMES = ["BOOTSTRAP", "TOKEN_FILE", "TLS_CA", "USER", "PASSWORD_FILE"];

function file(name: string, text: string): string {
  Deno.writeTextFileSync(join(folder, name), text);
  return join(folder, name);
}

function optionsWith(variables: Record<string, string>, options = {}) {
  const set = (name: string, value?: string) =>
    value === undefined ? Deno.env.delete(`TRILOG_${name}`) : Deno.env.set(`TRILOG_${name}`, value);
  const before = NAMES.map((name) => Deno.env.get(`TRILOG_${name}`));
  try {
    for (const name of NAMES) set(name, variables[name]);
    return withEnvironment(options);
  } finally {
    NAMES.forEach((name, at) => set(name, before[at]));
  }
}

const SECURE = {
  BOOTSTRAP: "a:1, s2=b:2",
  TOKEN_FILE: file("token", "\uFEFFsecret\r\n"),
  TLS_CA: file("ca.pem", "the CA"),
};

Deno.test("a client without bootstrap takes its addresses, CA and login from the environment", () => {
  assertEquals(optionsWith({}).bootstrap[0], "127.0.0.1:9001");
  const common = { bootstrap: ["a:1", "s2=b:2"], tlsCa: "the CA" };
  assertEquals(optionsWith(SECURE, { name: "shop" }), { ...common, name: "shop", token: "secret" });
  const login = { ...SECURE, USER: "ann", PASSWORD_FILE: file("password", "\r\nword\r\n# note\n") };
  assertEquals(optionsWith(login), { ...common, user: "ann", password: "word" });
  assertEquals(optionsWith(login, { token: "own" }), { ...common, token: "own" });
  assert(optionsWith({ TLS_CA: "system" }).sockets !== undefined);
});

Deno.test("a client with bootstrap ignores the environment, even if the option is undefined", () => {
  for (const bootstrap of [["c:3"], undefined]) {
    assertEquals(optionsWith(SECURE, { bootstrap }), { bootstrap });
  }
  assertEquals(optionsWith(SECURE, { servers: ["c:3"] }), { servers: ["c:3"] });
});

Deno.test("a variable that cannot be used is named, but its value is not shown", () => {
  const error = assertThrows(
    () => optionsWith({ TOKEN_FILE: "s3cret" }),
    TrilogError,
    "TOKEN_FILE",
  );
  assertFalse(Deno.inspect(error).includes("s3cret"));
  assertThrows(() => optionsWith({ TOKEN_FILE: file("empty", "\n") }), TrilogError, "is empty");
  assertThrows(() => optionsWith({ USER: "ann" }), TrilogError, "TRILOG_PASSWORD_FILE");
  for (const BOOTSTRAP of ["https://ann:s3cret@a:1", "a:1,s3cret"]) {
    const refusal = assertThrows(() => optionsWith({ BOOTSTRAP }), TrilogError, "TRILOG_BOOTSTRAP");
    assertFalse(Deno.inspect(refusal).includes("s3cret"));
  }
});
