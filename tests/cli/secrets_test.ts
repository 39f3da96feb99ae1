/** These tests check how tokens, passwords and the local secret are read, created and protected. */

import { assertEquals, assertThrows } from "@std/assert";
import { join } from "@std/path";
import {
  clientCredential,
  readSecret,
  refuseForeignDirectory,
  secretLine,
  serverSecret,
} from "../../lib/cli/credentials/secrets.ts";
import { descriptorBudget } from "../../lib/cli/server/deno_server_setup.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { clientToken } from "../../lib/consensus/net/handshake/keys.ts";
import { defineCommand } from "../../lib/terminal/command.ts";
import { securityFlags } from "../../lib/terminal/common_flags.ts";
import { parseCommand } from "../../lib/terminal/parse.ts";
import { stubEnv, stubMethods, temporaryDirectory } from "../support/surroundings.ts";
import { assertPrivate } from "../support/private_files.ts";
import { skipIf, skipOnWindows } from "../../tools/harness/skipping.ts";

/** Declares a test that runs with its own state directory, and receives that directory's path. */
function test(name: string, run: (directory: string) => void, ignore = false): void {
  Deno.test(name, { ignore }, () => {
    const directory = temporaryDirectory();
    using _ = stubEnv("XDG_STATE_HOME", directory);
    run(directory);
  });
}

/** tests/platforms checks the access control lists of Windows. */
function testModes(name: string, run: (directory: string) => void): void {
  test(name, run, skipOnWindows("the modes of files"));
}

function written(directory: string, text: string, mode = 0o600): string {
  const path = join(directory, "token");
  Deno.writeTextFileSync(path, text);
  Deno.chmodSync(path, mode);
  return path;
}

test("servers of one user share a secret that others cannot read, and clients need none", (directory) => {
  assertEquals(clientCredential({}).kind, "anonymous");
  const first = serverSecret({}, true);
  assertEquals(serverSecret({}, true), first);
  assertEquals([first.token.length, first.openToClients], [64, true]);
  const files = [...Deno.readDirSync(join(directory, "trilog"))].map(({ name }) => name);
  assertEquals(files, ["secret"]);
  assertPrivate(join(directory, "trilog/secret"));
  assertPrivate(join(directory, "trilog"), 0o700);
  assertEquals(clientCredential({}).kind, "client");
  assertEquals(serverSecret({ insecure: true }, false), { token: "", openToClients: true });
});

test("a secret file is synced before it is linked to its final name", () => {
  const { linkSync, FsFile: { prototype } } = Deno;
  const { syncSync } = prototype;
  const calls: string[] = [];
  using _syncs = stubMethods(prototype, {
    syncSync() {
      calls.push("sync");
      syncSync.call(this);
    },
  });
  using _links = stubMethods(Deno, {
    linkSync(from, to) {
      calls.push("link");
      linkSync(from, to);
    },
  });
  serverSecret({}, true);
  assertEquals(calls, ["sync", "link"]);
});

test("a password is the first line of its file, both when it is set and when it is used", (directory) => {
  for (const text of ["geheimwort\n# for the shop\n", "geheimwort \r\n", "\ngeheimwort"]) {
    assertEquals(readSecret(written(directory, text), "password", {}), "geheimwort");
    assertEquals(secretLine(text).trimEnd(), "geheimwort");
  }
  const latin1 = join(directory, "latin1");
  Deno.writeFileSync(latin1, new Uint8Array([0x53, 0xfc, 0x64]), { mode: 0o600 });
  assertThrows(() => readSecret(latin1, "password", {}), TrilogError, "not UTF-8");
  const flags = { user: "ann", passwordFile: latin1 };
  assertThrows(() => clientCredential(flags), TrilogError, "not UTF-8");
});

