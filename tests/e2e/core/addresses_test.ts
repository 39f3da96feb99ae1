/** These tests check servers whose advertised address is unreachable, and invalid address flags. */

import { join } from "@std/path";
import { assertFails, portBlock, processes } from "../../../tools/harness/harness.ts";

processes.test("the processes of a server reach each other under TLS without dialling the advertised address", async (harness) => {
  const tls = harness.temporaryPath("tls");
  const name = "queue.invalid";
  await harness.runOk(["tls", "init", tls, name]);
  const server = harness.start(
    ...["server", "--cores=2", `--data=${harness.temporaryPath("data")}`],
    ...[`--listen=127.0.0.1:${portBlock()}`, `--advertise=${name}:19001`],
    ...[`--tls-ca=${join(tls, "ca.pem")}`, `--tls-cert=${join(tls, `${name}.pem`)}`],
    `--tls-key=${join(tls, `${name}.key`)}`,
  );
  await server.line("stderr", /registered node=queue.invalid-19001 /);
  await server.line("stderr", /registered node=queue.invalid-19001-2 /);
  await server.terminate();
});

processes.test("invalid address flags are refused with advice", async (harness) => {
  const refusals = [
    [["--public-listen=127.0.0.1:0"], "--public-listen needs --public"],
    [["--public=0.0.0.0:19001"], "clients cannot connect to --public 0.0.0.0:19001"],
    [["--public=localhost:19001", "--public-listen=0.0.0.0:0"], "there is no --token-file"],
    [["--listen=0.0.0.0:0", "--join=127.0.0.1:1"], "set --advertise to an address"],
    [["--listen=0.0.0.0:0", "--tls-cert=cert.pem"], "set --advertise to a host name in --tls-cert"],
    [["--public=localhost:65500", "--cores=2"], "the last port number is too high"],
  ] as const;
  const data = harness.temporaryPath("data");
  for (const [flags, words] of refusals) {
    assertFails(await harness.run(["server", "--data", data, ...flags]), 2, words);
  }
});
