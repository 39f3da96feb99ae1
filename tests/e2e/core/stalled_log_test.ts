/** This test runs a server whose stderr is a full pipe that is never read. */

import { assertEquals, assertThrows } from "@std/assert";
import { closeSync, constants, openSync, writeSync } from "node:fs";
import { binary, eventually, freeAddress, onLinux } from "../../../tools/harness/harness.ts";
import { sendRequest } from "../http_client.ts";

onLinux.test("a server whose log is not read starts, serves and stops", async (harness) => {
  const [pipe, data] = [harness.temporaryPath("log"), harness.temporaryPath("data")];
  await harness.runWith("mkfifo", [pipe]);
  const descriptor = openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK);
  harness.defer(() => closeSync(descriptor));
  assertThrows(() => {
    for (let page = 0; page < 4_096; page += 1) writeSync(descriptor, new Uint8Array(4_096));
  });
  const listen = freeAddress();
  const words = [await binary(), "server", "--listen", listen, "--data", data];
  const server = harness.startCommand("sh", "-c", 'exec "$@" 2>"$0"', pipe, ...words);
  await eventually("the server creates a topic", async () => {
    await sendRequest(listen, "POST /topics", { name: "t" });
    return (await sendRequest(listen, "POST /topics/t/messages", { text: "x" })).http === 200;
  });
  assertEquals(await server.interrupt(), 0);
});
