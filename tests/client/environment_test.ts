/** These tests check which options a client takes from the environment. */

import { assert, assertEquals, assertFalse, assertThrows } from "@std/assert";
import { Buffer } from "node:buffer";
import { join } from "@std/path";
import { TrilogError } from "../../lib/base/errors.ts";
import { withEnvironment, withStoreEnvironment } from "../../lib/client/system_options.ts";
import { temporaryDirectory } from "../support/surroundings.ts";

const folder = temporaryDirectory();
const NAMES = ["BOOTSTRAP", "TOKEN_FILE", "TLS_CA", "USER", "PASSWORD_FILE"];

function file(name: string, text: string): string {
  Deno.writeTextFileSync(join(folder, name), text);
  return join(folder, name);
}

function optionsWith(variables: Record<string, string>, options = {}, read = withEnvironment) {
  const set = (name: string, value?: string) =>
    value === undefined ? Deno.env.delete(`TRILOG_${name}`) : Deno.env.set(`TRILOG_${name}`, value);
  const before = NAMES.map((name) => Deno.env.get(`TRILOG_${name}`));
  try {
    for (const name of NAMES) set(name, variables[name]);
    return read(options);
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

Deno.test("an option overrides only its own variable, and an empty one means none", () => {
  const variables = { ...SECURE, PASSWORD_FILE: file("password", "word") };
  const inherited = { bootstrap: ["a:1", "s2=b:2"], tlsCa: "the CA", token: "secret" };
  for (const bootstrap of [{}, { bootstrap: ["c:3"] }, { bootstrap: undefined }]) {
    for (const tlsCa of [{}, { tlsCa: "own" }, { tlsCa: "" }]) {
      for (const token of [{}, { token: "own" }, { token: "" }]) {
        const given = { ...bootstrap, ...tlsCa, ...token };
        assertEquals(optionsWith(variables, given), { ...inherited, ...given });
        const { bootstrap: _, ...access } = { ...inherited, ...given };
        const ofStore = optionsWith(variables, { ...tlsCa, ...token }, withStoreEnvironment);
        assertEquals(ofStore, access);
      }
    }
  }
  const { user, password } = optionsWith(variables, { bootstrap: ["c:3"], user: "ann" });
  assertEquals([user, password], ["ann", "word"]);
  assertEquals(optionsWith({ USER: "ann" }, { token: "" }).user, undefined);
});

Deno.test("commands, servers and misspelt options get nothing from the environment", () => {
  const bootstrap = ["c:3"];
  for (const own of [{ bootstrap, sockets: {} }, { bootstrap, caller: {} }, { servers: ["c:3"] }]) {
    assertEquals(optionsWith(SECURE, own), own);
  }
});

Deno.test("a file in UTF-16 gives the same options, and an option in UTF-16 is named", () => {
  const utf16 = (name: string, text: string) => {
    Deno.writeFileSync(join(folder, name), Buffer.from(text, "utf16le"));
    return join(folder, name);
  };
  const path = utf16("wide", "\uFEFFsecret\r\n");
  const { token, tlsCa } = optionsWith({ TOKEN_FILE: path, TLS_CA: path });
  assertEquals([token, tlsCa], ["secret", "secret\r\n"]);
  assertEquals(optionsWith({ USER: "ann", PASSWORD_FILE: path }).password, "secret");
  assertThrows(() => optionsWith({ TOKEN_FILE: utf16("bare", "secret") }), TrilogError, "UTF-8");
  for (const name of ["token", "password", "tlsCa"]) {
    const given = { [name]: Deno.readTextFileSync(path) };
    assertThrows(() => optionsWith({}, given), TrilogError, `${name}: it contains NUL`);
  }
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
