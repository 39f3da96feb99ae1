/** This check creates tokens and certificates, serves with them, and renews the certificate. */

import { assertMatch } from "@std/assert";
import { join } from "@std/path";
import { assertFails, eventually, freeAddress, processes } from "../../tools/harness/harness.ts";

processes.test("a server uses the secrets that trilog creates, and a renewed certificate", async (harness) => {
  const [token, clientToken, tls, data] = ["token", "client-token", "tls", "data"]
    .map((name) => harness.temporaryPath(name));
  await harness.runOk(["token", "create", "--out", token]);
  assertFails(await harness.run(["token", "create", "--out", token]), 2, "it exists");
  assertMatch(Deno.readTextFileSync(token), /^[0-9a-f]{64}\n$/);
  await harness.runOk(["token", "client", "--token-file", token, "--out", clientToken]);
  await harness.runOk(["tls", "init", tls, "127.0.0.1"]);
  const [address, trust] = [freeAddress(), ["--tls-ca", join(tls, "ca.pem")]];
  const server = harness.start(
    ...["server", "--listen", address, "--data", data, "--token-file", token, ...trust],
    ...["--tls-cert", join(tls, "127.0.0.1.pem"), "--tls-key", join(tls, "127.0.0.1.key")],
  );
  await server.line("stderr", /listening on/);
  await harness.runOk(["tls", "init", tls, "127.0.0.1"]);
  if (Deno.build.os !== "windows") server.signal("SIGHUP");
  await server.line("stderr", /the certificate was reloaded/);
  const access = ["--bootstrap", address, "--token-file", clientToken, ...trust];
  await eventually("an answer", () => harness.runOk(["cluster", "open", ...access]));
  await harness.runOk(["topic", "list", ...access]);
});
