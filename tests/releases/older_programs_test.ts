/** Servers and clients below the served level are refused at the handshake, with the procedure. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { CLIENT_TOO_OLD, SERVER_TOO_OLD } from "../../lib/base/levels.ts";
import { eventually, freeAddress, withHarness } from "../../tools/harness/harness.ts";
import { Servers } from "../../tools/harness/servers.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { buildCurrent, buildReleased, hasSources, LEVEL_8_RELEASE, sourcesOf } from "./builds.ts";
import { replace } from "./upgrading.ts";

function fromOlder(name, test) {
  Deno.test(name, { ignore: !hasSources(LEVEL_8_RELEASE) }, async () => {
    const directory = temporaryDirectory();
    const older = await buildReleased(directory, LEVEL_8_RELEASE);
    const present = await buildCurrent(directory, "present");
    await withHarness((harness) => test(harness, older, present), older);
  });
}

fromOlder(
  "an older client and an older server are told what to do",
  async (harness, older, present) => {
    for (
      const [server, client, expected] of [[present, older, CLIENT_TOO_OLD], [
        older,
        present,
        SERVER_TOO_OLD,
      ]]
    ) {
      const address = freeAddress();
      const flags = ["--listen", address, "--data", harness.temporaryDirectory()];
      const process = harness.startCommand(server, "server", ...flags);
      await process.line("stderr", /registered/);
      const { code, stderr } = await harness.runWith(client, [
        "topic",
        "list",
        "--bootstrap",
        address,
      ]);
      assertEquals(code, 1);
      assertStringIncludes(stderr, expected);
      if (server !== present) continue;
      const path = join(await sourcesOf(LEVEL_8_RELEASE), "lib/queue/client/mod.ts");
      const { Client } = await import(toFileUrl(path).href);
      const refusal = await Client.connect({ bootstrap: [address] }).catch((thrown) => thrown);
      // Without a token, the library shows no text of the server, which therefore logs it.
      assertEquals(refusal.code, "unsupported_version");
      await process.line("stderr", /refused a program.*older than trilog/);
    }
  },
);

fromOlder(
  "one upgraded server stops no older one and can go back, until a majority has raised the level",
  async (harness, older, present) => {
    const three = new Servers(harness);
    const { addresses, cluster } = three;
    cluster.bootstrap = addresses.join(",");
    const servers = [1, 2, 3].map((number) => {
      const process = three.start(number, "--join", cluster.bootstrap);
      return { process, args: process.args };
    });
    await three.waitForSize(3, 3);
    await cluster.runOk(["topic", "create", "t"]);
    await cluster.runOk(["produce", "t"], "1\n");
    const [first, second, third] = servers;

    await replace(harness, first, present, false);
    await first.process.line("stderr", /older than trilog/);
    // The others have dialled it many times before its first request to the managers times out.
    await first.process.line("stderr", /cannot send a heartbeat/);
    assert(servers.every(({ process }) => !process.exited));
    await replace(harness, first, older, false);
    await cluster.allOk();
    await cluster.runOk(["produce", "t"], "2\n");

    for (const server of [first, second]) await replace(harness, server, present, false);
    assertEquals(await third.process.status(), 1);
    assertStringIncludes(third.process.text("stderr"), SERVER_TOO_OLD);
    await eventually("the messages", async () => {
      const words = ["consume", "t", "--bootstrap", cluster.bootstrap];
      return (await harness.runWith(present, words)).stdout === "1\n2\n";
    });
  },
);
