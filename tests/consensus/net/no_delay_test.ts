/** These tests ask the system whether any connection still uses Nagle's algorithm. */

import { assertEquals } from "@std/assert";
import { temporaryDirectory } from "../../support/surroundings.ts";

const LISTENERS = ["TCP", "mixed TLS", "TLS", "renewed TLS", "guarded TLS"];
const CONNECTIONS = [
  ...LISTENERS.flatMap((listener) => [`Deno to ${listener}`, `Node.js to ${listener}`]),
  "Deno to HTTPS",
];

for (const mode of ["native", "portable"]) {
  Deno.test(`with the ${mode} TLS listener, both ends of every connection have TCP_NODELAY`, {
    ignore: Deno.build.os !== "linux",
  }, async () => {
    const probe = import.meta.resolve("./no_delay_probe.ts");
    const args = ["run", "-A", "--no-check", probe, `${temporaryDirectory()}/tls`, mode];
    const { stdout } = await new Deno.Command(Deno.execPath(), { args, stderr: "inherit" })
      .output();
    assertEquals(
      JSON.parse(new TextDecoder().decode(stdout)),
      Object.fromEntries(CONNECTIONS.map((name) => [name, [true, true]])),
    );
  });
}
