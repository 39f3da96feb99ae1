/** These tests check how the real terminal handles output streams that block or fail. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { denoTerminal } from "../../lib/terminal/deno_terminal.ts";
import { stubMethods } from "../support/surroundings.ts";

/**
 * Returns a fake non-blocking pipe that accepts `maxBytes` bytes per write and fails every second
 * write.
 */
function fullPipe(maxBytes: number) {
  let taken = "";
  let calls = 0;
  const write = (bytes: Uint8Array): number => {
    calls += 1;
    if (calls % 2 === 1) throw new Deno.errors.WouldBlock("Resource temporarily unavailable");
    const part = bytes.subarray(0, maxBytes);
    taken += new TextDecoder().decode(part);
    return part.length;
  };
  return { write, taken: () => taken };
}

Deno.test("a non-blocking pipe that is full for a while gets everything, in order", async () => {
  const [output, errors] = [fullPipe(4), fullPipe(4)];

  const terminal = denoTerminal();
  using _output = stubMethods(Deno.stdout, {
    write: (bytes) => Promise.try(() => output.write(bytes)),
  });
  using _errors = stubMethods(Deno.stderr, { writeSync: errors.write });
  await terminal.write(utf8("0123456789"));
  await terminal.flush();
  terminal.writeError("abcdefghij");
  assertEquals([output.taken(), errors.taken()], ["0123456789", "abcdefghij"]);
});

Deno.test("a program keeps running if standard error cannot be written, such as on a full disk", () => {
  const terminal = denoTerminal();
  let calls = 0;
  const writeSync = () => {
    calls += 1;
    // These are the errors of a closed terminal and of a log file on a full disk.
    throw new Error(calls === 1 ? "Input/output error (os error 5)" : "No space left on device");
  };
  using _ = stubMethods(Deno.stderr, { writeSync });
  terminal.writeError("a line of a server's log");
  terminal.writeError("the next one");
  assertEquals(calls, 2);
});
