/** These tests run every server command on the data directory of every other one. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { DenoDisk } from "../../lib/consensus/storage/disks/deno_disk.ts";
import { openDataDirectory } from "../../lib/consensus/storage/directory/identity.ts";
import { type CommandTable, runProgram } from "../../lib/terminal/program.ts";
import { refuseOtherKind } from "../../lib/cli/server/deno_directory_kind.ts";
import { portBlock } from "../../tools/harness/ports.ts";
import { FakeTerminal } from "../terminal/fake_terminal.ts";

const commands: CommandTable = {
  server: () => import("../../cmd/server.ts"),
  up: () => import("../../cmd/up.ts"),
  manager: () => import("../../cmd/manager.ts"),
  broker: () => import("../../cmd/broker.ts"),
  atm: () => import("../../cmd/atm.ts"),
  kv: () => import("../../cmd/kv.ts"),
};
const KINDS = Object.keys(commands);
const NODE = ["--id", "n", "--listen", "127.0.0.1:0"];
const MEMBER = [...NODE, "--peers", "n=127.0.0.1:0"];
const FLAGS: Readonly<Record<string, readonly string[]>> = {
  server: NODE,
  up: ["--base-port", String(portBlock())],
  manager: MEMBER,
  broker: [...NODE, "--managers", "127.0.0.1:0"],
  atm: MEMBER,
  kv: MEMBER,
};

/**
 * Writes the identity files that the command `kind` would leave. If `kind` is null, it writes a
 * node that records no role.
 */
function fill(directory: string, kind: string | null): void {
  const parts = kind === "server"
    ? [["manager", "manager"], ["broker", "broker"]]
    : kind === "up"
    ? [["m1", "manager"], ["b1", "broker"]]
    : [["", kind]];
  for (const [part, role] of parts) {
    const options = { name: "n", newReplicaId: () => "r1", ...(role === null ? {} : { role }) };
    openDataDirectory(new DenoDisk(join(directory, part!)), options).close();
  }
}

async function withDirectory(use: (directory: string) => Promise<void> | void): Promise<void> {
  const directory = Deno.makeTempDirSync();
  try {
    await use(directory);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

function contentOf(path: string): unknown {
  if (!Deno.statSync(path).isDirectory) return Deno.readFileSync(path);
  const names = [...Deno.readDirSync(path)].map(({ name }) => name);
  return Object.fromEntries(names.map((name) => [name, contentOf(join(path, name))]));
}

/**
 * Runs a command that must be refused without changing the directory, and returns its error
 * message.
 */
async function refusal(command: string, directory: string): Promise<string> {
  const before = contentOf(directory);
  const terminal = new FakeTerminal({});
  const words = [command, ...FLAGS[command], "--data", directory];
  const onStart = () => AbortSignal.abort();
  assertEquals(await runProgram(words, { version: "1", commands, terminal, onStart }), 1, command);
  assertEquals(contentOf(directory), before);
  return terminal.stderr;
}

for (const owner of KINDS) {
  Deno.test(`all other commands refuse the directory of trilog ${owner}, and write nothing`, () =>
    withDirectory(async (directory) => {
      fill(directory, owner);
      refuseOtherKind(owner, directory);
      for (const command of KINDS.filter((kind) => kind !== owner)) {
        const message = await refusal(command, directory);
        assertStringIncludes(message, `it has the data of trilog ${owner}.`);
        const canMove = command === "server" && !["atm", "kv"].includes(owner);
        assertEquals(message.includes("Move to trilog server"), canMove);
      }
    }));
}

Deno.test("commands that an earlier release let share a directory all keep opening it", () =>
  withDirectory(async (directory) => {
    const sharing = ["server", "up", "manager"];
    for (const kind of sharing) fill(directory, kind);
    for (const kind of sharing) refuseOtherKind(kind, directory);
    assertStringIncludes(await refusal("atm", directory), "it has the data of trilog manager");
  }));

Deno.test("a directory whose identity has no role, or is damaged, is accepted only by single-node commands", () =>
  withDirectory(async (directory) => {
    fill(directory, null);
    for (const isDamaged of [false, true]) {
      if (isDamaged) Deno.writeTextFileSync(join(directory, "identity"), "damaged");
      refuseOtherKind("broker", directory);
      assertStringIncludes(await refusal("server", directory), "a manager, a broker, an ATM");
    }
  }));
