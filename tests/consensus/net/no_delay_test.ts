/** These tests ask the system whether any connection still uses Nagle's algorithm. */

import { assertEquals } from "@std/assert";
import { temporaryDirectory } from "../../support/surroundings.ts";

for (const mode of ["native", "portable"]) {
  Deno.test(`with the ${mode} TLS listener, both ends of every connection have TCP_NODELAY`, {
    ignore: Deno.build.os !== "linux",
  }, async () => {
    const probe = import.meta.resolve("./no_delay_probe.ts");
    const args = ["run", "-A", "--no-check", probe, `${temporaryDirectory()}/tls`, mode];
    const { stdout } = await new Deno.Command(Deno.execPath(), { args, stderr: "inherit" })
      .output();
    assertEquals(new TextDecoder().decode(stdout).trim(), "1".repeat(22));
  });
}
