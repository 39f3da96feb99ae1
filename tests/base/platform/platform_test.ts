/** These tests check the rules for other systems, without calling those systems. */

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { largeFilesDirectory, stateFile } from "../../../lib/base/platform/directories.ts";
import { refuseTooManyChildren } from "../../../lib/base/platform/pipe_limit.ts";
import { PromptRefusals } from "../../../lib/base/platform/prompt_refusals.ts";
import {
  describeRemedy,
  hasOtherOwner,
  othersWith,
  parseSecurityDescriptor,
  READ_OR_WRITE_RIGHTS,
  WRITE_RIGHTS,
} from "../../../lib/base/platform/security_descriptors.ts";
import { privateFileCommand, shellCommand } from "../../../lib/base/platform/shells.ts";
import { watchFiles } from "../../../lib/cli/server/deno_file_watch.ts";
import { isRefusal } from "../../../lib/consensus/net/tcp.ts";

const USER = "S-1-5-21-1004336348-1177238915-3682003330-1001";
const COLLEAGUE = "S-1-5-21-1004336348-1177238915-3682003330-1002";
const [FULL, MODIFY, READ, ATTRIBUTES] = [0x1f01ff, 0x1301bf, 0x1200a9, 0x100080];

const little = (value, bytes) => Array.from({ length: bytes }, (_, at) => value >>> 8 * at & 255);

function sidBytes(sid) {
  const [, , authority, ...parts] = sid.split("-").map(Number);
  return [1, parts.length, 0, 0, 0, 0, 0, authority, ...parts.flatMap((part) => little(part, 4))];
}

/** Encodes and parses a descriptor. An entry is a SID, a mask, flags and a type. */
function descriptor(owner, entries) {
  const body = (entries ?? []).flatMap(([sid, mask, flags = 0, type = 0]) => {
    const bytes = sidBytes(sid);
    return [type, flags, ...little(8 + bytes.length, 2), ...little(mask, 4), ...bytes];
  });
  const list = [2, 0, ...little(8 + body.length, 2), ...little(entries?.length ?? 0, 4), ...body];
  const offsets = [20 + list.length, 0, 0, entries === null ? 0 : 20];
  const bytes = [
    1,
    0,
    4,
    0x80,
    ...offsets.flatMap((at) => little(at, 4)),
    ...list,
    ...sidBytes(owner),
  ];
  return parseSecurityDescriptor(new DataView(Uint8Array.from(bytes).buffer));
}

const PROFILE = [["S-1-5-18", FULL], ["S-1-5-32-544", FULL], [USER, FULL], [
  "S-1-15-3-65536",
  READ,
]];

Deno.test("an access control list is private unless it lets another user read or write", () => {
  const readers = (entries) => othersWith(READ_OR_WRITE_RIGHTS, descriptor(USER, entries), USER);
  assertEquals(readers(PROFILE), []);
  assertEquals(readers([]), []);
  assertEquals(readers(null), ["S-1-1-0"]);
  assertEquals(readers([...PROFILE, [COLLEAGUE, READ]]), [COLLEAGUE]);
  assertEquals(readers([[COLLEAGUE, 0x8000_0000]]), [COLLEAGUE], "GENERIC_READ");
  assertEquals(readers([[COLLEAGUE, 0x4_0000]]), [COLLEAGUE], "may change the list");
  assertEquals(readers([[COLLEAGUE, ATTRIBUTES]]), []);
  assertEquals(readers([[COLLEAGUE, FULL, 0x8]]), [], "applies only to children");
  assertEquals(readers([[COLLEAGUE, FULL, 0, 1], ["S-1-1-0", READ]]), ["S-1-1-0"], "a denial");
});

Deno.test("a folder in the root of a drive is writable for others, and the remedy names them", () => {
  const folder = descriptor(USER, [...PROFILE, ["S-1-5-32-545", READ], ["S-1-5-11", MODIFY]]);
  assertEquals(
    describeRemedy("C:\\data", "directory", othersWith(WRITE_RIGHTS, folder, USER), USER),
    `Authenticated Users: icacls "C:\\data" /inheritance:r /grant:r "*${USER}:(OI)(CI)F" /remove:g *S-1-5-11`,
  );
});

Deno.test("a directory may belong to its user or to the administrators", () => {
  const isForeign = (owner) => hasOtherOwner(descriptor(owner, PROFILE), USER);
  assertEquals([USER, "S-1-5-32-544", COLLEAGUE].map(isForeign), [false, false, true]);
});