testModes("a secret that others may read is refused, unless --insecure allows it", (directory) => {
  const tokenFile = written(directory, "a token\n", 0o640);
  assertThrows(() => serverSecret({ tokenFile }, false), TrilogError, "others may read it");
  assertThrows(() => clientCredential({ tokenFile }), TrilogError, "others may read it");
  const { token, openToClients } = serverSecret({ tokenFile, insecure: true }, false);
  assertEquals([token, openToClients], ["a token", false]);
  serverSecret({}, true);
  Deno.chmodSync(join(directory, "trilog/secret"), 0o604);
  assertThrows(() => serverSecret({}, true), TrilogError, "others may read it");
});

Deno.test("a secret of root may be read through its group, as Kubernetes mounts it", {
  ignore: Deno.uid() !== 0,
}, () => {
  const tokenFile = written(temporaryDirectory(), "a token\n", 0o440);
  const { uid } = Deno;
  Deno.uid = () => 1_000;
  try {
    assertEquals(serverSecret({ tokenFile }, false).token, "a token");
    for (const mode of [0o444, 0o460]) {
      Deno.chmodSync(tokenFile, mode);
      assertThrows(() => serverSecret({ tokenFile }, false), TrilogError, "others may read it");
    }
  } finally {
    Deno.uid = uid;
  }
});

testModes(
  "attack: another user can write to the data directory",
  (directory) => {
    const data = join(directory, "data");
    refuseForeignDirectory(data, {});
    Deno.mkdirSync(data);
    refuseForeignDirectory(data, {});
    Deno.chmodSync(data, 0o1777);
    const use = () => refuseForeignDirectory(data, {});
    assertThrows(use, TrilogError, "others may write to it");
    refuseForeignDirectory(data, { insecure: true });
  },
);

test("attack: another user has created the data directory", (directory) => {
  const data = join(directory, "data");
  Deno.mkdirSync(data, { mode: 0o700 });
  Deno.chownSync(data, 65_534, null);
  assertThrows(() => refuseForeignDirectory(data, {}), TrilogError, "it belongs to another user");
}, skipIf(Deno.uid() !== 0, "this user is not root"));

Deno.test("an environment variable can name the token file", () => {
  const examples = ["trilog look", "trilog look --json"] as const;
  const flags = securityFlags;
  const command = defineCommand({ name: "look", summary: "", examples, flags, run: () => 0 });
  const environment = (name: string) => name === "TRILOG_TOKEN_FILE" ? "/etc/token" : undefined;
  assertEquals(parseCommand(command, [], environment).flags.tokenFile, "/etc/token");
});

test("a server does not start with the client token", (directory) => {
  const tokenFile = written(directory, clientToken("a token"));
  assertThrows(() => serverSecret({ tokenFile }, false), TrilogError, "it holds the client token");
  assertEquals(clientCredential({ tokenFile }).kind, "client");
});

Deno.test("attack: a server listens on a public address without any secret", () => {
  const open = { tokenFile: undefined, insecure: false };
  for (const http of ["0.0.0.0:0", "10.0.0.1:9201", "[::]:0", "127.0.0.1.example:1"]) {
    assertThrows(
      () => descriptorBudget({ ...open, http }),
      TrilogError,
      "other machines can reach it",
    );
    descriptorBudget({ ...open, http, insecure: true });
    descriptorBudget({ ...open, http, tokenFile: "token" });
  }
  for (const http of ["127.0.0.1:0", "localhost:1", "[::1]:1"]) descriptorBudget({ ...open, http });
});

test("only a lone server starts without a state directory, and its secret is random", (directory) => {
  using _ = stubEnv("XDG_STATE_HOME", written(directory, "not a directory"));
  assertThrows(() => serverSecret({}, true), TrilogError, "Set XDG_STATE_HOME");
  const reasons: string[] = [];
  const [first, second] = [1, 2].map(() =>
    serverSecret({}, true, (text) => reasons.push(text)).token
  );
  assertEquals([first.length, first === second, reasons.length], [64, false, 2]);
});

test("a missing token file names the command that creates one", (directory) => {
  const tokenFile = join(directory, "missing");
  assertThrows(() => serverSecret({ tokenFile }, false), TrilogError, "trilog token create");
});