Deno.test("Windows has its own directories, also in a shell that sets HOME", () => {
  const variables = { HOME: "/h", LOCALAPPDATA: "C:\\Local", TEMP: "C:\\Temp" };
  const environment = (name) => variables[name];
  assertEquals(stateFile("secret", environment, "windows"), "C:\\Local\\trilog\\secret");
  assertEquals(stateFile("secret", environment, "darwin"), "/h/.local/state/trilog/secret");
  assertEquals(largeFilesDirectory(environment, () => true, "windows"), "C:\\Temp");
  assertEquals(largeFilesDirectory(environment, () => true, "linux"), "/var/tmp");
});

Deno.test("a printed command is quoted for the shell of the system", () => {
  const words = ["C:\\Ann's files\\trilog.exe", "--peers", "a=1,b=2", "--data", "d\\m1"];
  assertEquals(
    shellCommand(words, "windows"),
    `& "C:\\Ann's files\\trilog.exe" --peers "a=1,b=2" --data d\\m1`,
  );
  assertEquals(shellCommand(["/a'b", "a=1,b=2"], "linux"), `'/a'\\''b' a=1,b=2`);
});

Deno.test("the remedy for a folder keeps its closing quote after a final backslash", () => {
  const remedy = describeRemedy("D:\\my data\\", "directory", ["S-1-1-0"], "S-1-5-21-1");
  assertEquals(remedy.split('"')[1], "D:\\my data\\.");
});

Deno.test("the command that creates a secret file is written for the system's shell", () => {
  assertEquals(privateFileCommand("a$(b)", "windows"), '"a$(b)" > FILE');
  assertEquals(privateFileCommand("a$(b)", "darwin"), '(umask 077; echo "a$(b)" > FILE)');
});

Deno.test("Windows refuses more children than the runtime has threads for their pipes", () => {
  refuseTooManyChildren("run", 7, 1, "windows", 2);
  refuseTooManyChildren("run", 100, 2, "linux", 2);
  assertThrows(() => refuseTooManyChildren("run", 4, 2, "windows", 2), Error, "at most 3");
});

/** A clock whose `advance` runs each due timer once, as after a stall of that length. */
function steppedClock() {
  const timers = new Set();
  let nowMs = 0;
  return {
    monotonicMs: () => nowMs,
    after(delayMs, run) {
      const timer = { atMs: nowMs + delayMs, run };
      timers.add(timer);
      return { cancel: () => void timers.delete(timer) };
    },
    advance(ms, times = 1) {
      for (; times > 0; times -= 1) {
        nowMs += ms;
        for (const timer of [...timers]) {
          if (timer.atMs <= nowMs && timers.delete(timer)) timer.run();
        }
      }
    },
  };
}

/** Connects to a host that answers only after `answer` has been called. */
function attempt(refusals, hostname, signal = undefined) {
  const { promise, resolve, reject } = Promise.withResolvers();
  const dial = (signal) => (signal.onabort = () => reject(signal.reason), promise);
  const result = refusals.connect({ hostname, port: 9001 }, dial, signal);
  return { result, answer: () => (resolve("connected"), result) };
}

Deno.test("silence at a loopback address is a refusal after 200 ms, unless this process stalled", async () => {
  const clock = steppedClock();
  const refusals = new PromptRefusals(clock);
  const silent = attempt(refusals, "127.0.0.1");
  clock.advance(40, 5);
  assertEquals(isRefusal(await assertRejects(() => silent.result)), true);
  const stalled = attempt(refusals, "127.0.0.1");
  clock.advance(10_000);
  assertEquals(await stalled.answer(), "connected");
  const caller = new AbortController();
  const abandoned = attempt(refusals, "127.0.0.1", caller.signal);
  caller.abort();
  assertEquals(isRefusal(await assertRejects(() => abandoned.result)), false);
});

Deno.test("silence of another machine is a refusal only directly after it has answered", async () => {
  const clock = steppedClock();
  const refusals = new PromptRefusals(clock);
  const connectsAfter = (steps) => {
    const { answer } = attempt(refusals, "db-1");
    clock.advance(100, steps);
    return answer().then(() => true, (error) => !isRefusal(error));
  };
  assertEquals(await connectsAfter(1), true);
  assertEquals(await connectsAfter(5), false);
  assertEquals(await connectsAfter(15), true, "the next attempt has no limit");
  assertEquals(await connectsAfter(15), true, "a slow network gets more time");
});

Deno.test("changed files are reported once, after the last of them has been copied", () => {
  const directory = Deno.makeTempDirSync();
  const [certificate, key] = ["pem", "key"].map((name) => `${directory}/${name}`);
  const clock = steppedClock();
  let reports = 0;
  const timer = watchFiles(clock, [certificate, key], () => reports += 1);
  for (const path of [certificate, key]) {
    Deno.writeTextFileSync(path, "new");
    clock.advance(2_000);
    assertEquals(reports, 0);
  }
  clock.advance(2_000, 3);
  assertEquals(reports, 1);
  timer.cancel();
  Deno.removeSync(directory, { recursive: true });
});
